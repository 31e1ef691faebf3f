# shellcheck shell=bash
# The workstation's helpers, and the steps that set the whole cluster up. Commands come from the manual wherever it has them.
set -eEu
shopt -s inherit_errexit
trap 'echo "${BASH_SOURCE[0]##*/}:$LINENO failed: $BASH_COMMAND" >&2' ERR
kit=${CLONE:?}/tests/kube/cluster
NEW=$(realpath -qe .kubernetes || KUBE_VERSION=$("$kit/version") "$kit/../node" --kept)
# shellcheck disable=SC2034
release=$(cat "$NEW/version")
export HOME=${DESK:?} PATH=$PATH:$NEW
unset KUBECONFIG
# The last digit of w1's address.
worker=9
# shellcheck disable=SC2034
listed_worker=w1,10.20.0.1$worker,52:54:00:00:00:0$worker

# block PAGE HEADING NUMBER: prints a code block of the manual.
block() {
    awk -v heading="## $2" -v wanted="$3" '/^## / { here = index($0, heading) == 1 }
        here && /^ *```/ { fences++; next } here && fences == 2 * wanted - 1' "$CLONE/docs/$1.md" | grep .
}
manual() { local text && text=$(block "$@") && bash -ec "$text"; }
# The same, with a yes to the last command's question.
confirmed() { local text && text=$(block "$@") && bash -ec "$text --yes"; }
on() { ssh -l root -- "10.20.0.1$1" "${@:2}"; }
# Prints the numbers of the servers.
masters() { sed -n '/role: arbiter/d; s/.*name: "\?m\([0-9]\).*/\1/p' manifest.yaml; }
everywhere() { for n in $(masters); do on "$n" "$@" || return; done; }
sign() { quorate sign manifest.yaml --key ~/.ssh/id_ed25519; }
revise() { quorate next && sed -i "$1" manifest.yaml && sign && quorate apply; } >&2

# says TEXT COMMAND...: the command prints that text, whatever its exit code.
says() {
    code=0
    "${@:2}" >said 2>&1 || code=$?
    tr -s ' \n' ' ' <said | grep -qF -- "$1" || { echo "expected '$1' from '${*:2}':" && cat said && false; } >&2
}
# fails CODE TEXT COMMAND...
fails() { says "${@:2}" && { [ "$code" = "$1" ] || { echo "exit code $code:" && cat said && false; } >&2; }; }
# await COMMAND...: repeats a check that changes nothing.
await() {
    local limit=$((SECONDS + 900))
    until "$@" >awaited 2>&1; do
        [ $SECONDS -lt $limit ] || { cat awaited >&2 && return 1; }
        sleep 2
    done
}

is_lock_free() { says 'no master holds the reboot lock' on 1 quorate turn; }

# write_seeds [EDIT]: step 2 of Getting started, with a sed script for the manifest. ARBITER may name a master,
# and WORKER is a value for --worker.
write_seeds() {
    rm -rf manifest.yaml* pki seeds
    EDIT=${1:-} bash -ec "$(block getting-started 2. 1 | sed "s/--ntp [^ ]*//; s/quorate init/& ${ARBITER:+--arbiter $ARBITER} ${WORKER:+--worker $WORKER}/; s/>manifest.yaml/| sed \"\$EDIT\" &/")" >/dev/null
    # The lab's disk is too small for an arbiter with the default quota.
    [ -z "${ARBITER:-}" ] || sed -i 's/^  etcd:.*/&\n    quota: 512MiB/' manifest.yaml
    fails 75 'with the seeds above' manual getting-started 2. 2
}

# import NUMBER [VERSION]: gives a node the images of that release, by default its kubeadm's.
import() {
    local version archive
    version=${2:-$(on "$1" kubeadm version -o short)}
    local -x KUBE_VERSION=${version#v}
    for archive in "$("$kit/../node" --kept)/images.tar" "$("$kit/images")"; do
        [[ $1 = "$worker" && $archive = */images.tar ]] || on "$1" ctr -n k8s.io images import --local - <"$archive" >/dev/null
    done
}

# install_kernel VERSION NUMBER...: puts a kernel of image 2 with that kubelet on these hosts.
install_kernel() {
    echo "KUBELET_VERSION=$1" >os-release
    objcopy -I binary -O pei-x86-64 --rename-section .data=.osrel os-release kernel
    for n in "${@:2}"; do on "$n" 'cd /boot/EFI/Linux && cat >new && mv new bareos_2+3-0.efi' <kernel; done
}

# together FUNCTION NUMBER...: runs it for these nodes at once.
together() {
    local n job jobs=()
    for n in "${@:2}"; do
        "$1" "$n" &
        jobs+=($!)
    done
    for job in "${jobs[@]}"; do wait "$job"; done
}

copy_inputs() {
    cp "$("$kit/../addons/build")/kube-flannel.yml" "$kit/kubeadm.yaml" .
    # README.md gives the reason.
    [[ $release != v1.35.* ]] || sed -i '/^        resources:/,+3d' kube-flannel.yml
}

form() {
    # shellcheck disable=SC2046
    together import $(masters)
    manual getting-started 4. 1 >/dev/null
    says '3 of 3 voters healthy' quorate status --all
    copy_inputs
}

start_kubernetes() { bash -ec "$(block getting-started 5. 1 | sed 's/kubernetes up/& --config kubeadm.yaml/')"; }

# The same where the manifest lists the worker.
start_with_worker() {
    import $worker
    start_kubernetes
    await are_nodes_ready
}

join_worker() {
    import $worker
    on $worker "$(on 1 kubeadm token create --print-join-command) --ignore-preflight-errors=SystemVerification,Swap" >/dev/null
    await kubectl wait --for condition=Ready node/w1
    # The manifest does not list this worker, so no master approves its serving certificate.
    if on $worker grep -q 'serverTLSBootstrap: true' /var/lib/kubelet/config.yaml; then await approve_worker; fi
}
approve_worker() { kubectl get csr --no-headers | awk '/kubelet-serving +system:node:w1 .*Pending/ { print $1 }' | xargs kubectl certificate approve; }

deploy() {
    sed "s|@VIP@|$(kubectl config view -o 'jsonpath={.clusters[0].cluster.server}')|" "$kit/workload.yaml" | kubectl apply -f - >/dev/null
    kubectl -n probe rollout status --timeout 10m daemonset/probe >/dev/null
    await reach_service
}

# A pod on the worker reaches every pod of the Deployment by the name of its Service.
reach_service() {
    local client
    client=$(kubectl get pods -l app=web --field-selector spec.nodeName=w1 -o 'jsonpath={.items[0].metadata.name}') &&
        kubectl exec "$client" -- sh -ec "for _ in \$(seq 60); do timeout 10 wget -qO- http://web/hostname; done" >answers &&
        [ "$(sort -u answers | wc -l)" = 4 ]
}

# 'kubectl exec' and 'logs' work through each master's API server.
reach_kubelets() {
    local n pod
    pod=$(kubectl get pods -l app=web --field-selector spec.nodeName=w1 -o name | head -1)
    for n in $(masters); do
        [ "pod/$(kubectl --server "https://10.20.0.1$n:6443" exec "$pod" -- hostname)" = "$pod" ]
        # A master's kubelet may be new, and so has not cached an earlier permission.
        kubectl --server "https://10.20.0.1$n:6443" -n kube-system logs --tail 1 "kube-scheduler-m$n" | grep -q .
    done
}

# Writes the files that writer.py needs.
export_credentials() {
    field() { kubectl config view --raw -o "jsonpath={..$1}" | base64 -d; }
    field certificate-authority-data >ca.crt
    { field client-certificate-data && field client-key-data; } >admin.pem
}

check_writes() {
    cut -d' ' -f2 written | sort >acknowledged
    [ -s acknowledged ]
    kubectl get configmaps --no-headers | cut -d' ' -f1 | sort | comm -13 - acknowledged | diff /dev/null -
    echo "all $(wc -l <acknowledged) acknowledged writes are there"
}

# gap NAME START: prints the longest time since START without an acknowledged write. It must stay below the 15 s of a
# controller's lease.
gap() {
    { cat written && date +%s.%N; } | sort -n | awk -v name="$1" -v last="$2" '$1 > last {
        if ($1 - last > most) most = $1 - last; over += $1 - last > 0.5; last = $1; count++ }
        END { printf "%s: longest API gap %.2f s, %d over 0.5 s, %d writes\n", name, most, over, count - 1; exit most >= 15 }'
}

# shorten NUMBER: makes a renewal due on that master, through a certificate that nothing in the lab uses.
shorten() {
    { quorate kubeadm && printf '%s\n' 'certificateValidityPeriod: 10s' "kubernetesVersion: $(on "$1" kubeadm version -o short)"; } |
        on "$1" 'cd /var/tmp && cat >short.yaml && kubeadm certs renew front-proxy-client --config short.yaml' >/dev/null
}
is_renewed() {
    on "$1" 'test ! -e /var/lib/quorate/kubernetes/renew.json && cat /etc/kubernetes/pki/front-proxy-client.crt' | openssl x509 -noout -checkend 86400
}
is_in_service() { is_lock_free && on "$1" systemctl is-active quorate-vrrpd; }

# resolve_name NODE: a new pod on that node reaches the Service by its name.
resolve_name() {
    local pod=new-$1-$EPOCHSECONDS
    kubectl run "$pod" --image lab.test/shell:1 --restart Never --overrides \
        "{\"spec\": {\"nodeName\": \"$1\"}}" --command -- timeout 60 wget -qO- http://web/hostname >/dev/null
    kubectl wait --for 'jsonpath={.status.phase}=Succeeded' --timeout 3m "pod/$pod" >/dev/null
    kubectl logs "$pod" | grep -q ^web-
}

are_nodes_ready() { kubectl get nodes --no-headers | awk '{ print $1, $2 }' | diff - <(masters | sed 's/.*/m& Ready/' && echo w1 Ready); }

# report START: prints what the probes have seen since START, in seconds since 1970.
report() {
    local end=$EPOCHREALTIME
    kubectl -n probe logs -l app=probe --tail -1 --since-time "$(date -u -d "@$1" +%FT%TZ)" | awk -v end="$end" '
        function gap(key, at, part) { split(key, part, SUBSEP); if (at - last[key] > most[part[2]]) most[part[2]] = at - last[key] }
        $4 == "lost" { lost++ }
        $4 == "ok" || $4 == "fail" { if (!(($2, $3) in last)) last[$2, $3] = $1; count[$3]++; failed[$3] += $4 == "fail" }
        $4 == "ok" { gap($2 SUBSEP $3, $1); last[$2, $3] = $1 }
        END { for (key in last) gap(key, end)
            for (name in count) printf "%-10s %d of %d failed, longest gap %.1f s\n", name, failed[name], count[name], most[name]
            printf "%-10s %d lost\n", "leases", lost }' | sort
}

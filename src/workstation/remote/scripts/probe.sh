#!/bin/sh
# Prints the facts of a host that may lack quorate, one on each line, for facts.rs. It changes nothing.
set -eu
export LC_ALL=C PATH="$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/sbin"
has() { command -v "$1" >/dev/null; }
file() { [ ! -r "$2" ] || echo "$1 $(grep -m1 '^[^#]' "$2" || true)"; }
has ip || { echo "it has no 'ip'; install iproute2" >&2 && exit 1; }

echo "clock $(date +%s)"
echo "machine $(uname -m)"
echo "kernel-hostname $(uname -n)"
file hostname /etc/hostname
file machine-id /etc/machine-id
file serial /sys/class/dmi/id/product_serial
file uuid /sys/class/dmi/id/product_uuid
ip -oneline link | sed 's/^/link /'
ip -oneline address | sed 's/^/address /'
for device in /sys/class/net/*/device; do [ ! -e "$device" ] || echo "physical $(basename "${device%/*}")"; done
ss -Hltn | sed 's/^/listens /'
file forwards-ipv6 /proc/sys/net/ipv6/conf/all/forwarding
sed '1d; s/^/swap /' /proc/swaps
[ ! -d /run/systemd/system ] || echo systemd

if has apt-get; then
    echo 'format deb'
    dpkg-query --show --showformat='package ${Package} ${db:Status-Status} ${Version}\n' 'quorate*' 2>/dev/null || true
elif has dnf; then
    echo 'format rpm'
    rpm --query --all --queryformat 'package %{NAME} installed %{VERSION}-%{RELEASE}\n' 'quorate*'
fi
for program in quorate kubelet kubeadm containerd dockerd crio k3s k0s rke2; do
    ! has $program || echo "program $program $(command -v $program)"
done
if has ufw && ufw status | grep -q '^Status: active'; then echo 'firewall ufw'; fi
if has firewall-cmd && firewall-cmd --quiet --state 2>/dev/null; then echo 'firewall firewalld'; fi

for name in allowed_signers policy.yaml https-ca.pem; do
    for folder in /usr/lib/quorate/trust /etc/quorate/trust; do
        [ ! -e $folder/$name ] || { echo "trust $name $(base64 --wrap=0 $folder/$name)" && break; }
    done
done
for place in /var/lib/etcd/member /var/lib/quorate-etcd/member /etc/kubernetes/pki /etc/kubernetes/kubelet.conf; do
    [ ! -e $place ] || echo "data $place"
    [ -z "$(find -L /proc/[0-9]*/fd -maxdepth 1 -samefile $place/snap/db 2>/dev/null)" ] || echo "in-use $place"
done
[ ! -e /var/lib/quorate/manifests/current/manifest.yaml ] || echo manifest
[ ! -e /var/lib/quorate/maintenance.json ] || echo "maintenance $(tr -d '\n' </var/lib/quorate/maintenance.json)"
[ ! -e /var/lib/quorate/kubernetes/upgrade.json ] || echo unfinished-upgrade
grep -hs 'image: .*kube-\(apiserver\|controller-manager\)' /etc/kubernetes/manifests/*.yaml | sed 's/^/control-plane /'

etcd=/usr/libexec/quorate/etcd
[ -e $etcd ] || etcd=/usr/bin/etcd
for unit in quorate-etcd containerd kubelet; do
    pid=$(systemctl show --property=MainPID --value $unit 2>/dev/null) || continue
    program=$(readlink "/proc/$pid/exe") || continue
    [ $unit != quorate-etcd ] || { [ "$program" = "$etcd" ] || echo "stale $unit"; etcd=/proc/$pid/exe && continue; }
    case $program in *' (deleted)') echo "stale $unit" ;; esac
done
"$etcd" --version 2>/dev/null | sed -n 's/^etcd Version:/etcd/p'

#!/bin/sh
# Stops kubelet and every pod's containers, within about 45 seconds. It fails unless the runtime then lists none as running.
set -eu
systemctl stop kubelet

# crictl sends each image's own stop signal, but not every host has it.
grace=30
if ids=$(crictl ps --quiet 2>/dev/null); then
    for id in $ids; do timeout 35 crictl stop --timeout $grace "$id" >/dev/null 2>&1 & done
    wait
    ids=$(crictl ps --quiet 2>/dev/null)
    [ -n "$ids" ] || exit 0
    grace=1
fi

export CONTAINERD_NAMESPACE=k8s.io CONTAINERD_SUPPRESS_DEPRECATION_WARNINGS=1
ids=$(ctr containers list --quiet 'labels."io.cri-containerd.kind"==container')
[ -n "$ids" ] || { echo "neither crictl nor ctr finds the containers of its pods" >&2 && exit 1; }

list_running() {
    tasks=$(ctr tasks list)
    running=$(echo "$tasks" | grep -v STOPPED | grep -oF "$ids" || true)
}

# signal SECONDS OPTION...: ends the script once no container runs.
signal() {
    end=$(($(date +%s) + $1))
    shift
    list_running
    for id in $running; do ctr tasks kill "$@" "$id" 2>/dev/null & done
    wait
    while [ -n "$running" ] && [ "$(date +%s)" -lt "$end" ]; do
        sleep 1
        list_running
    done
    [ -n "$running" ] || exit 0
}

signal $grace --signal TERM
signal 7 --signal KILL --all
# That fails where runc cannot list a cgroup's processes.
signal 3 --signal KILL
echo "these containers do not stop: $running" >&2
exit 1

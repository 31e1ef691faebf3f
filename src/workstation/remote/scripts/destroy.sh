#!/bin/sh
# Takes quorate off a host, and moves its cluster's files away: destroy.sh master|blank NAME_OF_ARCHIVE
# A blank host has no manifest, so any data on it is not quorate's. The manifest moves last, so that this can be repeated.
set -eu
role=$1 name=$2
export LC_ALL=C DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1

# archive DIRECTORY: renames it on its own file system. A mount point keeps its content in a folder of that name.
archive() {
    [ -e "$1" ] || return 0
    if mountpoint -q "$1" || [ -L "$1" ]; then
        mkdir -m 700 "$1/$name"
        find "$1/" -mindepth 1 -maxdepth 1 ! -name 'removed-*' ! -name lost+found -exec mv -t "$1/$name" {} +
        echo "archived $1/$name"
    else
        mv -T "$1" "$1.$name"
        echo "archived $1.$name"
    fi
}
# It never removes a file: a pod's volume may lie on a server.
unmount_below() {
    findmnt --list --noheadings --output TARGET | grep -E "^($1)/" | sort -r | while read -r point; do umount --lazy "$point"; done
}
ours() {
    if command -v apt-get >/dev/null; then
        dpkg-query --show --showformat='${Package} ${db:Status-Status}\n' 'quorate*' 2>/dev/null | sed '/not-installed$/d; s/ .*//'
    else
        rpm --query --all --queryformat '%{NAME}\n' 'quorate*'
    fi
}
# shellcheck disable=SC2046
uninstall() {
    [ -n "$(ours)" ] || return 0
    if command -v apt-get >/dev/null; then apt-get -qy -o DPkg::Lock::Timeout=300 "$1" $(ours); else dnf -y remove --noautoremove $(ours); fi
} >/dev/null

systemctl stop 'quorate-vrrpd.*' 'quorate-etcd*' 'quorate-backup.*'
if ours | grep -qx quorate-kubernetes; then
    systemctl stop 'kubelet.*'
    # The containers' shims outlive containerd.
    # 'delete --force' alone fails where runc cannot list a cgroup's processes.
    for _ in 1 2 3 4 5 6 7 8 9 10; do
        left=$(ctr --namespace k8s.io tasks list --quiet 2>/dev/null || true)
        [ -n "$left" ] || break
        for task in $left; do
            ctr --namespace k8s.io tasks kill --signal KILL "$task" || true
            ctr --namespace k8s.io tasks delete --force "$task" || true
        done >/dev/null 2>&1
        sleep 1
    done
    [ -z "$left" ] || { echo "these containers do not stop; reboot the host: $left" >&2 && exit 1; }
    systemctl kill --signal=KILL containerd 2>/dev/null || true
    systemctl stop 'containerd.*'
    unmount_below '/run/containerd|/var/lib/containerd'
    archive /var/lib/containerd
    archive /run/containerd >/dev/null
fi
if [ "$role" = master ]; then
    if [ -e /var/lib/kubelet/config.yaml ] || [ -e /etc/kubernetes/pki ]; then
        systemctl stop 'kubelet.*'
        unmount_below /var/lib/kubelet
        for place in /etc/kubernetes /etc/cni /var/lib/cni /var/lib/kubelet; do archive $place; done
        # With their old addresses, these would break the next cluster's pods.
        for link in cni0 flannel.1; do ip link delete $link 2>/dev/null || true; done
        archive /run/flannel >/dev/null
    fi
    if [ -e /var/lib/etcd/member ] && [ ! -e /var/lib/quorate/etcd/other-etcd ] &&
        [ -z "$(find -L /proc/[0-9]*/fd -maxdepth 1 -samefile /var/lib/etcd/member/snap/db 2>/dev/null)" ]; then
        archive /var/lib/etcd
    fi
    [ -z "$(ls -A /var/lib/quorate-etcd 2>/dev/null)" ] || archive /var/lib/quorate-etcd
fi
systemctl unmask --runtime --quiet quorate-reconcile.service quorate-kubernetes.service quorate-fallback.service
systemctl disable --quiet quorate.target 2>/dev/null || true
uninstall remove
[ "$(readlink /root/.ssh/authorized_keys2)" != /var/lib/quorate/ssh/root ] || rm /root/.ssh/authorized_keys2
archive /etc/quorate
archive /var/lib/quorate
# Purging deletes those two folders, and with them an archive on a mount point.
[ -e /etc/quorate ] || [ -e /var/lib/quorate ] || uninstall purge
rm -rf /run/quorate /run/quorate-delivery /run/quorate-delivery.date /var/cache/quorate-packages
systemctl reset-failed 'quorate*' 'kubelet.*' 'containerd.*'
sync

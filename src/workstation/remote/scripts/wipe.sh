#!/bin/sh
# Destroys a former master's keys and data, and powers it off. It prints the lines that disk.rs reads.
# The manifests and the SSH keys go last, so that an interrupted wipe can be repeated.
set -eu
state=/var/lib/quorate
destroy=/usr/lib/bareos/destroy-var
is_whole=false
[ ! -x $destroy ] || [ ! -e /dev/disk/bareos ] || is_whole=true

is_outside() {
    [ "$(stat --format=%d "$1/")" != "$(stat --format=%d /var/)" ]
}

# below DIRECTORY EXPRESSION...: runs find without the mounts in it. '-xdev' alone enters a bind mount of the same disk.
# '-delete' and '-depth' would turn '-prune' off.
below() {
    directory=$1
    shift
    find "$directory" -xdev -mindepth 1 \( ! -type l -exec mountpoint -q {} \; -prune \) -o "$@"
}

# erase DIRECTORY TEST...: overwrites and removes the files in it. Mounts and links that lead out of it are only named.
erase() {
    [ -d "$1" ] || return 0
    top=$(realpath "$1")
    shift
    find "$top" -xdev -mindepth 1 ! -type l -exec mountpoint -q {} \; -prune -printf 'spared %p\n'
    below "$top" -type l -exec realpath --quiet --canonicalize-existing {} + | sed "\,^$top/,d; \,^/run/,d; s/^/spared /"
    if is_outside "$top"; then
        echo "outside $top"
    elif $is_whole && [ -e /run/bareos/encrypted ]; then
        return 0
    fi
    below "$top" "$@" -type f -exec shred --force --iterations=1 {} +
    below "$top" "$@" ! -type d -exec rm -f {} +
    # A directory with a mount or a kept file stays.
    below "$top" -type d -print0 | LC_ALL=C sort -rz | xargs -0r rmdir 2>/dev/null || true
}

has_other_etcd() {
    [ -e $state/etcd/other-etcd ] ||
        [ -n "$(find -L /proc/[0-9]*/fd -maxdepth 1 -samefile /var/lib/etcd/member/snap/db 2>/dev/null)" ]
}

# Without it, no mount would be spared.
mountpoint -q /proc
# Unlike a name, a pattern may match nothing.
systemctl stop 'kubelet.*' 'quorate-vrrpd.*' 'quorate-etcd*' 'quorate-backup.*' 'quorate-image*' 'quorate-host.*'
for data in /var/lib/etcd/ /var/lib/quorate-etcd/; do below $data -name '*.wal' -print 2>/dev/null || true; done |
    grep --quiet . || echo no-data
if ! $is_whole && has_other_etcd; then
    [ ! -e /var/lib/etcd/member ] || echo "spared /var/lib/etcd"
else
    erase /var/lib/etcd
fi
for place in /var/lib/quorate-etcd /var/lib/quorate-migration /etc/kubernetes /var/lib/kubelet/pki; do erase $place; done
[ ! -w /etc/quorate/drop ] || erase /etc/quorate/drop
erase $state ! -path "$state/manifests*" ! -path "$state/trust*" ! -path "$state/ssh*" \
    ! -name other-etcd ! -name network.json ! -name highwater.json
sync
if $is_whole; then
    $destroy --left-the-cluster
    echo whole
    erase /var/lib/ssh
else
    erase $state ! -name other-etcd >/dev/null
fi
sync
# Not every disk can discard.
fstrim --all >/dev/null 2>&1 || true
systemd-run --quiet --on-active=2 --timer-property=AccuracySec=1 \
    systemctl --no-block --job-mode=replace-irreversibly start poweroff.target

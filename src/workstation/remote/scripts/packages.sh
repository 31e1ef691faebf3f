#!/bin/sh
# Installs the packages that the workstation has uploaded: packages.sh download|kubeadm|install deb|rpm keep|replace FILE...
# With 'replace', another series of our etcd package may be removed.
set -eu
step=$1 format=$2 others=$3
shift 3
cd /var/cache/quorate-packages
export LC_ALL=C DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1

# The output goes to a file, so that the package manager outlives a lost connection.
logged() { "$@" </dev/null >log 2>&1 || { grep -E '^(E:|Error|dpkg|Err:)|Depends|Conflicts' log | tail -n 8 >&2; echo "(see $PWD/log)" >&2; false; }; }
manager() {
    case $format,$others in
    deb,keep) set -- --no-remove "$@" ;;
    rpm,replace) set -- --allowerasing "$@" ;;
    esac
    # An interrupted run leaves some of our packages at the new version, and apt then refuses all else.
    [ "$format" != deb ] || [ ! -e installing ] || set -- --fix-broken "$@"
    case $format in
    deb) apt-get -qy -o DPkg::Lock::Timeout=300 -o Dpkg::Options::=--force-confold --no-install-recommends install "$@" ;;
    rpm) dnf -y install "$@" ;;
    esac
}

exec 9>lock
flock 9
# A power cut during our own installation leaves dpkg midway.
[ "$format" != deb ] || [ ! -e installing ] || dpkg --configure --pending >log 2>&1 || true
case $step,$format in
download,deb)
    # A new host's package lists are often missing or outdated.
    manager --download-only "$@" >log 2>&1 || { apt-get -q update >log 2>&1 || true; logged manager --download-only "$@"; }
    for file; do case $file in ./quorate_*) dpkg-deb --extract "$file" root ;; esac; done
    ;;
download,rpm)
    logged manager --downloadonly "$@"
    for file; do case $file in ./quorate-[0-9]*) mkdir -p root && rpm2archive - <"$file" | tar -xzC root ;; esac; done
    ;;
kubeadm,*)
    if [ "$format" = deb ]; then dpkg-deb --fsys-tarfile "$1"; else rpm2archive - <"$1" | gzip -d; fi | tar -x ./usr/bin/kubeadm
    install -m 700 usr/bin/kubeadm /var/lib/quorate/kubeadm && rm -r usr
    ;;
install,*)
    touch installing && sync installing .
    logged manager "$@" 9>&-
    rm -rf installing root
    # These files stay: a command that was repeated during this installation has found them here, and uploads none.
    for file in ./*.deb ./*.rpm; do case " $* " in *" $file "*) ;; *) rm -f "$file" ;; esac; done
    ;;
esac
# The port test of a new host runs this copy.
if [ -e root/usr/bin/quorate ] && [ ! -x root/usr/bin/quorate ] && [ ! -e /usr/bin/quorate ]; then
    echo "$PWD is mounted noexec; run there: mount -o remount,bind,exec $(findmnt --noheadings --output TARGET --target . | tail -n 1)" >&2
    exit 1
fi

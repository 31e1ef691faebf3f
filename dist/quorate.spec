# The tree is finished when it gets here (dist/tree): nothing is compiled, stripped or looked for.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w3.zstdio

Name: quorate
Version: %{quorate_version}
Release: 1
Summary: Signed manifests for the masters of a bare-metal Kubernetes cluster
License: Apache-2.0
Requires: glibc >= %{quorate_glibc}, libgcc
# ssh-keygen makes the keys that sign.
Recommends: openssh-clients
AutoReqProv: no

%description
quorate keeps every master of a cluster as one signed manifest describes it, and refuses what could cost the cluster its
quorum. This package has the program: it writes, checks and signs manifests on a workstation.

%package master
Summary: Virtual IP and etcd membership of a master, by a signed manifest
Requires: quorate = %{version}-%{release}
Requires: systemd >= 249
Requires: (quorate-etcd or /usr/bin/etcd)
AutoReqProv: no

%description master
Makes this host a master that quorate keeps. Nothing runs until the host trusts a key and quorate.target is enabled.

%install
mkdir -p %{buildroot}
cp --archive %{quorate_tree}/usr %{buildroot}
rm -r %{buildroot}/usr/lib/extension-release.d

%files
/usr/bin/quorate
%dir /usr/lib/quorate
/usr/lib/quorate/quorate-vrrpd
/usr/share/bash-completion/completions/quorate
/usr/share/zsh/site-functions/_quorate
/usr/share/fish/vendor_completions.d/quorate.fish
/usr/share/man/man*/quorate*
/usr/share/doc/quorate

%files master
/usr/lib/quorate/trust
/usr/lib/systemd/networkd.conf.d/50-quorate.conf
/usr/lib/systemd/system/*
/usr/lib/systemd/system-preset/50-quorate.preset
/usr/lib/sysusers.d/quorate.conf
/usr/lib/tmpfiles.d/quorate.conf
/usr/lib/udev/rules.d/90-quorate.rules

%post master
systemd-sysusers quorate.conf || :
systemd-tmpfiles --create quorate.conf || :
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
    if systemctl --quiet is-active etcd.service; then install -D -m 644 /dev/null /etc/quorate/keep-etcd-service; fi
    # An upgrade: the daemon resigns, and another master has the VIP before this one is back.
    [ "$1" -eq 1 ] || systemctl try-restart quorate-vrrpd.service quorate-shutdown-watch.service quorate-reconcile.timer quorate-reconcile.path || :
    if systemctl --quiet is-active quorate.target; then systemctl start quorate-kubernetes.timer || true; fi
fi

%preun master
# A downgrade has replaced the files by now. 0.7.0 refuses these keys. Its daemon tries again each second.
config=/run/quorate/vrrpd.json
if [ "$1" -gt 0 ] && [ -f $config ] && ! /usr/lib/quorate/quorate-vrrpd --check $config >/dev/null 2>&1; then
    sed -i -e '/^      "\(incarnation\|etcd\)": {$/,/^      },$/d' -e '/^      "unsealed": true,$/d' $config || :
fi
if [ "$1" -eq 0 ] && [ -d /run/systemd/system ]; then
    systemctl disable --now --quiet quorate.target || :
    systemctl stop 'quorate-*.timer' 'quorate-*.path' 'quorate-*.socket' || :
    systemctl stop 'quorate-*.service' quorate.slice || :
fi

%postun master
[ ! -d /run/systemd/system ] || systemctl daemon-reload || :

%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w3.zstdio

Name: quorate-kubernetes
Version: %{node_version}
Release: %{quorate_version}
Summary: containerd, kubeadm, kubelet and kubectl for a quorate master
License: Apache-2.0
Requires: runc, containernetworking-plugins, iptables, conntrack-tools, kmod, diffutils, findutils
Conflicts: containerd, containerd.io, cri-tools, kubeadm, kubectl, kubelet
AutoReqProv: no

%description
The programs of the BareOS image, with their units, kernel modules and sysctls.

%install
mkdir -p %{buildroot}
cp --archive %{node_tree}/usr %{buildroot}

%files
/usr/bin/*
/usr/lib/modules-load.d/*
/usr/lib/quorate-kubernetes
/usr/lib/sysctl.d/*
/usr/lib/systemd/system/*
/usr/libexec/quorate-kubernetes
%license /usr/share/licenses/%{name}

%post
systemctl --quiet enable containerd.service kubelet.service || :
# An upgrade restarts nothing: a master's kubelet changes under the reboot lock.
if [ -d /run/systemd/system ]; then systemctl daemon-reload && systemctl start containerd.service || :; fi

%preun
if [ "$1" -eq 0 ]; then systemctl --quiet disable --now kubelet.service containerd.service || :; fi

%postun
[ ! -d /run/systemd/system ] || systemctl daemon-reload

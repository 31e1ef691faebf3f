%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w3.zstdio

Name: quorate-etcd-%{etcd_minor}
Version: %{etcd_version}
Release: %{quorate_version}
Summary: etcd and etcdutl for a quorate master
License: Apache-2.0
Provides: quorate-etcd
Conflicts: quorate-etcd
AutoReqProv: no

%description
Built from the upstream sources. The member of this master runs it from its next start on. Another etcd is not touched.

%install
mkdir -p %{buildroot}
cp --archive %{etcd_tree}/usr %{buildroot}

%files
/usr/libexec/quorate
/usr/lib/systemd/system/quorate-etcd.service.d/10-package.conf
%license /usr/share/licenses/%{name}

%post
[ ! -d /run/systemd/system ] || systemctl daemon-reload

%postun
[ ! -d /run/systemd/system ] || systemctl daemon-reload

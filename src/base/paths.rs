//! The places of everything on a host, in one table (docs/reference/host.md).
//!
//! All paths hang below a root so that a test or an image build can use a directory instead of `/`.

use std::path::{Path, PathBuf};

/// The table of paths below one root.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Paths {
    root: PathBuf,
}

impl Default for Paths {
    fn default() -> Self {
        Self::below("/")
    }
}

/// Declares one accessor per path, with its place below the root.
macro_rules! paths {
    ($($(#[$doc:meta])* $name:ident: $place:literal,)*) => {
        impl Paths {
            $($(#[$doc])* pub fn $name(&self) -> PathBuf { self.root.join($place) })*
        }
    };
}

impl Paths {
    /// Returns the table below `root`.
    pub fn below(root: impl AsRef<Path>) -> Self {
        Self { root: root.as_ref().to_owned() }
    }

    /// Returns where an absolute path of the host lies.
    pub fn at(&self, absolute: &Path) -> PathBuf {
        self.root.join(absolute.strip_prefix("/").unwrap_or(absolute))
    }

    /// Returns the directories where a manifest may be dropped, highest precedence first. Precedence only breaks ties:
    /// the highest valid generation wins wherever it lies.
    pub fn drops(&self) -> [PathBuf; 3] {
        [self.run_drop(), self.etc_drop(), self.var_drop()]
    }

    /// Returns the directories of kernels on the boot partition: systemd mounts it in one of the two.
    pub fn kernels(&self) -> [PathBuf; 2] {
        [self.efi_kernels(), self.boot_kernels()]
    }
}

paths! {
    /// Present if BareOS has an encrypted /var.
    encrypted_var: "run/bareos/encrypted",
    /// Present if only the recovery key opened that volume, and no TPM could be enrolled.
    volume_without_tpm: "run/bareos/no-tpm",
    /// Present once a workstation has stored that volume's recovery key.
    recovery_key_saved: "var/lib/bareos/recovery-key.saved",
    /// The last decisions about the etcd member, with what they were made from, one JSON document a line.
    decisions: "run/quorate/decisions.jsonl",
    /// Those before, once that file was full.
    former_decisions: "run/quorate/decisions-before.jsonl",
    /// Keys that may sign, baked into the image.
    allowed_signers: "usr/lib/quorate/trust/allowed_signers",
    /// The number of them that must (optional; one when absent).
    trust_policy: "usr/lib/quorate/trust/policy.yaml",
    /// The least generation that this image accepts (optional): it survives a wiped `/var`.
    min_generation: "usr/lib/quorate/min-generation",
    /// systemd's idea of when the system was built; its modification time cannot be later than now.
    clock_epoch: "usr/lib/clock-epoch",
    /// The last time that systemd-timesyncd knew.
    timesync_clock: "var/lib/systemd/timesync/clock",
    /// Present once systemd-timesyncd has synchronised the clock in this boot.
    timesync_synchronized: "run/systemd/timesync/synchronized",
    /// chrony's daemon, on hosts that have it.
    chronyd: "usr/sbin/chronyd",
    /// chrony's client.
    chronyc: "usr/bin/chronyc",
    /// Touched whenever chrony reports a synchronised clock.
    chrony_synchronized: "run/quorate/chrony/synchronized",
    /// `spec.host.ntp` for chrony. Debian, Ubuntu and RHEL name this directory in chrony.conf.
    chrony_sources: "run/chrony-dhcp/quorate.sources",
    /// A manifest baked into the image (optional; its signature beside it with `.sig`).
    baked_manifest: "usr/lib/quorate/manifest.yaml",
    /// Certificates of whoever may serve a manifest over HTTPS (optional).
    https_ca: "usr/lib/quorate/trust/https-ca.pem",
    /// The kernel's command line.
    kernel_command_line: "proc/cmdline",
    /// The arguments of process 1: in a container the kernel's command line is that of the host.
    init_command_line: "proc/1/cmdline",
    /// systemd writes the kind of container there, and nothing when there is none.
    container: "run/systemd/container",
    /// The credentials that the hypervisor, firmware or boot loader passed to this system (systemd-creds(1)).
    system_credentials: "run/credentials/@system",
    /// Volatile drop directory.
    run_drop: "run/quorate/drop",
    /// Drop directory for provisioning.
    etc_drop: "etc/quorate/drop",
    /// Persistent drop directory.
    var_drop: "var/lib/quorate/drop",
    /// The place where udev names volumes by their labels.
    labels: "dev/disk/by-label",
    /// The place where our udev rule names FAT volumes to which udev gives no label: it may stand in their boot sector.
    unlabelled: "dev/quorate/unlabelled",
    /// Copies from volumes and of what the kernel command line names.
    collected: "run/quorate/collected",
    /// Volatile state: what is rendered, status, lock.
    run: "run/quorate",
    /// One reconcile at a time.
    lock: "run/quorate/lock",
    /// The status document; one writer, reconcile.
    status: "run/quorate/status.json",
    /// The return to a backup that the operator's command attends, and the second of this boot at which that ends.
    attended: "run/quorate/attended",
    /// Prometheus text file.
    metrics: "run/quorate/metrics.prom",
    /// The configuration rendered for quorate-vrrpd.
    vrrpd_config: "run/quorate/vrrpd.json",
    /// The state document of quorate-vrrpd; one writer, the daemon.
    vrrpd_state: "run/quorate/vrrpd/state.json",
    /// The rendered files of quorate-etcd.service: environment and key material, owned by its user.
    etcd_run: "run/quorate/etcd",
    /// The certificate and key that the API server of `spec.api` shows to etcd, owned by its user.
    apiserver_run: "run/quorate/apiserver",
    /// Durable state of quorate.
    state: "var/lib/quorate",
    /// Accepted manifests, content-addressed, with the link `current`.
    manifests: "var/lib/quorate/manifests",
    /// Accepted trust files, `VERSION.yaml` with `VERSION.yaml.sig`.
    trust_files: "var/lib/quorate/trust",
    /// Highest accepted generation and its digest.
    ratchet: "var/lib/quorate/highwater.json",
    /// Genesis and membership markers, outside the etcd data directory.
    markers: "var/lib/quorate/etcd",
    /// The node's key, certificate and cluster CA, installed from the dropped bundle.
    node_pki: "var/lib/quorate/pki",
    /// Keys that another TPM sealed, with their certificates: one directory for each set.
    archived_pki: "var/lib/quorate/pki-archive",
    /// The cluster's record of certificates and unfinished work.
    history: "var/lib/quorate/history.jsonl",
    /// The keys that this master made and that wait for their certificates. Not among the installed ones: each renewal
    /// puts another directory in the place of theirs.
    waiting_keys: "var/lib/quorate/enrol.key",
    /// The place where systemd seals secrets for this machine and opens them (systemd-creds(1)).
    credentials: "run/systemd/io.systemd.Credentials",
    /// The same service, set up to bind to no PCR (quorate-seal.socket).
    seal: "run/quorate-seal",
    /// Present if a key that was sealed in this boot did not get the wanted binding.
    sealed_otherwise: "run/quorate/sealed-otherwise",
    /// The reason why the TPM did not count the last time.
    uncounted: "run/quorate/uncounted",
    /// The times that etcd has waited long for its disk in this boot.
    disk_stalls: "run/quorate/disk-stalls.json",
    /// The TPM, as the kernel gives it to several programs at once.
    tpm: "dev/tpmrm0",
    /// The last time that the TPM counted, in seconds since the boot.
    counted: "run/quorate/counted",
    /// Private keys that were opened in this boot: /run is memory.
    opened_keys: "run/quorate/keys",
    /// The reason why systemd seals nothing here; there when it was asked in this boot and refused.
    unsealable: "run/quorate/unsealable",
    /// The requests for certificates that this master shows; no secret.
    enrolment: "run/quorate/enrol",
    /// The certificates that the site's service made for them.
    renewed: "run/quorate/enrol/node.pem",
    /// The reason why it made none.
    not_renewed: "run/quorate/enrol/service.json",
    /// This master's own key for backups: it opens those that it took itself. Not among the node's keys: each renewal
    /// puts another directory in the place of theirs.
    backup_key: "var/lib/quorate/backup.key",
    /// The store of a server's backups if the manifest names no other.
    local_backups: "var/lib/quorate/backups",
    /// The newest copy of a backup that a workstation has taken; it writes this file.
    backup_copy: "var/lib/quorate/backup.copy.json",
    /// The place in which a backup is restored to be proven.
    backup_scratch: "var/lib/quorate/backup",
    /// The record of the backup under way, until the store has it.
    backup_pending: "var/lib/quorate/backup.pending.json",
    /// The multipart upload under way, so that the run after a killed one can abort it.
    backup_upload: "var/lib/quorate/backup.upload.json",
    /// Held by the run that takes a backup: the place above is one run's.
    backup_lock: "run/quorate/backup.lock",
    /// The CAs that the image trusts with public servers (ca-certificates).
    public_authorities: "etc/ssl/certs/ca-certificates.crt",
    /// The state of the backups; one writer, 'quorate backup take'.
    backup_state: "run/quorate/backup.json",
    /// kubeadm's certificates, kubeconfigs and static pods.
    kubernetes: "etc/kubernetes",
    /// kubelet's configuration.
    kubelet: "var/lib/kubelet",
    /// The records of `quorate kubernetes`, with kubeadm's files as they were before each change.
    kubernetes_work: "var/lib/quorate/kubernetes",
    /// The user's kubeadm settings, and a copy of the cluster's.
    kubeadm_settings: "var/lib/quorate/kubernetes/settings.json",
    /// The static pods as `configure` has written them, until the cluster has stored their settings.
    kubernetes_ahead: "var/lib/quorate/kubernetes/ahead.json",
    /// Present from an image roll's drain until the node is back.
    kubernetes_roll: "var/lib/quorate/kubernetes/roll.json",
    /// The nodes that this master has seen Ready, and whether each still is.
    kubernetes_nodes: "var/lib/quorate/kubernetes/nodes.json",
    /// The cluster id and the name of the worker that this host is, or last was.
    worker: "var/lib/quorate/worker",
    /// Present if this worker got a new Node in this boot.
    worker_rejoined: "run/quorate/rejoined",
    /// The kubelets' certificate requests that the manifest does not justify.
    kubelets_unapproved: "run/quorate/kubelets-unapproved.json",
    /// Held by the process that runs kubeadm.
    kubernetes_lock: "run/quorate/kubernetes.lock",
    /// Present while the control plane needs a restart after a recovery. A boot settles that too.
    kubernetes_stale: "run/quorate/restart-pending",
    /// The reason why the `kubernetes` Service is not yet as the manifest says.
    kubernetes_service: "run/quorate/service-pending",
    /// Locked while a renewal or upgrade changes the control plane.
    working_lock: "run/quorate/working.lock",
    /// The programs of a quorate-etcd package, which take the place of the next two.
    packaged_etcd: "usr/libexec/quorate",
    /// The system's etcd.
    etcd: "usr/bin/etcd",
    /// etcd's tool for data directories at rest; a recovery restores with it.
    etcdutl: "usr/bin/etcdutl",
    /// etcd's data on a new master: out of reach of `kubeadm reset`.
    own_etcd_data: "var/lib/quorate-etcd",
    /// Present if this master uses that directory.
    own_etcd_data_chosen: "var/lib/quorate/etcd/own-directory",
    /// The path of the snapshot that was taken when the running member's files vanished.
    rescued: "run/quorate/rescued",
    /// etcd's data on other masters. `etcd::local::storage::directory` says which of the two is in use.
    etcd_data: "var/lib/etcd",
    /// Kernels of all bootable versions, where the boot partition is mounted on /efi.
    efi_kernels: "efi/EFI/Linux",
    /// Kernels of all bootable versions, where it is mounted on /boot.
    boot_kernels: "boot/EFI/Linux",
    /// The state of an image's roll at the end of the last run.
    roll: "run/quorate/roll.json",
    /// The files of a version that comes into the other slot, until it is installed.
    deliveries: "var/lib/quorate/image",
    /// The account of that; written by 'quorate image'.
    delivery: "run/quorate/image.json",
    /// The program that writes a version into the other slot.
    sysupdate: "usr/lib/systemd/systemd-sysupdate",
    /// os-release(5), what the administrator or the image put in its place; usually a link to the other.
    os_release: "etc/os-release",
    /// os-release(5), of the vendor.
    vendor_os_release: "usr/lib/os-release",
    /// machine-id(5).
    machine_id: "etc/machine-id",
    /// The id of the running boot; a sandboxed unit does not see it and is given it by systemd.
    boot_id: "proc/sys/kernel/random/boot_id",
    /// That an administrator has this host in maintenance; it outlasts reboots.
    maintenance: "var/lib/quorate/maintenance.json",
    /// The progress, snapshots and archived files of a migration. Purging the package leaves them.
    migration: "var/lib/quorate-migration",
    /// Present once another etcd was seen on this host before its first membership.
    other_etcd: "var/lib/quorate/etcd/other-etcd",
    /// The last network that worked, which each boot starts with.
    host_record: "var/lib/quorate/network.json",
    /// The last DHCP lease of this master's address.
    dhcp_lease: "var/lib/quorate/dhcp-lease.json",
    /// One file for each service that has not restarted since its settings changed.
    restarts_due: "run/quorate/restarts-due",
    /// The proxy variables of `spec.host.proxy`.
    site_environment: "run/quorate/site.env",
    /// The certificates of `spec.host.ca`.
    site_ca: "run/quorate/site-ca/ca.crt",
    /// The progress of `spec.host`; one writer, quorate-host.service.
    host_report: "run/quorate/host.json",
    /// Written by `quorate reboot --force`; only its time counts.
    reboot_forced: "run/quorate/reboot-forced",
    /// Present while a network change is on trial.
    network_trial: "run/quorate/network-trial",
    /// Present while networkd has not reloaded the files below.
    network_unfinished: "run/quorate/network-unfinished",
    /// The networks whose links and routes may be in the kernel: one, or several during a change.
    networks_applied: "run/quorate/networks-applied.json",
    /// The setting with which networkd keeps the routes and rules of a CNI plugin.
    networkd_drop_in: "usr/lib/systemd/networkd.conf.d/50-quorate.conf",
    /// A link that systemd creates when it starts networkd.
    networkd_invocation: "run/systemd/units/invocation:systemd-networkd.service",
    /// The volatile configuration of systemd-networkd.
    networkd_settings: "run/systemd/network",
    /// The DNS servers of the manifest.
    resolved_settings: "run/systemd/resolved.conf.d/60-quorate.conf",
    /// The NTP servers of the manifest.
    timesyncd_settings: "run/systemd/timesyncd.conf.d/60-quorate.conf",
    /// The SSH keys of the manifest; durable, so that they work even if quorate does not.
    authorized_keys: "var/lib/quorate/ssh/root",
    /// The public SSH host key of the BareOS image.
    ssh_host_key: "var/lib/ssh/ssh_host_ed25519_key.pub",
    /// The note that a seed volume carried cloud-init files.
    ignored_seed_files: "run/quorate/ignored-seed-files",
    /// hostname(5): the static host name, where an administrator or the image gave one.
    hostname: "etc/hostname",
    /// SMBIOS serial number of the machine; readable by root only.
    smbios_serial: "sys/class/dmi/id/product_serial",
    /// SMBIOS UUID of the machine.
    smbios_uuid: "sys/class/dmi/id/product_uuid",
}

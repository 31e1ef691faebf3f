//! The table of codes, from which `quorate help CODE` and `docs/reference/codes.md` are made.
//!
//! A released name is never changed, removed or used for another cause.

use crate::plan::Part;

macro_rules! codes {
    ($($part:expr => { $($(#[$default:meta])? $code:ident $name:literal $cause:literal $remedy:literal)* })*) => {
        /// The cause of a blocked item, finding or warning.
        #[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Code { $($(#[doc = $cause] $(#[$default])? $code,)*)* }

        impl Code {
            /// All codes, grouped by part.
            pub const ALL: &[Self] = &[$($(Self::$code,)*)*];

            /// Returns the name in JSON, the journal and `quorate help`.
            pub fn name(self) -> &'static str {
                match self { $($(Self::$code => $name,)*)* }
            }

            /// Returns the part, or none for a code that concerns the host or any part.
            pub fn part(self) -> Option<Part> {
                match self { $($(Self::$code)|* => $part,)* }
            }

            /// Returns the cause and the remedy.
            pub fn explanation(self) -> (&'static str, &'static str) {
                match self { $($(Self::$code => ($cause, $remedy),)*)* }
            }
        }
    };
}

codes! {
    None => {
        #[default]
        Unknown "unknown"
            "The item comes from a version of quorate that has no codes, or has a code that this version lacks."
            "Follow the item's own text, or run 'quorate status' on that master."
        StatusStale "status-stale" "Reconcile has not written the status for three minutes."
            "Run 'systemctl status quorate-reconcile.timer' and 'journalctl -u quorate-reconcile -n 50'."
        DiskFull "disk-full" "A file system that quorate or etcd writes to has no space or inodes left."
            "Free space or enlarge it. Do not delete the files of etcd or quorate."
        DiskLow "disk-low" "A file system that quorate or etcd writes to is nearly full."
            "Free space or enlarge it before etcd stops."
        DiskReadOnly "disk-read-only" "A file system that quorate or etcd writes to refuses all writes."
            "Read 'dmesg', and reboot to check the file system. Replace the disk if it recurs."
        DataLinked "data-linked" "etcd's data directory is a symbolic link, and the member is not healthy."
            "Replace the link by a bind mount."
        RecoveryKeyMissing "recovery-key-missing" "No workstation has the recovery key of this master's encrypted /var."
            "Run 'quorate apply --key KEY', and back up 'recovery-keys'."
        DiskWithoutTpm "disk-without-tpm" "No TPM opens the encrypted /var, so the next boot waits for the recovery key."
            "Run 'quorate maintenance begin', reboot with the recovery key at hand, and enable or repair the TPM."
        EtcdDataUnencrypted "etcd-data-unencrypted" "/var is encrypted, but a data directory of etcd is on another disk."
            "Keep etcd's data on /var, or erase that disk before it leaves."
        NoSpareServer "no-spare-server" "In a cluster with an arbiter, at most one server is known to be fit for the API."
            "Repair the server that status names. 'quorate status --on NAME' shows its fault."
        StepFailed "step-failed" "A step of the last reconcile run failed."
            "Fix the error that status shows. The next run retries; 'quorate reconcile' retries now."
        StepHeld "step-held" "A step began, then had to wait or was refused by its last safety check."
            "Remove the cause that status shows. The next run retries."
        StepNotTried "step-not-tried"
            "'--try' applies only VRRP and network steps, because it cannot revert the others."
            "Keep the manifest. The next run applies the rest."
        SideTaskFailed "side-task-failed" "A task outside the plan failed, such as publishing this master's status."
            "The next run retries. If the warning repeats, fix the error that it shows."
        UnitDown "unit-down" "A systemd unit that should run is stopped, failed or masked."
            "Read 'journalctl -u UNIT -n 50', then run 'quorate reconcile'. Start a timer with 'systemctl start'."
        UnitChanging "unit-changing" "systemd is starting or stopping the unit."
            "Wait. 'systemctl list-jobs' shows the job."
        UnitMissing "unit-missing" "The unit is masked or not installed."
            "Run 'systemctl unmask UNIT', or reinstall the package or image."
        UnitUnknown "unit-unknown" "systemd did not answer on D-Bus."
            "Run 'systemctl status dbus'."
        KubernetesComponentDown "kubernetes-component-down"
            "kubelet, the container runtime, the scheduler or the controller manager is down on this host."
            "Read 'journalctl -u kubelet -u containerd', and a pod's log in /var/log/pods."
        KubernetesNodeNotReady "kubernetes-node-not-ready" "A node that was Ready no longer is."
            "Run 'kubectl describe node NAME'. Delete a node that is gone for good."
        KubeletUnapproved "kubelet-unapproved" "A kubelet asks for a serving certificate that the manifest does not justify."
            "List its host in 'spec.workers', or check the request and run 'kubectl certificate approve'."
        WorkerNotJoined "worker-not-joined" "This worker is not a node of the cluster yet."
            "Run 'quorate apply --key KEY' on the workstation."
        KubernetesFileUnreadable "kubernetes-file-unreadable" "A certificate or static pod of kubeadm cannot be read."
            "Copy /etc/kubernetes away, then restore the file from another master or from /var/lib/quorate/kubernetes."
        KubernetesWorkFailed "kubernetes-work-failed" "A certificate renewal, or the drain before an image update, failed."
            "Fix the cause that status shows. The master repeats unfinished work within an hour."
        KubernetesServicePending "kubernetes-service-pending" "This master has yet to apply or check 'spec.api.service'."
            "Wait, or fix the cause that status shows. The change needs all masters to be healthy."
        KubernetesDrift "kubernetes-drift" "This master's control plane differs from the manifest or from kubeadm's stored settings."
            "Run 'quorate kubernetes configure --dry-run' on the workstation to see the difference, and then without '--dry-run'."
        KubernetesKeysDiffer "kubernetes-keys-differ"
            "The masters have different CAs, service account keys or encryption keys, so clients can fail after a failover."
            "Give 'quorate kubernetes configure --file FILE' an encryption configuration with every master's keys. Copy any \
             other file and its key from /etc/kubernetes/pki of a good master, then run 'quorate kubernetes renew'."
        KubernetesWorkUnfinished "kubernetes-work-unfinished" "A set-up, change, renewal or upgrade has begun and not ended."
            "Repeat the 'quorate kubernetes' command that status names."
        RebootLockHeld "reboot-lock-held" "A master holds the reboot lock, so no other may reboot."
            "Wait, or run 'quorate maintenance end' on the holder. 'quorate turn' there shows what it waits for."
        RebootLockOverdue "reboot-lock-overdue"
            "A master took the reboot lock over 15 minutes ago and has not released it."
            "Check its console. If it is lost for good, run 'quorate turn release NAME --yes'."
    }
    Some(Part::Manifest) => {
        NoManifest "no-manifest" "This host has no accepted manifest."
            "Run 'quorate apply' on the workstation, or see 'quorate help genesis'."
        ManifestRefused "manifest-refused" "A delivered manifest is invalid, unsafe or not signed by trusted keys."
            "Run 'quorate check FILE', sign it and deliver it again, or remove it from the drop directory."
        StoredManifestRefused "stored-manifest-refused"
            "This image or version refuses the manifest that the host accepted earlier."
            "Add a trusted signature with 'quorate sign --append --key KEY' and deliver it, or boot the previous image."
        ManifestWarning "manifest-warning" "The host noticed a problem with a manifest or trust file and carried on."
            "Follow the message. 'quorate check FILE' shows a manifest's warnings with their lines."
        SourceUnavailable "source-unavailable"
            "A manifest source does not answer or is incomplete. The accepted manifest stays in force."
            "Repair the source. 'systemctl start quorate-fetch' retries now."
        GenerationsDiffer "generations-differ" "Another master reports a different generation."
            "Deliver the newest generation to all masters with 'quorate apply'."
        NotAMaster "not-a-master" "No entry in 'spec.masters' or 'spec.workers' matches this host. That is expected after its removal."
            "Correct its address or identity in the next generation."
        IdentityAmbiguous "identity-ambiguous" "Several entries in 'spec.masters' match this host."
            "Give each master an identity that only one host has."
        IdentityUnknown "identity-unknown" "A value that identifies this host cannot be read."
            "Make it readable, or identify the master by another value."
    }
    Some(Part::Pki) => {
        CertificateMissing "certificate-missing" "This master's key has no certificate yet."
            "Print the request with 'quorate enrol', sign it with 'quorate pki sign' and deliver node.pem."
        CertificateUnusable "certificate-unusable"
            "The installed key or certificate is missing, damaged, revoked, out of date or from another CA."
            "Check the clock. Then run 'quorate apply --key KEY' on the workstation."
        CertificateExpiry "certificate-expiry" "This master's certificate has expired or expires soon."
            "Run 'quorate apply --key KEY' on the workstation, or repair the renewal service."
        CertificateLacksVip "certificate-lacks-vip" "This master's certificate does not list the VIP."
            "Run 'quorate apply --key KEY' on the workstation."
        ChangeUnfinished "change-unfinished" "A retired certificate still opens etcd, or a former master's node is left."
            "Run 'quorate apply --key KEY' on the workstation, which names what it cannot finish."
        RenewalFailed "renewal-failed" "The renewal service did not issue a certificate."
            "Repair the service. The master retries every hour."
        BundleRefused "bundle-refused" "A delivered node.pem does not fit this master."
            "Replace it with this master's own from 'quorate pki issue', or remove it."
        EnrolmentKeyUnreadable "enrolment-key-unreadable"
            "The key for this master's certificate request cannot be read."
            "Move the file away. The next run creates a new key and request."
        KeyLeftInSource "key-left-in-source"
            "A source that quorate cannot change still holds this master's private key."
            "Detach the seed, or delete the key from that source."
        KeySealedElsewhere "key-sealed-elsewhere" "This master's key was sealed by another TPM or installation."
            "Run 'quorate apply --key KEY' on the workstation. An enrolled master needs \
             'quorate pki sign --anew' instead; status prints that command."
        KeyNotSealed "key-not-sealed" "A key could not be sealed with the TPM as it should be."
            "Read 'journalctl -u \"quorate-seal*\"'. Remove the TPM's owner password, if any, then run 'quorate reboot'."
        TpmUnusable "tpm-unusable" "The TPM's counter cannot be used, so an older copy of this disk would go unnoticed."
            "Remove the TPM's owner password, if any, then run 'quorate reboot'."
        TpmLockout "tpm-lockout" "The TPM entered its dictionary attack lockout, usually after repeated power cuts."
            "quorate ends the lockout if it can. Otherwise run 'tpm2_dictionarylockout --clear-lockout' with the \
             lockout password."
        CaExpiry "ca-expiry" "The cluster CA has expired or expires soon."
            "Replace the CA; see 'quorate help trust'."
        NewCaNotAccepted "new-ca-not-accepted" "Another master does not accept certificates from the new CA yet."
            "Deliver the generation with both CAs in 'spec.pki.trust' to all masters."
        OldCaStillNeeded "old-ca-still-needed" "A master may still use a certificate from the old CA."
            "Deliver a certificate from the new CA to every master."
        AddressChangePending "address-change-pending"
            "The manifest gives this master an address that the host does not have."
            "Configure that address, or correct it in the next generation."
        ApiFilesNotInstalled "api-files-not-installed"
            "The API server's certificate and key cannot be installed for its user."
            "Create the user in 'spec.api.user', or deliver a new node.pem, as the message says."
        ApiAdvertisesVip "api-advertises-vip" "An API server advertises the VIP, so pods reach only the VIP's holder."
            "Set '--advertise-address' to the master's own address."
        ApiCertificateExpiry "api-certificate-expiry" "The API server's certificate has expired or expires soon."
            "Run 'quorate kubernetes renew', or 'quorate pki issue' with 'spec.api.serving'."
        ApiCertificateLacksVip "api-certificate-lacks-vip" "The API server's certificate does not list the VIP."
            "Run 'quorate kubernetes configure'. Without kubeadm, reissue it with the certSANs of 'quorate kubeadm'."
        ApiCertificateForeign "api-certificate-foreign"
            "The API server's certificate is not from the CA that clients trust."
            "Start it with the certificate and key in /run/quorate/apiserver."
        KubernetesCertificateExpiry "kubernetes-certificate-expiry"
            "A certificate of Kubernetes' control plane has expired or expires soon."
            "Run 'quorate kubernetes renew'. Replace a CA by hand."
        ApiPortTaken "api-port-taken" "A program without TLS listens on the API server's port."
            "Find it with 'ss -ltnp' and stop it, or change 'spec.api.port'."
    }
    Some(Part::Network) => {
        LinksUnknown "links-unknown" "The kernel did not list the network interfaces."
            "Check 'ip link' and 'dmesg'. The next run retries."
        InterfaceMissing "interface-missing" "No interface has the name or MAC address in the manifest."
            "Correct 'spec.vip.interface', or set 'interface' for this master."
        InterfaceAmbiguous "interface-ambiguous" "Several interfaces match the manifest."
            "Use a name or MAC address that only one interface has."
        LinkDown "link-down" "The interface is down or has no carrier."
            "Check the cable, the switch port and 'networkctl'."
        AddressMissing "address-missing" "No interface has this master's address."
            "Configure the address, or correct it in 'spec.masters'."
        HostIsolated "host-isolated" "This master has lost its link or address and cannot query the others."
            "Check the cable, the switch port and 'networkctl'."
        VipOutsideSubnet "vip-outside-subnet" "The VIP is in none of the interface's subnets."
            "Choose a VIP in the masters' subnet, or another interface."
        VipReserved "vip-reserved" "The VIP is a gateway, network, broadcast or anycast address."
            "Choose a free host address."
        NetworkChangePending "network-change-pending" "A change to 'spec.host.network' waits for its trial."
            "Wait. The masters test it one at a time."
        GatewayUntested "gateway-untested" "A router has a static neighbour entry, so a network trial cannot test it."
            "Check by hand that the master reaches hosts behind that router."
        LeaseNotStored "lease-not-stored" "The DHCP lease could not be stored, so a boot may need the DHCP server."
            "Check that systemd-networkd runs and that /var has room."
        NetworkChangeReverted "network-change-reverted" "The new network failed its trial, and the old one is back."
            "Correct 'spec.host.network' or the switch, then sign and apply a new generation."
        HostSettingsFailed "host-settings-failed" "'spec.host' could not be applied."
            "Correct the manifest, or install and enable the service that the message names."
    }
    Some(Part::Vrrp) => {
        InMaintenance "in-maintenance" "This master is in maintenance and does not take the VIP."
            "Run 'quorate maintenance end' on it."
        NetworkTrial "network-trial" "This master is testing a network change and does not take the VIP."
            "Wait for the trial to end."
        VipNotMigrated "vip-not-migrated" "The previous VRRP service still manages the VIP."
            "Run 'quorate migrate --all' on the workstation."
        HostInUse "host-in-use" "Another cluster's etcd or data is on this host, so the VRRP daemon is not started."
            "Resolve the etcd item in 'quorate status' first."
        VrrpStateUnknown "vrrp-state-unknown" "The VRRP daemon's state is missing or unreadable."
            "Run 'systemctl status quorate-vrrpd'."
        VrrpNotReady "vrrp-not-ready" "The VRRP daemon lacks a link, a source address or permission to send."
            "Read 'journalctl -u quorate-vrrpd'. Check the interface, and allow IP protocol 112."
        VrrpChanged "vrrp-changed" "This master's VRRP state or network changed after the last reconcile run."
            "Wait a minute, or run 'quorate reconcile'."
        VrrpBadPacket "vrrp-bad-packet" "The VRRP daemon received an invalid or unexpected advertisement."
            "Check the sender. Another virtual router's advertisements do no harm."
        VrrpWarning "vrrp-warning" "An operation of the VRRP daemon failed, and the daemon carried on."
            "Fix the error that 'journalctl -u quorate-vrrpd' shows."
        VrrpCleanup "vrrp-cleanup" "The VRRP daemon ended abnormally, and its unit cleaned up after it."
            "Read 'journalctl -u quorate-vrrpd' for the reason."
        AddressConflict "address-conflict" "Another host answers for the VIP."
            "Remove the address there. If it is a master, allow IP protocol 112; for proxy ARP, set 'detectConflicts: \
             false'."
        VipNoHolder "vip-no-holder" "No master is known to hold the VIP."
            "Run 'systemctl status quorate-vrrpd', and allow IP protocol 112 between the masters."
        VipContested "vip-contested" "Two masters hold the addresses of one virtual router."
            "Repair the path that 'quorate status' names."
        VrrpPathBroken "vrrp-path-broken" "One master does not hear another."
            "Check the network between them, and allow IP protocol 112 and UDP port 2383."
        PrevoteIncomplete "prevote-incomplete" "Not every master takes part in the pre-vote for the VIP."
            "Run the same release and manifest on every master, and let the switch pass UDP port 2383."
        EtcdStranded "etcd-stranded" "This master's etcd member has no leader, so another is preferred for the VIP."
            "Check its connections to the other masters on TCP port 2380."
        VipSuperseded "vip-superseded" "This master hears one of a later etcd cluster, and does not take the VIP."
            "Deliver the latest manifest to this master. If there was no recovery, look for forged packets."
        VipHolderUnlisted "vip-holder-unlisted" "The VIP's holder uses an address that is not in the manifest."
            "Finish the address change or the removal of that master."
        VipMisplaced "vip-misplaced" "The addresses on this host do not match its VRRP state."
            "Compare 'systemctl status quorate-vrrpd' with 'ip address show'."
        VipFlapping "vip-flapping" "This master's VRRP state changes repeatedly."
            "Look in 'journalctl -u quorate-vrrpd' for probe timeouts, packet loss or another sender."
        VipConfiguredElsewhere "vip-configured-elsewhere" "Another program configures the VIP on this host."
            "Remove it from the network configuration, then run 'systemctl reload quorate-vrrpd'."
        FenceUnavailable "fence-unavailable" "The nftables rules that silence a stale VIP cannot be installed."
            "Use a kernel with nftables. The VIP works without the rules."
        FencePartial "fence-partial" "The kernel has no nftables egress hook. Packets to a stale VIP are still dropped."
            "Use Linux 5.16 or newer to drop forwarded and raw packets from it too."
        NftablesRestored "nftables-restored"
            "Another program changed quorate's nftables rules, and the daemon restored them."
            "Remove 'flush ruleset' from the host's firewall configuration."
        ProbeFailing "probe-failing" "A health probe fails, so another master is preferred for the VIP."
            "Repair the probed service."
        RouterState "router-state" "This note shows the state of a virtual router in 'spec.routers'."
            "No action is needed."
    }
    Some(Part::Etcd) => {
        NoQuorum "no-quorum" "A majority of etcd's voters cannot be reached."
            "Bring masters back. If their data is lost, see 'quorate help recovery'."
        NoSpare "no-spare" "etcd loses its quorum if one more master fails."
            "Bring the missing masters back before any maintenance. Use at least three masters."
        EtcdUnknown "etcd-unknown" "This host cannot determine the state of etcd."
            "Run 'quorate status' on another master, and 'systemctl status quorate-etcd' here."
        EtcdNotAsked "etcd-not-asked" "Status shows etcd as the last reconcile run saw it."
            "Run 'quorate etcd members' as root."
        EtcdNeedsCertificate "etcd-needs-certificate" "etcd cannot start without this master's key and certificate."
            "Run 'quorate apply --key KEY' on the workstation."
        EtcdInMaintenance "etcd-in-maintenance" "etcd was stopped during maintenance and stays stopped."
            "Run 'quorate maintenance end'."
        EtcdAuthEnabled "etcd-auth-enabled" "etcd's own authentication is enabled and locks quorate out."
            "Run 'quorate etcd disable-auth' on a master."
        EtcdPortTaken "etcd-port-taken" "A program that quorate does not manage uses etcd's ports."
            "Stop it. To take over an existing cluster, start with 'quorate import'."
        EtcdVersionFaulty "etcd-version-faulty" "A member runs an etcd version with a known fault."
            "Upgrade etcd, one master at a time: with a new image, or a 'quorate-etcd' package."
        EtcdCannotJoin "etcd-cannot-join" "This master's etcd version cannot join the cluster."
            "Install the version that the message names."
        EtcdCannotOpenData "etcd-cannot-open-data" "The installed etcd cannot run on this master's data."
            "Install the version that the message names. An image on trial falls back by itself."
        EtcdAlarm "etcd-alarm" "etcd has raised an alarm other than NOSPACE."
            "Run 'quorate etcd health'. For CORRUPT, see 'quorate help recovery'."
        DatabaseFull "database-full" "etcd's database has reached its quota and refuses writes."
            "quorate compacts it by itself. If it stays full, see 'quorate etcd size' and raise \
             'spec.etcd.quota'."
        QuotaTooSmall "quota-too-small" "The database is larger than the quota in the manifest."
            "Raise 'spec.etcd.quota', or enlarge the disk."
        QuotaNeedsRestart "quota-needs-restart" "The database is full, and this member has yet to restart with the raised quota."
            "Run 'quorate apply --key KEY', or 'quorate etcd raise-quota' on each master in turn."
        RestartPending "restart-pending" "This member must restart for new settings. Members restart one at a time."
            "Wait, and bring back any unhealthy member."
        DefragmentPending "defragment-pending"
            "This member is due for defragmentation. Members defragment one at a time."
            "Wait, and bring back any unhealthy member."
        MemberUnhealthy "member-unhealthy" "An etcd member does not answer or is unhealthy."
            "Check that master's power and network, then 'journalctl -u quorate-etcd -n 50' there."
        MemberAbsent "member-absent" "A master in the manifest is not a member of etcd."
            "Run 'quorate status' on that master."
        LearnerCatchingUp "learner-catching-up" "A new member is copying the data and has no vote yet."
            "Wait. quorate promotes it."
        MembersDiffer "members-differ" "etcd's member list does not match the manifest yet."
            "Deliver the manifest to all masters and keep them healthy. Members change one at a time."
        MembersLocked "members-locked" "The reboot lock blocks membership changes."
            "'quorate turn' shows its holder. Finish that reboot or maintenance."
        MembersNewer "members-newer" "A newer generation has already changed the member list."
            "Deliver that generation to this master."
        MemberChangeWaits "member-change-waits" "A membership change waits for another member."
            "Bring up the master that the message names."
        MemberChangeUnsafe "member-change-unsafe"
            "A membership change would endanger the quorum or remove another master's member."
            "Bring unhealthy members back, or change the manifest as the message says."
        MemberChangeOutdated "member-change-outdated" "The member list changed after the step was planned."
            "Wait for the next run."
        MemberAddressTaken "member-address-taken" "Another etcd member uses this master's address."
            "Switch off the other machine, or correct the address in the manifest."
        MemberLeft "member-left" "This host is in neither the manifest nor the cluster."
            "Switch it off, or add it to the manifest."
        ManifestTooNew "manifest-too-new"
            "This version cannot read the newest accepted manifest, so it changes no members."
            "Upgrade quorate, or deliver a later generation that this version reads."
        RecordUnreadable "record-unreadable" "One of quorate's records in etcd is damaged or from a newer version."
            "Upgrade quorate on this master, or follow the message."
        MarkerUnreadable "marker-unreadable" "This master's membership marker is damaged or from a newer version."
            "Repair the storage or boot that version. Otherwise stop quorate-etcd and run 'quorate etcd archive --yes'."
        HighWaterUnreadable "high-water-unreadable"
            "The record of how far this member's log had reached cannot be read."
            "Boot the version that wrote it, or run 'quorate etcd archive --yes' to rejoin."
        HighWaterNeedsQuorum "high-water-needs-quorum"
            "The local record of how far the log had reached cannot be read, and its copy in etcd is out of reach."
            "Bring a majority of the other masters up."
        DataUnavailable "data-unavailable" "etcd's data directory is unreadable, read-only or full."
            "Mount the data partition, make it writable and free space."
        DataUnmanaged "data-unmanaged" "The data directory holds a cluster that quorate did not create."
            "Keep it. 'quorate import' starts a migration."
        DataNotOwn "data-not-own" "etcd's data is incomplete or does not belong to this member."
            "Put this master's own disk back, or run 'quorate etcd archive --yes' to rejoin."
        DataOfOtherCluster "data-of-other-cluster"
            "This master's data belongs to a different cluster than the manifest names."
            "Deliver the right manifest, or run 'quorate etcd archive --yes' to join the named cluster."
        DataRolledBack "data-rolled-back" "The disk is older than what this member has acknowledged."
            "Bring a majority of the others up, and this master rejoins. Or put its newer disk back."
        DataDamaged "data-damaged" "etcd's data on this master is damaged."
            "Keep the other masters healthy. This one archives its data and rejoins."
        DataDeleted "data-deleted" "etcd's files on this master were deleted or lost."
            "Check the storage. The master rejoins if the others have a quorum; otherwise see 'quorate help recovery'."
        DataDiffers "data-differs" "The members' data hashes differ."
            "If a majority agrees, the odd member rejoins by itself. Otherwise run 'quorate etcd snapshot FILE' on \
             each."
        DataInSharedDirectory "data-in-shared-directory"
            "etcd's data is in /var/lib/etcd, which 'kubeadm reset' empties."
            "Run 'quorate etcd move-data'."
        ClusterIdMismatch "cluster-id-mismatch" "The etcd cluster id in the manifest does not match the masters' data."
            "Correct 'spec.etcd.formed.clusterId' as the message says."
        ClusterReplaced "cluster-replaced" "A recovery has replaced the etcd cluster while this master was away."
            "Deliver the current manifest with 'quorate apply --key KEY'."
        TwoClusters "two-clusters" "The masters run different etcd clusters."
            "Find out which has the current data, then see 'quorate help recovery'."
        BootstrapMastersChanged "bootstrap-masters-changed" "The list of masters changed during bootstrap."
            "Restore the list, or run 'quorate etcd reset --yes' on every master."
        BootstrapUnrecorded "bootstrap-unrecorded"
            "The cluster has just formed, and its bootstrap record is not in etcd yet."
            "Wait for another master to write it."
        ClusterNotSealed "cluster-not-sealed" "The manifest does not name the id of the running etcd cluster."
            "Run 'quorate apply --key KEY' on the workstation."
        TooSlowForEtcd "too-slow-for-etcd" "The disk or the network is too slow to start a new member."
            "Use a faster disk, or raise 'spec.etcd.heartbeat' and 'spec.etcd.election' for a slow network."
        ArbiterDiskSmall "arbiter-disk-small" "The arbiter's database would be full before the servers', and stop all writes."
            "Give it a larger disk, or set 'spec.etcd.quota' to at most half of its disk."
        LastServer "last-server" "A restart or defragmentation of etcd waits, because no other server is ready to take the VIP."
            "Repair the other server. It may reboot meanwhile."
        ArbiterHasKeys "arbiter-has-keys" "The arbiter was a server before, and still has Kubernetes' keys."
            "Erase its disk, and reinstall it."
        DiskSlow "disk-slow" "A slow sync or compaction holds up API requests, and can cause leader elections."
            "For syncs, keep other load off the disk, or use a faster one. For compactions, keep the database in memory."
        NetworkSlow "network-slow" "The round trip to another master is long for etcd's timeouts."
            "Raise 'spec.etcd.heartbeat' and 'spec.etcd.election'."
        ClockUnsynchronised "clock-unsynchronised" "systemd-timesyncd or chrony gets no usable answer from its time servers."
            "Read 'timedatectl timesync-status' or 'chronyc sources'. Correct 'spec.host.ntp', DNS, or the firewall for UDP port 123."
        ClockSkew "clock-skew" "The clocks of two masters differ by over a second."
            "Enable NTP on both; see 'timedatectl'."
        FirewallPending "firewall-pending" "The firewall for etcd's ports is not installed yet."
            "It needs the member list and nftables. Read 'journalctl -u quorate-vrrpd'."
        FirewallBlocksMaster "firewall-blocks-master"
            "This host reaches another master from an address that the firewall would drop."
            "Correct the route's source, or add the address to 'spec.etcd.firewall.masters'."
        MigrationUnfinished "migration-unfinished" "A migration has not finished."
            "Run 'quorate migrate --all', then 'quorate migrate --all --finish --key KEY'."
        ClusterFenced "cluster-fenced" "A return to a backup has begun, and etcd takes no writes."
            "Finish it with 'quorate apply --key KEY --discard-newer-data', or keep the present data with \
             'quorate apply --key KEY --cancel-recovery'."
        RecoveryPending "recovery-pending" "A recovery waits for its source master or for the new cluster."
            "Run 'quorate status' on the master in 'spec.etcd.recovery.from'."
        RecoveryExpired "recovery-expired" "'spec.etcd.recovery' has expired."
            "If you still need it, repeat 'quorate recover' with the same options and '--from' master, then apply."
        RecoveryNotNeeded "recovery-not-needed" "A majority of the cluster to be recovered is running."
            "Reconnect the masters. If the master in 'from' then reports this too, 'quorate apply --key KEY' cancels the recovery."
        RecoveryConflict "recovery-conflict"
            "Another recovery may have begun, or the manifest contradicts the one under way."
            "Sign the change that the message gives; see 'quorate help recovery'."
        RecoveryNoData "recovery-no-data" "The recovery's source master has no usable data of the lost cluster."
            "Name a master that has data, a snapshot or a backup."
        BackupLate "backup-late" "No verified backup is recent enough."
            "Read 'journalctl -u quorate-backup -n 50' on each master, then run 'quorate backup take'."
        BackupFailing "backup-failing" "This master cannot take backups."
            "Repair the store or its credentials, then run 'quorate backup take'."
        KubernetesKeysNotBackedUp "kubernetes-keys-not-backed-up" "The newest backup lacks Kubernetes' keys."
            "Run 'quorate backup take', which names any file that it cannot read."
        BackupUnreadable "backup-unreadable" "Only each master's own key opens its backups."
            "Run 'ssh-keygen -t ed25519 -f ~/.ssh/quorate-backup', list its public key in 'spec.backup.recipients', and apply."
        BackupStoreNotShared "backup-store-not-shared" "The masters have different file systems at 'spec.backup.to'."
            "Mount the same share on each server, or remove 'spec.backup.to'."
        BackupHistoryShort "backup-history-short" "The backups' share of this master's disk holds only one."
            "Enlarge /var, or name a store in 'spec.backup.to'."
        BackupNotCopied "backup-not-copied" "All backups are on the masters' own disks."
            "Run 'quorate backup take' in the site's folder, or name a store in 'spec.backup.to'."
        BackupKeyReplaced "backup-key-replaced" "This master's own backup key could not be opened, and was replaced."
            "Open earlier backups with a recipient's key from the manifest."
        BackupCleanupFailed "backup-cleanup-failed" "Old backups could not be removed."
            "Allow deletion in the store, or expire backups there."
    }
    Some(Part::Image) => {
        ImageDownloading "image-downloading" "This master is downloading the image that the manifest names."
            "Wait. 'journalctl -u quorate-image' shows the download."
        ImageDownloadFailed "image-download-failed" "The image could not be downloaded or installed."
            "Fix the error that status shows, then run 'systemctl start quorate-image'."
        ImageOld "image-old" "The running image was built more than 90 days ago."
            "Build a higher version with 'make image', and apply the 'spec.image' that it prints."
        ImageWaiting "image-waiting" "The image update waits for another master, the image or its time window."
            "Wait, or provide what the message names."
        ImageRebooting "image-rebooting" "This master is rebooting into the new image."
            "Wait. It falls back if the image fails."
        ImageFailed "image-failed" "The new image failed on this master, which fell back."
            "Read 'journalctl -b -1', then name a corrected image in the next generation."
        ImageUpdateStopped "image-update-stopped" "The rolling image update has stopped."
            "Follow the message. Usually the next generation must name a corrected image."
    }
}

/// The remedy for each of [`RULES`].
pub const RULE_REMEDY: &str = "Run 'quorate check FILE'. It shows the line, the reason and what to write instead.";

/// The rules of `quorate check`, each with the cause of its finding.
pub const RULES: &[(&str, &str)] = &[
    ("address-in-cluster-range", "The VIP or a master's address is inside the pod or service range."),
    ("advertise-interval", "VRRP cannot carry this advertisement interval."),
    ("anchor", "The file uses a YAML anchor or alias."),
    ("api-service-family", "The 'kubernetes' Service cannot lead to a VIP of another address family."),
    ("api-services", "A serving certificate is requested without the service range."),
    ("api-without-probe", "No probe asks the API server."),
    ("backup-every", "The backup interval is too short or too long."),
    ("backup-recipients", "Backups have no recipient key, or list one twice."),
    ("backup-store", "Backups need exactly one store."),
    ("cluster-ranges", "Kubernetes cannot use a pod or service range with kubeadm's defaults."),
    ("directive", "The file has a %TAG or unknown YAML directive."),
    ("duplicate-address", "Two hosts have the same address."),
    ("duplicate-identity", "One host could match two entries."),
    ("duplicate-key", "A key appears twice."),
    ("duplicate-name", "Two hosts have the same name."),
    ("edge-address", "An address looks like a network, broadcast or anycast address."),
    ("empty", "The file is empty."),
    ("empty-identity", "An identity has no values."),
    ("etcd-compaction", "The compaction setting keeps too little or too much history."),
    ("etcd-defragment", "Members would be defragmented constantly, or never."),
    ("etcd-firewall", "The firewall admits every host, or lists too many networks."),
    ("etcd-phase", "'spec.etcd' needs exactly one of 'phase', 'formed' and 'recovery'."),
    ("etcd-quota", "The database quota is too small or too large."),
    ("etcd-request", "The request size limit is too small or too large."),
    ("etcd-timing", "etcd would not start with this heartbeat or election timeout."),
    ("example-cluster-id", "The cluster id looks copied or typed, so another cluster may share it."),
    ("expires-before-issued", "The manifest expires before it is issued."),
    ("hidden-character", "The file has an invisible or text-reordering character."),
    ("host-settings", "The masters cannot be given this host name or network."),
    ("image-below-least", "The image would refuse the manifest that asks for it."),
    ("image-canary", "The master to update first is not in the manifest."),
    ("image-unvouched", "An image source and its digest must be given together."),
    ("image-window", "The update window is too short for a reboot, or longer than a day."),
    ("loopback-interface", "The loopback interface cannot carry the VIP."),
    ("master-count", "This number of masters is unsafe; see 'quorate help tolerance'."),
    ("merge-key", "The file uses a YAML merge key."),
    ("migration", "A migration needs 'formed' and 'api', and excludes 'host' and 'image'."),
    ("missing-key", "A required key is missing."),
    ("no-ca", "The manifest does not pin the cluster CA."),
    ("no-dns", "Masters that run Kubernetes have no DNS server."),
    ("no-value", "A key has no value."),
    ("no-vip", "The manifest has no VIP."),
    ("not-utf8", "The file is not UTF-8."),
    ("other-network", "A master seems to be outside the other masters' network."),
    ("other-prefix", "A master's address is written with another prefix length than it gets."),
    ("out-of-bounds", "A number is out of range, or could be read as octal."),
    ("pki-renewal", "Renewal is configured for certificates that the masters do not have."),
    ("pki-trust", "'spec.pki.trust' lacks the pinned CA, or lists a CA twice."),
    ("placeholder", "A placeholder of 'quorate import' was not replaced."),
    ("preempt-delay", "The delay is set without preemption, or exceeds ten minutes."),
    ("probe-at-master", "Every master would probe the same master."),
    ("probe-at-vip", "Every master would probe the VIP's holder."),
    ("probe-by-connection", "A TCP probe passes even when the API server hangs."),
    ("probe-elsewhere", "A probe targets another host, so all masters would fail it together."),
    ("probe-interval", "The probe interval is too short or too long."),
    ("probe-other-port", "A probe uses a different port than the API server."),
    ("probe-target", "A probe needs exactly one target."),
    ("probe-twice", "Two probes have the same target."),
    ("recovery-from", "The recovery's source is not one of the masters."),
    ("recovery-instead", "'insteadOf' names the same master as 'from'."),
    ("recovery-source", "A recovery names both a snapshot and a backup."),
    ("recovery-window", "A recovery must expire within a day after it is issued."),
    ("reserved-name", "A master's name would be read as localhost or as an address."),
    ("routers", "Two virtual routers share an id or an address."),
    ("second-document", "The file has more than one YAML document."),
    ("server-unreachable", "The masters can neither resolve nor route to a server."),
    ("succession", "Masters that have begun the bootstrap would refuse this change."),
    ("syntax", "The file is not valid YAML."),
    ("tag", "The file uses a YAML tag."),
    ("too-deep", "The file nests more than 16 levels."),
    ("too-large", "The file exceeds 512 KiB, or 50,000 keys and values."),
    ("unicast-family", "With unicast, the masters and the VIP need the same address family."),
    ("unknown-key", "A key is misspelled, misplaced or needs a newer version."),
    ("unlikely-interface", "The value does not look like an interface name."),
    ("unusable-address", "The address cannot belong to a single host."),
    ("vip-family", "A VIP appears twice, or there are more than 16."),
    ("vip-is-master", "The VIP is a master's own address."),
    ("vip-outside", "The VIP seems to be outside the masters' network."),
    ("vip-shares-group", "An IPv6 VIP ends in the same 24 bits as a master's address."),
    ("vrrp-version", "VRRPv2 needs IPv4 and an interval in whole seconds."),
    ("worker-count", "The manifest lists more than 1,000 workers, or more than 100 default labels or taints."),
    ("workers-without-api", "Workers need 'spec.api'."),
    ("wrong-type", "A value has the wrong type."),
    ("wrong-value", "A value is not one that the field allows."),
];

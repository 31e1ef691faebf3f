# A container cannot pass the checks of the machine, and the lab's pause image cannot run kubeadm's test job.
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
nodeRegistration:
  ignorePreflightErrors: [SystemVerification, Swap, NumCPU]
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: UpgradeConfiguration
apply: { ignorePreflightErrors: [SystemVerification, CreateJob, CoreDNSUnsupportedPlugins, CoreDNSMigration] }
node: { ignorePreflightErrors: [SystemVerification] }
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
# The lab has no images of these.
dns: { disabled: true }
proxy: { disabled: true }
encryptionAlgorithm: ECDSA-P256

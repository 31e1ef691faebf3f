# What a shared kernel forbids; README.md gives the reasons. Scenarios append to the last document.
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
nodeRegistration: { ignorePreflightErrors: [SystemVerification, Swap] }
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: UpgradeConfiguration
apply: { ignorePreflightErrors: [SystemVerification] }
node: { ignorePreflightErrors: [SystemVerification] }
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
cgroupsPerQOS: false
enforceNodeAllocatable: [none]
featureGates: { KubeletInUserNamespace: true }
oomScoreAdj: 0
evictionHard: { memory.available: 0% }
failCgroupV1: false
failSwapOn: false
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
conntrack: { maxPerCore: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s }
oomScoreAdj: 0
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration

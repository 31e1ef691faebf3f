---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
# Graceful shutdown is under test.
shutdownGracePeriod: 20s
shutdownGracePeriodCriticalPods: 10s
# A lab master owns no cgroup controllers and has no iptables.
cgroupDriver: cgroupfs
cgroupsPerQOS: false
enforceNodeAllocatable: [none]
featureGates:
  KubeletInUserNamespace: true
makeIPTablesUtilChains: false
oomScoreAdj: 0
# Memory, swap and disk are those of the whole machine.
evictionHard:
  memory.available: 0%
failCgroupV1: false
failSwapOn: false
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
resolvConf: ""

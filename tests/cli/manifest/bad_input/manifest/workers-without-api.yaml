apiVersion: quorate/v1
kind: ClusterManifest
metadata:
  name: prod-east
  clusterId: 3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10
  generation: 1
  issuedAt: 2026-11-22T20:00:00Z
spec:
  vip:
    addresses: [10.20.0.100]
    interface: auto
  masters:
    - { name: m1, address: 10.20.0.11, identity: { mac: "52:54:00:00:00:01" } }
    - { name: m2, address: 10.20.0.12, identity: { mac: "52:54:00:00:00:02" } }
    - { name: m3, address: 10.20.0.13, identity: { mac: "52:54:00:00:00:03" } }
  workers:
    - { name: w1, address: 10.20.0.21, identity: { mac: "52:54:00:00:00:11" } }
    - name: w2
      address: 10.20.0.22
      identity: { mac: "52:54:00:00:00:12" }
      labels: { gpu: "true" }
      taints: ["gpu=true:NoSchedule"]
  workerDefaults:
    labels: { topology.kubernetes.io/zone: east }
  etcd:
    phase: genesis

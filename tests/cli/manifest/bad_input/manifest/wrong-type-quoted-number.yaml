apiVersion: quorate/v1
kind: ClusterManifest
metadata:
  name: prod-east
  clusterId: 3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10
  generation: "1"
  issuedAt: 2026-11-22T20:00:00Z
spec:
  environment: production
  vip:
    addresses: [10.20.0.100]
    interface: eth0
  masters:
    - { name: m1, address: 10.20.0.11, identity: { machineId: 0b7e5ac0ffee40d1a1b2c3d4e5f60718 } }
    - { name: m2, address: 10.20.0.12, identity: { mac: "52:54:00:00:00:02" } }
    - { name: m3, address: 10.20.0.13, identity: { hostname: m3 } }
  vrrp:
    routerId: fifty
    advertiseInterval: 100ms
    transport: multicast
    preempt: false
  health:
    - { https: "https://127.0.0.1:6443/livez", interval: 1s, fall: 3, rise: 2 }
  etcd:
    phase: genesis

apiVersion: quorate/v1
kind: ClusterManifest
metadata:
  name: Prod_East
  clusterId: 3F0C6A52-5d0e-4b8e-9a3f-6f2f7a1d9c10
  generation: 1
  issuedAt: 2026-11-22 20:00
spec:
  environment: prodution
  vip:
    addresses: [10.20.0.100/24]
    interface: eth0
  masters:
    - { name: m1, address: 10.20.0.11, identity: { machineId: 0B7E5AC0FFEE40D1A1B2C3D4E5F60718 } }
    - { name: m2, address: 10.20.0.012, identity: { mac: "52:54:00:00:00" } }
    - { name: m3, address: 10.20.0.13, identity: { hostname: localhost } }
  vrrp:
    routerId: 51
    advertiseInterval: 100ms
    transport: brodcast
    preempt: false
  health:
    - { https: "https://127.0.0.1:6443/livez", interval: 1s, fall: 3, rise: 2 }
  etcd:
    phase: formed

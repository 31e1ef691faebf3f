# Three servers whose network, name servers, time servers and SSH keys come from the manifest.
apiVersion: quorate/v1
kind: ClusterManifest
metadata:
  name: prod-east
  clusterId: 3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10
  generation: 1
  issuedAt: 2026-11-22T20:00:00Z
spec:
  vip: { addresses: [10.20.0.100], interface: auto }
  masters:
    - { name: m1, address: 10.20.0.11, identity: { mac: "52:54:00:00:00:01" } }
    - { name: m2, address: 10.20.0.12, identity: { mac: "52:54:00:00:00:02" } }
    - { name: m3, address: 10.20.0.13, identity: { mac: "52:54:00:00:00:03" } }
  host:
    network:
      prefixLength: 24
      gateways: [10.20.0.1]
      mtu: 1500
    dns: [10.20.0.1]
    ntp: [ntp.example.net]
    sshKeys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8g ops
  peerSync: true
  etcd:
    phase: genesis

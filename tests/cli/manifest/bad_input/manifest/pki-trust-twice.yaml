apiVersion: quorate/v1
kind: ClusterManifest
metadata:
  name: prod-east
  clusterId: 3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10
  generation: 3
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
    routerId: 51
    advertiseInterval: 100ms
    transport: multicast
    preempt: false
  health:
    - { https: "https://127.0.0.1:6443/livez", interval: 1s, fall: 3, rise: 2 }
  etcd:
    formed: { clusterId: cdf818194e3a8c32 }
  pki:
    ca: "sha256:5c749ebcae7221703e8a8dee099cbc1d3dfe6b2ad57f8c3b5fc0af83c81dbd04"
    trust:
      - |
        -----BEGIN CERTIFICATE-----
        MIIBpjCCAUygAwIBAgIUDuDZTO6T5Y/YnYb5nAh7xNae+i4wCgYIKoZIzj0EAwIw
        HzEdMBsGA1UEAwwUcXVvcmF0ZSBjbHVzdGVyIENBIGEwHhcNMjYxMTI4MTgxMjEz
        WhcNMzYxMTI1MTgxMjEzWjAfMR0wGwYDVQQDDBRxdW9yYXRlIGNsdXN0ZXIgQ0Eg
        YTBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABGai/OthtzwXrV56gpPTQXtADq7L
        k9+jMsw+aoApsJOwHlCIElLaZtNqNvj7Q+s+5IQfpL5mOYNLWnw/kWj0duqjZjBk
        MB0GA1UdDgQWBBTCB2Eoc2Y8ZV4mGBOll9qiFsOrBjAfBgNVHSMEGDAWgBTCB2Eo
        c2Y8ZV4mGBOll9qiFsOrBjASBgNVHRMBAf8ECDAGAQH/AgEAMA4GA1UdDwEB/wQE
        AwIBBjAKBggqhkjOPQQDAgNIADBFAiEA5dC+lPSxSj1jp1iSRhAK0okVAVz7f+VG
        v64V9tt/elsCIE72lGRH7nV3ue+FBxFEuhMfRk0U1lYHCUj+rOuBCkdY
        -----END CERTIFICATE-----
      - |
        -----BEGIN CERTIFICATE-----
        MIIBpjCCAUygAwIBAgIUDuDZTO6T5Y/YnYb5nAh7xNae+i4wCgYIKoZIzj0EAwIw
        HzEdMBsGA1UEAwwUcXVvcmF0ZSBjbHVzdGVyIENBIGEwHhcNMjYxMTI4MTgxMjEz
        WhcNMzYxMTI1MTgxMjEzWjAfMR0wGwYDVQQDDBRxdW9yYXRlIGNsdXN0ZXIgQ0Eg
        YTBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABGai/OthtzwXrV56gpPTQXtADq7L
        k9+jMsw+aoApsJOwHlCIElLaZtNqNvj7Q+s+5IQfpL5mOYNLWnw/kWj0duqjZjBk
        MB0GA1UdDgQWBBTCB2Eoc2Y8ZV4mGBOll9qiFsOrBjAfBgNVHSMEGDAWgBTCB2Eo
        c2Y8ZV4mGBOll9qiFsOrBjASBgNVHRMBAf8ECDAGAQH/AgEAMA4GA1UdDwEB/wQE
        AwIBBjAKBggqhkjOPQQDAgNIADBFAiEA5dC+lPSxSj1jp1iSRhAK0okVAVz7f+VG
        v64V9tt/elsCIE72lGRH7nV3ue+FBxFEuhMfRk0U1lYHCUj+rOuBCkdY
        -----END CERTIFICATE-----

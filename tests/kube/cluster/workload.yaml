apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  replicas: 4
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector: { matchLabels: { app: web } }
      containers: [{ name: web, image: "lab.test/shell:1", args: [httpd, -f, -h, /etc] }]
---
apiVersion: v1
kind: Service
metadata: { name: web }
spec: { selector: { app: web }, ports: [{ port: 80 }] }
---
apiVersion: v1
kind: Namespace
metadata: { name: probe }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: probe, namespace: probe }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit }
subjects: [{ kind: ServiceAccount, name: default, namespace: probe }]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: probe, namespace: probe }
spec:
  selector: { matchLabels: { app: probe } }
  template:
    metadata: { labels: { app: probe } }
    spec:
      containers:
        - name: probe
          image: lab.test/probe:1
          env:
            - { name: VIP, value: "@VIP@" }
            - { name: NODE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }

# A Deployment with a disruption budget, and on each node a client that notes every request to its Service.
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  replicas: 2
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      terminationGracePeriodSeconds: 8
      tolerations:
        - { key: pool, operator: Exists }
        - { key: node.kubernetes.io/unreachable, effect: NoExecute, operator: Exists, tolerationSeconds: 5 }
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: [{ matchExpressions: [{ key: pool, operator: Exists }] }]
          preferredDuringSchedulingIgnoredDuringExecution:
            - { weight: 100, preference: { matchExpressions: [{ key: pool, operator: In, values: [web] }] } }
      containers:
        - name: web
          image: lab.test/shell:1
          args: [httpd, -f, -h, /etc]
          # kube-proxy removes an endpoint only after the pod has got its SIGTERM.
          lifecycle: { preStop: { sleep: { seconds: 5 } } }
          readinessProbe: { httpGet: { path: /hostname, port: 80 }, periodSeconds: 2, timeoutSeconds: 3 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: web }
spec: { minAvailable: 1, selector: { matchLabels: { app: web } } }
---
apiVersion: v1
kind: Service
metadata: { name: web }
spec: { clusterIP: 10.96.0.80, selector: { app: web }, ports: [{ port: 80 }] }
---
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: client }
spec:
  selector: { matchLabels: { app: client } }
  template:
    metadata: { labels: { app: client } }
    spec:
      terminationGracePeriodSeconds: 1
      tolerations: [{ operator: Exists }]
      volumes: [{ name: notes, hostPath: { path: /var/lib/client, type: DirectoryOrCreate } }]
      containers:
        - name: client
          image: lab.test/shell:1
          volumeMounts: [{ name: notes, mountPath: /notes }]
          args:
            - sh
            - -c
            - |
              echo "$(date +%s) start" >>/notes/log
              while sleep 0.5; do
                why=$(timeout 3 wget -qO /dev/null http://10.96.0.80/hostname 2>&1) && result=ok || result="fail $? $why"
                echo "$(date +%s) $result" >>/notes/log
              done

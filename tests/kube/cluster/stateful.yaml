# One pod that starts on m3. It ignores SIGTERM, so it runs for its whole grace period.
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: single }
spec:
  selector: { matchLabels: { app: single } }
  template:
    metadata: { labels: { app: single } }
    spec:
      containers: [{ name: single, image: "lab.test/shell:1", args: [httpd, -f, -p, "7777"] }]

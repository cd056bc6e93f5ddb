# The shop on Kubernetes. The lines with comments are the ones that matter for intentlog, and
# docs/deployment.md explains them.
apiVersion: batch/v1
kind: Job # Run it to completion before each release.
metadata: {name: shop-migrate-v1}
spec:
  template:
    spec:
      restartPolicy: OnFailure # A migration fails if it has to wait long for a lock.
      containers:
        - name: migrate
          image: shop:v1
          args: [migrate]
          envFrom: [{secretRef: {name: shop}}] # DATABASE_URL, PAYMENTS_URL, PAYMENTS_KEY, MAIL_URL
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  replicas: 2
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      terminationGracePeriodSeconds: 90 # longer than the shutdown timeouts in serve.go
      containers:
        - name: shop
          image: shop:v1
          args: [serve]
          ports: [{containerPort: 8080}]
          # Startup takes milliseconds, however large the log is.
          readinessProbe: {httpGet: {path: /healthz, port: 8080}, periodSeconds: 2}
          livenessProbe: {httpGet: {path: /healthz, port: 8080}}
          envFrom: [{secretRef: {name: shop}}]
          env:
            - {name: ADDRESS, value: ":8080"}
            # With the executable's name, this is the worker's ID. A second copy in this pod needs its own WorkerID.
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}

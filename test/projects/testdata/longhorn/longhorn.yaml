# Modelled on github.com/longhorn/longhorn. Peers are chosen by Exists, and by a namespace label that only the
# API server adds. It has a CronJob, an Ingress, and YAML inside a ConfigMap.

apiVersion: v1
kind: Namespace
metadata:
  name: longhorn-system
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: "storage"
value: 1000000000
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: class
  namespace: longhorn-system
data:
  class.yaml: |
    ---
    kind: StorageClass
    apiVersion: storage.k8s.io/v1
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: longhorn-manager
  namespace: longhorn-system
spec:
  selector:
    matchLabels:
      app: longhorn-manager
  template:
    metadata:
      labels:
        app: longhorn-manager
    spec:
      containers:
      - name: main
        image: example.org/app:1.4
        ports:
        - containerPort: 9500
          name: manager
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: longhorn-ui
  namespace: longhorn-system
spec:
  selector:
    matchLabels:
      app: longhorn-ui
  template:
    metadata:
      labels:
        app: longhorn-ui
    spec:
      containers:
      - name: main
        image: example.org/app:1.4
        ports:
        - containerPort: 8000
          name: http
---
apiVersion: v1
kind: Service
metadata:
  name: longhorn-frontend
  namespace: longhorn-system
spec:
  selector:
    app: longhorn-ui
  ports:
  - name: http
    port: 80
    targetPort: http
    nodePort: null
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: backup
  namespace: longhorn-system
spec:
  schedule: 0 3 * * *
  jobTemplate:
    spec:
      template:
        metadata:
          labels:
            longhorn.io/managed-by: longhorn-manager
            recurring-job.longhorn.io: backup
        spec:
          restartPolicy: OnFailure
          containers: [{name: main, image: example.org/app}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: ui
  namespace: longhorn-system
spec:
  rules:
  - http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service: {name: longhorn-frontend, port: {number: 80}}
---
apiVersion: v1
kind: Namespace
metadata:
  name: ingress-nginx
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: controller
  namespace: ingress-nginx
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: ingress-nginx
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ingress-nginx
    spec:
      containers:
      - name: main
        image: example.org/app:1.4
        ports:
        - containerPort: 80
          name: http
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: default-backend
  namespace: ingress-nginx
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: default-backend
  template:
    metadata:
      labels:
        app.kubernetes.io/name: default-backend
    spec:
      containers:
      - name: main
        image: example.org/app:1.4
        ports:
        - containerPort: 8080

# Modelled on github.com/GoogleCloudPlatform/microservices-demo. No object has a namespace, and a Deployment, a
# Service and a ServiceAccount share a name.

apiVersion: apps/v1
kind: Deployment
metadata:
  name: frontend
spec:
  selector:
    matchLabels:
      app: frontend
  template:
    metadata:
      annotations:
        sidecar.istio.io/rewriteAppHTTPProbers: "true"
      labels:
        app: frontend
    spec:
      serviceAccountName: frontend
      containers:
      - name: main
        image: example.org/app:1.4
        ports:
        - containerPort: 8080
---
apiVersion: v1
kind: Service
metadata:
  name: frontend
spec:
  selector:
    app: frontend
  ports:
  - {name: http, port: 80, targetPort: 8080}
---
apiVersion: v1
kind: Service
metadata:
  name: frontend-external
spec:
  type: LoadBalancer
  selector:
    app: frontend
  ports:
  - {name: http, port: 80, targetPort: 8080}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: frontend
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: checkoutservice
spec:
  selector:
    matchLabels:
      app: checkoutservice
  template:
    metadata:
      labels:
        app: checkoutservice
    spec:
      containers:
      - name: main
        image: example.org/app:1.4
        ports:
        - containerPort: 5050
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cartservice
spec:
  selector:
    matchLabels:
      app: cartservice
  template:
    metadata:
      labels:
        app: cartservice
    spec:
      containers:
      - name: main
        image: example.org/app:1.4
        ports:
        - containerPort: 7070
        readinessProbe:
          grpc:
            port: 7070
        resources:
          limits: {cpu: 250m, memory: 96Mi}
---
apiVersion: v1
kind: Service
metadata:
  name: cartservice
spec:
  selector:
    app: cartservice
  ports:
  - {name: grpc, port: 7070, targetPort: 7070}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: redis-cart
spec:
  selector:
    matchLabels:
      app: redis-cart
  template:
    metadata:
      labels:
        app: redis-cart
    spec:
      volumes:
      - name: data
        emptyDir: {}
      containers:
      - name: main
        image: example.org/app:1.4
        ports:
        - containerPort: 6379
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: loadgenerator
spec:
  selector:
    matchLabels:
      app: loadgenerator
  template:
    metadata:
      labels:
        app: loadgenerator
    spec:
      initContainers:
      - name: wait
        image: example.org/shell
        command:
        - sh
        - -c
        - |
          # Not a comment of YAML.
          until nc -z frontend 80; do sleep 1; done
      containers:
      - name: main
        image: example.org/app:1.4

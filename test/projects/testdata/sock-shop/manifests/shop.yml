# Modelled on github.com/microservices-demo/microservices-demo. As in the original, the policy for the carts
# selects "cart", but the pods are labelled "carts". No policy has policyTypes.

---
apiVersion: v1
kind: Namespace
metadata:
  name: sock-shop
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: front-end
  namespace: sock-shop
spec:
  selector:
    matchLabels:
      name: front-end
  template:
    metadata:
      labels:
        name: front-end
    spec:
      containers:
      - name: main
        image: example.org/app:1.4
        ports:
        - containerPort: 8079
---
apiVersion: v1
kind: Service
metadata:
  name: front-end
  namespace: sock-shop
spec:
  type: NodePort
  selector:
    name: front-end
  ports:
  - port: 80
    targetPort: 8079
    nodePort: 30080
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: carts
  namespace: sock-shop
spec:
  selector:
    matchLabels:
      name: carts
  template:
    metadata:
      labels:
        name: carts
    spec:
      containers:
      - name: main
        image: example.org/app:1.4
        ports:
        - containerPort: 80
        env:
         - name: OPTIONS
           value: -Xmx96m -Dsource=file:/dev/urandom
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orders
  namespace: sock-shop
spec:
  selector:
    matchLabels:
      name: orders
  template:
    metadata:
      labels:
        name: orders
    spec:
      containers:
      - name: main
        image: example.org/app:1.4
        ports:
        - containerPort: 80
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orders-db
  namespace: sock-shop
spec:
  selector:
    matchLabels:
      name: orders-db
  template:
    metadata:
      labels:
        name: orders-db
    spec:
      containers:
      - name: main
        image: example.org/app:1.4
        ports:
        - containerPort: 27017
          name: mongo

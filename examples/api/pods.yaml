apiVersion: v1
kind: Pod
metadata:
  name: web
  namespace: shop
  labels:
    app: web
spec:
  containers:
    - name: web
      image: shop/web
---
apiVersion: v1
kind: Pod
metadata:
  name: admin
  namespace: shop
  labels:
    app: admin
spec:
  containers:
    - name: admin
      image: shop/admin
---
apiVersion: v1
kind: Pod
metadata:
  name: api
  namespace: shop
  labels:
    app: api
spec:
  containers:
    - name: api
      image: shop/api
      ports:
        - name: http
          containerPort: 8080
---
apiVersion: v1
kind: Pod
metadata:
  name: dns
  namespace: shop
  labels:
    app: dns
spec:
  containers:
    - name: dns
      image: shop/dns
      ports:
        - name: dns
          protocol: UDP
          containerPort: 53

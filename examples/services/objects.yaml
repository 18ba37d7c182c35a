apiVersion: v1
kind: Pod
metadata:
  name: client
  labels:
    app: client
spec:
  containers:
    - name: client
      image: client
---
apiVersion: v1
kind: Pod
metadata:
  name: web
  labels:
    app: web
spec:
  containers:
    - name: web
      image: web
      ports:
        - name: http
          containerPort: 8080
        - name: dns
          containerPort: 5353
          protocol: UDP
---
apiVersion: v1
kind: Pod
metadata:
  name: stranger
  labels:
    app: stranger
spec:
  containers:
    - name: stranger
      image: stranger
---
apiVersion: v1
kind: Service
metadata:
  name: web
spec:
  clusterIPs: [10.96.0.10, "fd00:96::10"]
  selector:
    app: web
  ports:
    - name: http
      port: 80
      targetPort: http
    - name: dns
      port: 53
      targetPort: dns
      protocol: UDP

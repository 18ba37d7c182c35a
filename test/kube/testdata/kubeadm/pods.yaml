# Partners reach the gateway under the HTTP and DNS rules of ../day.
---
apiVersion: v1
kind: Pod
metadata: {name: gateway, labels: {role: gateway}}
spec:
  nodeName: node2
  containers:
  - name: main
    image: localhost/day:1
    command: [sh, -ec, "cd /tmp; echo hello >index.html; httpd -p 8000; httpd -p 9000; trap exit TERM; sleep 1d & wait"]
---
apiVersion: v1
kind: Pod
metadata: {name: partner1, labels: {role: partner}}
spec:
  nodeName: node1
  containers:
  - name: main
    image: localhost/day:1
    command: [sh, -ec, "trap exit TERM; sleep 1d & wait"]
---
apiVersion: v1
kind: Pod
metadata: {name: partner2, labels: {role: partner}}
spec:
  nodeName: node2
  containers:
  - name: main
    image: localhost/day:1
    command: [sh, -ec, "trap exit TERM; sleep 1d & wait"]

apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: v1
kind: Pod
metadata: {name: web, namespace: shop, labels: {app: web}}
spec:
  nodeName: n1
  serviceAccountName: web
  containers: [{name: c, image: web, ports: [{name: http, containerPort: 80}]}]
---
# Its node has no agent.
apiVersion: v1
kind: Pod
metadata: {name: exporter, namespace: shop, labels: {app: exporter}}
spec:
  nodeName: n2
  serviceAccountName: exporter
  containers: [{name: c, image: exporter, ports: [{name: metrics, containerPort: 9100, hostPort: 9100}]}]

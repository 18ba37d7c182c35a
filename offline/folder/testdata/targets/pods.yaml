apiVersion: v1
kind: Pod
metadata: {name: web, namespace: shop, labels: {app: web}}
spec: {containers: [{name: c, image: c}]}
status: {podIPs: [{ip: 10.1.0.5}, {ip: "fd01::5"}]}
---
apiVersion: v1
kind: Pod
metadata: {name: stranger, namespace: shop, labels: {app: stranger}}
spec: {containers: [{name: c, image: c}]}
---
apiVersion: v1
kind: Pod
metadata: {name: api-new, namespace: shop, labels: {app: api}}
spec: {containers: [{name: c, image: c, ports: [{name: http, containerPort: 8080}]}]}
---
apiVersion: v1
kind: Pod
metadata: {name: api-old, namespace: shop, labels: {app: api}}
spec: {containers: [{name: c, image: c, ports: [{name: http, containerPort: 8000}]}]}
---
apiVersion: v1
kind: Pod
metadata: {name: api-bare, namespace: shop, labels: {app: api}}
spec: {containers: [{name: c, image: c}]}
---
apiVersion: v1
kind: Pod
metadata: {name: api-done, namespace: shop, labels: {app: api}}
spec: {containers: [{name: c, image: c, ports: [{name: http, containerPort: 1}]}]}
status: {phase: Succeeded}
---
apiVersion: v1
kind: Pod
metadata: {name: exporter, namespace: shop, labels: {app: exporter}}
spec: {hostNetwork: true, containers: [{name: c, image: c}]}

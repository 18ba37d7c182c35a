apiVersion: v1
kind: Namespace
metadata: {name: shop, labels: {team: green}}
---
apiVersion: v1
kind: Pod
metadata:
  name: web
  namespace: shop
  uid: uid-web
  labels: {app: web, pod-template-hash: abc, controller-uid: def}
  annotations: {kubernetes.io/egress-bandwidth: 10M, kubernetes.io/ingress-bandwidth: 20M}
spec: {nodeName: n1, containers: [{name: c, ports: [{name: http, containerPort: 80}]}]}
status:
  podIPs:
    - ip: 10.77.1.2
    - ip: fd00:77:1::2
---
apiVersion: v1
kind: Pod
metadata: {name: job, namespace: shop, uid: uid-job, labels: {app: job}}
spec: {nodeName: n1, containers: [{name: c}]}
status:
  podIPs:
    - ip: 10.77.1.3
    - ip: fd00:77:1::3
---
apiVersion: v1
kind: Pod
metadata: {name: db, namespace: shop, uid: uid-db, labels: {app: db}}
spec: {nodeName: n2, containers: [{name: c, ports: [{name: sql, containerPort: 5432}]}]}
status:
  podIPs:
    - ip: 10.77.2.2
    - ip: fd00:77:2::2
---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: web, namespace: shop}
spec:
  endpointSelector: {matchLabels: {pod-template-hash: abc}}
  log: {value: web}
  ingress:
    - toPorts:
        - ports: [{port: "80", protocol: TCP}]
          rules: {http: [{method: GET, path: /products/.*, host: shop, headers: ["X-Customer: 1"]}]}
  egress:
    - toCIDR: [192.0.2.53/32]
      toPorts: [{ports: [{port: "53", protocol: UDP}], rules: {dns: [{matchPattern: "*.example.com"}]}}]
    - toFQDNs: [{matchName: rates.example.com}]
---
apiVersion: cilium.io/v2
kind: CiliumClusterwideNetworkPolicy
metadata: {name: nodes}
spec: {nodeSelector: {}, ingress: [{fromEntities: [all]}]}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec:
  type: LoadBalancer
  clusterIP: 10.96.0.80
  externalTrafficPolicy: Local
  healthCheckNodePort: 32000
  selector: {app: web}
  ports: [{port: 80, nodePort: 30080}]

{apiVersion: v1, kind: Pod, metadata: {name: gateway, labels: {app: gateway}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: web, labels: {app: web}}}
---
apiVersion: v1
kind: Service
metadata: {name: gateway}
spec: {type: LoadBalancer, selector: {app: gateway}, ports: [{port: 80}]}
status: {loadBalancer: {ingress: [{ip: 192.0.2.20}]}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web}
spec:
  podSelector: {matchLabels: {app: web}}
  policyTypes: [Egress]
  egress:
    - to: [{podSelector: {matchLabels: {app: gateway}}}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: gateway}
spec:
  podSelector: {matchLabels: {app: gateway}}
  ingress:
    - from: [{podSelector: {matchLabels: {app: web}}}]
    - from: [{ipBlock: {cidr: 192.168.7.0/24}}] # want WL308
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: weir, namespace: kube-system}, data: {weir.yaml: "routing: native"}}

apiVersion: v1
kind: Namespace
metadata: {name: edge}
---
apiVersion: v1
kind: Pod
metadata: {name: proxy, namespace: edge, labels: {app: proxy, app.kubernetes.io/version: "1.2", pod-template-hash: 5d8f}}
spec: {containers: [{name: c, image: i}]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: proxy, namespace: edge}
spec:
  podSelector: {matchLabels: {app.kubernetes.io/version: "1.2"}} # want WL403
  policyTypes: [Ingress, Egress]
  ingress:
    - from: [{ipBlock: {cidr: 0.0.0.0/0}}] # want WL401 # want WL117
  egress:
    - to: [{ipBlock: {cidr: 203.0.113.0/24}}] # want WL402
    - to: [{podSelector: {matchExpressions: [{key: pod-template-hash, operator: Exists}]}}] # want WL404

apiVersion: cilium.io/v2
kind: CiliumClusterwideNetworkPolicy
metadata: {name: neighbours}
spec:
  endpointSelector: {}
  ingress:
    - fromEndpoints: [{}] # want WL309
  egress:
    - toEndpoints: [{}] # want WL120
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: db}
spec:
  podSelector: {matchLabels: {app: db}}
  ingress:
    - from: [{podSelector: {matchLabels: {app: web}}}]

apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: suggested-namespace, namespace: shop}
spec:
  endpointSelector: {} # want WL311
  ingress:
    - fromEndpoints: [{}]
    - fromEntities: [remote-node, kube-apiserver]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: db, namespace: shop}
spec:
  podSelector: {matchLabels: {app: db}}
  policyTypes: [Ingress]

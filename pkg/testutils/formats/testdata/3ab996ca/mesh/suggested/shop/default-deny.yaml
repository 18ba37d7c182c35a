apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata:
  name: suggested-default-deny
  namespace: shop
spec:
  endpointSelector: {}
  ingress:
    # isolates the pods, and allows nothing itself
    - {}
  egress:
    # isolates the pods, and allows nothing itself
    - {}

apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata:
  name: suggested-namespace
  namespace: shop
spec:
  endpointSelector: {}
  ingress:
    # nodes: webhooks, proxies and hostNetwork
    - fromEntities:
        - remote-node
        - kube-apiserver

apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata:
  name: suggested-namespace
  namespace: data
  annotations:
    weir.dev/trusted: shop/web app=web
spec:
  endpointSelector: {}
  ingress:
    # this namespace
    - fromEndpoints:
        - {}
    # nodes: webhooks, proxies and hostNetwork
    - fromEntities:
        - remote-node
        - kube-apiserver
    # shop/web is trusted on every port
    - fromEndpoints:
        - matchLabels:
            app: web
            k8s:io.kubernetes.pod.namespace: shop

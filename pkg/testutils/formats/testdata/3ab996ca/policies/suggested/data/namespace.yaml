apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata:
  name: suggested-namespace
  namespace: data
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
    # pods of shop, seen on 1 day
    - fromEndpoints:
        - matchLabels:
            k8s:io.kubernetes.pod.namespace: shop
      toPorts:
        - ports:
            - port: "80"
              protocol: TCP

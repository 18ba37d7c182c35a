apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata:
  name: suggested-web
  namespace: shop
spec:
  endpointSelector:
    matchLabels:
      app: web
  ingress:
    # shop/batch@west, seen on 1 day
    - fromEndpoints:
        - matchLabels:
            app: batch
            k8s:io.cilium.k8s.policy.cluster: west
      toPorts:
        - ports:
            - port: "80"
              protocol: TCP
  egress:
    # shop/api, shop/api@west, seen on 1 day
    - toEndpoints:
        - matchLabels:
            app: api
            k8s:io.cilium.k8s.policy.cluster: west
        - matchLabels:
            app: api
      toPorts:
        - ports:
            - port: "8080"
              protocol: TCP

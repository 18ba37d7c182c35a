apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata:
  name: suggested-api
  namespace: shop
spec:
  endpointSelector:
    matchLabels:
      app: api
  ingress:
    # shop/web, seen on 1 day
    - fromEndpoints:
        - matchLabels:
            app: web
      toPorts:
        - ports:
            - port: "8080"
              protocol: TCP
  egress:
    # isolates the pods, and allows nothing itself
    - {}

# The web pod may read products and place orders. The admin pod may do anything.
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata:
  name: api-in
  namespace: shop
spec:
  endpointSelector:
    matchLabels:
      app: api
  ingress:
    - fromEndpoints:
        - matchLabels:
            app: web
      toPorts:
        - ports:
            - port: http
              protocol: TCP
          rules:
            http:
              - method: GET
                path: /products/.*
              - method: POST
                path: /orders
                headers:
                  - X-Customer
    - fromEndpoints:
        - matchLabels:
            app: admin
---
# The API may look up names below example.com, and connect to one of them.
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata:
  name: api-out
  namespace: shop
spec:
  endpointSelector:
    matchLabels:
      app: api
  egress:
    - toEndpoints:
        - matchLabels:
            app: dns
      toPorts:
        - ports:
            - port: "53"
          rules:
            dns:
              - matchPattern: "*.example.com"
    - toFQDNs:
        - matchName: pay.example.com
      toPorts:
        - ports:
            - port: "443"
              protocol: TCP

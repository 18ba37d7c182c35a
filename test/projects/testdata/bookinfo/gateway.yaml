apiVersion: networking.istio.io/v1alpha3
kind: Gateway
metadata:
  name: books
spec:
  selector:
    istio: ingressgateway # not a policy selector
  servers:
  - port: {number: 8080, name: http, protocol: HTTP}
    hosts: ["*"]
---
apiVersion: networking.istio.io/v1alpha3
kind: VirtualService
metadata:
  name: books
spec:
  hosts: ["*"]
  gateways: [books]
  http:
  - route:
    - destination: {host: productpage}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: books
spec:
  parentRefs: [{name: books}]
  rules:
  - backendRefs: [{name: productpage, port: 9080}]

apiVersion: v1
kind: Namespace
metadata: {name: proxied, labels: {kubernetes.io/metadata.name: proxied}}
---
apiVersion: v1
kind: Pod
metadata: {name: gateway, namespace: proxied, labels: {app: gateway}}
spec: {containers: [{name: c, image: i}]}
---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: requests, namespace: proxied}
spec:
  endpointSelector: {}
  ingress:
    - fromEndpoints: [{}]
      toPorts:
        - ports: [{port: "80", protocol: TCP}]
        - ports: [{port: "80", protocol: TCP}]
          rules: {http: [{path: /public}]} # want WL502
        - ports: [{port: "8080", protocol: TCP}]
          rules:
            http:
              - path: /api/* # want WL505
              - host: shop.example.com # want WL506
              - {method: GET|POST, path: "/a%20b/\\.[a-z]+"}
  egress:
    - toEndpoints: [{}]
      toPorts:
        - ports: [{port: "53"}]
          rules: {dns: [{matchPattern: "*.example.com"}]} # want WL504
        - ports: [{port: "50", endPort: 60, protocol: TCP}]
          rules: {http: [{}]} # want WL501
    - toFQDNs:
        - matchName: www.example.com
        - matchName: example.com # want WL503
    - toCIDR: [9.9.9.9/32]
      toPorts: [{ports: [{port: "853"}]}]
---
apiVersion: v1
kind: Pod
metadata: {name: browser, namespace: tls, labels: {app: browser}}
spec: {containers: [{name: c, image: i}]}
---
apiVersion: v1
kind: Pod
metadata: {name: alpine, namespace: tls, labels: {app: alpine}}
spec: {containers: [{name: c, image: i}]}
---
apiVersion: v1
kind: Namespace
metadata: {name: tls, labels: {kubernetes.io/metadata.name: tls}}
---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: names, namespace: tls}
specs:
  - endpointSelector: {matchLabels: {app: browser}}
    egress:
      - toCIDR: [172.30.0.0/24]
        toPorts:
          - ports: [{port: "443"}]
            serverNames: [example.com] # want WL507
  - endpointSelector: {matchLabels: {app: alpine}}
    egress:
      - toEntities: [cluster]
        toPorts:
          - ports: [{port: "53"}]
            rules: {dns: [{matchName: example.com}]} # want WL509
          - ports: [{port: "443", protocol: UDP}]
          - ports: [{port: "443"}]
            serverNames: [example.com] # want WL508
          - ports: [{port: "5432"}]
            serverNames: [example.com] # want WL510
---
apiVersion: v1
kind: Pod
metadata: {name: roamer, namespace: tls, labels: {app: roamer}}
spec: {containers: [{name: c, image: i}]}
---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: any-resolver, namespace: tls}
spec:
  endpointSelector: {matchLabels: {app: roamer}}
  egress:
    - toEntities: [world]
      toPorts:
        - ports: [{port: "53"}]
          rules: {dns: [{matchPattern: "*"}]}
    - toFQDNs:
        - matchName: example.org # want WL511

apiVersion: v1
kind: Service
metadata: {name: registry, namespace: shop}
spec: {ports: [{port: 5000}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: registry, namespace: shop, labels: {kubernetes.io/service-name: registry}}
addressType: IPv4
ports: [{port: 5000}]
endpoints: [{addresses: [198.19.0.1]}]

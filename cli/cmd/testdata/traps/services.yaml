{apiVersion: v1, kind: Service, metadata: {name: outside-db, namespace: shop}, spec: {ports: [{port: 5432}]}}
---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: service-anywhere, namespace: shop}
spec:
  endpointSelector: {matchLabels: {app: cache}}
  egress:
    - toServices:
        - k8sService: {serviceName: outside-db} # want WL123

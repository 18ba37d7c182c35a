apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: suggested-db
  namespace: data
  annotations:
    weir.dev/supplements: team
spec:
  podSelector:
    matchLabels:
      app: db
  policyTypes:
    - Ingress
  ingress:
    # shop/job, added after a denial
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: shop
          podSelector:
            matchLabels:
              app: job
              component: nightly
      ports:
        - port: 80
          protocol: TCP

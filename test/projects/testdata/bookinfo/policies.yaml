# The original has no network policies. These follow the calls of the application.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: reviews
spec:
  podSelector:
    matchLabels:
      app: reviews
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app: productpage
    ports:
    - port: 9080
      protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ratings
spec:
  podSelector:
    matchLabels:
      app: ratings
  ingress:
  - from:
    - podSelector:
        matchLabels: {app: reviews}
        matchExpressions:
        - {key: version, operator: In, values: [v2, v3]}
    ports:
    - port: 9080

apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: web
  namespace: blog
spec:
  podSelector:
    matchLabels:
      app: web
  policyTypes: [Ingress]
  ingress:
    - # the load balancers
      from:
        - ipBlock:
            cidr: 192.168.8.0/24
      ports:
        - port: http
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: db
  namespace: blog
spec:
  podSelector:
    matchLabels:
      app: db
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app: web
      ports:
        - port: sql
          protocol: TCP
    # The change: the backup may read the database.
    - from:
        - podSelector:
            matchLabels:
              app: backup
      ports:
        - port: sql
          protocol: TCP

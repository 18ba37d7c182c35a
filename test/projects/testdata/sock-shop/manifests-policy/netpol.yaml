---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: front-end-access
  namespace: sock-shop
spec:
  podSelector:
    matchLabels:
      name: front-end
  ingress:
  - ports:
    - port: 8079
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: cart-access
  namespace: sock-shop
spec:
  podSelector:
    matchLabels:
      name: cart
  ingress:
  - from:
    - podSelector:
        matchLabels:
          name: front-end
    - podSelector:
        matchLabels:
          name: orders
    ports:
    - port: 80
      protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: orders-db-access
  namespace: sock-shop
spec:
  podSelector:
    matchLabels:
      name: orders-db
  ingress:
  - from:
    - podSelector:
        matchLabels:
          name: orders
    ports:
    - port: 27017
      protocol: TCP

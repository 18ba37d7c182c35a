# Only the client may connect to the pod web, and only to its port 8080, which is behind port 80 of the Service.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: web
spec:
  podSelector:
    matchLabels:
      app: web
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app: client
      ports:
        - port: 8080
---
# The stranger may use port 80 of any pod. This opens nothing, because policies see the backend's port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: stranger
spec:
  podSelector:
    matchLabels:
      app: stranger
  policyTypes: [Egress]
  egress:
    - ports:
        - port: 80

# The API server never sees this policy, so it can return only from the node's disk.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: stored, namespace: default}
spec:
  podSelector: {matchLabels: {role: gateway}}
  ingress: [{from: [{podSelector: {matchLabels: {role: partner}}}], ports: [{port: 9000}]}]

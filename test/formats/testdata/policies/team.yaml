apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: team, namespace: data}
spec:
  podSelector: {}
  ingress: [{from: [{namespaceSelector: {}, podSelector: {matchLabels: {app: web}}}]}]

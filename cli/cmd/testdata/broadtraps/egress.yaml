apiVersion: cilium.io/v2
kind: CiliumEgressGatewayPolicy
metadata: {name: web}
spec:
  selectors: [{podSelector: {matchLabels: {app: web}}}]
  destinationCIDRs: [0.0.0.0/0] # want WL121
  egressGateway: {nodeSelector: {matchLabels: {role: egress}}}
---
apiVersion: cilium.io/v2
kind: CiliumEgressGatewayPolicy
metadata: {name: db}
spec:
  selectors: [{podSelector: {matchLabels: {app: db}}}]
  destinationCIDRs: [0.0.0.0/0, "::/0"]
  egressGateway: {nodeSelector: {matchLabels: {role: egress}}}

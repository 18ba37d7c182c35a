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
---
apiVersion: cilium.io/v2
kind: CiliumEgressGatewayPolicy
metadata: {name: audit, annotations: {weir.net/failover: address}}
spec:
  selectors: [{podSelector: {matchLabels: {app: db}}}]
  destinationCIDRs: [203.0.113.0/24]
  egressGateway: {nodeSelector: {matchLabels: {role: audit}}, egressIP: 198.51.100.80}
---
apiVersion: cilium.io/v2
kind: CiliumEgressGatewayPolicy
metadata: {name: bank, annotations: {weir.net/failover: address}}
spec:
  selectors: [{podSelector: {matchLabels: {app: db}}}]
  destinationCIDRs: [203.0.113.0/24]
  egressGateway: {nodeSelector: {matchLabels: {role: egress}}, egressIP: 198.51.100.80} # want WL122

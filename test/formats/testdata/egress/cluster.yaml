apiVersion: v1
kind: Node
metadata: {name: n1, labels: {kubernetes.io/hostname: n1}}
spec: {podCIDRs: [10.77.1.0/24, "fd00:77:1::/112"]}
status: {addresses: [{type: InternalIP, address: 198.19.0.1}, {type: InternalIP, address: "fd00:198:19::1"}]}
---
apiVersion: v1
kind: Node
metadata: {name: n2, labels: {kubernetes.io/hostname: n2}}
spec: {podCIDRs: [10.77.2.0/24, "fd00:77:2::/112"]}
status: {addresses: [{type: InternalIP, address: 198.19.0.2}, {type: InternalIP, address: "fd00:198:19::2"}]}
---
apiVersion: cilium.io/v2
kind: CiliumEgressGatewayPolicy
metadata: {name: rates}
spec:
  selectors: [{podSelector: {matchLabels: {app: job}}}]
  destinationCIDRs: [192.0.2.64/26]
  excludedCIDRs: [192.0.2.96/28]
  egressGateway: {nodeSelector: {matchLabels: {kubernetes.io/hostname: n2}}, egressIP: 198.19.0.2}
---
apiVersion: cilium.io/v2
kind: CiliumEgressGatewayPolicy
metadata: {name: bank, annotations: {weir.net/failover: address}}
spec:
  selectors: [{podSelector: {matchLabels: {app: db}}}]
  destinationCIDRs: [203.0.113.0/24]
  egressGateway: {nodeSelector: {}, egressIP: 198.19.0.70}
---
apiVersion: cilium.io/v2
kind: CiliumEgressGatewayPolicy
metadata: {name: backup, annotations: {weir.net/failover: node}}
spec:
  selectors: [{podSelector: {matchLabels: {app: db}}}]
  destinationCIDRs: [198.51.100.0/25]
  egressGateway: {nodeSelector: {}, interface: eth0}
---
# No device has the network of this pool, so one without an address may answer for it.
apiVersion: cilium.io/v2
kind: CiliumLoadBalancerIPPool
metadata: {name: front}
spec: {blocks: [{start: 198.51.100.200, stop: 198.51.100.210}], serviceSelector: {matchLabels: {app: front}}}
---
apiVersion: cilium.io/v2alpha1
kind: CiliumL2AnnouncementPolicy
metadata: {name: lan}
spec: {loadBalancerIPs: true, interfaces: [^eth]}
---
apiVersion: v1
kind: Service
metadata: {name: front, labels: {app: front, team: green}}
spec: {type: LoadBalancer, ports: [{port: 80}]}

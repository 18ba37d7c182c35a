{apiVersion: cilium.io/v2, kind: CiliumEgressGatewayPolicy, metadata: {name: second},
  spec: {selectors: [{podSelector: {matchLabels: {app: db}}}], destinationCIDRs: [192.0.2.128/25],
    egressGateway: {nodeSelector: {matchLabels: {kubernetes.io/hostname: n1}}, egressIP: 198.19.3.2}}}

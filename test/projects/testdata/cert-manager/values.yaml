crds: false
ingress:
- from:
  - ipBlock: {cidr: 0.0.0.0/0}
egress:
- ports:
  - {port: 443, protocol: TCP}
  - {port: 53, protocol: TCP}
  - {port: 53, protocol: UDP}
  - {port: 6443, protocol: TCP}
  to:
  - ipBlock:
      cidr: 0.0.0.0/0

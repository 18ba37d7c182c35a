hosts:
  - {name: resolver, addresses: [192.0.2.53], ports: [{port: 53, protocol: UDP}]}
  - {name: rates, addresses: [192.0.2.80], ports: [{port: 80, protocol: TCP}]}

hosts:
  - {name: balancer, addresses: [192.0.2.80, 192.0.2.81], ports: [{port: 80, protocol: TCP}]}

nameOverride: ""
replicas: 2
image: registry.example/orders
logLevel: info
port: 8080
podLabels: {}
resources: {}

metrics:
  enabled: false
  port: 9102
  namespace: monitoring

cache:
  enabled: false
  image: registry.example/cache:7
  port: 6379

database:
  cidr: 192.0.2.0/28
  poolSize: 10

networkPolicy:
  enabled: false
  restrictEgress: false
  extraIngress: []

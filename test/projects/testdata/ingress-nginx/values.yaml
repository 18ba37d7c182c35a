ports:
  http: 80
  https: 443
  webhook: 8443
metrics: false
annotations: {}

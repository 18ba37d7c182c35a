switches:
  - networkPolicy: {enabled: true}
  - networkPolicy: {enabled: true, restrictEgress: true, extraIngress: [{ports: [{port: 7000}]}]}
    metrics: {enabled: true}
    cache: {enabled: true}

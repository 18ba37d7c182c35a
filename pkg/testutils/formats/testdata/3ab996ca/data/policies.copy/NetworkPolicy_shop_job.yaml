{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: job, namespace: shop}, spec: {podSelector: {matchLabels: {app: job}}, ingress: [{from: [{ipBlock: {cidr: 203.0.113.0/24}}]}]}}

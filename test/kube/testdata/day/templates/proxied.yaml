{{- if not .Values.chained }}
# The gateway is an nginx that resolves its outside server once. Partners reach it under an HTTP rule, and
# reach the same server under a TLS rule.
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: proxied}
specs:
- endpointSelector: {matchExpressions: [{key: role, operator: In, values: [gateway, partner]}]}
  egress:
  - toEndpoints: [{matchLabels: {io.kubernetes.pod.namespace: kube-system, role: dns}}]
    toPorts: [{ports: [{port: "53", protocol: UDP}], rules: {dns: [{matchPattern: "*"}]}}]
- endpointSelector: {matchLabels: {role: gateway}}
  ingress:
  - fromEndpoints: [{matchLabels: {role: partner}}]
    toPorts: [{ports: [{port: "8000", endPort: 8049, protocol: TCP}], rules: {http: [{method: GET, path: "/(rates/.*)?"}]}}]
  egress:
  - toFQDNs: [{matchName: rates.example.test}]
    toPorts: [{ports: [{port: "80", protocol: TCP}]}]
- endpointSelector: {matchLabels: {role: partner}}
  egress:
  - toEndpoints: [{matchLabels: {role: gateway}}]
  - toEntities: [world]
    toPorts: [{ports: [{port: "443", protocol: TCP}], serverNames: [secure.example.test]}]
{{- end }}

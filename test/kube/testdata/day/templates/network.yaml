{{- range $service := .Values.services }}
---
apiVersion: v1
kind: Service
metadata: {name: {{ .name }}, namespace: {{ .namespace | default "default" }}}
spec:
  selector: {{ toJson .selector }}
  {{- with .clusterIP }}
  clusterIP: {{ . }}
  {{- end }}
  ports:
  {{- range until (int (.count | default 1)) }}
  - {name: p{{ . }}, port: {{ add $service.port . }}, protocol: {{ $service.protocol | default "TCP" }}}
  {{- end }}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: default-deny}
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
  egress: [{to: [{namespaceSelector: {}, podSelector: {matchLabels: {role: dns}}}], ports: [{port: 53, protocol: UDP}]}]
{{- range $role, $rules := .Values.policies }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: {{ $role }}}
spec:
  podSelector: {matchLabels: {role: {{ $role }}}}
  {{- toYaml $rules | nindent 2 }}
{{- end }}

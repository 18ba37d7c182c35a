{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}-api
spec:
  podSelector:
    matchLabels:
      {{- include "orders.selectorLabels" . | nindent 6 }}
      component: api
  ingress:
    - ports:
        - port: http
    {{- if .Values.metrics.enabled }}
    - from:
        - {{ include "orders.scraper" . | nindent 10 }}
      ports:
        - port: metrics
    {{- end }}
    {{- with .Values.networkPolicy.extraIngress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- if .Values.networkPolicy.restrictEgress }}
  egress:
    - ports:
        - port: 53
          protocol: UDP
    - to:
        - ipBlock:
            cidr: {{ .Values.database.cidr }}
      ports:
        - port: 5432
    - to:
        - podSelector:
            matchLabels:
              component: cache
  {{- end }}
{{- end }}

{{- if and .Values.cache.enabled .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}-cache
spec:
  podSelector:
    matchLabels:
      {{- include "orders.selectorLabels" . | nindent 6 }}
      component: cache
  ingress:
    - from:
        - podSelector:
            matchLabels:
              component: api
      ports:
        - port: {{ .Values.cache.port }}
{{- end }}

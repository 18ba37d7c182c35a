{{- define "orders.name" -}}
{{ .Values.nameOverride | default .Chart.Name | trunc 63 }}
{{- end }}

{{- define "orders.selectorLabels" -}}
app.kubernetes.io/name: {{ include "orders.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "orders.labels" -}}
{{ include "orders.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
{{- end }}

{{- define "orders.scraper" -}}
namespaceSelector:
  matchLabels:
    kubernetes.io/metadata.name: {{ .Values.metrics.namespace }}
{{- end }}

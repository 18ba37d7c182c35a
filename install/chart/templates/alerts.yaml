{{- $alerts := .Values.metrics.alerts | default dict }}
{{- if $alerts.enabled }}
{{- if not .Values.metrics.enabled }}
{{- fail "metrics.alerts.enabled has no metrics to watch; set metrics.enabled too" }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {name: weir, namespace: {{ .Release.Namespace }}, labels: {{ $alerts.labels | default dict | toJson }}}
spec:
  {{- .Files.Get "alerts.yaml" | fromYaml | toYaml | nindent 2 }}
---
# The Prometheus Operator ignores the annotations of the pods, and without their metrics no alert would ever fire.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {name: weir, namespace: {{ .Release.Namespace }}, labels: {{ $alerts.labels | default dict | toJson }}}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: weir}}
  podMetricsEndpoints:
  - {port: metrics}
  {{- if include "weir.flowsPort" . }}
  - {port: flow-metrics}
  {{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {name: weir-operator, namespace: {{ .Release.Namespace }}, labels: {{ $alerts.labels | default dict | toJson }}}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: weir-operator}}
  podMetricsEndpoints:
  - {port: metrics}
{{- end }}

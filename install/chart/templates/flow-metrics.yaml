{{- if .Values.metrics.flows }}
# The annotations of a pod name only one port, so Prometheus finds this one by a Service.
apiVersion: v1
kind: Service
metadata:
  name: weir-flow-metrics
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: weir-flow-metrics}
  annotations: {prometheus.io/scrape: "true", prometheus.io/port: {{ .Values.metrics.flowsPort | default 9965 | quote }}}
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: weir}
  ports: [{name: metrics, port: {{ .Values.metrics.flowsPort | default 9965 }}}]
{{- end }}

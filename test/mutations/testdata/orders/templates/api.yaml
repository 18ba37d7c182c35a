apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-api
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      {{- include "orders.selectorLabels" . | nindent 6 }}
      component: api
  template:
    metadata:
      annotations:
        prometheus.io/scrape: {{ .Values.metrics.enabled | quote }}
      labels:
        {{- include "orders.labels" . | nindent 8 }}
        component: api
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      containers:
        - name: api
          image: {{ .Values.image }}:{{ .Chart.AppVersion }}
          args:
            - --log={{ .Values.logLevel }}
            - --pool={{ .Values.database.poolSize }}
          ports:
            - name: http
              containerPort: {{ .Values.port }}
            {{- if .Values.metrics.enabled }}
            - name: metrics
              containerPort: {{ .Values.metrics.port }}
            {{- end }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}

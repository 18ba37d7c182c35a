{{- if .Values.cache.enabled }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}-cache
spec:
  selector:
    matchLabels:
      component: cache
  template:
    metadata:
      labels:
        {{- include "orders.labels" . | nindent 8 }}
        component: cache
    spec:
      containers:
        - name: cache
          image: {{ .Values.cache.image }}
          ports:
            - containerPort: {{ .Values.cache.port }}
{{- end }}

{{- range $role, $count := dict "master" 1 "replicas" .Values.replicas }}
{{- with $ }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}-{{ $role }}
  namespace: {{ .Release.Namespace | quote }}
spec:
  replicas: {{ $count }}
  serviceName: {{ .Release.Name }}-headless
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata: {name: data}
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/component: {{ $role }}
  template:
    metadata:
      annotations:
        checksum/scripts: {{ include (print .Template.BasePath "/scripts.yaml") . | sha256sum }}
      labels:
        app.kubernetes.io/instance: {{ .Release.Name }}
        app.kubernetes.io/component: {{ $role }}
        {{- include "release" . | nindent 8 }}
    spec:
      affinity:
        podAffinity:
          {{ "" }}
      volumes:
      - name: scripts
        configMap:
          name: scripts
          defaultMode: 0755
      containers:
      - name: main
        image: example.org/app:1.4
        ports:
        - containerPort: {{.Values.port}}
          name: redis
        - containerPort: 9121
          name: metrics
        env:
        - name: TLS
          value: "no"
{{- end }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-headless
  namespace: {{ .Release.Namespace | quote }}
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/instance: {{ .Release.Name }}
  ports:
  - name: tcp-redis
    port: 6379
    targetPort: redis
    nodePort: null

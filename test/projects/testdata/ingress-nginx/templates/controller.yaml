apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-controller
  namespace: {{ .Release.Namespace | quote }}
data:
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-controller
  namespace: {{ .Release.Namespace | quote }}
  annotations:
  {{- range $k, $v := .Values.annotations }}
    {{ $k }}: {{ $v }}
  {{- end }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/component: controller
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: {{ .Release.Name }}
        app.kubernetes.io/component: controller
        {{- include "release" . | nindent 8 }}
    spec:
      containers:
      - name: main
        image: example.org/app:1.4
        args:
        - --webhook=:8443
        - --service=$(POD_NAMESPACE)/controller
        ports:
        {{- range $name, $port := .Values.ports }}
        - name: {{ $name }}
          containerPort: {{ $port }}
        {{- end }}
        - name: metrics # closed by default
          containerPort: 10254
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-admission
  namespace: {{ .Release.Namespace | quote }}
spec:
  ipFamilyPolicy: SingleStack
  ipFamilies: [IPv4]
  selector:
    app.kubernetes.io/instance: {{ .Release.Name }}
    app.kubernetes.io/component: controller
  ports:
  - {appProtocol: https, name: https-webhook, port: 443, targetPort: webhook}
---
# A class has no namespace.
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: nginx
spec:
  controller: example.org/nginx
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}-controller
  namespace: {{ .Release.Namespace | quote }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/component: controller
  policyTypes:
  - Ingress
  - Egress
  ingress:
    - ports:
      {{- range .Values.ports }}
        - protocol: TCP
          port: {{ . }}
      {{- end }}
      {{- if .Values.metrics }}
        - port: metrics
      {{- end }}
  egress:
  - {}

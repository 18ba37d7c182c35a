apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace | quote }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/component: "controller"
  template:
    metadata:
      annotations:
        prometheus.io/scrape: 'true'
        prometheus.io/port: '9402'
      labels:
        app.kubernetes.io/instance: {{ .Release.Name }}
        app.kubernetes.io/component: "controller"
        {{- include "release" . | nindent 8 }}
    spec:
      containers:
      - name: main
        image: example.org/app:1.4
        ports:
        - containerPort: 9402
          name: http-metrics
          protocol: TCP
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-webhook
  namespace: {{ .Release.Namespace | quote }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/component: "webhook"
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: {{ .Release.Name }}
        app.kubernetes.io/component: "webhook"
        {{- include "release" . | nindent 8 }}
    spec:
      containers:
      - name: main
        image: example.org/app:1.4
        ports:
        - containerPort: 10250
          name: https
        - containerPort: 6080
          name: healthcheck
        # The probe names its port.
        livenessProbe:
          httpGet: {path: /alive, port: healthcheck}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-webhook
  namespace: {{ .Release.Namespace | quote }}
spec:
  selector:
    app.kubernetes.io/instance: {{ .Release.Name }}
    app.kubernetes.io/component: "webhook"
  ports:
  - name: https
    port: 443
    targetPort: "https"
---
apiVersion: cert-manager.io/v1
kind: ClusterIssuer
metadata:
  name: own
spec:
  selfSigned: {}
# End of the issuer.

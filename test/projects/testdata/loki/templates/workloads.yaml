apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-gateway
  namespace: {{ .Release.Namespace | quote }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/component: gateway
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: {{ .Release.Name }}
        app.kubernetes.io/component: gateway
        {{- include "release" . | nindent 8 }}
    spec:
      containers:
      - name: main
        image: example.org/app:1.4
        ports:
        - containerPort: 8080
          name: http
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}-write
  namespace: {{ .Release.Namespace | quote }}
spec:
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/component: write
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: {{ .Release.Name }}
        app.kubernetes.io/component: write
        {{- include "release" . | nindent 8 }}
    spec:
      containers:
      - name: main
        image: example.org/app:1.4
        ports:
        - containerPort: 3100
          name: http-metrics
        - containerPort: 9095
          name: grpc
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-gateway
  namespace: {{ .Release.Namespace | quote }}
spec:
  selector:
    app.kubernetes.io/instance: {{ .Release.Name }}
    app.kubernetes.io/component: gateway
  ports:
  - {name: http, port: 80, targetPort: http}
---
# Not in the original: the DNS of the cluster, written with an anchor and a merge key.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: coredns
  namespace: kube-system
spec:
  selector:
    matchLabels: &dns
      k8s-app: kube-dns
  template:
    metadata:
      labels:
        <<: *dns
        tier: system
    spec:
      containers:
      - name: main
        image: example.org/app
        ports:
        - {name: dns, containerPort: 53, protocol: UDP}
        - {name: dns-tcp, containerPort: 53}

apiVersion: apps/v1
kind: Deployment
metadata:
  name: grafana
  namespace: monitoring
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: grafana
      app.kubernetes.io/part-of: kube-prometheus
  template:
    metadata:
      labels:
        app.kubernetes.io/name: grafana
        app.kubernetes.io/part-of: kube-prometheus
        app.kubernetes.io/version: 1.4.0
    spec:
      containers:
      - name: main
        image: example.org/app:1.4
        ports:
        - containerPort: 3000
          name: http
        env: []
---
apiVersion: v1
kind: Service
metadata:
  name: grafana
  namespace: monitoring
spec:
  selector:
    app.kubernetes.io/name: grafana
  ports:
  - {name: http, port: 3000, targetPort: http}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: grafana
  namespace: monitoring
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: grafana
      app.kubernetes.io/part-of: kube-prometheus
  egress:
  - {}
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: prometheus
    ports:
    - port: 3000
      protocol: TCP
  policyTypes:
  - Egress
  - Ingress
---
apiVersion: v1
items:
- apiVersion: v1
  kind: ConfigMap
  metadata:
    name: dashboard
    namespace: monitoring
  data:
    nodes.json: |-
      {"legendFormat": "{{instance}}"}
kind: ConfigMapList

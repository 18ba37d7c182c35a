# A workload and its Service. The test replaces the words in capitals.
apiVersion: v1
kind: Service
metadata: {name: WORKLOAD, namespace: shop}
spec:
  selector: {app: WORKLOAD}
  ports: [{port: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: WORKLOAD, namespace: shop}
spec:
  selector: {matchLabels: {app: WORKLOAD}}
  template:
    metadata: {labels: {app: WORKLOAD}}
    spec:
      nodeSelector: {kubernetes.io/hostname: HOST}
      enableServiceLinks: false
      containers:
        - name: main
          image: localhost/engine:1
          command: [app]
          args: [TASKS]
          env: [{name: POD, value: WORKLOAD}, {name: RES, value: /res}, {name: GOMAXPROCS, value: "1"}]
          volumeMounts: [{name: res, mountPath: /res}, {name: ctl, mountPath: /ctl}]
      volumes:
        - {name: res, hostPath: {path: SHARED/res}}
        - {name: ctl, hostPath: {path: SHARED/ctl}}

apiVersion: v1
kind: Pod
metadata:
  name: client
  namespace: {{ .Release.Namespace | quote }}
  annotations: {"helm.sh/hook": test}
  labels:
    {{ .Release.Name }}-client: "true"
spec:
  containers: [{name: main, image: example.org/app}]
---
apiVersion: v1
kind: Pod
metadata:
  name: stranger
  namespace: {{ .Release.Namespace | quote }}
  annotations: {"helm.sh/hook": test}
  labels:
    {{ .Release.Name }}-client: "false"
spec:
  containers: [{name: main, image: example.org/app}]

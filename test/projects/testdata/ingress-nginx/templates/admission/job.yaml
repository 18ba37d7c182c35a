apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-admission-create
  namespace: {{ .Release.Namespace | quote }}
  annotations:
    "helm.sh/hook": post-install,post-upgrade
    "helm.sh/hook-weight": "-5"
spec:
  template:
    metadata:
      name: create
      labels:
        app.kubernetes.io/instance: {{ .Release.Name }}
        app.kubernetes.io/component: admission-webhook
        {{- include "release" . | nindent 8 }}
    spec:
      restartPolicy: OnFailure
      containers:
      - name: main
        image: example.org/app:1.4
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}-admission
  namespace: {{ .Release.Namespace | quote }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/component: admission-webhook
  policyTypes:
  - Ingress
  - Egress
  egress:
  - {}
---
# The Job fills in the certificate
# after the installation.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: {{ .Release.Name }}
webhooks:
- name: check.example.org
  failurePolicy: Fail
  rules:
  - apiGroups: [networking.k8s.io]
    resources: [ingresses]

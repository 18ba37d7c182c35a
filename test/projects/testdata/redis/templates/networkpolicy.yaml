kind: NetworkPolicy
apiVersion: networking.k8s.io/v1
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace | quote }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
  policyTypes:
  - Ingress
  - Egress
  egress:
    # Names
    - ports:
        - port: 53
          protocol: UDP
    # Replication
    - ports:
        - port: {{ .Values.port }}
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: {{ .Release.Name }}
  ingress:
    # Clients and replicas
    - ports:
        - port: {{ .Values.port }} # the data port
      {{- if not .Values.allowExternal }}
      from:
        - podSelector:
            matchLabels:
              {{ .Release.Name }}-client: "true"
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: {{ .Release.Name }}
      {{- end }}
    # Metrics
    - ports:
        - port: 9121

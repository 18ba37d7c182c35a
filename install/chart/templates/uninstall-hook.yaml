{{- if include "weir.uninstallHook" . }}
{{- $hook := dict "helm.sh/hook" "pre-delete" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded,hook-failed" }}
{{- $guarded := eq (include "weir.uninstallHook" .) "auto" }}
{{- $metadata := dict "name" "weir-uninstall" "namespace" .Release.Namespace "annotations" $hook }}
# "helm uninstall" first runs the DaemonSet weir-uninstall on all nodes. The rights for that exist only meanwhile.
apiVersion: v1
kind: ServiceAccount
metadata: {{ toJson $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ toJson $metadata }}
rules:
- {verbs: [delete], apiGroups: [apps], resources: [daemonsets], resourceNames: [weir]}
- {verbs: [patch], apiGroups: [apps], resources: [daemonsets], resourceNames: [weir-uninstall]}
- {verbs: [get], apiGroups: [""], resources: [configmaps], resourceNames: [weir-rendered]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{ toJson $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: weir-uninstall}
subjects: [{kind: ServiceAccount, name: weir-uninstall, namespace: {{ .Release.Namespace }}}]
{{- if $guarded }}
---
# Helm creates this only when the Job has ended. So if the Job finds it, the hooks were applied as ordinary objects,
# for example from "helm template --dry-run=server", and it removes nothing.
apiVersion: v1
kind: ConfigMap
metadata:
  name: weir-rendered
  namespace: {{ .Release.Namespace }}
  annotations: {{ merge (dict "helm.sh/hook-weight" "2") $hook | toJson }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: weir-uninstall
  namespace: {{ .Release.Namespace }}
  annotations: {{ merge (dict "helm.sh/hook-weight" "1" "helm.sh/hook-output-log-policy" "hook-failed") $hook | toJson }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 280 # a hook that waits for its image must not remove Weir days later
  template:
    {{- if or .Values.operator.podLabels .Values.operator.podAnnotations }}
    metadata:
      {{- include "weir.podMetadata" (list "weir-uninstall-hook" .Values.operator dict) | nindent 6 }}
    {{- end }}
    spec:
      {{- include "weir.pod" . | nindent 6 }}
      serviceAccountName: weir-uninstall
      priorityClassName: system-cluster-critical
      restartPolicy: Never
      nodeSelector: {{ merge (dict "kubernetes.io/os" "linux") .Values.operator.nodeSelector | toJson }}
      {{- with .Values.operator.affinity }}
      affinity: {{ pick . "nodeAffinity" | toJson }}
      {{- end }}
      tolerations:
      - {key: node-role.kubernetes.io/control-plane, operator: Exists}
      - {key: CriticalAddonsOnly, operator: Exists}
      {{- include "weir.startupTolerations" . | nindent 6 }}
      {{- range .Values.operator.tolerations }}
      - {{ toJson . }}
      {{- end }}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532}
      containers:
      - name: uninstall
        command:
        - weir-operator
        - uninstall
        - --namespace={{ .Release.Namespace }}
        {{- if $guarded }}
        - --unless-configmap=weir-rendered
        {{- end }}
        {{- include "weir.container" . | nindent 8 }}
        {{- with include "weir.operatorEnv" . }}
        env:
        {{- trim . | nindent 8 }}
        {{- end }}
        securityContext:
          {{- include "weir.unprivileged" . | nindent 10 }}
        resources: {{ include "weir.operatorCommandResources" . }}
{{- end }}

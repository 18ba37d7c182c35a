{{- if include "weir.uninstallHook" . }}
{{- $hook := dict "helm.sh/hook" "pre-delete" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded,hook-failed" }}
{{- $metadata := dict "name" "weir-uninstall-status" "annotations" $hook }}
# The hook of "helm uninstall" removes the condition Enforced from the policies, and the startup taints from the Nodes.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {{ toJson $metadata }}
rules:
- {verbs: [list, patch], apiGroups: [""], resources: [nodes]}
- {verbs: [deletecollection], apiGroups: [weir.net], resources: [weirnodes]}
{{- range $group, $kinds := omit (include "weir.policies" . | fromYaml) "networking.k8s.io" }}
- {verbs: [list], apiGroups: [{{ $group }}], resources: [{{ join ", " $kinds }}]}
- {verbs: [patch], apiGroups: [{{ $group }}], resources: [{{ join "/status, " $kinds }}/status]}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {{ toJson $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: weir-uninstall-status}
subjects: [{kind: ServiceAccount, name: weir-uninstall, namespace: {{ .Release.Namespace }}}]
{{- end }}

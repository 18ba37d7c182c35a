{{- $policies := include "weir.policies" . | fromYaml }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: weir}
rules:
- {verbs: [list, watch], apiGroups: [""], resources: [pods, namespaces, nodes, services]}
- {verbs: [list, watch], apiGroups: [discovery.k8s.io], resources: [endpointslices]}
{{- range $group, $kinds := $policies }}
- {verbs: [list, watch], apiGroups: [{{ $group }}], resources: [{{ join ", " $kinds }}]}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: weir-operator}
rules:
{{- range $group, $kinds := $policies }}
- {verbs: [list, watch], apiGroups: [{{ $group }}], resources: [{{ join ", " $kinds }}]}
{{- end }}
{{- range $group, $kinds := omit $policies "networking.k8s.io" }}
- {verbs: [update], apiGroups: [{{ $group }}], resources: [{{ join "/status, " $kinds }}/status]}
{{- end }}
- {verbs: [create], apiGroups: [""], resources: [events]}
- {verbs: [get, update], apiGroups: [admissionregistration.k8s.io], resources: [validatingwebhookconfigurations], resourceNames: [weir]}
- verbs: [get, create, patch]
  apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [{{ get $policies "cilium.io" | join ".cilium.io, " }}.cilium.io]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: weir-operator, namespace: {{ .Release.Namespace }}}
rules:
- {verbs: [get, update], apiGroups: [""], resources: [secrets], resourceNames: [weir-operator-webhook]}
{{- if and .Values.relay.enabled (not .Values.relay.agentSecret) }}
- {verbs: [get, update], apiGroups: [""], resources: [secrets], resourceNames: [weir-flows-tls]}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: weir-operator, namespace: {{ .Release.Namespace }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: weir-operator}
subjects: [{kind: ServiceAccount, name: weir-operator, namespace: {{ .Release.Namespace }}}]
{{- range list "weir" "weir-operator" }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{ . }}, namespace: {{ $.Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: {{ . }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ . }}}
subjects: [{kind: ServiceAccount, name: {{ . }}, namespace: {{ $.Release.Namespace }}}]
{{- end }}

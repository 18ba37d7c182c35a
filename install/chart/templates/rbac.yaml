{{- $policies := include "weir.policies" . | fromYaml }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: weir}
rules:
- {verbs: [list, watch], apiGroups: [""], resources: [pods, namespaces, nodes, services]}
- {verbs: [list, watch], apiGroups: [discovery.k8s.io], resources: [endpointslices]}
- {verbs: [list], apiGroups: [networking.k8s.io], resources: [servicecidrs]}
- {verbs: [create], apiGroups: [""], resources: [events]}
{{- if include "weir.historyDays" . }}
- {verbs: [patch], apiGroups: [weir.net], resources: [weirhistories]}
{{- end }}
{{- range $group, $kinds := $policies }}
- {verbs: [list, watch], apiGroups: [{{ $group }}], resources: [{{ join ", " $kinds }}]}
{{- end }}
{{- if include "weir.egressGateway" . }}
- {verbs: [list, watch], apiGroups: [cilium.io], resources: [ciliumegressgatewaypolicies]}
{{- else if not (include "weir.chained" .) }}
- {verbs: [list], apiGroups: [cilium.io], resources: [ciliumegressgatewaypolicies]} # to warn that they are ignored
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
- {verbs: [delete], apiGroups: [cilium.io], resources: [ciliumclusterwidenetworkpolicies], resourceNames: [weir-learn]}
- {verbs: [get, update], apiGroups: [admissionregistration.k8s.io], resources: [validatingwebhookconfigurations], resourceNames: [weir]}
- verbs: [get, create, patch]
  apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [{{ get $policies "cilium.io" | join ".cilium.io, " }}.cilium.io]
{{- if include "weir.egressGateway" . }}
- {verbs: [list, watch], apiGroups: [cilium.io], resources: [ciliumegressgatewaypolicies]}
- verbs: [get, create, patch]
  apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [ciliumegressgatewaypolicies.cilium.io]
{{- end }}
{{- if include "weir.chained" . }}
- {verbs: [get], apiGroups: [apiextensions.k8s.io], resources: [customresourcedefinitions], resourceNames: [ciliumendpoints.cilium.io]}
{{- end }}
{{- if include "weir.ownKinds" . }}
- verbs: [get, create, patch]
  apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [weirnodes.weir.net, weirpools.weir.net, weiridentities.weir.net, weirclaims.weir.net, weirendpointslices.weir.net]
# With the admission plugin OwnerReferencesPermissionEnforcement, only those who may delete an object can give it an owner.
- verbs: [delete]
  apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [weirnodes.weir.net, weiridentities.weir.net, weirclaims.weir.net, weirendpointslices.weir.net]
- {verbs: [list, watch], apiGroups: [weir.net], resources: [weirpools]}
- {verbs: [list, watch, delete], apiGroups: [weir.net], resources: [weirnodes, weiridentities, weirclaims, weirendpointslices]}
- {verbs: [create, update], apiGroups: [weir.net], resources: [weirclaims, weirendpointslices]}
- {verbs: [patch], apiGroups: [weir.net], resources: [weirnodes/status]}
- {verbs: [list, watch], apiGroups: [""], resources: [pods]}
- {verbs: [list], apiGroups: [networking.k8s.io], resources: [servicecidrs]}
{{- range $group, $kinds := omit $policies "networking.k8s.io" }}
- {verbs: [patch], apiGroups: [{{ $group }}], resources: [{{ join "/status, " $kinds }}/status]}
{{- end }}
{{- end }}
- {verbs: [get], apiGroups: [rbac.authorization.k8s.io], resources: [clusterroles], resourceNames: [weir-operator]}
- {verbs: [list, watch, patch], apiGroups: [""], resources: [nodes]}
{{- if include "weir.chained" . }}
- {verbs: [list, watch], apiGroups: [""], resources: [namespaces]}
- {verbs: [get, update], apiGroups: [admissionregistration.k8s.io], resources: [mutatingwebhookconfigurations], resourceNames: [{{ include "weir.nodeWebhook" . }}]}
{{- else }}
- {verbs: [patch], apiGroups: [""], resources: [nodes/status]}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: weir-operator, namespace: {{ .Release.Namespace }}}
rules:
- {verbs: [get, update], apiGroups: [""], resources: [secrets], resourceNames: [weir-operator-webhook]}
{{- if include "weir.loadBalancer" . }}
- {verbs: [get, update], apiGroups: [""], resources: [secrets], resourceNames: [weir-speaker]}
{{- end }}
- {verbs: [create], apiGroups: [coordination.k8s.io], resources: [leases]}
- {verbs: [get, update, patch, delete], apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [weir-operator]}
- {verbs: [list, watch], apiGroups: [""], resources: [pods]}
{{- if include "weir.chained" . }}
- {verbs: [get], apiGroups: [apps], resources: [daemonsets], resourceNames: [weir]}
{{- end }}
{{- if and (include "weir.relay" .) (not .Values.relay.agentSecret) }}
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

{{- if include "weir.ui" . }}
{{- $ui := .Values.ui }}
{{- $clients := include "weir.uiClients" . | fromJsonArray }}
{{- $account := dict "kind" "ServiceAccount" "name" "weir-ui" "namespace" .Release.Namespace }}
apiVersion: v1
kind: Service
metadata: {name: weir-ui, namespace: {{ .Release.Namespace }}}
spec:
  selector: {app.kubernetes.io/name: weir-relay}
  ipFamilyPolicy: PreferDualStack
  ports:
  - {name: http, port: 80, targetPort: ui}
  {{- if $ui.tlsSecret }}
  - {name: https, port: 443, targetPort: ui-tls, appProtocol: https}
  {{- end }}
{{- /* With serverSecret the pod has other clients, which a policy would either cut off or exempt from the owner's policies. */}}
{{- if not .Values.relay.serverSecret }}
---
# The UI refuses strangers itself. Where policies are enforced, they cannot even connect.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: weir-ui, namespace: {{ .Release.Namespace }}}
spec:
  podSelector: {matchLabels: {app.kubernetes.io/name: weir-relay}}
  policyTypes: [Ingress]
  {{- if or $clients $ui.tlsSecret }}
  ingress:
  {{- end }}
  {{- range $clients }}
  - ports: [{port: 8080}]
    from:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: {{ quote .namespace }}}}
      podSelector: {matchLabels: {{ toJson .labels }}}
  {{- end }}
  {{- if $ui.tlsSecret }}
  - ports: [{port: 8443}]
  {{- end }}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: weir-ui, namespace: {{ .Release.Namespace }}}
---
# A suggested policy selects pods as their workload does.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: weir-ui}
rules:
- {verbs: [list], apiGroups: [apps], resources: [deployments, statefulsets, daemonsets, replicasets]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: weir-ui}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: weir-ui}
subjects: [{{ toJson $account }}]
{{- $namespaces := list }}
{{- range $clients }}{{ $namespaces = append $namespaces .namespace }}{{ end }}
{{- $seesCluster := include "weir.seesCluster" . }}
{{- range $namespace := uniq $namespaces }}
{{- if and $seesCluster (ne $namespace $.Release.Namespace) (not (lookup "v1" "Namespace" "" $namespace)) }}
{{- fail (printf "ui.allowFrom names the namespace %s, which does not exist; create it first, or remove the entry" $namespace) }}
{{- end }}
---
# The UI asks whether a client's address belongs to a pod of ui.allowFrom.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: weir-ui, namespace: {{ quote $namespace }}}
rules:
- {verbs: [list], apiGroups: [""], resources: [pods]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: weir-ui, namespace: {{ quote $namespace }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: weir-ui}
subjects: [{{ toJson $account }}]
{{- end }}
{{- end }}

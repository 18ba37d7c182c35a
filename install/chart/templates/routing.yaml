{{/* The value routing. For auto, an installation keeps its mode, and a new one gets vxlan. Without sight of the cluster, the agents decide. */}}
{{- define "weir.routing" -}}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace "weir" | dig "data" "weir.yaml" "" | fromYaml }}
{{- if ne (.Values.routing | default "auto") "auto" }}{{ .Values.routing }}
{{- else if has (get $installed "routing") (list "auto" "native" "vxlan") }}{{ get $installed "routing" }}
{{- else if and (include "weir.seesCluster" .) (not .Release.IsUpgrade) }}vxlan
{{- else }}auto
{{- end }}
{{- end }}

{{- if not (include "weir.chained" .) }}
# The agents note the cluster's routing mode here. With "routing: auto", all of them use it.
apiVersion: v1
kind: ConfigMap
metadata: {name: weir-routing, namespace: {{ .Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: weir-routing, namespace: {{ .Release.Namespace }}}
rules:
- {verbs: [get, patch], apiGroups: [""], resources: [configmaps], resourceNames: [weir-routing]}
- {verbs: [get], apiGroups: [apps], resources: [daemonsets], resourceNames: [weir]} # its age tells an upgrade from a new installation
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: weir-routing, namespace: {{ .Release.Namespace }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: weir-routing}
subjects: [{kind: ServiceAccount, name: weir, namespace: {{ .Release.Namespace }}}]
{{- end }}

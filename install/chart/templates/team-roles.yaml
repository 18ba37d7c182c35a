# Kubernetes adds these rules to its role view, and so to edit and admin. Kinds without a namespace stay with the cluster's administrators.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: weir-view
  labels: {rbac.authorization.k8s.io/aggregate-to-view: "true"}
rules:
- {verbs: [get, list, watch], apiGroups: [cilium.io], resources: [ciliumnetworkpolicies]}
{{- if (.Values.rbac | default dict).editPolicies }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: weir-edit
  labels: {rbac.authorization.k8s.io/aggregate-to-edit: "true"}
rules:
- {verbs: [create, update, patch, delete, deletecollection], apiGroups: [cilium.io], resources: [ciliumnetworkpolicies]}
{{- end }}

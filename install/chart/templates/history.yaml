{{- if include "weir.historyDays" . }}
# This role owns the CRD, so Kubernetes deletes all copies of the history with it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: weir-history}
rules:
- {verbs: [get, list, watch, create, update, patch, delete], apiGroups: [weir.net], resources: [weirhistories]}
- {verbs: [get, create, patch, delete], apiGroups: [apiextensions.k8s.io], resources: [customresourcedefinitions], resourceNames: [weirhistories.weir.net]}
- {verbs: [get], apiGroups: [rbac.authorization.k8s.io], resources: [clusterroles], resourceNames: [weir-history]}
- {verbs: [get, list, watch], apiGroups: [""], resources: [nodes]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: weir-history}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: weir-history}
subjects: [{kind: ServiceAccount, name: weir-operator, namespace: {{ .Release.Namespace }}}]
---
# All agents share one account, but the token of each names its node. A refused patch does not show the object.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: weir-own-history}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [weir.net], apiVersions: ["*"], operations: [UPDATE], resources: [weirhistories]}]
  matchConditions:
  - {name: agents, expression: 'request.userInfo.username == "system:serviceaccount:{{ .Release.Namespace }}:weir"'}
  validations:
  - expression: request.name == request.userInfo.?extra[?"authentication.kubernetes.io/node-name"][?0].orValue("")
    message: an agent may write only the WeirHistory of its own node
  - expression: object.spec == oldObject.spec
    message: only the operator may change the spec of a WeirHistory
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: weir-own-history}
spec: {policyName: weir-own-history, validationActions: [Deny]}
{{- end }}

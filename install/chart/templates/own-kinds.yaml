{{- $settings := include "weir.settings" . | fromYaml }}
{{- if include "weir.ownKinds" . }}
{{- if semverCompare "<1.31.0-0" .Capabilities.KubeVersion.Version }}
{{- fail "ipam cluster-pool, identityStore crd and encryption need Kubernetes 1.31, whose CRDs can check prefixes; upgrade the cluster, or choose other values" }}
{{- end }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: weir-own-kinds}
rules:
- {verbs: [get, list, watch, create, update], apiGroups: [weir.net], resources: [weirnodes]}
{{- if eq (get $settings "identity-store") "crd" }}
- {verbs: [get, list, watch, create], apiGroups: [weir.net], resources: [weiridentities]}
- {verbs: [get, create], apiGroups: [weir.net], resources: [weirclaims]}
- {verbs: [list, watch, create, update], apiGroups: [weir.net], resources: [weirendpointslices]}
{{- end }}
- verbs: [get]
  apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [weirnodes.weir.net, weiridentities.weir.net, weirclaims.weir.net, weirendpointslices.weir.net]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: weir-own-kinds}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: weir-own-kinds}
subjects: [{kind: ServiceAccount, name: weir, namespace: {{ .Release.Namespace }}}]
---
# All agents share one account, but the token of each names its node.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: weir-own-node}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [weir.net], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: [weirnodes, weirendpointslices, weirclaims]}]
  matchConditions:
  - {name: agents, expression: 'request.userInfo.username == "system:serviceaccount:{{ .Release.Namespace }}:weir"'}
  variables:
  - {name: node, expression: 'request.userInfo.?extra[?"authentication.kubernetes.io/node-name"][?0].orValue("")'}
  - {name: name, expression: object.metadata.name}
  validations:
  - expression: request.kind.kind != "WeirNode" || variables.name == variables.node
    message: an agent may write only the WeirNode of its own node
  - expression: >-
      request.kind.kind != "WeirEndpointSlice" || dyn(object).spec.node == variables.node &&
      variables.name.startsWith(variables.node + "-") && variables.name.substring(size(variables.node) + 1).matches("^[0-9]+$")
    message: an agent may write only the WeirEndpointSlices of its own node
  - expression: request.kind.kind != "WeirClaim" || variables.name.startsWith("identity-")
    message: an agent may claim only identity numbers
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: weir-own-node}
spec: {policyName: weir-own-node, validationActions: [Deny]}
{{- end }}

{{- $mode := get (include "weir.settings" . | fromYaml) "host-policy" | toString }}
{{- range .Values.agent.extraEnv }}{{ if eq .name "WEIR_HOST_POLICY" }}{{ $mode = toString .value }}{{ end }}{{ end }}
{{- $onlyAudits := and (include "weir.chained" .) (not (include "weir.chainedEnforcement" .)) -}}
# Refuses a host policy that no agent would enforce. If you turn host-policy on by hand, change "true" below to "false".
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: weir-host-policies}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [cilium.io], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: [ciliumclusterwidenetworkpolicies]}]
  matchConditions:
  {{- /* The object stays when host policy is on, because "kubectl apply" would leave the former one in force. */}}
  - {name: host-policy-is-off, expression: "{{ not (has $mode (list "audit" "enforce")) }}"}
  - name: rules-change
    expression: oldObject == null || dyn(object).?spec != dyn(oldObject).?spec || dyn(object).?specs != dyn(oldObject).?specs
  variables:
  - {name: spec, expression: "dyn(object).?spec.orValue(null)"}
  - {name: specs, expression: "dyn(object).?specs.orValue(null)"}
  validations:
  - expression: >-
      (variables.spec == null || variables.spec.?nodeSelector.orValue(null) == null) &&
      (variables.specs == null || variables.specs.all(rule, rule == null || rule.?nodeSelector.orValue(null) == null))
    {{- if include "weir.chained" . }}
    message: >-
      a policy with a nodeSelector would have no effect, because Weir cannot enforce host policies in chained mode;
      use the firewall of your nodes or of your network plugin
    {{- else }}
    message: >-
      a policy with a nodeSelector would have no effect, because host policy is off;
      first set the Helm value hostPolicy=audit, see https://weirnet.github.io/weir/host-policy/#switch-it-on
    {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: weir-host-policies}
spec: {policyName: weir-host-policies, validationActions: [{{ if $onlyAudits }}Warn{{ else }}Deny{{ end }}]}

{{/* A quantity of Kubernetes as a plain number; empty if it is malformed, which the API server then reports. */}}
{{- define "weir.quantity" -}}
{{- $factors := dict "" 1 "n" 1e-9 "u" 1e-6 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18
  "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 "Ei" 0x1p60 }}
{{- $text := toString . | trim }}
{{- $number := regexFind "^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]+)?" $text }}
{{- $factor := get $factors (trimPrefix $number $text) }}
{{- if and $number $factor }}{{ mulf $number $factor }}{{ end }}
{{- end }}

{{/*
The resources of a container, in which a default request is lowered to its limit. The API server refuses a request above the limit.

The arguments are the resources of the values, and then the default requests of that container. A template cannot see where a value
comes from, and --reuse-values brings the defaults of the installed chart. So those of former releases stay among the arguments.
*/}}
{{- define "weir.resources" -}}
{{- $resources := first . | default dict | deepCopy }}
{{- $defaults := rest . }}
{{- $requests := $resources.requests | default dict }}
{{- range $name, $limit := $resources.limits }}
{{- $request := get $requests $name }}
{{- if kindIs "invalid" $limit }}
{{- /* The API server would read a null as the limit 0. */}}
{{- $_ := unset $resources.limits $name }}
{{- else if and (has $request $defaults) (include "weir.quantity" $limit) }}
{{- if gt (include "weir.quantity" $request | float64) (include "weir.quantity" $limit | float64) }}
{{- $_ := set $requests $name $limit }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson $resources }}
{{- end }}

{{- define "weir.operatorResources" -}}
{{ include "weir.resources" (list .Values.operator.resources "50m" "192Mi" "10m" "64Mi") }}
{{- end }}

{{/* For the other commands of weir-operator, which hold no caches. They have the operator's resources, but lower default requests. */}}
{{- define "weir.operatorCommandResources" -}}
{{- $resources := .Values.operator.resources | default dict | deepCopy }}
{{- if deepEqual $resources.requests (dict "cpu" "50m" "memory" "192Mi") }}
{{- $_ := set $resources "requests" (dict "cpu" "10m" "memory" "64Mi") }}
{{- end }}
{{- include "weir.resources" (list $resources "50m" "192Mi" "10m" "64Mi") }}
{{- end }}

{{/* Parsers for the values of settings. Each takes a text, and its result is empty if the agent would refuse that. */}}

{{/* A duration of Go, in seconds. */}}
{{- define "weir.parse.duration" -}}
{{- $part := "([0-9]+\\.?[0-9]*|\\.[0-9]+)(ns|us|µs|ms|s|m|h)" }}
{{- if regexMatch (printf "^[-+]?(0|(%s)+)$" $part) . }}
  {{- $units := dict "ns" 1e-9 "us" 1e-6 "µs" 1e-6 "ms" 1e-3 "s" 1 "m" 60 "h" 3600 }}
  {{- $seconds := 0.0 }}
  {{- range regexFindAll $part . -1 }}
    {{- $number := regexFind "^[0-9.]+" . }}
    {{- $seconds = addf $seconds (mulf $number (get $units (trimPrefix $number .))) }}
  {{- end }}
  {{- hasPrefix "-" . | ternary (subf 0 $seconds) $seconds }}
{{- end }}
{{- end }}

{{/* An IP address, as its family (4 or 6) and its bits. So one prefix contains another if the other's text begins with its own. */}}
{{- define "weir.parse.bits" -}}
{{- $byte := "(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])" }}
{{- $dotted := regexFind (printf "(^|:)(%s\\.){3}%s$" $byte $byte) . | trimPrefix ":" }}
{{- $last := "" }}
{{- range splitList "." $dotted | compact }}{{ $last = printf "%s%08b" $last (atoi .) }}{{ end }}

{{- if and $dotted (eq $dotted .) }}4{{ $last }}
{{- else if regexMatch "^([0-9a-fA-F]{1,4}(:[0-9a-fA-F]{1,4})*)?(::([0-9a-fA-F]{1,4}(:[0-9a-fA-F]{1,4})*)?)?$" (print (trimSuffix $dotted .) (and $dotted "0")) }}
  {{- $halves := list }}
  {{- range trimSuffix $dotted . | splitList "::" }}
    {{- $bits := "" }}
    {{- range splitList ":" . | compact }}{{ $bits = printf "%s%016b" $bits (int (print "0x" .)) }}{{ end }}
    {{- $halves = append $halves $bits }}
  {{- end }}

  {{- $missing := sub 128 (len (print (join "" $halves) $last)) | int }}
  {{- if eq (len $halves) 1 | ternary (eq $missing 0) (gt $missing 0) }}6{{ join (repeat $missing "0") $halves }}{{ $last }}{{ end }}
{{- end }}
{{- end }}

{{/* The same, but an IPv6 address may have a zone. */}}
{{- define "weir.parse.address" -}}
{{- include "weir.parse.bits" (regexReplaceAll "(:.*?)%.+$" . "${1}") }}
{{- end }}

{{/* A CIDR, as the bits of its network. An IPv4 address in the notation of IPv6 is refused. */}}
{{- define "weir.parse.prefix" -}}
{{- if regexMatch "^[^/]+/(0|[1-9][0-9]{0,2})$" . }}
  {{- $bits := include "weir.parse.bits" (dir .) }}
  {{- $length := add1 (atoi (base .)) | int }}
  {{- if and (le $length (len $bits)) (not (regexMatch "^60{80}1{16}" $bits)) }}{{ trunc $length $bits }}{{ end }}
{{- end }}
{{- end }}

{{/* The same, but no bit may be set after the length. */}}
{{- define "weir.parse.network" -}}
{{- $prefix := include "weir.parse.prefix" . }}
{{- if not (include "weir.parse.bits" (dir .) | trimPrefix $prefix | contains "1") }}{{ $prefix }}{{ end }}
{{- end }}

{{- define "weir.parse.port" -}}
{{- if and (regexMatch "^[0-9]+$" .) (gt (atoi .) 0) (le (atoi .) 65535) }}{{ . }}{{ end }}
{{- end }}

{{/* IP:PORT. */}}
{{- define "weir.parse.socket" -}}
{{- if regexMatch "^([0-9.]+|\\[.*:.*\\]):[0-9]+$" . }}
  {{- $port := regexFind "[0-9]+$" . }}
  {{- and (include "weir.parse.address" (trimSuffix (print ":" $port) . | trimAll "[]")) (include "weir.parse.port" $port) }}
{{- end }}
{{- end }}

{{/* IP:PORT or a port. */}}
{{- define "weir.parse.listener" -}}
{{- or (include "weir.parse.port" .) (include "weir.parse.socket" .) }}
{{- end }}

{{/* A rule of the setting labels. The last test fails only for a malformed regular expression. */}}
{{- define "weir.parse.filter" -}}
{{- $head := regexFind "^!?([-\\w]*:)?!?" . }}
{{- $expression := trimPrefix $head . }}
{{- if and $expression (not (regexMatch "^!?(reserved)?:|!.*!" $head)) (regexMatch (printf "^(?:%s)|" $expression) "") }}{{ . }}{{ end }}
{{- end }}

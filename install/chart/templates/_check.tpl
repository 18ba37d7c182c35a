{{/*
Refuses the settings with which the agent would not start. Otherwise it would crash on the first node of a rollout,
where no pod could start until a rollback.

settings-flags.json has the names, types and defaults, and settings-rules.yaml the values that each setting accepts.
Each part below prints one line for each problem.
*/}}

{{/* The arguments are the chart and the text of the agent's configuration file. */}}
{{- define "weir.checkSettings" -}}
{{- $chart := index . 0 }}
{{- $given := index . 1 | fromYaml }}
{{- $known := include "weir.knownSettings" $chart | fromJson }}

{{- /* A variable wins over the file. Of one that the kubelet fills in, only the name is known. */}}
{{- if include "weir.chained" $chart }}{{ $_ := set $given "cni-host-root" "/host/root" }}{{ end }}
{{- range $chart.Values.agent.extraEnv }}
  {{- if hasPrefix "WEIR_" .name }}
    {{- $name := trimPrefix "WEIR_" .name | lower | replace "_" "-" }}
    {{- $isDeferred := or .valueFrom (contains "$(" (.value | default "")) }}
    {{- if not (and $isDeferred (hasKey $known.types $name)) }}{{ $_ := set $given $name .value }}{{ end }}
  {{- end }}
{{- end }}

{{- with include "weir.problems" (dict "known" $known "given" $given) | trim }}
{{- fail (printf "the agent would not start with these settings; correct agent.settings or the value that sets them:\n%s" .) }}
{{- end }}
{{- end }}

{{- define "weir.knownSettings" -}}
{{- set (.Files.Get "settings-flags.json" | fromJson) "rules" (.Files.Get "settings-rules.yaml" | fromYaml) | toJson }}
{{- end }}

{{/* Takes "known" and "given". Each step needs the one before it to find nothing. */}}
{{- define "weir.problems" -}}
{{- $s := omit .known.defaults "" }}
{{- $c := dict "known" .known "given" .given "s" $s }}
{{- $problems := include "weir.problems.types" $c }}
{{- if not $problems }}
  {{- $encrypts := has $s.encryption (list "wireguard" "migrate") }}
  {{- $_ := set $c "on" (dict
    "encryption" $encrypts
    "tunnel" (or $encrypts (has $s.routing (list "vxlan" "auto")))
    "egress" (get $s "enable-egress-gateway")
    "etcd" (eq (get $s "identity-store") "etcd")
    "kubernetes" (or (get $s "in-cluster") (ne $s.kubeconfig ""))
  ) }}
  {{- $problems = include "weir.problems.values" $c }}
{{- end }}
{{- if $problems }}{{ $problems }}
{{- else }}
  {{- range list "chained" "needs" "clashes" "pools" "routers" "etcd" }}{{ include (print "weir.problems." .) $c }}{{ end }}
{{- end }}
{{- end }}

{{/* Reads the given values as the agent does, and puts them into "s". */}}
{{- define "weir.problems.types" -}}
{{- $limits := dict "int" 9e18 "uint32" 4294967295.0 "uint16" 65535.0 }}
{{- range $name, $value := .given }}
  {{- $type := get $.known.types $name }}
  {{- $text := toString $value }}
  {{- if kindIs "invalid" $value }}{{ $text = "" }}
  {{- else if kindIs "float64" $value }}{{ $text = printf "%.0f" $value }}
  {{- else if kindIs "slice" $value }}{{ $text = join "," $value }}
  {{- end }}

  {{- $give := "" }}
  {{- $parsed := $text }}
  {{- if not $type }}
{{ $name }}: no such setting; see https://weirnet.github.io/weir/settings/#settings-of-the-agent
  {{- else if or (kindIs "map" $value) (and (kindIs "slice" $value) (ne (toJson $value) (toJson (toStrings $value)))) }}
    {{- $give = "a single value or a list of strings" }}
  {{- else if eq $type "stringSlice" }}
    {{- $parsed = empty $text | ternary list (splitList "," $text) }}
  {{- else if eq $type "bool" }}
    {{- $parsed = has $text (list "true" "True" "TRUE" "t" "T" "1") }}
    {{- if not (or $parsed (has $text (list "false" "False" "FALSE" "f" "F" "0"))) }}{{ $give = "true or false" }}{{ end }}
  {{- else if eq $type "duration" }}
    {{- $seconds := include "weir.parse.duration" $text }}
    {{- $parsed = float64 $seconds }}
    {{- if not $seconds }}{{ $give = "a duration such as 30s" }}{{ end }}
  {{- else if hasKey $limits $type }}
    {{- $parsed = int64 $text | float64 }}
    {{- $isNumber := regexMatch (print (eq $type "int" | ternary "^[-+]?" "^") "(0[0-7]*|[1-9][0-9]{0,17}|0x[0-9a-fA-F]{1,15})$") $text }}
    {{- if not $isNumber }}{{ $give = "a whole number" }}
    {{- else if gt $parsed (get $limits $type) }}{{ $give = printf "at most %.0f" (get $limits $type) }}
    {{- end }}
  {{- else if and (eq $text "false") (has "off" (dig $name "oneOf" list $.known.rules)) }}
    {{- $parsed = "off" }}
  {{- end }}

  {{- if $give }}
{{ $name }}: {{ quote $text }} cannot be used; give {{ $give }}
  {{- end }}
  {{- $_ := set $.s $name $parsed }}
{{- end }}
{{- end }}

{{/* Applies settings-rules.yaml. */}}
{{- define "weir.problems.values" -}}
{{- $forms := dict "address" "an IP address" "prefix" "a CIDR such as 10.0.0.0/8" "socket" "IP:PORT" "listener" "a port or IP:PORT"
  "filter" "[source:][!]prefix, with the prefix as a regular expression" }}
{{- range $name, $_ := .given }}
  {{- $rule := get $.known.rules $name | default dict }}
  {{- if eq $name "log-level" }}
    {{- $level := printf "\\s*((%s)=)?(debug|info|warn|error)\\s*" (join "|" $.known.modules) }}
    {{- $rule = dict "matches" (printf "^%s(,%s)*$" $level $level) "give" "debug, info, warn or error, also by module, as in info,policy=debug" }}
  {{- end }}

  {{- $value := get $.s $name }}
  {{- $isUnset := and (eq (toString $value) "") (eq (toString (get $.known.defaults $name)) "") }}
  {{- if and $rule (not $isUnset) (or (not $rule.with) (get $.on $rule.with)) }}
    {{- range kindIs "slice" $value | ternary $value (list $value) }}
      {{- $give := "" }}
      {{- if $rule.oneOf }}
        {{- if not (has . $rule.oneOf) }}{{ $give = regexReplaceAll ", ([^,]*)$" (join ", " $rule.oneOf) " or ${1}" }}{{ end }}
      {{- else if $rule.matches }}
        {{- if not (regexMatch $rule.matches .) }}{{ $give = $rule.give }}{{ end }}
      {{- else if $rule.is }}
        {{- if not (include (print "weir.parse." $rule.is) .) }}{{ $give = get $forms $rule.is }}{{ end }}
      {{- else if or . (not $rule.orZero) }}
        {{- $give = include "weir.outOfRange" (list . $rule) }}
      {{- end }}

      {{- if $give }}
{{ $name }}: {{ kindIs "float64" . | ternary (get $.given $name) . | toJson }} cannot be used; give {{ $give }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Takes a number and a rule, and names the limit that it exceeds. */}}
{{- define "weir.outOfRange" -}}
{{- $number := index . 0 }}
{{- range $side, $limit := pick (index . 1) "min" "max" }}
  {{- $text := toJson $limit | trimAll "\"" }}
  {{- $bound := kindIs "string" $limit | ternary (include "weir.parse.duration" $text) $limit | float64 }}
  {{- if and (eq $side "min") (lt $number $bound) }}at least {{ $text }}{{ end }}
  {{- if and (eq $side "max") (gt $number $bound) }}at most {{ $text }}{{ end }}
{{- end }}
{{- end }}

{{- define "weir.problems.chained" -}}
{{- if .s.chained }}
  {{- range .known.notWithChained }}
    {{- if not (has (get $.s . | toString) (list "" (get $.known.defaults . | toString))) }}
{{ . }} does not work in chained mode, where the network belongs to another plugin
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Settings that need others. Each row has the name of a need, whether it exists, and whether it is met. */}}
{{- define "weir.problems.needs" -}}
{{- $s := .s }}
{{- $on := .on }}
{{- $metrics := or (get $s "prometheus-serve-addr") (get $s "flow-metrics-addr") }}
{{- range list
  (list "chained-mode, chained-enforce-namespaces and chained-audit-proxy need chained"
    (or (eq (get $s "chained-mode") "enforce") (get $s "chained-enforce-namespaces") (get $s "chained-audit-proxy")) $s.chained)
  (list "cni-bin-dir and cni-host-root need chained and cni-conf-dir"
    (or (get $s "cni-bin-dir") (get $s "cni-host-root")) (and $s.chained (get $s "cni-conf-dir")))
  (list "encryption needs routing=vxlan" $on.encryption (ne $s.routing "native"))
  (list "encryption needs pod-cidrs" $on.encryption (get $s "pod-cidrs"))
  (list "encryption needs in-cluster, etcd-endpoints or public-key-dir"
    $on.encryption (or $on.kubernetes (get $s "etcd-endpoints") (get $s "public-key-dir")))
  (list "event-buffer needs a power of two" true (regexMatch "^10*$" (printf "%b" (int64 (get $s "event-buffer")))))
  (list "history-otlp-url needs history-days above 0" (get $s "history-otlp-url") (get $s "history-days"))
  (list "hubble-listen-address needs hubble-tls-dir, which relay.enabled sets" (get $s "hubble-listen-address") (get $s "hubble-tls-dir"))
  (list "identity-store=etcd needs etcd-endpoints" $on.etcd (get $s "etcd-endpoints"))
  (list "ipam, routing=auto, identity-store=crd and k8s-api-server need in-cluster or kubeconfig"
    (or (ne $s.ipam "pool") (eq $s.routing "auto") (eq (get $s "identity-store") "crd") (get $s "k8s-api-server")) $on.kubernetes)
  (list "ipv6-pool needs an mtu of at least 1280" (and (get $s "ipv6-pool") $s.mtu) (ge $s.mtu 1280.0))
  (list "kubeconfig needs in-cluster=false" $s.kubeconfig (not (get $s "in-cluster")))
  (list "lb-forwarding=direct needs kube-proxy-replacement=full, which kubeProxy=false sets"
    (eq (get $s "lb-forwarding") "direct") (eq (get $s "kube-proxy-replacement") "full"))
  (list "metrics-compat needs an address for metrics, which metrics.enabled sets" (get $s "metrics-compat") $metrics)
}}
  {{- if and (index . 1) (not (index . 2)) }}
{{ index . 0 }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Ports and routing tables that must differ. Each row has a setting, whether it is in use, and the numbers that are taken. */}}
{{- define "weir.problems.clashes" -}}
{{- $s := .s }}
{{- $on := .on }}
{{- $tables := list (get $s "route-table") (get $s "tunnel-route-table") }}
{{- $tunnel := get $s "tunnel-port" }}
{{- $wireguard := get $s "encryption-port" }}
{{- range list
  (list "tunnel-route-table" $on.tunnel (initial $tables))
  (list "announce-table" (get $s "announce-table") (concat $tables (list 252.0 253.0 254.0 255.0)))
  (list "encryption-route-table" $on.encryption (append $tables (get $s "announce-table")))
  (list "encryption-port" $on.encryption (list $tunnel (subf $tunnel 1)))
  (list "egress-gateway-port" (and $on.egress $on.tunnel) (list $tunnel))
  (list "egress-gateway-port" (and $on.egress $on.encryption) (list $wireguard (addf $wireguard 1)))
}}
  {{- if and (index . 1) (has (get $s (index . 0)) (index . 2)) }}
{{ index . 0 }}: {{ get $s (index . 0) | int64 }} is taken by another setting or by the kernel; give another number
  {{- end }}
{{- end }}
{{- end }}

{{/* The pools count only if the cluster assigns none. */}}
{{- define "weir.problems.pools" -}}
{{- if and (eq .s.ipam "pool") (not .s.chained) }}
  {{- if not (or (get .s "ipv4-pool") (get .s "ipv6-pool")) }}
ipam=pool needs ipv4-pool or ipv6-pool
  {{- end }}

  {{- range $family := list "4" "6" }}
    {{- $pool := get $.s (printf "ipv%s-pool" $family) }}
    {{- $gateway := get $.s (printf "ipv%s-gateway" $family) }}
    {{- $bits := include "weir.parse.network" $pool }}
    {{- $isCovered := false }}
    {{- range get $.s "pod-cidrs" }}{{ $isCovered = or $isCovered (hasPrefix (include "weir.parse.prefix" .) $bits) }}{{ end }}

    {{- if and $pool (not (hasPrefix $family $bits)) }}
ipv{{ $family }}-pool: {{ quote $pool }} cannot be used; give a CIDR of that family, with no bit set after its length
    {{- else if and $gateway (not (and $pool (hasPrefix $bits (include "weir.parse.bits" $gateway)))) }}
ipv{{ $family }}-gateway: {{ quote $gateway }} is no address of ipv{{ $family }}-pool
    {{- else if and $pool $.on.encryption (not $isCovered) }}
pod-cidrs: with encryption, it must contain {{ $pool }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "weir.problems.routers" -}}
{{- $entries := get .s "router-pods" }}
{{- if gt (len $entries) (int .known.maxRouters) }}
router-pods: give at most {{ .known.maxRouters }} entries
{{- else if $entries }}
  {{- $blocks := list }}
  {{- range .known.unroutable }}{{ $blocks = append $blocks (print (include "weir.parse.prefix" .) " the reserved block " .) }}{{ end }}
  {{- range $entries }}
    {{- $bits := include "weir.parse.network" (regexReplaceAll "^[^=]*=" . "") }}
    {{- if $bits }}{{ $blocks = append $blocks (print $bits " " .) }}
    {{- else }}
router-pods: {{ quote . }} cannot be used; end it with a CIDR that has no bit set after its length
    {{- end }}
  {{- end }}

  {{- /* In this order, a block is followed by the first one that it contains. */}}
  {{- $before := dict }}
  {{- range sortAlpha $blocks }}
    {{- $block := splitn " " 2 . }}
    {{- $isOfSetting := contains "=" (print $before._1 $block._1) }}
    {{- if and $before $isOfSetting (hasPrefix $before._0 $block._0) }}
router-pods: {{ $block._1 }} overlaps with {{ $before._1 }}
    {{- else if not (and $before (hasPrefix $before._0 $block._0)) }}{{ $before = $block }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "weir.problems.etcd" -}}
{{- if .on.etcd }}
  {{- range get .s "etcd-endpoints" }}
    {{- $isRemote := and (hasPrefix "http:" .) (not (regexMatch "^http://(127\\.[0-9.]+|\\[::1\\]):" .)) }}
    {{- if or $isRemote (ne (hasPrefix "https:" .) (ne (get $.s "etcd-certificates") "")) }}
etcd-endpoints: {{ quote . }} cannot be used; give https://HOST:PORT and etcd-certificates
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

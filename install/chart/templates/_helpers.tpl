{{/* Names are fixed, because a cluster has room for one release only. */}}

{{- define "weir.pod" -}}
hostNetwork: true
enableServiceLinks: false
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
{{- range . }}
- name: {{ quote . }}
{{- end }}
{{- end }}
{{- end }}

{{/* Excludes the Nodes that claim to be Linux machines but are none. A pod would stay pending there, and stop each rollout. */}}
{{- define "weir.onlyMachines" -}}
- {key: eks.amazonaws.com/compute-type, operator: NotIn, values: [fargate]}
- {key: type, operator: NotIn, values: [virtual-kubelet]}
{{- end }}

{{/* For the taints that wait for the agent. pkg/source/objects has the same keys. */}}
{{- define "weir.startupTolerations" -}}
- {key: startup-taint.cluster-autoscaler.kubernetes.io/weir, operator: Exists}
- {key: readiness.k8s.io/weir, operator: Exists}
- {key: node.weir.net/agent-not-ready, operator: Exists}
{{- end }}

{{/* The nodes of agent and proxy. */}}
{{- define "weir.nodes" -}}
priorityClassName: system-node-critical
tolerations:
{{- range .Values.agent.tolerations }}
- {{ toJson . }}
{{- end }}
{{ include "weir.startupTolerations" . }}
nodeSelector: {{ merge (dict "kubernetes.io/os" "linux") .Values.agent.nodeSelector | toJson }}
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
      - matchExpressions:
        - {key: weir.dev/uninstall, operator: NotIn, values: ["true"]}
        {{- include "weir.onlyMachines" . | nindent 8 }}
{{- end }}

{{/* The annotation that keeps a pod until its node is gone. The cluster autoscaler would evict it together with the workloads. */}}
{{- define "weir.outlastsWorkloads" -}}
cluster-autoscaler.kubernetes.io/enable-ds-eviction: "false"
{{- end }}

{{/* Not empty if the templates can read the cluster. They can in an install or upgrade by Helm or Flux, but not in "helm template". */}}
{{- define "weir.seesCluster" -}}
{{- if lookup "v1" "Namespace" "" "kube-system" }}true{{ end }}
{{- end }}

{{/* The labels and annotations of a pod. The arguments are its name, the values of its part, and the chart's annotations. The chart's keys win. */}}
{{- define "weir.podMetadata" -}}
{{- $part := index . 1 }}
{{- $metadata := dict "labels" (merge (dict "app.kubernetes.io/name" (index . 0)) ($part.podLabels | default dict)) }}
{{- with merge dict (index . 2) ($part.podAnnotations | default dict) }}{{ $_ := set $metadata "annotations" . }}{{ end }}
{{- toYaml $metadata }}
{{- end }}

{{- define "weir.container" -}}
{{- if regexMatch ":[^/@]*$" .Values.image.repository }}
{{- fail "image.repository has a tag or digest; give these in image.tag and image.digest" }}
{{- end -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ with .Values.image.digest }}@{{ . }}{{ end }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{- define "weir.unprivileged" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
seccompProfile: {type: RuntimeDefault}
{{- end }}

{{/* 10256 belongs to load balancers. It fails for a node that is scaled down, so the kubelet must not use it. */}}
{{- define "weir.probePort" -}}
{{ .Values.agent.healthPort | default 9880 | toString | replace "10256" "9880" }}
{{- end }}

{{/* The port of the metrics of flows; empty if they are off, or share the port of the agent's metrics. */}}
{{- define "weir.flowsPort" -}}
{{- $port := .Values.metrics.flowsPort | default 9965 | int }}
{{- if and .Values.metrics.flows (ne $port (int .Values.metrics.agentPort)) }}{{ $port }}{{ end }}
{{- end }}

{{- define "weir.apiServer" -}}
- {name: KUBERNETES_SERVICE_HOST, value: {{ quote .Values.apiServer.host }}}
- {name: KUBERNETES_SERVICE_PORT, value: {{ quote .Values.apiServer.port }}}
{{- with .Values.apiServer.extraHosts }}
{{- $urls := list }}
{{- range prepend . $.Values.apiServer.host }}
{{- $host := ternary (printf "[%s]" .) . (contains ":" .) }}
{{- $urls = append $urls (printf "https://%s:%v" $host $.Values.apiServer.port) }}
{{- end }}
- {name: WEIR_K8S_API_SERVER, value: {{ join "," $urls | quote }}}
{{- end }}
{{- end }}

{{- define "weir.operatorEnv" -}}
{{- if .Values.apiServer.host }}
{{ include "weir.apiServer" . }}
{{- end }}
{{- range .Values.operator.extraEnv }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* The kinds of policy, by API group. */}}
{{- define "weir.policies" -}}
networking.k8s.io: [networkpolicies]
cilium.io: [ciliumnetworkpolicies, ciliumclusterwidenetworkpolicies, ciliumcidrgroups]
policy.networking.k8s.io: [clusternetworkpolicies, adminnetworkpolicies, baselineadminnetworkpolicies]
{{- end }}

{{/* The value identityStore. If it is not set, an installation keeps its store, and a new one gets crd where that can work. */}}
{{- define "weir.store" -}}
{{- if or .Values.identityStore (hasKey .Values.agent.settings "identity-store") }}
{{- .Values.identityStore | default "local" }}
{{- else }}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace "weir" | dig "data" "weir.yaml" "" }}
{{- if or $installed .Release.IsUpgrade }}
{{- get (fromYaml $installed) "identity-store" | default "local" }}
{{- else if and (int .Values.operator.replicas) (semverCompare ">=1.31.0-0" .Capabilities.KubeVersion.Version) }}crd
{{- else }}local
{{- end }}
{{- end }}
{{- end }}

{{/* The settings that have a value of their own. With --reuse-values, these values may be missing. */}}
{{- define "weir.namedSettings" -}}
{{- $chained := .Values.chained | default dict }}
{{- $named := dict "chained" $chained.enabled "chained-mode" $chained.mode "chained-enforce-namespaces" ($chained.enforceNamespaces | default list | compact)
  "encryption" .Values.encryption "pod-cidrs" .Values.podCIDRs "enable-egress-gateway" (.Values.egressGateway | default dict).enabled }}
{{- range $key, $value := $named }}{{ if not $value }}{{ $_ := unset $named $key }}{{ end }}{{ end }}
{{- toJson $named }}
{{- end }}

{{/* Those settings and agent.settings, which wins. */}}
{{- define "weir.givenSettings" -}}
{{- $given := include "weir.namedSettings" . | fromJson }}
{{- range $key, $value := .Values.agent.settings }}{{ $_ := set $given $key $value }}{{ end }}
{{- toJson $given }}
{{- end }}

{{/* Not empty if another plugin connects the pods. */}}
{{- define "weir.chained" -}}
{{- if eq (get (include "weir.givenSettings" . | fromJson) "chained" | toString) "true" }}true{{ end }}
{{- end }}

{{/* Not empty if Weir is chained, and enforces some or all namespaces. */}}
{{- define "weir.chainedEnforcement" -}}
{{- $given := include "weir.givenSettings" . | fromJson }}
{{- $enforces := or (eq (get $given "chained-mode" | toString) "enforce") (get $given "chained-enforce-namespaces") }}
{{- if and (include "weir.chained" .) $enforces }}true{{ end }}
{{- end }}

{{/* The name of the webhook for Nodes. It changes once the values enforce, because the operator holds only nodes that are newer than it. */}}
{{- define "weir.nodeWebhook" -}}
weir{{ if not (include "weir.chainedEnforcement" .) }}-labelled{{ end }}
{{- end }}

{{/*
"auto" or "always" if the hook of an uninstall is rendered. Outside Helm it would do harm: kubectl starts it at once,
and Argo CD also runs it when an Application is deleted without its resources.
*/}}
{{- define "weir.uninstallHook" -}}
{{- if include "weir.chained" . }}
{{- $when := (.Values.chained | default dict).uninstallHook | default "auto" }}
{{- if or (eq $when "always") (and (eq $when "auto") (include "weir.seesCluster" .)) }}{{ $when }}{{ end }}
{{- end }}
{{- end }}

{{/* Not empty if Weir assigns and announces load balancer addresses. With --reuse-values, the value may be missing. */}}
{{- define "weir.loadBalancer" -}}
{{- if (.Values.loadBalancer | default dict).enabled }}true{{ end }}
{{- end }}

{{/* Not empty if CiliumEgressGatewayPolicies are read. */}}
{{- define "weir.egressGateway" -}}
{{- if eq (get (include "weir.givenSettings" . | fromJson) "enable-egress-gateway" | toString) "true" }}true{{ end }}
{{- end }}

{{/* The mode of encryption; empty if it is off. */}}
{{- define "weir.encryption" -}}
{{- $mode := get (include "weir.givenSettings" . | fromJson) "encryption" | default "off" | toString }}
{{- if not (has $mode (list "off" "migrate" "wireguard")) }}
{{- fail "agent.settings.encryption must be wireguard, migrate or off" }}
{{- end }}
{{- if ne $mode "off" }}{{ $mode }}{{ end }}
{{- end }}

{{/* Refuses the changes of encryption that would cut the nodes off from each other during the rollout. */}}
{{- define "weir.checkEncryption" -}}
{{- $was := get .installed "encryption" | default "off" }}
{{- $mode := get .settings "encryption" | default "off" }}
{{- if and (ne $mode "off") (not (get .settings "pod-cidrs")) }}
{{- fail "encryption needs the prefixes of all pods, as in the cluster CIDR of kube-controller-manager; add --set podCIDRs={10.244.0.0/16} with yours" }}
{{- end }}
{{- if and .installed (ne $was $mode) }}
{{- if and (eq $was "off") (ne (get .installed "routing") "vxlan") }}
{{- fail (printf "encryption needs the tunnel; first roll out routing=vxlan, which interrupts the traffic between nodes, and then %s=migrate" .value) }}
{{- end }}
{{- if and (ne $was "migrate") (ne $mode "migrate") }}
{{- fail (printf "from %s to %s, nodes would refuse each other's packets; first roll out %s=migrate, or add --reuse-values to keep %s" $was $mode .value $was) }}
{{- end }}
{{- if ne (get .settings "routing") "vxlan" }}
{{- fail "without encryption, the routing would return to native and interrupt the traffic between nodes; add --set routing=vxlan" }}
{{- end }}
{{- end }}
{{- end }}

{{- define "weir.settings" -}}
{{- if and .Values.apiServer.extraHosts (not .Values.apiServer.host) }}
{{- fail "apiServer.extraHosts are used beside apiServer.host; set that to the first API server" }}
{{- end }}
{{- if not (or .Values.kubeProxy .Values.apiServer.host) }}
{{- fail "without kube-proxy, the agent cannot reach the API server by its cluster IP; set apiServer.host" }}
{{- end }}
{{- $settings := dict
  "in-cluster" true
  "ipam" (.Values.ipam | default "kubernetes")
  "routing" (include "weir.routing" .)
  "health-addr" (print "127.0.0.1:" (include "weir.probePort" .))
  "masquerade" (ternary "nftables" "off" .Values.masquerade)
  "service-cidrs" .Values.serviceCIDRs
  "node-probe" "1m"
  "history-copy" (gt (int .Values.operator.replicas) 0)
  "cgroup-root" "/host/cgroup"
  "proxy" (ternary "external" "/bin/weir-proxy" .Values.proxy.ownPod)
  "cni-conf-dir" .Values.cni.confDir
  "cni-exclusive" .Values.cni.exclusive
  "cni-portmap" (and .Values.kubeProxy .Values.cni.portmap)
}}
{{- if not .Values.kubeProxy }}
{{- $_ := set $settings "kube-proxy-replacement" "full" }}
{{- end }}
{{- if ne (.Values.hostPolicy | default "off") "off" }}
{{- $_ := set $settings "host-policy" .Values.hostPolicy }}
{{- end }}
{{- if ne (.Values.outsideTraffic | default "stack") "stack" }}
{{- if include "weir.chained" . }}
{{- fail "in chained mode, the other plugin forwards the packets; leave outsideTraffic at stack" }}
{{- end }}
{{- $_ := set $settings "outside-traffic" .Values.outsideTraffic }}
{{- end }}
{{- $store := include "weir.store" . }}
{{- if ne $store "local" }}
{{- $_ := set $settings "identity-store" $store }}
{{- end }}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace "weir" | dig "data" "weir.yaml" "" | fromYaml }}
{{- if and (eq $store "crd") (not .Values.identityStore) (not (hasKey .Values.agent.settings "identity-store")) }}
{{- /* A rendering that cannot see the cluster may be applied to an installation with local. */}}
{{- if or (get $installed "keep-local-store") (not (include "weir.seesCluster" .)) }}
{{- $_ := set $settings "keep-local-store" true }}
{{- end }}
{{- end }}
{{- if eq $store "etcd" }}
{{- if not (kindIs "slice" (get .Values.agent.settings "etcd-endpoints")) }}
{{- fail "identityStore is etcd; set agent.settings.etcd-endpoints to a list of URLs, or set another identityStore" }}
{{- end }}
{{- end }}
{{- if get .Values.agent.settings "etcd-endpoints" }}
{{- $_ := set $settings "etcd-certificates" "/etc/weir-etcd" }}
{{- end }}
{{- if include "weir.loadBalancer" . }}
{{- if or (include "weir.chained" .) (not (int .Values.operator.replicas)) }}
{{- fail "loadBalancer.enabled needs the operator, and Weir as the cluster's network; turn it off, or see https://weirnet.github.io/weir/load-balancers/#layer-2-with-metallb for MetalLB" }}
{{- end }}
{{- $_ := set $settings "speaker" true }}
{{- end }}
{{- if and (include "weir.egressGateway" .) (include "weir.chained" .) }}
{{- fail "in chained mode, the other plugin routes the packets; leave egressGateway.enabled off" }}
{{- end }}
{{- if .Values.metrics.enabled }}
{{- $_ := set $settings "prometheus-serve-addr" (printf "[::]:%v" .Values.metrics.agentPort) }}
{{- end }}
{{- if .Values.metrics.flows }}
{{- $_ := set $settings "flow-metrics-addr" (printf "[::]:%v" (.Values.metrics.flowsPort | default 9965)) }}
{{- end }}
{{- if include "weir.relay" . }}
{{- $_ := set $settings "hubble-listen-address" "[::]:4244" }}
{{- $_ := set $settings "hubble-tls-dir" "/etc/weir-flows" }}
{{- end }}
{{- if include "weir.encryption" . }}
{{- if include "weir.chained" . }}
{{- fail "in chained mode, the other plugin connects the nodes; leave encryption off" }}
{{- end }}
{{- $_ := set $settings "routing" "vxlan" }}
{{- end }}
{{- $given := include "weir.givenSettings" . | fromJson }}
{{- $wasChained := eq (get $installed "chained" | toString) "true" }}
{{- if include "weir.chained" . }}
{{- if and $installed (not $wasChained) }}
{{- fail "Weir is this cluster's network, so there is no plugin to follow; uninstall it before you turn chained mode on" }}
{{- end }}
{{- if or (not .Values.kubeProxy) (ne $settings.ipam "kubernetes") (eq (toString .Values.routing) "vxlan") }}
{{- fail "in chained mode, kube-proxy and the other plugin keep their work; leave kubeProxy, ipam and routing at their defaults" }}
{{- end }}
{{- $settings = omit $settings "ipam" "routing" "masquerade" "node-probe" "cni-exclusive" "cni-portmap" }}
{{- else if $wasChained }}
{{- fail "Weir runs in chained mode, and these values would make it replace the cluster's network; add --reuse-values, or uninstall it first" }}
{{- else if keys $given | join " " | contains "chained-" }}
{{- fail "these values would make Weir replace the cluster's network; add chained.enabled=true, or remove the settings of chained mode" }}
{{- end }}
{{- range $key, $value := $given }}{{ $_ := set $settings $key $value }}{{ end }}
{{- $value := ternary "agent.settings.encryption" "encryption" (hasKey .Values.agent.settings "encryption") }}
{{- if eq (get $installed "routing") "auto" }}
{{- $_ := set $installed "routing" (lookup "v1" "ConfigMap" .Release.Namespace "weir-routing" | dig "data" "routing" "") }}
{{- end }}
{{- include "weir.checkEncryption" (dict "value" $value "settings" $settings "installed" $installed) }}
{{- toYaml $settings }}
{{- end }}

{{/* Not empty if the agents use the kinds of weir.net. */}}
{{- define "weir.ownKinds" -}}
{{- $settings := include "weir.settings" . | fromYaml }}
{{- if or (eq (get $settings "ipam") "cluster-pool") (eq (get $settings "identity-store") "crd") (include "weir.encryption" .) }}true{{ end }}
{{- end }}

{{/* The days for which the API server keeps the history of departed nodes; empty: it keeps none. */}}
{{- define "weir.historyDays" -}}
{{- $settings := include "weir.settings" . | fromYaml }}
{{- $days := dig "history-days" 35 $settings | toString }}
{{- if and (eq (get $settings "history-copy" | toString) "true") (ne $days "0") }}{{ $days }}{{ end }}
{{- end }}

{{/* The folders in which the agent finds the network namespaces of running pods. */}}
{{- define "weir.netnsDirs" -}}
{{- if include "weir.chained" . }}
{{- get .Values.agent.settings "chained-netns-dirs" | default "/var/run/netns" | join "," | splitList "," | toJson }}
{{- else if include "weir.encryption" . }}["/var/run/netns"]
{{- else }}[]
{{- end }}
{{- end }}

{{/* The common part of the containers that run weir-agent. Paths are the same as on the node. */}}
{{- define "weir.agent" -}}
{{ include "weir.container" . }}
securityContext: {privileged: true}
env:
- {name: WEIR_CONFIG, value: /etc/weir/weir.yaml}
- {name: WEIR_NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
{{- if include "weir.chained" . }}
{{- /* Not in the ConfigMap, which former agents read too during an upgrade. */}}
- {name: WEIR_CNI_HOST_ROOT, value: /host/root}
- {name: WEIR_CNI_BIN_DIR, value: {{ quote .Values.cni.binDir }}}
{{- if not (get .Values.agent.settings "chained-netns-dirs") }}
- {name: WEIR_CHAINED_NETNS_DIRS, value: "/var/run/netns,/host/root/run/docker/netns"}
{{- end }}
{{- end }}
{{- if .Values.apiServer.host }}
{{ include "weir.apiServer" . }}
{{- end }}
{{- range .Values.agent.extraEnv }}
- {{ toJson . }}
{{- end }}
volumeMounts:
- {name: settings, mountPath: /etc/weir, readOnly: true}
{{- if include "weir.relay" . }}
- {name: flows, mountPath: /etc/weir-flows, readOnly: true}
{{- end }}
{{- if get .Values.agent.settings "etcd-endpoints" }}
- {name: etcd, mountPath: /etc/weir-etcd, readOnly: true}
{{- end }}
- {name: run, mountPath: /run/weir, mountPropagation: Bidirectional}
- {name: data, mountPath: /var/lib/weir}
- {name: bpf, mountPath: /sys/fs/bpf}
- {name: cgroup, mountPath: /host/cgroup}
{{- if include "weir.chained" . }}
- {name: root, mountPath: /host/root, mountPropagation: HostToContainer}
{{- else }}
- {name: cni-conf, mountPath: {{ quote .Values.cni.confDir }}}
{{- end }}
{{- if include "weir.encryption" . }}
- {name: wireguard, mountPath: /var/run/wireguard}
{{- end }}
{{- range $i, $dir := include "weir.netnsDirs" . | fromJsonArray }}
- {name: netns{{ $i }}, mountPath: {{ quote $dir }}, mountPropagation: HostToContainer, readOnly: true}
{{- end }}
{{- end }}

{{/* The common part of the containers that add and remove the plugin. */}}
{{- define "weir.installer" -}}
{{ include "weir.container" . }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL], add: [DAC_OVERRIDE]} # root does not own the folder on all nodes
  seLinuxOptions: {type: spc_t}
workingDir: /plugins
volumeMounts: [{name: cni-bin, mountPath: /plugins}]
{{- end }}

{{/* The items leave the authority's key out. */}}
{{- define "weir.flowsSecret" -}}
secretName: {{ .Values.relay.agentSecret | default "weir-flows-tls" | quote }}, items: [{key: ca.crt, path: ca.crt}, {key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
{{- end }}

{{- define "weir.volumes" -}}
volumes:
- {name: settings, configMap: {name: weir}}
{{- if include "weir.relay" . }}
# Optional, because the issuer of the certificate may need the network of pods.
- {name: flows, secret: { {{- include "weir.flowsSecret" . }}, optional: true}}
{{- end }}
{{- if get .Values.agent.settings "etcd-endpoints" }}
- {name: etcd, secret: {secretName: weir-etcd, optional: true}} # the uninstall works without it
{{- end }}
- {name: run, hostPath: {path: /var/run/weir, type: DirectoryOrCreate}}
- {name: data, hostPath: {path: /var/lib/weir, type: DirectoryOrCreate}}
- {name: bpf, hostPath: {path: /sys/fs/bpf, type: Directory}}
- {name: cgroup, hostPath: {path: /sys/fs/cgroup, type: Directory}}
{{- if include "weir.chained" . }}
- {name: root, hostPath: {path: /, type: Directory}} # only the node knows its CNI folders
{{- else }}
- {name: cni-conf, hostPath: {path: {{ quote .Values.cni.confDir }}, type: DirectoryOrCreate}}
- {name: cni-bin, hostPath: {path: {{ quote .Values.cni.binDir }}, type: DirectoryOrCreate}}
{{- end }}
{{- if include "weir.encryption" . }}
- {name: wireguard, hostPath: {path: /var/run/wireguard, type: DirectoryOrCreate}} # for wireguard-go, if the kernel has no WireGuard
{{- end }}
{{- range $i, $dir := include "weir.netnsDirs" . | fromJsonArray }}
- {name: netns{{ $i }}, hostPath: {path: {{ quote $dir }}, type: DirectoryOrCreate}}
{{- end }}
{{- end }}

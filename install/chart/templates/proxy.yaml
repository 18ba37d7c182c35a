{{- if .Values.proxy.ownPod }}
# The proxy for HTTP and DNS rules. It has a pod of its own, so that its connections outlive the agent.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: weir-proxy, namespace: {{ .Release.Namespace }}}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: weir-proxy}}
  # The new pod takes over the sockets of the old one.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 0, maxSurge: {{ .Values.agent.maxUnavailable }}}}
  template:
    metadata:
      {{- include "weir.podMetadata" (list "weir-proxy" .Values.proxy (include "weir.outlastsWorkloads" . | fromYaml)) | nindent 6 }}
    spec:
      {{- include "weir.pod" . | nindent 6 }}
      {{- include "weir.nodes" . | nindent 6 }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 610 # open connections get ten minutes
      containers:
      - name: proxy
        command:
        - weir-proxy
        - --socket=/run/weir/proxy.sock
        - --state-dir=/run/weir/state/proxy
        - --netns=/run/weir/proxy.netns
        - --bpf-root=/sys/fs/bpf/weir
        - --ready-file=/tmp/ready
        - --stay
        {{- include "weir.container" . | nindent 8 }}
        securityContext:
          # It drops the last two when it has entered its network namespace.
          capabilities: {drop: [ALL], add: [NET_ADMIN, NET_RAW, NET_BIND_SERVICE, BPF, DAC_OVERRIDE, SYS_ADMIN, SETPCAP]}
          seccompProfile: {type: RuntimeDefault}
          seLinuxOptions: {type: spc_t}
        resources: {{ include "weir.resources" (list .Values.proxy.resources "50m" "32Mi") }}
        {{- $env := .Values.proxy.extraEnv | default list }}
        {{- $limited := dig "limits" "memory" "" (.Values.proxy.resources | default dict) }}
        {{- range $env }}{{ if eq .name "GOMEMLIMIT" }}{{ $limited = false }}{{ end }}{{ end }}
        {{- if or $limited $env }}
        env:
        {{- if $limited }}
        - {name: GOMEMLIMIT, valueFrom: {resourceFieldRef: {resource: limits.memory}}}
        {{- end }}
        {{- range $env }}
        - {{ toJson . }}
        {{- end }}
        {{- end }}
        startupProbe: {exec: {command: [test, -e, /tmp/ready]}, periodSeconds: 2, timeoutSeconds: 10, failureThreshold: 150}
        livenessProbe: # a proxy that hangs cannot drain, so it gets no time for that
          exec: {command: [weir-proxy, --ping=/run/weir/proxy.sock]}
          periodSeconds: 10
          timeoutSeconds: 10
          failureThreshold: 3
          terminationGracePeriodSeconds: 2
        volumeMounts:
        - {name: run, mountPath: /run/weir, mountPropagation: HostToContainer}
        - {name: bpf, mountPath: /sys/fs/bpf, mountPropagation: HostToContainer} # the agent's pod may mount it later
      {{- if eq (get (include "weir.settings" . | fromYaml) "kube-proxy-replacement") "full" }}
      - name: health-checks # of load balancers; they too must outlive the agent
        command: [weir-proxy, --health-checks=/run/weir/state/outside/health-checks.json]
        {{- include "weir.container" . | nindent 8 }}
        securityContext:
          {{- include "weir.unprivileged" . | nindent 10 }}
          seLinuxOptions: {type: spc_t}
        resources: {requests: {cpu: 5m, memory: 16Mi}}
        volumeMounts: [{name: run, mountPath: /run/weir, mountPropagation: HostToContainer, readOnly: true}]
      {{- end }}
      volumes:
      - {name: run, hostPath: {path: /var/run/weir, type: DirectoryOrCreate}}
      - {name: bpf, hostPath: {path: /sys/fs/bpf, type: Directory}}
{{- end }}

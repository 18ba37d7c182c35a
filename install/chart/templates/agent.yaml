{{- include "weir.checkSettings" (list . (include "weir.settings" .)) -}}
apiVersion: v1
kind: ConfigMap
metadata: {name: weir, namespace: {{ .Release.Namespace }}}
data:
  weir.yaml: |
    {{- include "weir.settings" . | nindent 4 }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: weir, namespace: {{ .Release.Namespace }}}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: weir}}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: {{ .Values.agent.maxUnavailable }}}}
  template:
    metadata:
      {{- /* New settings restart the agents. */}}
      {{- $annotations := dict "kubectl.kubernetes.io/default-container" "agent" "weir.dev/settings" (include "weir.settings" . | sha256sum) }}
      {{- $_ := merge $annotations (include "weir.outlastsWorkloads" . | fromYaml) }}
      {{- if .Values.metrics.enabled }}
      {{- $_ := merge $annotations (dict "prometheus.io/scrape" "true" "prometheus.io/port" (toString .Values.metrics.agentPort)) }}
      {{- end }}
      {{- include "weir.podMetadata" (list "weir" .Values.agent $annotations) | nindent 6 }}
    spec:
      {{- include "weir.pod" . | nindent 6 }}
      serviceAccountName: weir
      {{- include "weir.nodes" . | nindent 6 }}
      initContainers:
      {{- if not (include "weir.chained" .) }}
      - name: install-cni
        {{- include "weir.installer" . | nindent 8 }}
        command:
        - sh
        - -ec
        - |
          {{- if and .Values.kubeProxy .Values.cni.portmap }}
          [ -e portmap ] || [ -L portmap ] || { echo "the node lacks the CNI plugin portmap; install it, or set cni.portmap=false"; exit 1; }
          {{- end }}
          # The runtime may start the plugin at any moment, so the file is replaced in one step.
          cp /bin/weir-cni .weir-cni.new
          sync .weir-cni.new
          mv -f .weir-cni.new weir-cni
      {{- end }}
      # The mount propagates to the node, so that pinned maps and programs outlive the pod.
      - name: mount-bpffs
        {{- include "weir.container" . | nindent 8 }}
        securityContext: {privileged: true}
        volumeMounts: [{name: bpf, mountPath: /sys/fs/bpf, mountPropagation: Bidirectional}]
        command:
        - sh
        - -ec
        - |
          type=$(stat -f -c %t /sys/fs/bpf) bpffs=cafe4a11
          [ "$type" = $bpffs ] || mount -t bpf -o nosuid,nodev,noexec,mode=700 bpf /sys/fs/bpf
      containers:
      - name: agent
        command: [weir-agent]
        {{- include "weir.agent" . | nindent 8 }}
        resources: {{ include "weir.resources" (list .Values.agent.resources "100m" "256Mi" "128Mi") }}
        {{- if .Values.metrics.enabled }}
        ports:
        - {name: metrics, containerPort: {{ .Values.metrics.agentPort }}}
        {{- with include "weir.flowsPort" . }}
        - {name: flow-metrics, containerPort: {{ . }}}
        {{- end }}
        {{- end }}
        readinessProbe: {httpGet: {host: 127.0.0.1, port: {{ include "weir.probePort" . }}, path: /readyz}, timeoutSeconds: 10, periodSeconds: 5}
        livenessProbe: {httpGet: {host: 127.0.0.1, port: {{ include "weir.probePort" . }}, path: /healthz}, timeoutSeconds: 10, periodSeconds: 30, failureThreshold: 10}
      {{- include "weir.volumes" . | nindent 6 }}

# Removes Weir from each node that gets the label weir.dev/uninstall=true. Its pod is ready when the node is clean.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: weir-uninstall, namespace: {{ .Release.Namespace }}}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: weir-uninstall}}
  template:
    metadata:
      {{- include "weir.podMetadata" (list "weir-uninstall" .Values.agent dict) | nindent 6 }}
    spec:
      {{- include "weir.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      terminationGracePeriodSeconds: 1
      tolerations: [{operator: Exists}]
      {{- if include "weir.chained" . }}
      nodeSelector: {{ merge (dict "kubernetes.io/os" "linux" "weir.dev/uninstall" "true") .Values.agent.nodeSelector | toJson }}
      {{- else }}
      nodeSelector: {kubernetes.io/os: linux, weir.dev/uninstall: "true"}
      {{- end }}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              {{- include "weir.onlyMachines" . | nindent 14 }}
      {{- if include "weir.chained" . }}
        podAntiAffinity: # wait until the agent has gone; the proxy serves until the cleanup has ended the redirects
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app.kubernetes.io/name: weir}}}
      {{- else }}
        podAntiAffinity: # wait until the pods of agent and proxy have gone
          requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector: {matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [weir, weir-proxy]}]}
      {{- end }}
      initContainers:
      - name: cleanup
        command: [weir-agent, cleanup]
        {{- include "weir.agent" . | nindent 8 }}
      {{- if include "weir.chained" . }}
      - name: remove-files
        {{- include "weir.container" . | nindent 8 }}
        securityContext: {privileged: true}
        command:
        - sh
        - -ec
        - |
          rm -rf /host/run/weir
          rmdir /host/lib/weir || true # it stays if others keep files in it
        volumeMounts:
        - {name: var-run, mountPath: /host/run, mountPropagation: HostToContainer}
        - {name: var-lib, mountPath: /host/lib, mountPropagation: HostToContainer}
      {{- else }}
      - name: remove-cni
        command: [rm, -f, weir-cni]
        {{- include "weir.installer" . | nindent 8 }}
      {{- end }}
      containers:
      - name: done
        command: [sleep, "2147483647"]
        {{- include "weir.container" . | nindent 8 }}
        securityContext:
          {{- include "weir.unprivileged" . | nindent 10 }}
      {{- include "weir.volumes" . | nindent 6 }}
      {{- if include "weir.chained" . }}
      - {name: var-run, hostPath: {path: /var/run}}
      - {name: var-lib, hostPath: {path: /var/lib}}
      {{- end }}

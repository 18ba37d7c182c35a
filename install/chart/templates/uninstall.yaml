# Removes Weir from each node that gets the label weir.dev/uninstall=true. Its pod is ready when the node is clean.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: weir-uninstall, namespace: {{ .Release.Namespace }}}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: weir-uninstall}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: weir-uninstall}
    spec:
      {{- include "weir.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      terminationGracePeriodSeconds: 1
      tolerations: [{operator: Exists}]
      nodeSelector: {kubernetes.io/os: linux, weir.dev/uninstall: "true"}
      affinity:
        podAntiAffinity: # wait until the pods of agent and proxy have gone
          requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector: {matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [weir, weir-proxy]}]}
      initContainers:
      - name: cleanup
        command: [weir-agent, cleanup]
        {{- include "weir.agent" . | nindent 8 }}
      - name: remove-cni
        command: [rm, -f, weir-cni]
        {{- include "weir.installer" . | nindent 8 }}
      containers:
      - name: done
        command: [sleep, "2147483647"]
        {{- include "weir.container" . | nindent 8 }}
        securityContext:
          {{- include "weir.unprivileged" . | nindent 10 }}
      {{- include "weir.volumes" . | nindent 6 }}

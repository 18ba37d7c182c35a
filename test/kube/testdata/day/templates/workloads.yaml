{{- range .Values.workloads }}
{{- if eq .stage $.Values.stage }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ .name }}, namespace: {{ .namespace | default "default" }}, labels: {stage: {{ .stage }}}}
spec:
  selector: {matchLabels: {app: {{ .name }}}}
  template:
    metadata: {labels: {app: {{ .name }}, role: {{ .role }}, stage: {{ .stage }}}}
    spec:
      nodeSelector: {kubernetes.io/hostname: {{ .node }}}
      enableServiceLinks: false
      containers:
      - name: main
        image: localhost/day:1
        {{- if .flows }}
        command: [traffic]
        args: {{ tpl (toJson .flows) $ }}
        {{- else }}
        command: [sh, -e, /files/{{ .role }}.sh]
        readinessProbe: {{ merge (dict "periodSeconds" 2 "timeoutSeconds" 15) .ready | toJson }}
        lifecycle: {preStop: {sleep: {seconds: 8}}} # until all nodes know that the backend is leaving
        {{- end }}
        {{- with .hook }}
        lifecycle: {postStart: {exec: {command: {{ prepend . "traffic" | toJson }}}}}
        {{- end }}
        env: [{name: WORKLOAD, value: {{ .name }}}, {name: GOMAXPROCS, value: "1"}, {name: LD_LIBRARY_PATH, value: /debian/libraries}]
        resources: {requests: {cpu: {{ .cpu | default "50m" }}}}
        volumeMounts:
        - {name: files, mountPath: /files}
        - {name: debian, mountPath: /debian, readOnly: true}
        - {name: results, mountPath: /results}
      volumes:
      - {name: files, configMap: {name: files}}
      - {name: debian, hostPath: {path: {{ quote $.Values.debian }}}}
      - {name: results, hostPath: {path: /var/log/day, type: DirectoryOrCreate}}
{{- end }}
{{- end }}

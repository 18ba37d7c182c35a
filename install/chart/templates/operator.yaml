{{- $operator := .Values.operator }}
apiVersion: apps/v1
kind: Deployment
metadata: {name: weir-operator, namespace: {{ .Release.Namespace }}}
spec:
  replicas: {{ $operator.replicas }}
  selector: {matchLabels: {app.kubernetes.io/name: weir-operator}}
  strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}} # the new pod may need the old one's ports
  template:
    metadata:
      {{- $annotations := dict }}
      {{- if .Values.metrics.enabled }}
      {{- $_ := merge $annotations (dict "prometheus.io/scrape" "true" "prometheus.io/port" (toString .Values.metrics.operatorPort)) }}
      {{- end }}
      {{- include "weir.podMetadata" (list "weir-operator" .Values.operator $annotations) | nindent 6 }}
    spec:
      {{- include "weir.pod" . | nindent 6 }}
      serviceAccountName: weir-operator
      priorityClassName: system-cluster-critical
      nodeSelector: {{ merge (dict "kubernetes.io/os" "linux") $operator.nodeSelector | toJson }}
      {{- with .Values.operator.affinity }}
      affinity: {{ . | toJson }}
      {{- end }}
      tolerations:
      - {key: node-role.kubernetes.io/control-plane, operator: Exists}
      - {key: node-role.kubernetes.io/master, operator: Exists}
      - {key: node-role.kubernetes.io/etcd, operator: Exists}
      - {key: CriticalAddonsOnly, operator: Exists}
      - {key: node.cloudprovider.kubernetes.io/uninitialized, operator: Exists}
      - {key: node.cluster.x-k8s.io/uninitialized, operator: Exists}
      - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoSchedule}
      - {key: node.kubernetes.io/network-unavailable, operator: Exists}
      {{- include "weir.startupTolerations" . | nindent 6 }}
      {{- range $operator.tolerations }}
      - {{ toJson . }}
      {{- end }}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532}
      containers:
      - name: operator
        command:
        - weir-operator
        - --namespace={{ .Release.Namespace }}
        - --webhook-addr=:{{ $operator.webhookPort }}
        - --health-addr=127.0.0.1:{{ $operator.healthPort }}
        {{- if include "weir.ownKinds" . }}
        - --own-kinds
        {{- end }}
        {{- $given := include "weir.givenSettings" . | fromJson }}
        {{- if and (include "weir.chained" .) (ne (get $given "chained-mode" | toString) "enforce") }}
        - --audit
        {{- with get $given "chained-enforce-namespaces" }}
        - {{ printf "--enforce-namespaces=%s" (join "," .) | quote }}
        {{- end }}
        {{- else if include "weir.chained" . }}
        - --enforce
        {{- end }}
        {{- with include "weir.historyDays" . }}
        - --history-days={{ . }}
        - --history-owner-role=weir-history
        {{- end }}
        - --taints
        {{- if include "weir.egressGateway" . }}
        - --egress-gateway
        {{- end }}
        {{- if include "weir.loadBalancer" . }}
        - --load-balancer
        - --speaker-secret=weir-speaker
        {{- end }}
        - --owner-role=weir-operator
        {{- if .Values.metrics.enabled }}
        - --metrics-addr=:{{ .Values.metrics.operatorPort }}
        {{- end }}
        {{- if and (include "weir.relay" .) (not .Values.relay.agentSecret) }}
        - --flows-secret=weir-flows-tls
        {{- end }}
        {{- include "weir.container" . | nindent 8 }}
        {{- with include "weir.operatorEnv" . }}
        env:
        {{- trim . | nindent 8 }}
        {{- end }}
        securityContext:
          {{- include "weir.unprivileged" . | nindent 10 }}
        resources: {{ include "weir.operatorResources" . }}
        ports:
        - {name: webhook, containerPort: {{ $operator.webhookPort }}}
        {{- if .Values.metrics.enabled }}
        - {name: metrics, containerPort: {{ .Values.metrics.operatorPort }}}
        {{- end }}
        readinessProbe: {httpGet: {host: 127.0.0.1, port: {{ $operator.healthPort }}, path: /readyz}, timeoutSeconds: 5}
        livenessProbe: {httpGet: {host: 127.0.0.1, port: {{ $operator.healthPort }}, path: /healthz}, timeoutSeconds: 5, failureThreshold: 6}
      {{- if eq (include "weir.store" .) "etcd" }}
      - name: collect-etcd
        command:
        - weir-operator
        - collect-etcd
        - {{ printf "--etcd-endpoints=%s" (join "," (get .Values.agent.settings "etcd-endpoints")) | quote }}
        - --etcd-certificates=/etc/weir-etcd
        - {{ printf "--cluster-name=%v" (get .Values.agent.settings "cluster-name" | default "default") | quote }}
        {{- include "weir.container" . | nindent 8 }}
        securityContext:
          {{- include "weir.unprivileged" . | nindent 10 }}
        resources: {{ include "weir.operatorCommandResources" . }}
        volumeMounts: [{name: etcd, mountPath: /etc/weir-etcd, readOnly: true}]
      volumes: [{name: etcd, secret: {secretName: weir-etcd}}]
      {{- end }}
---
apiVersion: v1
kind: Service
metadata: {name: weir-operator, namespace: {{ .Release.Namespace }}}
spec:
  selector: {app.kubernetes.io/name: weir-operator}
  ports: [{port: 443, targetPort: webhook}]
---
# The operator fills in this Secret and the webhook's caBundle.
apiVersion: v1
kind: Secret
metadata: {name: weir-operator-webhook, namespace: {{ .Release.Namespace }}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: weir}
webhooks:
- name: policies.weir.dev
  clientConfig: {service: {name: weir-operator, namespace: {{ .Release.Namespace }}, path: /validate}}
  admissionReviewVersions: [v1]
  failurePolicy: {{ $operator.webhookFailurePolicy | default "Ignore" }} # the agents check every policy again
  timeoutSeconds: 2
  sideEffects: None
  matchConditions: # the emergency switch must not wait for an operator
  - {name: not-the-switch, expression: "request.kind.kind != 'CiliumClusterwideNetworkPolicy' || object.metadata.?name.orValue('') != 'weir-allow-all'"}
  rules:
  {{- range $group, $kinds := include "weir.policies" . | fromYaml }}
  - {operations: [CREATE, UPDATE], scope: "*", apiVersions: ["*"], apiGroups: [{{ $group }}], resources: [{{ join ", " $kinds }}]}
  {{- end }}
  {{- if include "weir.egressGateway" . }}
  - {operations: [CREATE, UPDATE], scope: "*", apiVersions: ["*"], apiGroups: [cilium.io], resources: [ciliumegressgatewaypolicies]}
  {{- end }}
{{- if include "weir.chained" . }}
---
# While any namespace is enforced, a new Node gets a taint, which keeps pods off it until its agent is ready.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: {{ include "weir.nodeWebhook" . }}}
webhooks:
- name: nodes.weir.dev
  clientConfig: {service: {name: weir-operator, namespace: {{ .Release.Namespace }}, path: /taint}}
  admissionReviewVersions: [v1]
  failurePolicy: Ignore # the operator may need this very node to run on
  timeoutSeconds: 2
  sideEffects: None
  rules: [{operations: [CREATE], scope: Cluster, apiVersions: [v1], apiGroups: [""], resources: [nodes]}]
{{- end }}

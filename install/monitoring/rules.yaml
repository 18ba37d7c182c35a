# Alerts on the metrics of weir-agent; see docs/metrics.md.
# Each alert keeps the label namespace, because an AlertmanagerConfig gets only the alerts of its own namespace.
groups:
  - name: weir
    rules:
      # A job may scrape other programs too, so an agent is known by its last metrics, and later by this alert.
      # The average also finds an agent that answers briefly between its crashes. The alert ends as soon as its target is removed.
      - alert: WeirAgentDown
        expr: (avg_over_time(up[5m]) and up and on (job, instance) (last_over_time(weir_restart_seconds[1h]) or ALERTS{alertname="WeirAgentDown"})) < 0.5
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "The agent at {{ $labels.instance }} does not answer. Read the log of its pod."
      # An agent that never starts has no metrics, and the operator has the same image. So this asks kube-state-metrics.
      # Each pod is timed alone, because a long rollout always has one that is not ready. The last line finds pods that cannot be created.
      - alert: WeirAgentMissing
        expr: |
          max by (namespace, pod, node) (
            kube_pod_info{created_by_kind="DaemonSet", created_by_name="weir"}
            and on (namespace, pod, uid) (kube_pod_status_phase{phase="Pending"} == 1 or kube_pod_status_ready{condition="false"} == 1)
          )
          or on (namespace) max by (namespace) (kube_daemonset_status_number_unavailable{daemonset="weir"} > 0)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ or $labels.node "A node" }} has no ready agent.
            Run kubectl -n {{ $labels.namespace }} describe {{ with $labels.pod }}pod {{ . }}{{ else }}daemonset weir{{ end }}.
      - alert: WeirEnforcementImpaired
        expr: weir_warnings{breaks="enforcement"} > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not enforce all policies ({{ $labels.code }}). Run weir status there."
      - alert: WeirWarning
        expr: sum by (namespace, instance, code) (weir_warnings{code!="old-kernel"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has the warning {{ $labels.code }}. Run weir status there."
      # The alert goes to the client's namespace, or to Weir's if the client is a node. It outlasts a restart of the agent.
      - alert: WeirConnectionsDenied
        expr: sum by (namespace, source_namespace) (label_replace(weir_open_denials, "namespace", "$1", "source_namespace", "(.+)")) > 0
        for: 5m
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            Network policy denies calls from {{ or $labels.source_namespace "a node" }}. See the Events with the reason PolicyDenied.
            An administrator can run weir flows denied --live{{ with $labels.source_namespace }} -n {{ . }}{{ end }}.
      # The number of denials behind a firing alert. Each node's count is held for two minutes, so that a restart is no fall and rise.
      - record: namespace:weir_alerted_denials:sum
        expr: |
          sum by (namespace, source_namespace) (
            label_replace(
              max by (namespace, source_namespace, instance) (max_over_time(weir_open_denials[2m])),
              "namespace", "$1", "source_namespace", "(.+)"
            )
          )
          and on (namespace, source_namespace) ALERTS{alertname="WeirConnectionsDenied", alertstate="firing"}
      # Alertmanager tells nobody if the value of a firing alert grows. So a rise is an alert of its own, with the new number as a label.
      # Seven minutes of the held count are five of an open denial.
      - alert: WeirMoreConnectionsDenied
        expr: |
          count_values by (namespace, source_namespace) (
            "denials",
            min_over_time(namespace:weir_alerted_denials:sum[7m]) > min_over_time(namespace:weir_alerted_denials:sum[30m])
            and namespace:weir_alerted_denials:sum
          )
        labels: {severity: warning}
        annotations:
          summary: >-
            Network policy denies further calls from {{ or $labels.source_namespace "a node" }}. See the Events with the reason PolicyDenied.
            An administrator can run weir flows denied --live{{ with $labels.source_namespace }} -n {{ . }}{{ end }}.
      # The alert stays in Weir's namespace, because the administrator keeps the suggested policies.
      - alert: WeirPodsOpen
        expr: sum by (namespace, pod_namespace, cause) (weir_open_pods) > 0
        for: 15m
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ if eq $labels.cause "no-policy" }}No policy isolates pods of {{ $labels.pod_namespace }}.
            Run weir policy suggest --live --per-namespace --output-dir policies, review the files, and apply them.
            {{- else }}A policy opens pods of {{ $labels.pod_namespace }} to everybody.
            Narrow the policy that weir status --live names.{{ end }}
            To accept it, run kubectl label namespace {{ $labels.pod_namespace }} weir.dev/open=true.
      - alert: WeirBuildsFail
        expr: rate(weir_endpoint_builds_total{outcome="fail"}[5m]) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot build endpoints. Run weir endpoint list there."
      - alert: WeirMapNearlyFull
        expr: weir_map_fill_ratio{map!~"ct4|ct6"} > 0.7
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has little room in the map {{ $labels.map }}. Raise conntrack-entries or ipcache-entries."
      - alert: WeirPoolNearlyEmpty
        expr: weir_pool_used_addresses / weir_pool_addresses > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has few {{ $labels.family }} addresses left for pods. Give it a larger pool."
      - alert: WeirEventsLost
        expr: rate(weir_lost_events_total{reason="event-lost"}[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} loses events. Raise event-buffer."
      - alert: WeirExportLosesFlows
        expr: rate(weir_exported_flows_total{outcome="lost"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not export all flows. Check its disk, and run weir status there."
      - alert: WeirPathsNotEncrypted
        expr: weir_encryption_paths{state!="encrypted"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has paths to other nodes that are {{ $labels.state }}. Run weir encryption status there."
      - alert: WeirKeyRotationStuck
        expr: weir_encryption_rotating > 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot retire its former WireGuard key. Run weir status there."

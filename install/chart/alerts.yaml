# Written by go generate ./install from monitoring/rules.yaml.
# Alerts on the metrics of weir-agent; see docs/metrics.md.
groups:
  - name: weir
    rules:
      # A job may scrape other programs too, so an agent is known by its last metrics, and later by this alert.
      # The average also finds an agent that answers briefly between its crashes.
      - alert: WeirAgentDown
        expr: (avg_over_time(up[5m]) and on (job, instance) (last_over_time(weir_restart_seconds[1h]) or ALERTS{alertname="WeirAgentDown"})) < 0.5
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "The agent at {{ $labels.instance }} does not answer. Read the log of its pod."
      - alert: WeirEnforcementImpaired
        expr: weir_warnings{breaks="enforcement"} > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not enforce all policies ({{ $labels.code }}). Run weir status there."
      - alert: WeirWarning
        expr: sum by (instance, code) (weir_warnings{code!="old-kernel"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has the warning {{ $labels.code }}. Run weir status there."
      - alert: WeirConnectionsDenied
        expr: sum by (source_namespace) (weir_open_denials) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Network policy denies calls from {{ or $labels.source_namespace "a node" }}. Run weir flows denied --live.'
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

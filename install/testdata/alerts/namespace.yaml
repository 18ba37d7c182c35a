# A case for "promtool test rules". It makes each alert about an agent fire.
rule_files: [../../monitoring/rules.yaml]
tests:
  - name: each alert about an agent has the agent's namespace
    interval: 1m
    input_series:
      - {series: 'up{namespace="network", instance="n1"}', values: 1 0x70}
      - {series: 'weir_restart_seconds{namespace="network", instance="n1"}', values: 2}
      - {series: 'weir_warnings{namespace="network", instance="n1", breaks="enforcement", code="audit"}', values: 1x70}
      - {series: 'weir_endpoint_builds_total{namespace="network", instance="n1", outcome="fail"}', values: 0+1x70}
      - {series: 'weir_map_fill_ratio{namespace="network", instance="n1", map="ipcache"}', values: 1x70}
      - {series: 'weir_pool_used_addresses{namespace="network", instance="n1"}', values: 10x70}
      - {series: 'weir_pool_addresses{namespace="network", instance="n1"}', values: 10x70}
      - {series: 'weir_lost_events_total{namespace="network", instance="n1", reason="event-lost"}', values: 0+1x70}
      - {series: 'weir_exported_flows_total{namespace="network", instance="n1", outcome="lost"}', values: 0+1x70}
      - {series: 'weir_encryption_paths{namespace="network", instance="n1", state="plain"}', values: 1x70}
      - {series: 'weir_encryption_rotating{namespace="network", instance="n1"}', values: 1x70}
    promql_expr_test:
      - expr: count by (namespace) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples: [{labels: '{namespace="network"}', value: 10}]

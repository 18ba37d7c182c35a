# Cases for "promtool test rules".
rule_files: [../../monitoring/rules.yaml]
tests:
  - name: a namespace without a policy fires once for all nodes, until it is closed
    interval: 1m
    input_series:
      - {series: 'weir_open_pods{namespace="network", instance="n1", cause="no-policy", pod_namespace="reports"}', values: 1x30 stale}
      - {series: 'weir_open_pods{namespace="network", instance="n2", cause="no-policy", pod_namespace="reports"}', values: 2x30 stale}
    alert_rule_test:
      - {alertname: WeirPodsOpen, eval_time: 14m}
      - alertname: WeirPodsOpen
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: network, cause: no-policy, pod_namespace: reports}
            exp_annotations:
              summary: >-
                No policy isolates pods of reports.
                Run weir policy suggest --live --per-namespace --output-dir policies, review the files, and apply them.
                To accept it, run kubectl label namespace reports weir.dev/open=true.
      - {alertname: WeirPodsOpen, eval_time: 35m}

  - name: a rule for everybody gets other advice, and its alert outlasts a restart of the agent
    interval: 1m
    input_series:
      - {series: 'weir_open_pods{namespace="network", instance="n1", cause="open-rule", pod_namespace="cache"}', values: 1x20 stale 1x10}
    alert_rule_test:
      - alertname: WeirPodsOpen
        eval_time: 23m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: network, cause: open-rule, pod_namespace: cache}
            exp_annotations:
              summary: >-
                A policy opens pods of cache to everybody.
                Narrow the policy that weir status --live names.
                To accept it, run kubectl label namespace cache weir.dev/open=true.

  - name: a namespace that lives for ten minutes does not fire
    interval: 1m
    input_series:
      - {series: 'weir_open_pods{namespace="network", instance="n1", cause="no-policy", pod_namespace="ci-7"}', values: 1x10 stale}
    alert_rule_test:
      - {alertname: WeirPodsOpen, eval_time: 16m}

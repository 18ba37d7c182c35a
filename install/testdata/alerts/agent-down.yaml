# Cases for "promtool test rules". One job scrapes all annotated pods, and a value stands for a minute.
rule_files: [../../monitoring/rules.yaml]
tests:
  - name: only a dead agent raises the alert, for as long as it is dead
    interval: 1m
    input_series:
      - {series: 'up{job="pods", instance="dead:9962"}', values: 1x4 0x180 1x10}
      - {series: 'weir_restart_seconds{job="pods", instance="dead:9962"}', values: 2x4 stale _x179 2x10}
      - {series: 'up{job="pods", instance="restarted:9962"}', values: 1x4 0x3 1x190}
      - {series: 'weir_restart_seconds{job="pods", instance="restarted:9962"}', values: 2x4 stale _x3 2x190}
      - {series: 'up{job="pods", instance="removed:9962"}', values: 1x4 0x3 stale}
      - {series: 'weir_restart_seconds{job="pods", instance="removed:9962"}', values: 2x4 stale}
      - {series: 'up{job="pods", instance="another-program:8080"}', values: 1x4 0x190}
    alert_rule_test:
      - {alertname: WeirAgentDown, eval_time: 8m, exp_alerts: []}
      - alertname: WeirAgentDown
        eval_time: 20m
        exp_alerts: &dead
          - exp_labels: {severity: critical, job: pods, instance: "dead:9962"}
            exp_annotations: {summary: "The agent at dead:9962 does not answer. Read the log of its pod."}
      - {alertname: WeirAgentDown, eval_time: 3h, exp_alerts: *dead}
      - {alertname: WeirAgentDown, eval_time: 3h10m, exp_alerts: []}

  - name: an agent that answers briefly between its crashes raises it too
    interval: 1m
    input_series:
      - {series: 'up{job="pods", instance="dead:9962"}', values: 1 0x4 1 0x4 1 0x4 1 0x4}
      - {series: 'weir_restart_seconds{job="pods", instance="dead:9962"}', values: 2 stale _x4 2 stale _x4 2 stale _x4 2 stale}
    alert_rule_test:
      - {alertname: WeirAgentDown, eval_time: 18m, exp_alerts: *dead}

  - name: a node that is removed some minutes after its shutdown raises none
    interval: 1m
    input_series:
      - {series: 'up{job="pods", instance="removed:9962"}', values: 1x4 0x9 stale}
      - {series: 'weir_restart_seconds{job="pods", instance="removed:9962"}', values: 2x4 stale}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

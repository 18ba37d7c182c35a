# Cases for "promtool test rules". The series are those of kube-state-metrics, and a value stands for a minute.
rule_files: [../../monitoring/rules.yaml]
tests:
  - name: an agent that cannot pull its image raises one alert, until it runs
    interval: 1m
    input_series:
      - series: 'kube_pod_info{namespace="network", pod="weir-a", node="n1", created_by_kind="DaemonSet", created_by_name="weir"}'
        values: 1x40
      - {series: 'kube_pod_status_phase{namespace="network", pod="weir-a", phase="Pending"}', values: 1x30 0x10}
      - {series: 'kube_pod_status_ready{namespace="network", pod="weir-a", condition="false"}', values: 1x30 0x10}
      - {series: 'kube_daemonset_status_number_unavailable{namespace="network", daemonset="weir"}', values: 1x30 0x10}
    alert_rule_test:
      - {alertname: WeirAgentMissing, eval_time: 9m, exp_alerts: []}
      - alertname: WeirAgentMissing
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: network, pod: weir-a, node: n1}
            exp_annotations: {summary: "n1 has no ready agent. Run kubectl -n network describe pod weir-a."}
      - {alertname: WeirAgentMissing, eval_time: 31m, exp_alerts: []}

  - name: so does one that the scheduler cannot place
    interval: 1m
    input_series:
      - series: 'kube_pod_info{namespace="network", pod="weir-a", node="", created_by_kind="DaemonSet", created_by_name="weir"}'
        values: 1x30
      - {series: 'kube_pod_status_phase{namespace="network", pod="weir-a", phase="Pending"}', values: 1x30}
      - {series: 'kube_daemonset_status_number_unavailable{namespace="network", daemonset="weir"}', values: 1x30}
    alert_rule_test:
      - alertname: WeirAgentMissing
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: network, pod: weir-a}
            exp_annotations: {summary: "A node has no ready agent. Run kubectl -n network describe pod weir-a."}

  - name: so does one that has crashed at each start
    interval: 1m
    input_series:
      - series: 'kube_pod_info{namespace="network", pod="weir-a", node="n1", created_by_kind="DaemonSet", created_by_name="weir"}'
        values: 1x30
      - {series: 'kube_pod_status_phase{namespace="network", pod="weir-a", phase="Pending"}', values: 0x30}
      - {series: 'kube_pod_status_ready{namespace="network", pod="weir-a", condition="false"}', values: 1x30}
      - {series: 'kube_daemonset_status_number_unavailable{namespace="network", daemonset="weir"}', values: 1x30}
    alert_rule_test:
      - alertname: WeirAgentMissing
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: network, pod: weir-a, node: n1}
            exp_annotations: {summary: "n1 has no ready agent. Run kubectl -n network describe pod weir-a."}

  - name: so does one whose pod cannot be created
    interval: 1m
    input_series:
      - {series: 'kube_daemonset_status_number_unavailable{namespace="network", daemonset="weir"}', values: 1x30}
    alert_rule_test:
      - alertname: WeirAgentMissing
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: network}
            exp_annotations: {summary: "A node has no ready agent. Run kubectl -n network describe daemonset weir."}

  - name: a long rollout raises none, although one agent is always unavailable
    interval: 1m
    input_series:
      - series: 'kube_pod_info{namespace="network", pod="weir-a", node="n1", created_by_kind="DaemonSet", created_by_name="weir"}'
        values: 1x60
      - {series: 'kube_pod_status_phase{namespace="network", pod="weir-a", phase="Pending"}', values: 1x4 0x55}
      - {series: 'kube_pod_status_ready{namespace="network", pod="weir-a", condition="false"}', values: 1x5 0x54}
      - series: 'kube_pod_info{namespace="network", pod="weir-b", node="n2", created_by_kind="DaemonSet", created_by_name="weir"}'
        values: _x6 1x54
      - {series: 'kube_pod_status_phase{namespace="network", pod="weir-b", phase="Pending"}', values: _x6 1x4 0x49}
      - {series: 'kube_pod_status_ready{namespace="network", pod="weir-b", condition="false"}', values: _x6 1x5 0x48}
      - series: 'kube_pod_info{namespace="network", pod="weir-c", node="n3", created_by_kind="DaemonSet", created_by_name="weir"}'
        values: _x12 1x48
      - {series: 'kube_pod_status_phase{namespace="network", pod="weir-c", phase="Pending"}', values: _x12 1x4 0x43}
      - {series: 'kube_pod_status_ready{namespace="network", pod="weir-c", condition="false"}', values: _x12 1x5 0x42}
      - {series: 'kube_daemonset_status_number_unavailable{namespace="network", daemonset="weir"}', values: 1x17 0x42}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

  - name: a removed node raises none
    interval: 1m
    input_series:
      - series: 'kube_pod_info{namespace="network", pod="weir-a", node="n1", created_by_kind="DaemonSet", created_by_name="weir"}'
        values: 1x10 stale
      - {series: 'kube_pod_status_phase{namespace="network", pod="weir-a", phase="Pending"}', values: 0x10 stale}
      - {series: 'kube_pod_status_ready{namespace="network", pod="weir-a", condition="false"}', values: 0x4 1x5 stale}
      - {series: 'kube_daemonset_status_number_unavailable{namespace="network", daemonset="weir"}', values: 0x4 1x5 0x50}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

  - name: the pods of other DaemonSets raise none
    interval: 1m
    input_series:
      - series: 'kube_pod_info{namespace="network", pod="logs-a", node="n1", created_by_kind="DaemonSet", created_by_name="logs"}'
        values: 1x60
      - {series: 'kube_pod_status_phase{namespace="network", pod="logs-a", phase="Pending"}', values: 1x60}
      - {series: 'kube_pod_status_ready{namespace="network", pod="logs-a", condition="false"}', values: 1x60}
      - {series: 'kube_daemonset_status_number_unavailable{namespace="network", daemonset="logs"}', values: 1x60}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

  - name: nor does another Pending pod, if the scrape has replaced the labels namespace and pod by its own
    interval: 1m
    input_series:
      - series: 'kube_pod_info{namespace="monitoring", pod="exporter", uid="1", created_by_kind="DaemonSet", created_by_name="weir"}'
        values: 1x60
      - {series: 'kube_pod_status_phase{namespace="monitoring", pod="exporter", uid="2", phase="Pending"}', values: 1x60}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

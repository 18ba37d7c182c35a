# Cases for "promtool test rules". Weir runs in the namespace network, and a value stands for a minute.
rule_files: [../../monitoring/rules.yaml]
tests:
  - name: the alert goes to the client's namespace, and that of a node to Weir's
    interval: 1m
    input_series:
      - {series: 'weir_open_denials{namespace="network", instance="n1", pod="weir-a", source_namespace="shop"}', values: 1x10}
      - {series: 'weir_open_denials{namespace="network", instance="n2", pod="weir-b", source_namespace="shop"}', values: 1x10}
      - {series: 'weir_open_denials{namespace="network", instance="n1", pod="weir-a", source_namespace=""}', values: 1x10}
    alert_rule_test:
      - alertname: WeirConnectionsDenied
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, source_namespace: shop}
            exp_annotations:
              summary: >-
                Network policy denies calls from shop. See the Events with the reason PolicyDenied.
                An administrator can run weir flows denied --live -n shop.
          - exp_labels: {severity: warning, namespace: network}
            exp_annotations:
              summary: >-
                Network policy denies calls from a node. See the Events with the reason PolicyDenied.
                An administrator can run weir flows denied --live.

  - name: a denial that is mended within five minutes raises none
    interval: 1m
    input_series:
      - {series: 'weir_open_denials{namespace="network", instance="n1", pod="weir-a", source_namespace="shop"}', values: 1x4 stale}
      - {series: 'weir_open_denials{namespace="network", instance="n1", pod="weir-a", source_namespace=""}', values: 0x60}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

  - name: the alert ends two minutes after the repair
    interval: 1m
    input_series:
      - {series: 'weir_open_denials{namespace="network", instance="n1", pod="weir-a", source_namespace="shop"}', values: 1x9 stale}
    promql_expr_test:
      - expr: group by (denials) (ALERTS{alertstate="firing", alertname="WeirConnectionsDenied", namespace="shop"})
        eval_time: 9m
        exp_samples: [{labels: '{}', value: 1}]
      - {expr: 'ALERTS{alertstate="firing", alertname="WeirConnectionsDenied"}', eval_time: 12m, exp_samples: []}

  - name: a new pod of the agent neither ends the alert nor counts as a further denial
    interval: 1m
    input_series:
      - {series: 'weir_open_denials{namespace="network", instance="n1", pod="weir-a", source_namespace="shop"}', values: 1x14 stale}
      - {series: 'weir_open_denials{namespace="network", instance="n1", pod="weir-new", source_namespace="shop"}', values: _x16 1x44}
    promql_expr_test:
      - expr: group by (denials) (ALERTS{alertstate="firing", alertname="WeirConnectionsDenied", namespace="shop"})
        eval_time: 15m
        exp_samples: [{labels: '{}', value: 1}]
      - expr: group by (denials) (ALERTS{alertstate="firing", alertname="WeirConnectionsDenied", namespace="shop"})
        eval_time: 17m
        exp_samples: [{labels: '{}', value: 1}]
      - {expr: 'count_over_time(ALERTS{alertname="WeirMoreConnectionsDenied"}[1h])', eval_time: 1h, exp_samples: []}

  - name: nor does a restart of one of two agents that deny
    interval: 1m
    input_series:
      - {series: 'weir_open_denials{namespace="network", instance="n1", pod="weir-a", source_namespace="shop"}', values: 1x14 stale 1x44}
      - {series: 'weir_open_denials{namespace="network", instance="n2", pod="weir-b", source_namespace="shop"}', values: 1x60}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertname="WeirMoreConnectionsDenied"}[1h])', eval_time: 1h, exp_samples: []}

  - name: denials that begin together, or that end one by one, raise only the first alert
    interval: 1m
    input_series:
      - {series: 'weir_open_denials{namespace="network", instance="n1", pod="weir-a", source_namespace="shop"}', values: 1 2 3x20 2x10 1x30}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertname="WeirMoreConnectionsDenied"}[1h])', eval_time: 1h, exp_samples: []}

  - name: each further denial raises a new alert, which ends with the repair
    interval: 1m
    input_series:
      - {series: 'weir_open_denials{namespace="network", instance="n1", pod="weir-a", source_namespace="shop"}', values: 1x9 2x9 3x9 stale}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname="WeirMoreConnectionsDenied"}', eval_time: 14m, exp_samples: []}
      - expr: group by (denials) (ALERTS{alertstate="firing", alertname="WeirMoreConnectionsDenied", namespace="shop"})
        eval_time: 17m
        exp_samples: [{labels: '{denials="2"}', value: 1}]
      - expr: group by (denials) (ALERTS{alertstate="firing", alertname="WeirMoreConnectionsDenied", namespace="shop"})
        eval_time: 27m
        exp_samples: [{labels: '{denials="3"}', value: 1}]
      - {expr: 'ALERTS{alertstate="firing", alertname="WeirMoreConnectionsDenied"}', eval_time: 32m, exp_samples: []}

  - name: so does one that comes after a part of the others was mended
    interval: 1m
    input_series:
      - {series: 'weir_open_denials{namespace="network", instance="n1", pod="weir-a", source_namespace="shop"}', values: 3x9 1x3 2x20}
    promql_expr_test:
      - expr: group by (denials) (ALERTS{alertstate="firing", alertname="WeirMoreConnectionsDenied", namespace="shop"})
        eval_time: 21m
        exp_samples: [{labels: '{denials="2"}', value: 1}]

  - name: a further denial that is soon mended raises none
    interval: 1m
    input_series:
      - {series: 'weir_open_denials{namespace="network", instance="n1", pod="weir-a", source_namespace="shop"}', values: 1x9 2x3 1x50}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertname="WeirMoreConnectionsDenied"}[1h])', eval_time: 1h, exp_samples: []}

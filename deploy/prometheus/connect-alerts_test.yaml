# promtool test rules connect-alerts_test.yaml: each alert fires for the instance bad, and none for good.
rule_files: [connect-alerts.yaml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="connectors",instance="bad"}', values: '0x30'}
      - {series: 'up{job="connectors",instance="good"}', values: '1x30'}
      - {series: 'flotilla_connector_state{instance="bad",connector="a",state="refused"}', values: '1x30'}
      - {series: 'flotilla_connector_state{instance="bad",connector="b",state="waiting"}', values: '1x30'}
      - {series: 'flotilla_connector_state{instance="good",connector="c",state="refused"}', values: '0x30'}
      - {series: 'flotilla_connector_state{instance="good",connector="c",state="waiting"}', values: '0x27 1x2'}
      - {series: 'flotilla_connector_age_seconds{instance="bad",connector="a"}', values: '0+60x30'}
      - {series: 'flotilla_connector_age_seconds{instance="good",connector="c"}', values: '120x30'}
      - {series: 'flotilla_connector_dead_total{instance="bad",connector="a"}', values: '0x20 1x9'}
      - {series: 'flotilla_connector_dead_total{instance="good",connector="c"}', values: '7x30'}
      - {series: 'flotilla_connector_reload_failed{instance="bad"}', values: '1x30'}
      - {series: 'flotilla_connector_reload_failed{instance="good"}', values: '0x30'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="FlotillaConnectDown"}', value: 1}
          - {labels: '{alertname="FlotillaConnectReloadFailed"}', value: 1}
          - {labels: '{alertname="FlotillaConnectorBehind"}', value: 1}
          - {labels: '{alertname="FlotillaConnectorDeadLetters"}', value: 1}
          - {labels: '{alertname="FlotillaConnectorStuck"}', value: 1}
          - {labels: '{alertname="FlotillaConnectorWaiting"}', value: 1}

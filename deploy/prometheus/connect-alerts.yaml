# Alert rules for flotilla-connect. The name of its scrape job must contain "connectors".
groups:
  - name: flotilla-connect
    rules:
      - alert: FlotillaConnectDown
        expr: up{job=~".*connectors.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}"
          description: "Messages stay queued in the cluster, where they use disk space."

      - alert: FlotillaConnectorStuck
        expr: flotilla_connector_state{state=~"refused|stopped"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.connector }} on {{ $labels.instance }} is {{ $labels.state }}"
          description: "Its credentials, permissions, table or rule need fixing. Run flotilla connect status for the error."

      - alert: FlotillaConnectorBehind
        expr: flotilla_connector_age_seconds > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.connector }} is {{ $value | humanizeDuration }} behind"
          description: "Its target is down or too slow. flotilla share ls shows how many messages are queued."

      # A connector without its source holds no message, so it has no age.
      - alert: FlotillaConnectorWaiting
        expr: flotilla_connector_state{state="waiting"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.connector }} on {{ $labels.instance }} cannot reach its source or target"
          description: "Run flotilla connect status for the error."

      - alert: FlotillaConnectorDeadLetters
        expr: sum by (job, connector) (increase(flotilla_connector_dead_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.connector }} has produced dead letters"
          description: "Run flotilla connect dead ls {{ $labels.connector }} for the reasons."

      - alert: FlotillaConnectReloadFailed
        expr: flotilla_connector_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not reload its configuration"
          description: "The previous configuration is still running, but a restart would fail. Run flotilla connect check."

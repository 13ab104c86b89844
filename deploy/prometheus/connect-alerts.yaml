# Alert rules for flotilla-connect. Its scrape job must have the word connectors in its name.
groups:
  - name: flotilla-connect
    rules:
      - alert: FlotillaConnectDown
        expr: up{job=~".*connectors.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "Messages wait in the cluster, until a queue is full or its time to keep is over."

      - alert: FlotillaConnectorStuck
        expr: flotilla_connector_state{state=~"refused|stopped"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.connector }} on {{ $labels.instance }} is {{ $labels.state }}"
          description: "A password, a right, a table or the rule needs repair: see flotilla connect status."

      - alert: FlotillaConnectorBehind
        expr: flotilla_connector_age_seconds > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.connector }} is {{ $value | humanizeDuration }} behind"
          description: "Its target is away or too slow. flotilla share ls says how many messages wait."

      # A connector without its source holds no message, so it has no age.
      - alert: FlotillaConnectorWaiting
        expr: flotilla_connector_state{state="waiting"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.connector }} on {{ $labels.instance }} cannot reach its source or target"
          description: "flotilla connect status has the error."

      - alert: FlotillaConnectorDeadLetters
        expr: sum by (job, connector) (increase(flotilla_connector_dead_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.connector }} has made dead letters"
          description: "flotilla connect dead ls {{ $labels.connector }} has the reasons."

      - alert: FlotillaConnectReloadFailed
        expr: flotilla_connector_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the files of {{ $labels.instance }} are wrong"
          description: "The old ones still run, but a restart would fail: see flotilla connect check."

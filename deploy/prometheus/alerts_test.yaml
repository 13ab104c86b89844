# promtool test rules alerts_test.yaml: what ails fires exactly its alert, and what is as it should be fires none.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: everything that ails a cluster
    interval: 1m
    input_series:
      - {series: 'up{job="flotilla",instance="n1"}', values: '0x200'}
      - {series: 'up{job="flotilla",instance="n2"}', values: '1x200'}
      - {series: 'up{job="flotilla",instance="n3"}', values: '1x200'}
      - {series: 'flotilla_ready{job="flotilla",instance="n1"}', values: '1x200'}
      - {series: 'flotilla_ready{job="flotilla",instance="n2"}', values: '0x200'}
      - {series: 'flotilla_ready{job="flotilla",instance="n3"}', values: '1x200'}
      - {series: 'flotilla_node_state{job="flotilla",instance="n2",state="ready"}', values: '1x200'}
      - {series: 'flotilla_raft_has_leader{job="flotilla",instance="n1",group="1"}', values: '0x200'}
      - {series: 'flotilla_raft_has_leader{job="flotilla",instance="n2",group="1"}', values: '0x200'}
      - {series: 'flotilla_raft_failure_tolerance{job="flotilla",instance="n1",group="2"}', values: '1x200'}
      - {series: 'flotilla_raft_failure_tolerance{job="flotilla",instance="n2",group="2"}', values: '0x200'}
      - {series: 'flotilla_raft_failovers_total{job="flotilla",instance="n1",group="3"}', values: '0+0.1x200'}
      - {series: 'flotilla_disk_fsync_duration_seconds_bucket{job="flotilla",instance="n1",store="log",le="0.1"}', values: '0+1x200'}
      - {series: 'flotilla_disk_fsync_duration_seconds_bucket{job="flotilla",instance="n1",store="log",le="0.5"}', values: '0+10x200'}
      - {series: 'flotilla_disk_fsync_duration_seconds_bucket{job="flotilla",instance="n1",store="log",le="+Inf"}', values: '0+10x200'}
      - {series: 'flotilla_lease_lost_total{job="flotilla",instance="n1"}', values: '0x100 1x100'}
      - {series: 'flotilla_messages_dropped_total{job="flotilla",instance="n1",reason="inbox_full"}', values: '0x100 1x100'}
      - {series: 'flotilla_publish_refused_total{job="flotilla",instance="n1",reason="disk_low"}', values: '0x100 1x100'}
      - {series: 'flotilla_disk_free_bytes{job="flotilla",instance="n1"}', values: '1000000000-1000000x200'}
      - {series: 'flotilla_share_fullest_ratio{job="flotilla",instance="n1"}', values: '0.6x200'}
      - {series: 'flotilla_shard_busy_ratio{job="flotilla",instance="n1",shard="1"}', values: '0.8x200'}
      - {series: 'flotilla_alarm_active{job="flotilla",instance="n1",name="disk_low"}', values: '1x200'}
      - {series: 'flotilla_alarm_active{job="flotilla",instance="n1",name="state_full"}', values: '1x200'}
      - {series: 'flotilla_route_feed_lag_seconds{job="flotilla",instance="n1",shard="1"}', values: '20x200'}
      - {series: 'flotilla_tls_certificate_not_after_timestamp_seconds{job="flotilla",instance="n1",listener="mqtts"}', values: '86400x200'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 105m
        exp_samples:
          - {labels: '{alertname="FlotillaAlarm"}', value: 2}
          - {labels: '{alertname="FlotillaCertificateEnds"}', value: 1}
          - {labels: '{alertname="FlotillaDiskFullWithinADay"}', value: 1}
          - {labels: '{alertname="FlotillaLeaderChanges"}', value: 1}
          - {labels: '{alertname="FlotillaLeaseLost"}', value: 1}
          - {labels: '{alertname="FlotillaMessagesDropped"}', value: 1}
          - {labels: '{alertname="FlotillaNoFailureTolerance"}', value: 1}
          - {labels: '{alertname="FlotillaNoLeader"}', value: 1}
          - {labels: '{alertname="FlotillaNodeDown"}', value: 1}
          - {labels: '{alertname="FlotillaNotReady"}', value: 1}
          - {labels: '{alertname="FlotillaPublishesRefused"}', value: 1}
          - {labels: '{alertname="FlotillaRoutesLag"}', value: 1}
          - {labels: '{alertname="FlotillaShardHot"}', value: 1}
          - {labels: '{alertname="FlotillaShareHalfFull"}', value: 1}
          - {labels: '{alertname="FlotillaSlowFsync"}', value: 1}
          - {labels: '{alertname="FlotillaStoredStateFull"}', value: 1}
  - name: a cluster that is well, with one node drained, and a single node of its own
    interval: 1m
    input_series:
      - {series: 'up{job="flotilla",instance="n1"}', values: '1x200'}
      - {series: 'up{job="flotilla",instance="n2"}', values: '1x200'}
      - {series: 'up{job="flotilla",instance="n3"}', values: '1x200'}
      - {series: 'up{job="flotilla-lab",instance="alone"}', values: '1x200'}
      - {series: 'up{job="node",instance="other"}', values: '0x200'}
      - {series: 'flotilla_ready{job="flotilla",instance="n1"}', values: '1x200'}
      - {series: 'flotilla_ready{job="flotilla",instance="n2"}', values: '0x200'}
      - {series: 'flotilla_ready{job="flotilla",instance="n3"}', values: '1x200'}
      - {series: 'flotilla_node_state{job="flotilla",instance="n2",state="drained"}', values: '1x200'}
      - {series: 'flotilla_raft_has_leader{job="flotilla",instance="n1",group="1"}', values: '0x200'}
      - {series: 'flotilla_raft_has_leader{job="flotilla",instance="n2",group="1"}', values: '1x200'}
      - {series: 'flotilla_raft_failure_tolerance{job="flotilla",instance="n1",group="2"}', values: '1x200'}
      - {series: 'flotilla_peer_link_up{job="flotilla",instance="n1",peer="n2"}', values: '1x200'}
      - {series: 'flotilla_peer_link_up{job="flotilla",instance="n3",peer="n2"}', values: '0x200'}
      - {series: 'flotilla_peer_link_up{job="flotilla",instance="n1",peer="removed"}', values: '0x50 stale'}
      - {series: 'flotilla_raft_replicas{job="flotilla",instance="n1",group="2"}', values: '3x200'}
      - {series: 'flotilla_raft_replicas{job="flotilla-lab",instance="alone",group="2"}', values: '1x200'}
      - {series: 'flotilla_ready{job="flotilla-lab",instance="alone"}', values: '1x200'}
      - {series: 'flotilla_raft_failure_tolerance{job="flotilla-lab",instance="alone",group="2"}', values: '0x200'}
      - {series: 'flotilla_raft_leader_changes_total{job="flotilla",instance="n1",group="3"}', values: '0+0.1x200'}
      - {series: 'flotilla_raft_failovers_total{job="flotilla",instance="n1",group="3"}', values: '0x60 1x140'}
      - {series: 'flotilla_disk_fsync_duration_seconds_bucket{job="flotilla",instance="n1",store="log",le="0.1"}', values: '0+1000x200'}
      - {series: 'flotilla_disk_fsync_duration_seconds_bucket{job="flotilla",instance="n1",store="log",le="0.5"}', values: '0+1001x200'}
      - {series: 'flotilla_disk_fsync_duration_seconds_bucket{job="flotilla",instance="n1",store="log",le="+Inf"}', values: '0+1001x200'}
      - {series: 'flotilla_lease_lost_total{job="flotilla",instance="n1"}', values: '0x20 1x180'}
      - {series: 'flotilla_messages_dropped_total{job="flotilla",instance="n1",reason="expired"}', values: '0+10x200'}
      - {series: 'flotilla_messages_dropped_total{job="flotilla",instance="n1",reason="inbox_full"}', values: '7x200'}
      - {series: 'flotilla_publish_refused_total{job="flotilla",instance="n1",reason="disk_low"}', values: '3x200'}
      - {series: 'flotilla_disk_free_bytes{job="flotilla",instance="n1"}', values: '1000000000-100000x200'}
      - {series: 'flotilla_alarm_active{job="flotilla",instance="n1",name="disk_low"}', values: '0x200'}
      - {series: 'flotilla_route_feed_lag_seconds{job="flotilla",instance="n1",shard="1"}', values: '0x200'}
      - {series: 'flotilla_tls_certificate_not_after_timestamp_seconds{job="flotilla",instance="n1",listener="mqtts"}', values: '9000000000x200'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS)
        eval_time: 105m
        exp_samples: []
  - name: one of three nodes is gone, and all its series with it
    interval: 1m
    input_series:
      - {series: 'up{job="flotilla",instance="n1"}', values: '1x60'}
      - {series: 'up{job="flotilla",instance="n2"}', values: '1x60'}
      - {series: 'up{job="flotilla",instance="n3"}', values: '1x20 0x40'}
      - {series: 'flotilla_ready{job="flotilla",instance="n1"}', values: '1x60'}
      - {series: 'flotilla_ready{job="flotilla",instance="n2"}', values: '1x60'}
      - {series: 'flotilla_ready{job="flotilla",instance="n3"}', values: '1x20 stale'}
      - {series: 'flotilla_raft_failure_tolerance{job="flotilla",instance="n1",group="1"}', values: '1x20 0x40'}
      - {series: 'flotilla_raft_failure_tolerance{job="flotilla",instance="n2",group="2"}', values: '1x20 0x40'}
      - {series: 'flotilla_raft_failure_tolerance{job="flotilla",instance="n3",group="3"}', values: '1x20 stale'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="FlotillaNoFailureTolerance"}', value: 2}
          - {labels: '{alertname="FlotillaNodeDown"}', value: 1}
  - name: service discovery drops the target of a deleted pod
    interval: 1m
    input_series:
      - {series: 'up{job="flotilla",instance="p0"}', values: '1x60'}
      - {series: 'up{job="flotilla",instance="p1"}', values: '1x60'}
      - {series: 'up{job="flotilla",instance="p2"}', values: '1x20 stale'}
      - {series: 'flotilla_peer_link_up{job="flotilla",instance="p0",peer="p2"}', values: '1x20 0x40'}
      - {series: 'flotilla_peer_link_up{job="flotilla",instance="p1",peer="p2"}', values: '1x20 0x40'}
      - {series: 'flotilla_raft_replicas{job="flotilla",instance="p0",group="1"}', values: '3x60'}
      - {series: 'flotilla_raft_failure_tolerance{job="flotilla",instance="p0",group="1"}', values: '1x20 0x40'}
    promql_expr_test:
      - expr: count by (alertname, peer) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="FlotillaNoFailureTolerance"}', value: 1}
          - {labels: '{alertname="FlotillaPeerUnreachable",peer="p2"}', value: 1}
  - name: the link between two nodes is down
    interval: 1m
    input_series:
      - {series: 'up{job="flotilla",instance="p0"}', values: '1x60'}
      - {series: 'flotilla_fitness_fault{job="flotilla",instance="p0",cause="link_down"}', values: '0x60'}
      - {series: 'flotilla_fitness_fault{job="flotilla",instance="p1",cause="link_down"}', values: '0x20 1x40'}
      - {series: 'flotilla_fitness_level{job="flotilla",instance="p1"}', values: '0x60'}
      - {series: 'flotilla_fitness_level{job="flotilla",instance="p2"}', values: '0x20 3x40'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="FlotillaPartialFailure",instance="p1"}', value: 1}
          - {labels: '{alertname="FlotillaOutOfService",instance="p2"}', value: 1}
  - name: two ephemeral gateways of a single node are gone
    interval: 1m
    input_series:
      - {series: 'up{job="flotilla",instance="p0"}', values: '1x60'}
      - {series: 'up{job="flotilla",instance="g0",ephemeral="true"}', values: '1x20 0x40'}
      - {series: 'up{job="flotilla",instance="g1",ephemeral="true"}', values: '1x20 0x40'}
      - {series: 'flotilla_peer_link_up{job="flotilla",instance="p0",peer="edge~0123456789ab"}', values: '1x20 0x40'}
      - {series: 'flotilla_raft_replicas{job="flotilla",instance="p0",group="1"}', values: '1x60'}
      - {series: 'flotilla_raft_failure_tolerance{job="flotilla",instance="p0",group="1"}', values: '0x60'}
    promql_expr_test:
      - expr: ALERTS
        eval_time: 30m
        exp_samples: []
  - name: all pods of one of two clusters are gone
    interval: 1m
    input_series:
      - {series: 'up{job="flotilla",instance="p0"}', values: '1x20 stale'}
      - {series: 'up{job="flotilla-lab",instance="alone"}', values: '1x60'}
    alert_rule_test:
      - alertname: FlotillaNoTargets
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: flotilla, severity: critical}
            exp_annotations:
              summary: Prometheus finds no node of flotilla
              description: All pods are gone or Pending, or service discovery no longer selects them. No other alert can fire meanwhile.
  - name: service discovery has never found a node
    interval: 1m
    input_series:
      - {series: 'up{job="node",instance="other"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="FlotillaNoTargets"}', value: 1}
  - name: a job with another name scrapes the nodes
    interval: 1m
    input_series:
      - {series: 'up{job="kubernetes-pods",instance="p0"}', values: '1x60'}
      - {series: 'flotilla_ready{job="kubernetes-pods",instance="p0"}', values: '1x60'}
    promql_expr_test:
      - expr: ALERTS
        eval_time: 30m
        exp_samples: []
  - name: one node freezes again and again, and another has paused once
    interval: 1m
    input_series:
      - {series: 'up{job="flotilla",instance="n1"}', values: '1x60'}
      - {series: 'flotilla_routing_paused_seconds_total{job="flotilla",instance="n1"}', values: '0+5x60'}
      - {series: 'flotilla_routing_paused_seconds_total{job="flotilla",instance="n2"}', values: '0x26 50x30'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="FlotillaPublishesPaused",instance="n1"}', value: 1}
  - name: a ready node is at its connection limit
    interval: 1m
    input_series:
      - {series: 'up{job="flotilla",instance="n1"}', values: '1x60'}
      - {series: 'flotilla_gateway_utilization{job="flotilla",instance="n1"}', values: '1x60'}
      - {series: 'flotilla_gateway_utilization{job="flotilla",instance="n2"}', values: '0.8x60'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="FlotillaGatewaySaturated",instance="n1"}', value: 1}
  - name: a lagging shared subscription fires one alert, which survives a leader change and ends with the subscription
    interval: 1m
    input_series:
      - {series: 'up{job="flotilla",instance="n1"}', values: '1x60'}
      - {series: 'flotilla_share_oldest_message_age_seconds{job="flotilla",instance="n1",tenant="default",share="stuck",partition="0"}', values: '400+60x10 stale'}
      - {series: 'flotilla_share_oldest_message_age_seconds{job="flotilla",instance="n1",tenant="default",share="stuck",partition="1"}', values: '400+60x10 stale'}
      - {series: 'flotilla_share_oldest_message_age_seconds{job="flotilla",instance="n2",tenant="default",share="stuck",partition="0"}', values: '_x12 1120+60x8 stale'}
      - {series: 'flotilla_share_oldest_message_age_seconds{job="flotilla",instance="n1",tenant="default",share="busy",partition="0"}', values: '2x60'}
      - {series: 'flotilla_share_oldest_message_age_seconds{job="flotilla",instance="n1",tenant="default",share="spike",partition="0"}', values: '0x5 400 0x50'}
    promql_expr_test:
      - expr: count by (alertname, share, client_id, reason) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: []
      - expr: count by (alertname, share, client_id, reason) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="FlotillaShareLagging",share="stuck"}', value: 1}
      - expr: count by (alertname, share, client_id, reason) (ALERTS{alertstate="firing"})
        eval_time: 13m
        exp_samples:
          - {labels: '{alertname="FlotillaShareLagging",share="stuck"}', value: 1}
      - expr: count by (alertname, share, client_id, reason) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: []
  - name: a session queue must be both old and large
    interval: 1m
    input_series:
      - {series: 'up{job="flotilla",instance="n1"}', values: '1x60'}
      - {series: 'flotilla_session_oldest_message_age_seconds{job="flotilla",instance="n1",tenant="default",client_id="backend",state="offline"}', values: '900x60'}
      - {series: 'flotilla_session_backlog_messages{job="flotilla",instance="n1",tenant="default",client_id="backend",state="offline"}', values: '5000x60'}
      - {series: 'flotilla_session_oldest_message_age_seconds{job="flotilla",instance="n1",tenant="default",client_id="sleeper",state="offline"}', values: '9000x60'}
      - {series: 'flotilla_session_backlog_messages{job="flotilla",instance="n1",tenant="default",client_id="sleeper",state="offline"}', values: '3x60'}
      - {series: 'flotilla_session_oldest_message_age_seconds{job="flotilla",instance="n1",tenant="default",client_id="busy",state="connected"}', values: '4x60'}
      - {series: 'flotilla_session_backlog_messages{job="flotilla",instance="n1",tenant="default",client_id="busy",state="connected"}', values: '5000x60'}
    promql_expr_test:
      - expr: count by (alertname, share, client_id, reason) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="FlotillaSessionLagging",client_id="backend"}', value: 1}
  - name: consumers are slow briefly, and later stuck on two nodes
    interval: 1m
    input_series:
      - {series: 'up{job="flotilla",instance="n1"}', values: '1x60'}
      - {series: 'flotilla_slow_consumers{job="flotilla",instance="n1"}', values: '1x2 0x10 6x40'}
      - {series: 'flotilla_slow_consumers{job="flotilla",instance="n2"}', values: '0x13 5x40'}
    promql_expr_test:
      - expr: count by (alertname, share, client_id, reason) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname, share, client_id, reason) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
      - expr: count by (alertname, share, client_id, reason) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="FlotillaSlowConsumers"}', value: 1}
  - name: omitted sessions are normal, but omitted shared subscriptions with messages are not
    interval: 1m
    input_series:
      - {series: 'up{job="flotilla",instance="n1"}', values: '1x60'}
      - {series: 'flotilla_backlog_omitted_messages{job="flotilla",instance="n1",kind="session"}', values: '500x60'}
      - {series: 'flotilla_backlog_omitted_messages{job="flotilla",instance="n1",kind="share"}', values: '0x20 7x40'}
    promql_expr_test:
      - expr: count by (alertname, share, client_id, reason) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
      - expr: count by (alertname, share, client_id, reason) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="FlotillaShareLagIncomplete"}', value: 1}
  - name: only a lasting and unintended loss of records or spans fires
    interval: 1m
    input_series:
      - {series: 'up{job="flotilla",instance="n1"}', values: '1x60'}
      - {series: 'flotilla_journal_records_dropped_total{job="flotilla",instance="n1",reason="disk_full"}', values: '0+5x60'}
      - {series: 'flotilla_journal_records_dropped_total{job="flotilla",instance="n1",reason="overload"}', values: '0x27 900x30'}
      - {series: 'flotilla_otel_spans_dropped_total{job="flotilla",instance="n1",reason="export_failed"}', values: '0+5x60'}
      - {series: 'flotilla_otel_spans_dropped_total{job="flotilla",instance="n1",reason="rate_limit"}', values: '0+5x60'}
    promql_expr_test:
      - expr: count by (alertname, share, client_id, reason) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="FlotillaJournalLosesRecords",reason="disk_full"}', value: 1}
          - {labels: '{alertname="FlotillaSpansLost",reason="export_failed"}', value: 1}
  - name: a reader at risk alerts across a change of leader, and one that catches up does not
    interval: 30s
    input_series:
      - {series: 'up{job="flotilla",instance="n1"}', values: '1x24'}
      - {series: 'flotilla_stream_readers_at_risk{job="flotilla",instance="n1",tenant="default",stream="a"}', values: '1x20 stale'}
      - {series: 'flotilla_stream_readers_at_risk{job="flotilla",instance="n2",tenant="default",stream="a"}', values: '_x22 1 1 1'}
      - {series: 'flotilla_stream_readers_at_risk{job="flotilla",instance="n1",tenant="default",stream="b"}', values: '0x21 1 1 0'}
      - {series: 'flotilla_stream_readers_unknown{job="flotilla",instance="n1",tenant="default",stream="c"}', values: '2x24'}
    promql_expr_test:
      - expr: count by (alertname, stream) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="FlotillaStreamReaderAtRisk",stream="a"}', value: 1}
          - {labels: '{alertname="FlotillaStreamLagUnknown",stream="c"}', value: 1}
  - name: dead letters fire across a change of leader, count once, and resolve after a retry
    interval: 1m
    input_series:
      - {series: 'flotilla_share_dead_letters{job="flotilla",instance="n1",tenant="t",share="bad",partition="0"}', values: '2x4 stale'}
      - {series: 'flotilla_share_dead_letters{job="flotilla",instance="n2",tenant="t",share="bad",partition="0"}', values: '_x6 2x3 0x10'}
      - {series: 'flotilla_share_dead_letters{job="flotilla",instance="n3",tenant="t",share="bad",partition="1"}', values: '1x9 0x10'}
      - {series: 'flotilla_share_dead_letters{job="flotilla",instance="n3",tenant="t",share="good",partition="0"}', values: '0x20'}
      - {series: 'flotilla_backlog_omitted_dead_letters{job="flotilla",instance="n3"}', values: '0x12 1x7'}
    alert_rule_test:
      - alertname: FlotillaDeadLetters
        eval_time: 5m
        exp_alerts: &dead
          - exp_labels: {severity: warning, job: flotilla, tenant: t, share: bad}
            exp_annotations:
              summary: "Dead letters of bad in tenant t: 3"
              description: "These jobs do not run until you retry them. flotilla share messages NAME --dead shows the reasons."
              runbook_url: https://github.com/flotilla-mqtt/flotilla/blob/main/docs/troubleshooting.md#a-queue-has-dead-letters
      - {alertname: FlotillaDeadLetters, eval_time: 6m, exp_alerts: *dead}
      - {alertname: FlotillaDeadLettersOmitted, eval_time: 6m}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname=~"FlotillaDead.*",alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="FlotillaDeadLettersOmitted"}', value: 1}
  - name: one under-replicated audit entry fires
    interval: 1m
    input_series:
      - {series: 'up{job="flotilla",instance="n1"}', values: '1x20'}
      - {series: 'flotilla_audit_failures_total{job="flotilla",instance="n1",reason="refused"}', values: '0x20'}
      - {series: 'flotilla_audit_failures_total{job="flotilla",instance="n1",reason="under_replicated"}', values: '0x5 1x15'}
    promql_expr_test:
      - expr: count by (alertname, reason) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="FlotillaAuditFailing",reason="under_replicated"}', value: 1}
  - name: a lasting overload alerts, and a reconnecting fleet does not
    interval: 1m
    input_series:
      - {series: 'flotilla_overloaded{job="flotilla",instance="n1"}', values: '1x10'}
      - {series: 'flotilla_overloaded{job="flotilla",instance="n2"}', values: '0x6 1 1 0 0'}
      - {series: 'flotilla_admission_waiting_clients{job="flotilla",instance="n1",class="connect"}', values: '800x10'}
      - {series: 'flotilla_admission_waiting_clients{job="flotilla",instance="n1",class="publish"}', values: '50x10'}
      - {series: 'flotilla_admission_delay_seconds{job="flotilla",instance="n1",cause="cpu"}', values: '0.01x10'}
      - {series: 'flotilla_admission_delay_seconds{job="flotilla",instance="n1",cause="commit"}', values: '0.1x10'}
    alert_rule_test:
      - alertname: FlotillaOverloaded
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla, instance: n1}
            exp_annotations:
              summary: n1 is overloaded
              description: "850 clients are waiting. Work queues longest for: commit. Run flotilla alarm ls for details."
              runbook_url: https://github.com/flotilla-mqtt/flotilla/blob/main/docs/scale.md#recognize-overload
  - name: a site that stays away alerts, and a restart does not
    interval: 1m
    input_series:
      - {series: 'flotilla_sites_unprotected{job="flotilla",instance="n1"}', values: '1x10'}
      - {series: 'flotilla_sites_unprotected{job="flotilla",instance="n2"}', values: '0x10'}
      - {series: 'flotilla_sites_unprotected{job="flotilla-2",instance="n1"}', values: '0x8 1 1'}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertstate="firing",alertname="FlotillaSitesUnprotected"})
        eval_time: 10m
        exp_samples:
          - {labels: '{job="flotilla"}', value: 1}

  - name: only a cluster without any node is down
    interval: 1m
    input_series:
      - {series: 'up{job="flotilla-a",instance="n1"}', values: '0x5'}
      - {series: 'up{job="flotilla-a",instance="n2"}', values: '0x5'}
      - {series: 'up{job="flotilla-b",instance="n1"}', values: '0x5'}
      - {series: 'up{job="flotilla-b",instance="n2"}', values: '1x5'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing", severity="critical"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="FlotillaClusterDown", job="flotilla-a"}', value: 1}

  - name: lasting failures that clients notice fire, and wrong passwords, denials and bursts do not
    interval: 1m
    input_series:
      - {series: 'up{job="flotilla",instance="n1"}', values: '1x30'}
      - {series: 'flotilla_publish_received_total{job="flotilla",instance="n1",qos="1"}', values: '0+100x30'}
      - {series: 'flotilla_publish_refused_total{job="flotilla",instance="n1",reason="disk_low"}', values: '0+40x30'}
      - {series: 'flotilla_publish_refused_total{job="flotilla",instance="n1",reason="inbox_full"}', values: '0+1x30'}
      - {series: 'flotilla_publish_refused_total{job="flotilla",instance="n1",reason="denied"}', values: '0+50x30'}
      - {series: 'flotilla_publish_refused_total{job="flotilla",instance="n1",reason="no_leader"}', values: '0x18 100x12'}
      - {series: 'flotilla_connect_rejected_total{job="flotilla",instance="n1",reason="auth"}', values: '0+500x30'}
      - {series: 'flotilla_connect_rejected_total{job="flotilla",instance="n1",reason="limit"}', values: '0+5x30'}
      - {series: 'flotilla_connect_rejected_total{job="flotilla",instance="n1",reason="overloaded"}', values: '0x15 500 900x14'}
      - {series: 'flotilla_connect_rejected_total{job="flotilla",instance="n2",reason="unavailable"}', values: '0+5x30'}
      - {series: 'flotilla_node_state{job="flotilla",instance="n2",state="drained"}', values: '1x30'}
      - {series: 'flotilla_alarm_active{job="flotilla",instance="n1",name="login_service_failing"}', values: '1x30'}
      - {series: 'flotilla_alarm_active{job="flotilla",instance="n2",name="login_service_failing"}', values: '1x30'}
      - {series: 'flotilla_alarm_active{job="flotilla",instance="n1",name="authorizer_failing"}', values: '0x18 1 1 0x10'}
      - {series: 'flotilla_alarm_active{job="flotilla",instance="n1",name="crl_expired"}', values: '1x30'}
      - {series: 'flotilla_alarm_active{job="flotilla",instance="n1",name="overloaded"}', values: '1x30'}
    promql_expr_test:
      - expr: count by (alertname, reason, name) (ALERTS{alertstate="firing", alertname!="FlotillaPublishesRefused"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="FlotillaAlarm", name="crl_expired"}', value: 1}
          - {labels: '{alertname="FlotillaAuthServiceFailing", name="login_service_failing"}', value: 1}
          - {labels: '{alertname="FlotillaCertificateExpired", name="crl_expired"}', value: 1}
          - {labels: '{alertname="FlotillaConnectsRefused", reason="limit"}', value: 1}
          - {labels: '{alertname="FlotillaPublishesFailing", reason="disk_low"}', value: 1}

  - name: publishers that keep waiting for disk space fire although they reconnect, and a short wait does not
    interval: 30s
    input_series:
      - {series: 'up{job="flotilla",instance="n1"}', values: '1x20'}
      - {series: 'flotilla_publishers_waiting_for_disk{job="flotilla",instance="n1"}', values: '0x10 1 1 1 0 1 1 1 0 1 1'}
      - {series: 'flotilla_publishers_waiting_for_disk{job="flotilla-brief",instance="m1"}', values: '0x16 5 5 5 0'}
    promql_expr_test:
      - expr: count by (alertname, job, severity) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="FlotillaPublishersWaitForDisk", job="flotilla", severity="critical"}', value: 1}

  - name: a listener that accepts nobody fires, and a port scan does not
    interval: 30s
    input_series:
      - {series: 'up{job="flotilla",instance="n1"}', values: '1x30'}
      - {series: 'flotilla_listener_rejected_total{job="flotilla",instance="n1",listener="mqtt",reason="accept"}', values: '0+30x30'}
      - {series: 'flotilla_listener_rejected_total{job="flotilla",instance="n1",listener="lost",reason="tls"}', values: '0+5x30'}
      - {series: 'flotilla_listener_rejected_total{job="flotilla",instance="n1",listener="busy",reason="tls"}', values: '0+5x30'}
      - {series: 'flotilla_listener_rejected_total{job="flotilla",instance="n1",listener="idle",reason="tls"}', values: '0+5x30'}
      - {series: 'flotilla_connections{job="flotilla",instance="n1",listener="lost",transport="tls"}', values: '9x5 0x25'}
      - {series: 'flotilla_connections{job="flotilla",instance="n1",listener="busy",transport="tls"}', values: '9x30'}
      - {series: 'flotilla_connections{job="flotilla",instance="n1",listener="idle",transport="tls"}', values: '0x30'}
    promql_expr_test:
      - expr: count by (alertname, listener) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="FlotillaCannotAccept", listener="mqtt"}', value: 1}
          - {labels: '{alertname="FlotillaHandshakesFailing", listener="lost"}', value: 1}

# promtool test rules alerts_test.yml
rule_files: [alerts.yml, recording.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    name: a healthy cluster is quiet
    input_series:
      - {series: 'flotilla_cluster_offline_partitions{job="f", instance="a"}', values: '0x30'}
      - {series: 'flotilla_controller_known{job="f", instance="a"}', values: '1x30'}
      - {series: 'flotilla_controller_known{job="f", instance="b"}', values: '0x30'} # it has just started, or is cut off
      - {series: 'flotilla_cluster_brokers{job="f", instance="a", state="away"}', values: '0x30'}
      - {series: 'flotilla_under_replicated_partitions{job="f", instance="a"}', values: '0x4 3x5 0x20'} # a restart
      - {series: 'flotilla_disk_full{job="f", instance="a"}', values: '0x30'}
      - {series: 'flotilla_disk_free_bytes{job="f", instance="a"}', values: '1000000000x30'}
      - {series: 'flotilla_disk_reserve_bytes{job="f", instance="a"}', values: '134217728x30'}
      - {series: 'flotilla_damaged_replicas{job="f", instance="a"}', values: '0x30'}
      - {series: 'flotilla_damage_detected_total{job="f", instance="a", found_by="scrub"}', values: '2x30'}
      - {series: 'flotilla_divergence_alarms_total{job="f", instance="a"}', values: '0x30'}
      - {series: 'flotilla_recovered_panics_total{job="f", instance="a", task="kafka"}', values: '0x30'}
      - {series: 'flotilla_suspended_tasks{job="f", instance="a"}', values: '0x30'}
      - {series: 'flotilla_consumergroup_lag_seconds{job="f", instance="a", consumergroup="billing", topic="orders"}', values: '20x30'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 25m, exp_samples: []}
  - interval: 1m
    name: everything is wrong
    input_series:
      - {series: 'flotilla_cluster_offline_partitions{job="f", instance="a"}', values: '4x30'}
      - {series: 'flotilla_controller_known{job="f", instance="a"}', values: '0x30'}
      - {series: 'flotilla_cluster_brokers{job="f", instance="a", state="away"}', values: '1x30'}
      - {series: 'flotilla_under_replicated_partitions{job="f", instance="a"}', values: '3x30'}
      - {series: 'flotilla_disk_full{job="f", instance="a"}', values: '0x30'}
      - {series: 'flotilla_disk_free_bytes{job="f", instance="a"}', values: '100000000x30'}
      - {series: 'flotilla_disk_reserve_bytes{job="f", instance="a"}', values: '134217728x30'}
      - {series: 'flotilla_damage_detected_total{job="f", instance="a", found_by="scrub"}', values: '0x10 1x20'}
      - {series: 'flotilla_divergence_alarms_total{job="f", instance="a"}', values: '0x10 1x20'}
      - {series: 'flotilla_recovered_panics_total{job="f", instance="a", task="kafka"}', values: '0x10 1x20'}
      - {series: 'flotilla_suspended_tasks{job="f", instance="a"}', values: '0x10 1x20'}
      - {series: 'flotilla_log_sync_duration_seconds_bucket{job="f", instance="a", le="0.5"}', values: '0+90x30'}
      - {series: 'flotilla_log_sync_duration_seconds_bucket{job="f", instance="a", le="1"}', values: '0+100x30'}
      - {series: 'flotilla_log_sync_duration_seconds_bucket{job="f", instance="a", le="+Inf"}', values: '0+100x30'}
      - {series: 'flotilla_consumergroup_lag_seconds{job="f", instance="a", consumergroup="billing", topic="orders"}', values: '900x30'}
    promql_expr_test:
      - expr: 'count(count by (alertname) (ALERTS{alertstate="firing"}))'
        eval_time: 25m
        exp_samples: [{labels: '{}', value: 11}]
    alert_rule_test:
      - eval_time: 25m
        alertname: FlotillaGroupBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: f, consumergroup: billing, topic: orders}
            exp_annotations:
              summary: "group billing is 15m 0s behind in topic orders"
              runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillagroupbehind
  - interval: 1m
    name: a quorum is lost for longer than a restart takes
    input_series:
      - {series: 'flotilla_cluster_lost_quorums{job="f", instance="a", of="metadata"}', values: '1x10'}
      - {series: 'flotilla_cluster_lost_quorums{job="f", instance="a", of="partitions"}', values: '0x7 4x3'}
    alert_rule_test:
      - eval_time: 10m
        alertname: FlotillaQuorumLost
        exp_alerts:
          - exp_labels: {severity: critical, job: f, of: metadata}
            exp_annotations:
              summary: "the quorum of the metadata is lost: start the missing brokers, or recover the cluster"
              runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillaquorumlost
  - interval: 1m
    name: brokers are sick
    input_series:
      - {series: 'flotilla_cluster_fault_seconds{job="f", instance="a", fault="hung_disk", broker="2"}', values: '30'}
      - {series: 'flotilla_cluster_fault_seconds{job="f", instance="b", fault="hung_disk", broker="2"}', values: '29'}
      - {series: 'flotilla_cluster_fault_seconds{job="f", instance="a", fault="failed_link", broker="1", peer="3"}', values: '45'}
      - {series: 'flotilla_cluster_fault_seconds{job="f", instance="a", fault="manual", broker="4"}', values: '600'}
    alert_rule_test:
      - eval_time: 0m
        alertname: FlotillaBrokerSick
        exp_alerts:
          - exp_labels: {severity: warning, job: f, fault: hung_disk, broker: "2"}
            exp_annotations:
              summary: "the disk of broker 2 has not finished a sync for 30s"
              runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillabrokersick
          - exp_labels: {severity: warning, job: f, fault: failed_link, broker: "1", peer: "3"}
            exp_annotations:
              summary: "brokers 1 and 3 have not reached each other for 45s"
              runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillabrokersick
  - interval: 1h
    name: the background check does not get through
    input_series:
      - {series: 'flotilla_scrub_pending_since_timestamp_seconds{job="f", instance="a"}', values: '3600x200'}
      - {series: 'flotilla_scrub_pending_since_timestamp_seconds{job="f", instance="recent"}', values: '3600x100 360000x100'}
      - {series: 'flotilla_scrub_pending_since_timestamp_seconds{job="f", instance="off"}', values: '0x200'}
    promql_expr_test:
      - expr: 'count by (instance) (ALERTS{alertname="FlotillaCheckLate"})'
        eval_time: 192h
        exp_samples: [{labels: '{instance="a"}', value: 1}]
  - interval: 1m
    name: what is recorded
    input_series:
      - {series: 'flotilla_topic_acknowledged_bytes_total{job="f", instance="a", topic="orders"}', values: '0+6000x10'}
      - {series: 'flotilla_topic_acknowledged_bytes_total{job="f", instance="b", topic="orders"}', values: '0+12000x10'}
      - {series: 'flotilla_append_duration_seconds_bucket{job="f", instance="a", le="0.01"}', values: '0+100x10'}
      - {series: 'flotilla_append_duration_seconds_bucket{job="f", instance="a", le="+Inf"}', values: '0+100x10'}
      - {series: 'flotilla_consumergroup_lag_seconds{job="f", instance="a", consumergroup="billing", topic="orders"}', values: '7x10'}
    promql_expr_test:
      - expr: job_topic:flotilla_produced_bytes:rate5m
        eval_time: 10m
        exp_samples: [{labels: 'job_topic:flotilla_produced_bytes:rate5m{job="f", topic="orders"}', value: 300}]
      - expr: job:flotilla_append_duration_seconds:p99_5m < 0.011
        eval_time: 10m
        exp_samples: [{labels: 'job:flotilla_append_duration_seconds:p99_5m{job="f"}', value: 0.0099}]
      - expr: job_consumergroup_topic:flotilla_consumergroup_lag_seconds:max
        eval_time: 10m
        exp_samples:
          - labels: 'job_consumergroup_topic:flotilla_consumergroup_lag_seconds:max{job="f", consumergroup="billing", topic="orders"}'
            value: 7
  - interval: 1m
    name: the object store
    input_series:
      - {series: 'flotilla_tiered_backlog_bytes{job="ok", instance="a"}', values: '1000x60'}
      - {series: 'flotilla_object_store_failing{job="ok", instance="a"}', values: '0x60'}
      - {series: 'flotilla_backup_last_timestamp_seconds{job="ok", instance="a"}', values: '0+60x60'}
      - {series: 'flotilla_backup_interval_seconds{job="ok", instance="a"}', values: '600x60'}
      - {series: 'flotilla_tiered_backlog_bytes{job="down", instance="a"}', values: '1000x60'}
      - {series: 'flotilla_object_store_failing{job="down", instance="a"}', values: '1x60'}
      - {series: 'flotilla_backup_last_timestamp_seconds{job="down", instance="a"}', values: '60x60'}
      - {series: 'flotilla_backup_interval_seconds{job="down", instance="a"}', values: '600x60'}
      - {series: 'flotilla_object_store_fenced{job="copy", instance="a"}', values: '1x60'}
      - {series: 'flotilla_object_store_failing{job="copy", instance="a"}', values: '1x60'}
      - {series: 'flotilla_backup_last_timestamp_seconds{job="copy", instance="a"}', values: '0x60'}
      - {series: 'flotilla_backup_interval_seconds{job="copy", instance="a"}', values: '0x60'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="FlotillaUploadBacklog", job="down"}', value: 1}
          - {labels: '{alertname="FlotillaObjectStoreFailing", job="down"}', value: 1}
          - {labels: '{alertname="FlotillaObjectStoreFenced", job="copy"}', value: 1}
          - {labels: '{alertname="FlotillaBackupTooOld", job="down"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'flotilla_mirror_lag_seconds{job="j", mirror="ok"}', values: '1x20'}
      - {series: 'flotilla_mirror_stopped_partitions{job="j", mirror="ok"}', values: '0x20'}
      - {series: 'flotilla_mirror_lag_seconds{job="j", mirror="slow"}', values: '0+60x20'}
      - {series: 'flotilla_mirror_sync_failing{job="j", mirror="stale"}', values: '1x20'}
      - {series: 'flotilla_mirror_stopped_partitions{job="j", mirror="cut", reason="truncated"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname, mirror, reason) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="FlotillaMirrorLagging", mirror="slow"}', value: 1}
          - {labels: '{alertname="FlotillaMirrorStopped", mirror="cut", reason="truncated"}', value: 1}
          - {labels: '{alertname="FlotillaMirrorSyncFailing", mirror="stale"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'flotilla_stored_state_refusals_total{job="j", kind="groups"}', values: '0+1x20'}
      - {series: 'flotilla_stored_state_refusals_total{job="j", kind="transactions"}', values: '7x20'}
    promql_expr_test:
      - expr: count by (alertname, kind) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="FlotillaStoredStateFull", kind="groups"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'flotilla_mqtt_budget_used_ratio{job="j", budget="sessions"}', values: '0.95x20'}
      - {series: 'flotilla_mqtt_budget_used_ratio{job="j", budget="retained"}', values: '0.5x20'}
      - {series: 'flotilla_tenant_mqtt_budget_used_ratio{job="j", budget="retained", tenant="acme"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname, budget, tenant) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="FlotillaMQTTBudgetFilling", budget="sessions"}', value: 1}
          - {labels: '{alertname="FlotillaMQTTBudgetFilling", budget="retained", tenant="acme"}', value: 1}
  - interval: 1m
    name: backlogs that are old, grow, or hold dead letters
    input_series:
      - {series: 'flotilla_reader_backlog_messages{job="j", instance="a", topic="steady", kind="queue", reader="r"}', values: '50000x45'}
      - {series: 'flotilla_reader_backlog_age_seconds{job="j", instance="a", topic="steady", kind="queue", reader="r"}', values: '30x45'}
      - {series: 'flotilla_reader_backlog_messages{job="j", instance="a", topic="burst", kind="queue", reader="r"}', values: '0x10 90000-2000x34'}
      - {series: 'flotilla_reader_backlog_age_seconds{job="j", instance="a", topic="stuck", kind="subscription", reader="r"}', values: '3600+60x45'}
      - {series: 'flotilla_reader_backlog_messages{job="j", instance="a", topic="moved", kind="queue", reader="r"}', values: '0+500x20 stale'}
      - {series: 'flotilla_reader_backlog_messages{job="j", instance="b", topic="moved", kind="queue", reader="r"}', values: '_x21 10500+500x24'}
      - {series: 'flotilla_reader_backlog_messages{job="j", instance="a", topic="dead", kind="dead-letter-queue", reader="r"}', values: '0+500x45'}
      - {series: 'flotilla_reader_backlog_age_seconds{job="j", instance="a", topic="dead", kind="dead-letter-queue", reader="r"}', values: '9000x45'}
      - {series: 'flotilla_reader_backlog_messages{job="j", instance="a", topic="clean", kind="dead-letter-queue", reader="r"}', values: '0x45'}
    promql_expr_test:
      - expr: count by (alertname, topic) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="FlotillaBacklogOld", topic="stuck"}', value: 1}
          - {labels: '{alertname="FlotillaBacklogGrowing", topic="moved"}', value: 1}
          - {labels: '{alertname="FlotillaDeadLetters", topic="dead"}', value: 1}
  - interval: 1m
    name: tables that wait for their next commit are quiet
    input_series:
      - {series: 'flotilla_table_state{job="j", instance="a", topic="minutely", state="running"}', values: '1x130'}
      - {series: 'flotilla_table_commit_interval_seconds{job="j", instance="a", topic="minutely"}', values: '60x130'}
      - {series: 'flotilla_table_caught_up_timestamp_seconds{job="j", instance="a", topic="minutely"}', values: '0+60x130'}
      - {series: 'flotilla_table_lag_records{job="j", instance="a", topic="minutely"}', values: '60000+6000x130'}
      - {series: 'flotilla_reader_backlog_messages{job="j", instance="a", topic="minutely", kind="iceberg-table", reader="minutely"}', values: '60000+6000x130'}
      - {series: 'flotilla_reader_backlog_age_seconds{job="j", instance="a", topic="minutely", kind="iceberg-table", reader="minutely"}', values: '59x130'}
      - {series: 'flotilla_table_state{job="j", instance="a", topic="daily", state="running"}', values: '1x130'}
      - {series: 'flotilla_table_commit_interval_seconds{job="j", instance="a", topic="daily"}', values: '86400x130'}
      - {series: 'flotilla_table_caught_up_timestamp_seconds{job="j", instance="a", topic="daily"}', values: '0x130'}
      - {series: 'flotilla_table_lag_records{job="j", instance="a", topic="daily"}', values: '0+60000x130'}
      - {series: 'flotilla_reader_backlog_messages{job="j", instance="a", topic="daily", kind="iceberg-table", reader="daily"}', values: '0+60000x130'}
      - {series: 'flotilla_reader_backlog_age_seconds{job="j", instance="a", topic="daily", kind="iceberg-table", reader="daily"}', values: '0+60x130'}
      - {series: 'flotilla_table_state{job="j", instance="a", topic="idle", state="retrying"}', values: '1x130'}
      - {series: 'flotilla_table_commit_interval_seconds{job="j", instance="a", topic="idle"}', values: '60x130'}
      - {series: 'flotilla_table_caught_up_timestamp_seconds{job="j", instance="a", topic="idle"}', values: '0x130'}
      - {series: 'flotilla_table_lag_records{job="j", instance="a", topic="idle"}', values: '0x130'}
      - {series: 'flotilla_table_state{job="j", instance="a", topic="mirrored", state="waiting"}', values: '1x130'}
      - {series: 'flotilla_table_backlog_bytes{job="j", instance="a", topic="mirrored"}', values: '0x130'}
      - {series: 'flotilla_table_backlog_bytes{job="j", instance="a", topic="minutely"}', values: '9000x130'}
      - {series: 'flotilla_table_backlog_bytes{job="j", instance="b", topic="daily"}', values: '0+9000x130'}
      - {series: 'flotilla_reader_backlog_messages{job="j", instance="a", topic="mirrored", kind="iceberg-table", reader="mirrored"}', values: '0+60000x130'}
      - {series: 'flotilla_reader_backlog_age_seconds{job="j", instance="a", topic="mirrored", kind="iceberg-table", reader="mirrored"}', values: '0+60x130'}
    promql_expr_test:
      - expr: count by (alertname, topic) (ALERTS{alertstate="firing"})
        eval_time: 125m
        exp_samples: []
  - interval: 1m
    name: tables that are stopped, do not commit, or commit too little
    input_series:
      - {series: 'flotilla_table_state{job="j", instance="a", topic="stopped", state="stopped"}', values: '1x30'}
      - {series: 'flotilla_table_commit_interval_seconds{job="j", instance="a", topic="stopped"}', values: '60x30'}
      - {series: 'flotilla_table_caught_up_timestamp_seconds{job="j", instance="a", topic="stopped"}', values: '0x30'}
      - {series: 'flotilla_table_lag_records{job="j", instance="a", topic="stopped"}', values: '500x30'}
      - {series: 'flotilla_reader_backlog_age_seconds{job="j", instance="a", topic="stopped", kind="iceberg-table", reader="stopped"}', values: '9000x30'}
      - {series: 'flotilla_table_state{job="j", instance="a", topic="retrying", state="retrying"}', values: '1x30'}
      - {series: 'flotilla_table_commit_interval_seconds{job="j", instance="a", topic="retrying"}', values: '60x30'}
      - {series: 'flotilla_table_caught_up_timestamp_seconds{job="j", instance="a", topic="retrying"}', values: '0x30'}
      - {series: 'flotilla_table_lag_records{job="j", instance="a", topic="retrying"}', values: '500x30'}
      - {series: 'flotilla_table_state{job="j", instance="a", topic="paused", state="paused"}', values: '1x30'}
      - {series: 'flotilla_table_commit_interval_seconds{job="j", instance="a", topic="paused"}', values: '60x30'}
      - {series: 'flotilla_table_caught_up_timestamp_seconds{job="j", instance="a", topic="paused"}', values: '0x30'}
      - {series: 'flotilla_table_lag_records{job="j", instance="a", topic="paused"}', values: '500x30'}
      - {series: 'flotilla_reader_backlog_age_seconds{job="j", instance="a", topic="paused", kind="iceberg-table", reader="paused"}', values: '9000x30'}
      - {series: 'flotilla_table_state{job="j", instance="a", topic="slow", state="running"}', values: '1x30'}
      - {series: 'flotilla_table_commit_interval_seconds{job="j", instance="a", topic="slow"}', values: '60x30'}
      - {series: 'flotilla_table_caught_up_timestamp_seconds{job="j", instance="a", topic="slow"}', values: '0+60x30'}
      - {series: 'flotilla_table_lag_records{job="j", instance="a", topic="slow"}', values: '500x30'}
      - {series: 'flotilla_reader_backlog_age_seconds{job="j", instance="a", topic="slow", kind="iceberg-table", reader="slow"}', values: '9000x30'}
    promql_expr_test:
      - expr: count by (alertname, topic) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="FlotillaTableStopped", topic="stopped"}', value: 1}
          - {labels: '{alertname="FlotillaTableBehind", topic="retrying"}', value: 1}
          - {labels: '{alertname="FlotillaBacklogOld", topic="paused"}', value: 1}
          - {labels: '{alertname="FlotillaBacklogOld", topic="slow"}', value: 1}
  - interval: 1m
    name: tables that wait, have no known lag, or have no committer
    input_series:
      - {series: 'flotilla_table_state{job="j", instance="a", topic="fenced", state="waiting"}', values: '1x30'}
      - {series: 'flotilla_table_commit_interval_seconds{job="j", instance="a", topic="fenced"}', values: '60x30'}
      - {series: 'flotilla_table_caught_up_timestamp_seconds{job="j", instance="a", topic="fenced"}', values: '0x30'}
      - {series: 'flotilla_table_backlog_bytes{job="j", instance="b", topic="fenced"}', values: '500x30'}
      - {series: 'flotilla_table_state{job="j", instance="a", topic="leaderless", state="retrying"}', values: '1x30'}
      - {series: 'flotilla_table_commit_interval_seconds{job="j", instance="a", topic="leaderless"}', values: '60x30'}
      - {series: 'flotilla_table_caught_up_timestamp_seconds{job="j", instance="a", topic="leaderless"}', values: '0x30'}
      - {series: 'flotilla_table_backlog_bytes{job="j", instance="b", topic="leaderless"}', values: '500x30'}
      - {series: 'flotilla_table_state{job="j", instance="a", topic="unattended", state="running"}', values: '1x3 stale'}
      - {series: 'flotilla_table_commit_interval_seconds{job="j", instance="a", topic="unattended"}', values: '60x3 stale'}
      - {series: 'flotilla_table_caught_up_timestamp_seconds{job="j", instance="a", topic="unattended"}', values: '0x3 stale'}
      - {series: 'flotilla_table_backlog_bytes{job="j", instance="b", topic="unattended"}', values: '500x30'}
    promql_expr_test:
      - expr: count by (alertname, topic) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="FlotillaTableBehind", topic="fenced"}', value: 1}
          - {labels: '{alertname="FlotillaTableBehind", topic="leaderless"}', value: 1}
          - {labels: '{alertname="FlotillaTableBehind", topic="unattended"}', value: 1}
  - interval: 1m
    name: backlogs that would fill a disk in 50 minutes alert within 15
    input_series:
      - {series: 'flotilla_table_caught_up_timestamp_seconds{job="j", instance="a", topic="one"}', values: '0+60x50'}
      - {series: 'flotilla_table_backlog_bytes{job="j", instance="b", topic="one"}', values: '0+1000x50'}
      - {series: 'flotilla_table_caught_up_timestamp_seconds{job="j", instance="a", topic="two"}', values: '0+60x50'}
      - {series: 'flotilla_table_backlog_bytes{job="j", instance="b", topic="two"}', values: '0+1000x50'}
      - {series: 'flotilla_disk_free_bytes{job="j", instance="b"}', values: '100000-2000x50'}
      - {series: 'flotilla_disk_reserve_bytes{job="j", instance="b"}', values: '100x50'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: []
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="FlotillaTableBacklogLarge", instance="b"}', value: 1}
  - interval: 1m
    name: an upsert table that cannot know the order of a key's records
    input_series:
      - {series: 'flotilla_table_upsert_uncertain{job="j", instance="a", topic="exact"}', values: '0x5'}
      - {series: 'flotilla_table_upsert_uncertain{job="j", instance="a", topic="grown"}', values: '0 1x4'}
    promql_expr_test:
      - expr: count by (alertname, topic) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="FlotillaTableUpsertUncertain", topic="grown"}', value: 1}
  - interval: 1m
    name: refused connections raise an alert until they stop
    input_series:
      - {series: 'flotilla_connections_refused_total{job="j", instance="a", listener="kafka"}', values: '0x5 9x30'}
      - {series: 'flotilla_connections_refused_total{job="j", instance="a", listener="mqtt"}', values: '0x36'}
    promql_expr_test:
      - expr: count by (alertname, listener) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="FlotillaConnectionsRefused", listener="kafka"}', value: 1}
      - expr: count by (alertname, listener) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: []
  - interval: 1m
    name: the counters of tables move between brokers, and restart after a drop
    input_series:
      - {series: 'flotilla_table_error_rows_total{job="j", instance="a", topic="bad"}', values: '0x10 5x90'}
      - {series: 'flotilla_table_error_rows_total{job="j", instance="a", topic="moved"}', values: '7x10 stale'}
      - {series: 'flotilla_table_error_rows_total{job="j", instance="b", topic="moved"}', values: '_x11 7x90'}
      - {series: 'flotilla_table_error_rows_total{job="j", instance="a", topic="dropped"}', values: '7x10 0x90'}
      - {series: 'flotilla_table_missed_offsets_total{job="j", instance="a", topic="gap"}', values: '3x10 stale'}
      - {series: 'flotilla_table_missed_offsets_total{job="j", instance="b", topic="gap"}', values: '_x11 40x90'}
    promql_expr_test:
      - expr: count by (alertname, topic) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="FlotillaTableErrorRows", topic="bad"}', value: 1}
          - {labels: '{alertname="FlotillaTableMissedOffsets", topic="gap"}', value: 1}
      - expr: count by (alertname, topic) (ALERTS{alertstate="firing"})
        eval_time: 80m
        exp_samples: []
  - interval: 1m
    name: a certificate is renewed late on a, and a short-lived one in time and file by file on b
    input_series:
      - {series: 'flotilla_tls_certificate_expiry_timestamp_seconds{job="j", instance="a", role="broker"}', values: '86400x10 31536000x10'}
      - {series: 'flotilla_tls_certificate_renewal_due{job="j", instance="a", role="broker"}', values: '1x10 0x10'}
      - {series: 'flotilla_tls_refused_files{job="j", instance="a"}', values: '1x10 0x10'}
      - {series: 'flotilla_tls_certificate_expiry_timestamp_seconds{job="j", instance="b", role="broker"}', values: '1800x10 4200x10'}
      - {series: 'flotilla_tls_certificate_renewal_due{job="j", instance="b", role="broker"}', values: '0x21'}
      - {series: 'flotilla_tls_refused_files{job="j", instance="b"}', values: '0x9 1 0x10'}
    alert_rule_test:
      - eval_time: 10m
        alertname: FlotillaCertificateExpiring
        exp_alerts:
          - exp_labels: {severity: warning, job: j, instance: a, role: broker}
            exp_annotations:
              summary: "the broker certificate of a is valid only until 1970-01-02 00:00:00 +0000 UTC"
              runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillacertificateexpiring
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertstate="firing", alertname="FlotillaTLSFileRefused"})
        eval_time: 10m
        exp_samples: [{labels: '{instance="a"}', value: 1}]
      - {expr: 'count(ALERTS)', eval_time: 15m, exp_samples: []}

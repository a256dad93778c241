# Alerts for Flotilla. In docs/operating, monitoring.md says how to use them, and alerts.md what to do about each.
groups:
  - name: flotilla
    rules:
      - alert: FlotillaPartitionsOffline
        expr: max by (job) (flotilla_cluster_offline_partitions) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions are offline (no leader)"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillapartitionsoffline
      - alert: FlotillaNoController
        expr: max by (job) (flotilla_controller_known) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the cluster has no controller: topics and assignments cannot change"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillanocontroller
      - alert: FlotillaQuorumLost
        expr: max by (job, of) (flotilla_cluster_lost_quorums) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "the quorum of the {{ $labels.of }} is lost: start the missing brokers, or recover the cluster"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillaquorumlost
      - alert: FlotillaBrokerAway
        expr: max by (job) (flotilla_cluster_brokers{state="away"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} brokers are unreachable"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillabrokeraway
      - alert: FlotillaBrokerSick
        expr: max by (job, fault, broker, peer) (flotilla_cluster_fault_seconds{fault!~"manual|recovering"}) >= 30
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ if eq $labels.fault "failed_link" }}brokers {{ $labels.broker }} and {{ $labels.peer }} have not reached each other
            {{- else if eq $labels.fault "hung_disk" }}the disk of broker {{ $labels.broker }} has not finished a sync
            {{- else if eq $labels.fault "slow_disk" }}the disk of broker {{ $labels.broker }} has been slow
            {{- else if $labels.peer }}the link between brokers {{ $labels.broker }} and {{ $labels.peer }} has been slow
            {{- else if eq $labels.fault "slow_link" }}the links of broker {{ $labels.broker }} have been slow
            {{- else }}broker {{ $labels.broker }} has been cut off{{ end }} for {{ $value | humanizeDuration }}
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillabrokersick
      - alert: FlotillaUnderReplicated
        expr: sum by (job) (flotilla_under_replicated_partitions) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions are under-replicated: another failure may take them offline"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillaunderreplicated
      - alert: FlotillaDiskFilling
        expr: flotilla_disk_full == 1 or flotilla_disk_free_bytes < 4 * flotilla_disk_reserve_bytes
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the disk of {{ $labels.instance }} is almost full: producers are refused, or soon will be"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotilladiskfilling
      - alert: FlotillaDiskDamage
        expr: flotilla_damaged_replicas > 0 or sum without (found_by) (increase(flotilla_damage_detected_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} returned corrupt data"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotilladiskdamage
      - alert: FlotillaReplicasDiffer
        expr: increase(flotilla_divergence_alarms_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} detected replica divergence"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillareplicasdiffer
      - alert: FlotillaCertificateExpiring
        expr: flotilla_tls_certificate_expiry_timestamp_seconds and flotilla_tls_certificate_renewal_due == 1
        labels: {severity: warning}
        annotations:
          summary: "the {{ $labels.role }} certificate of {{ $labels.instance }} is valid only until {{ $value | humanizeTimestamp }}"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillacertificateexpiring
      - alert: FlotillaTLSFileRefused
        expr: flotilla_tls_refused_files > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses a new TLS file: correct it before the broker restarts"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillatlsfilerefused
      - alert: FlotillaConnectionsRefused
        expr: increase(flotilla_connections_refused_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses {{ $labels.listener }} connections at its connection limit"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillaconnectionsrefused
      - alert: FlotillaPanicRecovered
        expr: increase(flotilla_recovered_panics_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} recovered from a panic in task {{ $labels.task }}"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillapanicrecovered
      - alert: FlotillaTaskSuspended
        expr: flotilla_suspended_tasks > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has suspended {{ $value }} compaction, retention or scrub tasks"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillatasksuspended
      - alert: FlotillaDiskSlow
        expr: histogram_quantile(0.99, rate(flotilla_log_sync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "p99 disk sync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotilladiskslow
      - alert: FlotillaCheckLate
        expr: time() - (flotilla_scrub_pending_since_timestamp_seconds > 0) > 7 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not completed a scrub for a week"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillachecklate
      - alert: FlotillaGroupBehind
        # A group that catches up is left out. So is an hourly job, whose lag has been longer, but under 75 minutes.
        expr: >-
          max by (job, consumergroup, topic) (flotilla_consumergroup_lag_seconds) > 600
          unless max by (job, consumergroup, topic) (flotilla_consumergroup_lag)
          < 0.99 * max by (job, consumergroup, topic) (flotilla_consumergroup_lag offset 5m)
          unless max by (job, consumergroup, topic) (flotilla_consumergroup_lag_seconds)
          < 0.95 * (max by (job, consumergroup, topic) (max_over_time(flotilla_consumergroup_lag_seconds[2h] offset 10m)) < 4500)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "group {{ $labels.consumergroup }} is {{ $value | humanizeDuration }} behind in topic {{ $labels.topic }}"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillagroupbehind
      - alert: FlotillaStoredStateFull
        expr: increase(flotilla_stored_state_refusals_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no room for more {{ $labels.kind }}: remove unused ones, as 'flotilla cluster status' says"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillastoredstatefull
      - alert: FlotillaBacklogOld
        # A backlog that keeps shrinking is left out. A table's waits for the next commit, and on a mirror for the promotion.
        expr: >-
          max by (job, topic, kind, reader) (flotilla_reader_backlog_age_seconds{kind!~"dead-letter-queue|iceberg-table"}) > 3600
          unless max by (job, topic, kind, reader) (flotilla_reader_backlog_messages)
          < min by (job, topic, kind, reader) (min_over_time(flotilla_reader_backlog_messages[30m] offset 10m))
          or (
          max by (job, topic, kind, reader) (flotilla_reader_backlog_age_seconds{kind="iceberg-table"})
          > on (job, topic) group_left () (3600 + max by (job, topic) (flotilla_table_commit_interval_seconds))
          unless on (job, topic) flotilla_table_state{state=~"waiting|stopped"} == 1
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kind }} {{ $labels.reader }} of topic {{ $labels.topic }} has a message that is {{ $value | humanizeDuration }} old"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillabacklogold
      - alert: FlotillaBacklogGrowing
        # An hourly job is left out. Its messages have waited for longer, but for under 75 minutes.
        expr: >-
          max by (job, topic, kind, reader) (flotilla_reader_backlog_messages{kind!~"dead-letter-queue|iceberg-table"})
          > 1000 + max by (job, topic, kind, reader) (flotilla_reader_backlog_messages offset 10m)
          unless max by (job, topic, kind, reader) (flotilla_reader_backlog_age_seconds)
          < (max by (job, topic, kind, reader) (max_over_time(flotilla_reader_backlog_age_seconds[2h] offset 10m)) < 4500)
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "the backlog of {{ $labels.kind }} {{ $labels.reader }} of topic {{ $labels.topic }} has grown to {{ $value }} messages"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillabackloggrowing
      - alert: FlotillaDeadLetters
        # A queue whose workers take the dead letters has only young ones. So has a full one, but it never becomes short.
        expr: >-
          max by (job, topic) (flotilla_reader_backlog_messages{kind="dead-letter-queue"}) > 0
          unless (
          max by (job, topic) (flotilla_reader_backlog_age_seconds{kind="dead-letter-queue"}) < 240
          unless max by (job, topic) (min_over_time(flotilla_reader_backlog_messages{kind="dead-letter-queue"}[5m])) >= 100
          )
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "dead-letter queue {{ $labels.topic }} holds {{ $value }} messages"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotilladeadletters
      - alert: FlotillaUploadBacklog
        expr: flotilla_tiered_backlog_bytes > 4 * 2^30 or (flotilla_tiered_backlog_bytes > 0 and flotilla_object_store_failing == 1)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B waiting for upload"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillauploadbacklog
      - alert: FlotillaObjectStoreFailing
        expr: flotilla_object_store_failing == 1 unless flotilla_object_store_fenced == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use the object store"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillaobjectstorefailing
      - alert: FlotillaObjectStoreFenced
        expr: flotilla_object_store_fenced == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not own its object store"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillaobjectstorefenced
      - alert: FlotillaBackupTooOld
        expr: time() - max by (job) (flotilla_backup_last_timestamp_seconds) > 2 * max by (job) (flotilla_backup_interval_seconds > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the last backup of {{ $labels.job }} is older than two backup intervals"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillabackuptooold
      - alert: FlotillaMirrorLagging
        expr: max by (job, mirror) (flotilla_mirror_lag_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "mirror {{ $labels.mirror }} is {{ $value | humanizeDuration }} behind its source"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillamirrorlagging
      - alert: FlotillaMirrorStopped
        expr: sum by (job, mirror, reason) (flotilla_mirror_stopped_partitions) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "mirror {{ $labels.mirror }} has stopped at {{ $labels.reason }}"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillamirrorstopped
      - alert: FlotillaMirrorSyncFailing
        expr: max by (job, mirror) (flotilla_mirror_sync_failing) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "mirror {{ $labels.mirror }} cannot copy new topics, settings or group offsets"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillamirrorsyncfailing
      - alert: FlotillaTableStopped
        expr: max by (job, topic) (flotilla_table_state{state="stopped"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the table of topic {{ $labels.topic }} has stopped"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillatablestopped
      - alert: FlotillaTableBehind
        # The lag is absent while a partition has no leader. Without a committer, only the backlog's size is reported.
        expr: >-
          time() - max by (job, topic) (flotilla_table_caught_up_timestamp_seconds)
          > 600 + 2 * max by (job, topic) (flotilla_table_commit_interval_seconds)
          and on (job, topic) (flotilla_table_lag_records > 0 or flotilla_table_backlog_bytes > 0)
          unless on (job, topic) flotilla_table_state{state=~"stopped|paused"} == 1
          or (
          max by (job, topic) (flotilla_table_backlog_bytes) > 0
          unless on (job, topic) flotilla_table_caught_up_timestamp_seconds
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the table of topic {{ $labels.topic }} does not commit, and retention waits for it"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillatablebehind
      - alert: FlotillaTableBacklogLarge
        expr: >-
          sum by (job, instance) (flotilla_table_backlog_bytes > 0)
          > on (job, instance) (flotilla_disk_free_bytes - flotilla_disk_reserve_bytes) / 4
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} keeps {{ $value | humanize1024 }}B for tables, over a quarter of its free space"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillatablebackloglarge
      # These two avoid increase(), because a table's counters move between brokers and keep their values.
      - alert: FlotillaTableErrorRows
        expr: >-
          max by (job, topic) (flotilla_table_error_rows_total)
          - min by (job, topic) (min_over_time(flotilla_table_error_rows_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "the table of topic {{ $labels.topic }} got {{ $value }} error rows in the last hour"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillatableerrorrows
      - alert: FlotillaTableMissedOffsets
        expr: >-
          max by (job, topic) (flotilla_table_missed_offsets_total)
          - min by (job, topic) (min_over_time(flotilla_table_missed_offsets_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "the table of topic {{ $labels.topic }} missed {{ $value }} offsets in the last hour"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillatablemissedoffsets
      - alert: FlotillaTableUpsertUncertain
        expr: max by (job, topic) (flotilla_table_upsert_uncertain) == 1
        labels: {severity: warning}
        annotations:
          summary: "the table of topic {{ $labels.topic }} may have rows that are not the latest of their keys"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillatableupsertuncertain
      - alert: FlotillaMQTTBudgetFilling
        expr: max by (job, tenant, budget) (flotilla_mqtt_budget_used_ratio or flotilla_tenant_mqtt_budget_used_ratio) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the MQTT budget '{{ $labels.budget }}' of {{ $labels.job }} is {{ $value | humanizePercentage }} full"
          runbook_url: https://github.com/flotilla-log/flotilla/blob/main/docs/operating/alerts.md#flotillamqttbudgetfilling

# What is worth keeping for months, and quick to look at over long times. docs/operating/monitoring.md says how to use it.
groups:
  - name: flotilla-recorded
    rules:
      - record: job_topic:flotilla_produced_bytes:rate5m
        expr: sum by (job, topic) (rate(flotilla_topic_acknowledged_bytes_total[5m]))
      - record: job_topic:flotilla_produced_records:rate5m
        expr: sum by (job, topic) (rate(flotilla_topic_acknowledged_records_total[5m]))
      - record: job_topic:flotilla_consumed_bytes:rate5m
        expr: sum by (job, topic) (rate(flotilla_topic_fetched_bytes_total[5m]))
      - record: job:flotilla_append_duration_seconds:p99_5m
        expr: histogram_quantile(0.99, sum by (job, le) (rate(flotilla_append_duration_seconds_bucket[5m])))
      - record: job_code:flotilla_operation_errors:rate5m
        expr: sum by (job, code) (rate(flotilla_operation_errors_total[5m]))
      - record: job_consumergroup_topic:flotilla_consumergroup_lag_seconds:max
        expr: max by (job, consumergroup, topic) (flotilla_consumergroup_lag_seconds)

# Unit tests of config/alerts.yml, for `promtool test rules`. In each test, the series are healthy until minute 10, if only just, and
# then turn bad. Node b, cluster "other" and group "fast" stay healthy.
rule_files: [../../../config/alerts.yml]
evaluation_interval: 1m

tests:
  - name: cluster
    interval: 1m
    input_series:
      - {series: 'up{job="events", instance="a"}', values: 1x30}
      - {series: 'up{job="events", instance="c"}', values: 1x9 0x20}
      - {series: 'ottla_info{job="events", instance="a"}', values: 1x30}
      - {series: 'ottla_active_controller{job="events", instance="a"}', values: 1x9 0x20}
      - {series: 'ottla_active_controller{job="events", instance="b"}', values: 0x30}
      - {series: 'ottla_active_controller{job="other", instance="d"}', values: 1x30}
      - {series: 'ottla_leaderless_partitions{job="events", instance="a"}', values: 0x9 2x20}
      - {series: 'ottla_under_min_isr_partitions{job="events", instance="a"}', values: 0x9 1x20}
      - {series: 'ottla_under_replicated_partitions{job="events", instance="a"}', values: 0x9 1x20}
      - {series: 'process_open_fds{job="events", instance="a"}', values: 80x9 81x20}
      - {series: 'process_max_fds{job="events", instance="a"}', values: 100x30}
      # Other programs cause no alert.
      - {series: 'up{job="database", instance="e"}', values: 0x30}
      - {series: 'process_open_fds{job="database", instance="f"}', values: 99x30}
      - {series: 'process_max_fds{job="database", instance="f"}', values: 100x30}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 9m, exp_samples: []}
      # A failover or a quick restart causes none either.
      - {expr: &firing 'count by (alertname, instance, group) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - {expr: 'ALERTS{alertname="OttlaPartitionsUnderReplicated", alertstate="firing"}', eval_time: 19m, exp_samples: []}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OttlaNodeDown", instance="c"}', value: 1}
          - {labels: '{alertname="OttlaNoActiveController"}', value: 1}
          - {labels: '{alertname="OttlaPartitionsOffline"}', value: 1}
          - {labels: '{alertname="OttlaPartitionsUnderMinIsr"}', value: 1}
          - {labels: '{alertname="OttlaPartitionsUnderReplicated"}', value: 1}
          - {labels: '{alertname="OttlaFileDescriptorsLow", instance="a"}', value: 1}

  - name: a single node that takes its metrics with it
    interval: 1m
    input_series:
      - {series: 'up{job="events", instance="a"}', values: 1x9 0x50}
      - {series: 'ottla_info{job="events", instance="a"}', values: 1x9 stale}
    promql_expr_test:
      - {expr: *firing, eval_time: 60m, exp_samples: [{labels: '{alertname="OttlaNodeDown", instance="a"}', value: 1}]}

  - name: disks
    interval: 1m
    input_series:
      - {series: 'ottla_log_directory_online{instance="a", directory="/one"}', values: 1x9 0x20}
      - {series: 'ottla_log_directory_online{instance="b", directory="/one"}', values: 1x30}
      - {series: 'ottla_log_directory_full{instance="a", directory="/two"}', values: 0x9 1x20}
      - {series: 'ottla_log_directory_free_bytes{instance="a", directory="/two"}', values: 10x9 9x20}
      - {series: 'ottla_log_directory_capacity_bytes{instance="a", directory="/two"}', values: 100x30}
      - {series: 'ottla_uncleanable_partitions{instance="a"}', values: 0x9 1x20}
      - {series: 'ottla_deletion_paused{instance="a"}', values: 0x9 1x20}
      - {series: 'ottla_differing_defaults{instance="a"}', values: 0x9 1x20}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="OttlaDiskFailed", instance="a"}', value: 1}
          - {labels: '{alertname="OttlaDiskFull", instance="a"}', value: 1}
          - {labels: '{alertname="OttlaDiskAlmostFull", instance="a"}', value: 1}
          - {labels: '{alertname="OttlaCompactionFailing", instance="a"}', value: 1}
          - {labels: '{alertname="OttlaDeletionPaused", instance="a"}', value: 1}
          - {labels: '{alertname="OttlaDefaultsDiffer", instance="a"}', value: 1}

  - name: consumers
    interval: 1m
    input_series:
      # The coordinator moves in minute 15, which does not restart the wait.
      - {series: 'ottla_group_lag_seconds{instance="a", group="slow", topic="orders"}', values: 900x9 960x4 stale}
      - {series: 'ottla_group_lag_seconds{instance="b", group="slow", topic="orders"}', values: _x15 960x15}
      - {series: 'ottla_group_lag_seconds{instance="a", group="fast", topic="orders"}', values: 0x30}
      - {series: 'ottla_group_retention_used_ratio{instance="a", group="slow", topic="orders"}', values: 0.79x9 0.8x20}
      # A loss that one scrape saw is still reported after the group has moved on.
      - {series: 'ottla_group_lost_records{instance="a", group="slow", topic="orders"}', values: 0x9 7 0x20}
      - {series: 'ottla_transaction_oldest_seconds{instance="a"}', values: 900x9 960x20}
      - {series: 'ottla_partitions_with_late_transactions{instance="a"}', values: 0x9 1x20}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OttlaGroupLagging", group="slow"}', value: 1}
          - {labels: '{alertname="OttlaGroupNearRetention", group="slow"}', value: 1}
          - {labels: '{alertname="OttlaGroupLostRecords", group="slow"}', value: 1}
          - {labels: '{alertname="OttlaTransactionOpenTooLong", instance="a"}', value: 1}
          - {labels: '{alertname="OttlaTransactionHanging", instance="a"}', value: 1}
      - {expr: 'ALERTS{alertname="OttlaGroupLostRecords"}', eval_time: 30m, exp_samples: []}
    alert_rule_test:
      - alertname: OttlaGroupNearRetention
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, group: slow, topic: orders}
            exp_annotations:
              summary: "Group slow may soon lose unread records of orders: raise the topic's retention."
              description: >-
                The unread records take 80% of retention.ms or retention.bytes. Raise it with `ottla topic alter`, and then let the
                consumers catch up.

  - name: queues
    interval: 1m
    input_series:
      # The leader moves in minute 15, which does not restart the wait.
      - {series: 'ottla_queue_oldest_waiting_seconds{instance="a", group="slow", topic="mail"}', values: 900x9 960x4 stale}
      - {series: 'ottla_queue_oldest_waiting_seconds{instance="b", group="slow", topic="mail"}', values: _x15 960x15}
      - {series: 'ottla_queue_jobs{instance="a", group="slow", topic="mail", state="dying"}', values: 0x9 1x20}
      - {series: 'ottla_queue_jobs{instance="a", group="fast", topic="mail", state="waiting"}', values: 5x30}
      - {series: 'ottla_queue_failed_jobs_total{instance="a", group="failing", topic="mail", fate="dead_lettered"}', values: 3x9 4x20}
      - {series: 'ottla_queue_failed_jobs_total{instance="a", group="slow", topic="mail", fate="lost"}', values: 0x9 7x20}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OttlaQueueLagging", group="slow"}', value: 1}
          - {labels: '{alertname="OttlaQueueJobsFailed", group="failing"}', value: 1}
          - {labels: '{alertname="OttlaQueueDeadLettersStuck", group="slow"}', value: 1}
          - {labels: '{alertname="OttlaQueueLostJobs", group="slow"}', value: 1}

  - name: latency, dead letters and retries
    interval: 1m
    input_series:
      - {series: 'ottla_group_processing_latency_seconds{instance="a", group="slow"}', values: 300x9 301x70}
      - {series: 'ottla_queue_processing_latency_seconds{instance="a", group="slow"}', values: 300x9 301x70}
      - {series: 'ottla_groups{instance="a", state="NotReady"}', values: 0x9 1x70}
      - {series: 'ottla_groups{instance="a", state="Stable"}', values: 1x80}
      - {series: 'ottla_queue_dead_jobs{instance="a", group="slow"}', values: 0x9 1x70}
      - {series: 'ottla_queue_skipping_schedules{instance="a", group="slow"}', values: 0x9 1x70}
      - {series: 'ottla_redis_group_lag_seconds{instance="a", group="slow"}', values: 900x9 901x70}
      - {series: 'ottla_redis_group_processing_latency_seconds{instance="a", group="slow"}', values: 300x9 301x70}
      - {series: 'ottla_redis_group_deliveries_max{instance="a", group="slow"}', values: 4x9 5x70}
      - {series: 'ottla_queue_attempts_total{instance="a", group="slow", result="accepted"}', values: 0+10x80}
      - {series: 'ottla_queue_attempts_total{instance="a", group="slow", result="released"}', values: 0+3x9 31+4x70}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 70m
        exp_samples:
          - {labels: '{alertname="OttlaGroupSlow", group="slow"}', value: 1}
          - {labels: '{alertname="OttlaStreamsGroupNotReady"}', value: 1}
          - {labels: '{alertname="OttlaQueueSlow", group="slow"}', value: 1}
          - {labels: '{alertname="OttlaQueueDeadLettersWaiting", group="slow"}', value: 1}
          - {labels: '{alertname="OttlaScheduleSkipping", group="slow"}', value: 1}
          - {labels: '{alertname="OttlaRedisGroupLagging", group="slow"}', value: 1}
          - {labels: '{alertname="OttlaRedisGroupSlow", group="slow"}', value: 1}
          - {labels: '{alertname="OttlaRedisGroupRetrying", group="slow"}', value: 1}
          - {labels: '{alertname="OttlaQueueRetrying", group="slow"}', value: 1}

  - name: mirrors
    interval: 1m
    input_series:
      - {series: 'ottla_mirror_partitions{instance="a", mirror="fast", topic="orders", state="mirroring"}', values: 3x30}
      - {series: 'ottla_mirror_partitions{instance="a", mirror="old", topic="orders", state="failed"}', values: _x10 1x20}
      - {series: 'ottla_mirror_lag_seconds{instance="a", mirror="slow", topic="orders"}', values: 300x9 301x20}
      - {series: 'ottla_mirror_partitions{instance="a", mirror="far", topic="orders", state="unknown"}', values: _x10 1x20}
      - {series: 'ottla_mirror_problems{instance="a", mirror="far", kind="source_unreachable"}', values: _x10 1x20}
      - {series: 'ottla_mirror_problems{instance="a", mirror="denied", kind="access_denied"}', values: _x10 1x20}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 9m, exp_samples: []}
      - expr: count by (alertname, mirror) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="OttlaMirrorFailed", mirror="old"}', value: 1}
          - {labels: '{alertname="OttlaMirrorSourceUnreachable", mirror="far"}', value: 1}
          - {labels: '{alertname="OttlaMirrorLagging", mirror="slow"}', value: 1}
          - {labels: '{alertname="OttlaMirrorBlocked", mirror="far"}', value: 1}
          - {labels: '{alertname="OttlaMirrorBlocked", mirror="denied"}', value: 1}

  - name: backup
    interval: 1m
    input_series:
      - {series: 'ottla_backup_interval_seconds{instance="a"}', values: 60x30}
      - {series: 'ottla_backup_age_seconds{instance="a"}', values: 300x9 301x20}
      - {series: 'ottla_backup_problems{instance="a"}', values: 0x9 1x20}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="OttlaBackupOverdue"}', value: 1}
          - {labels: '{alertname="OttlaBackupProblem"}', value: 1}

  - name: security
    interval: 1m
    input_series:
      # Listeners that share a certificate cause one alert.
      - {series: 'ottla_tls_certificate_expiry_days{instance="a", listener="CLIENTS", store="keystore"}', values: 14x9 13.9x20}
      - {series: 'ottla_tls_certificate_expiry_days{instance="a", listener="BROKERS", store="keystore"}', values: 14x9 13.9x20}
      - {series: 'ottla_tls_reload_failed{instance="a", listener="CLIENTS"}', values: 0x9 1x20}
      - {series: 'ottla_audit_lines_lost_total{instance="a"}', values: 5x9 6x20}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="OttlaCertificateExpiring", instance="a"}', value: 1}
          - {labels: '{alertname="OttlaCertificateReloadFailed", instance="a"}', value: 1}
          - {labels: '{alertname="OttlaAuditLogIncomplete", instance="a"}', value: 1}

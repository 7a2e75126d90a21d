# Prometheus alert rules for Ottla: add this file to `rule_files`. See docs/operating/monitoring.md.
#
# A cluster is the targets of one `job`, and in Kubernetes of one `namespace`. `critical` means that clients fail or records are lost now,
# and `warning` that they may be soon.

groups:
  - name: ottla-cluster
    rules:
      # `up` exists for every target of Prometheus. ottla_info selects the jobs that scrape Ottla, whatever their names.
      - alert: OttlaNodeDown
        expr: up == 0 and on (job, namespace) last_over_time(ottla_info[7d])
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} is down or still starting: check its process and its log."
          description: If the node is lost for good, replace it as described in docs/operating/recovery.md#1-a-node-does-not-start.

      - alert: OttlaNoActiveController
        expr: sum by (job, namespace) (ottla_active_controller) != 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} active controllers instead of 1: bring back a majority of the voters."
          description: >-
            Without one, no leaders are elected and no metadata changes. Run `ottla quorum describe`, and check that Prometheus scrapes
            every controller. More than one means that several clusters share this job.

      - alert: OttlaPartitionsOffline
        expr: max by (job, namespace) (ottla_leaderless_partitions) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} have no leader: start the brokers that have their replicas."
          description: Clients can neither read nor write them. `ottla cluster describe` shows the problem and its remedy.

      - alert: OttlaPartitionsUnderMinIsr
        expr: sum by (job, namespace) (ottla_under_min_isr_partitions) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} reject writes with acks=all: bring back their followers."
          description: Their ISR is smaller than min.insync.replicas. `ottla cluster describe` shows the problem and its remedy.

      - alert: OttlaPartitionsUnderReplicated
        expr: sum by (job, namespace) (ottla_under_replicated_partitions) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} have replicas out of sync: run `ottla cluster describe`."
          description: A broker is down, or its disk or network is too slow. Restart no other broker until the replicas have caught up.

      - alert: OttlaFileDescriptorsLow
        expr: process_open_fds / process_max_fds > 0.8 and on (job, instance) ottla_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its open file limit: raise the limit."
          description: At the limit, the node accepts no connections. See docs/operating/sizing.md, and look for clients that leak them.

  - name: ottla-disks
    rules:
      - alert: OttlaDiskFailed
        expr: ottla_log_directory_online == 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.directory }} on {{ $labels.instance }} has failed: repair or replace the disk, and restart the node."
          description: Its replicas are offline. The node's log has the cause under the code log-dir-offline.

      - alert: OttlaDiskFull
        expr: ottla_log_directory_full == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.directory }} on {{ $labels.instance }} is full and rejects writes: delete records or add disk space."
          description: No restart is needed. ottla_log_directory_topic_size_bytes names the largest topics.

      - alert: OttlaDiskAlmostFull
        expr: ottla_log_directory_free_bytes / ottla_log_directory_capacity_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.directory }} on {{ $labels.instance }} has {{ $value | humanizePercentage }} free: lower retention or add disk space.
          description: ottla_log_directory_topic_size_bytes names the largest topics. See docs/operating/storage.md.

      - alert: OttlaCompactionFailing
        expr: ottla_uncleanable_partitions > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions on {{ $labels.instance }} cannot be compacted: look for compaction-failed in the node's log."
          description: They grow until the cause, corruption or lack of disk space, is removed.

      - alert: OttlaDeletionPaused
        expr: ottla_deletion_paused > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Deletion is paused on {{ $labels.instance }}: check the topic configs, and run `ottla cluster resume-deletion`."
          description: Retention and compaction free no disk space. See docs/operating/deletion.md.

      - alert: OttlaDefaultsDiffer
        expr: ottla_differing_defaults > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports retention defaults that differ or have vanished: run `ottla cluster describe`."
          description: The value that deletes the least applies, so disks may grow. See docs/operating/deletion.md.

  # A group's series move to another node with its coordinator. Without `instance`, the alert stays the same one.
  - name: ottla-consumers
    rules:
      - alert: OttlaGroupLagging
        expr: max by (job, namespace, group, topic) (ottla_group_lag_seconds) > 900
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} is {{ $value | humanizeDuration }} behind on {{ $labels.topic }}: check or add consumers."
          description: >-
            `ottla group describe` shows the partitions. If one record blocks the group, use `ottla group skip`. If the group is no longer
            used, delete it.

      - alert: OttlaGroupSlow
        expr: max by (job, namespace, group, topic) (ottla_group_processing_latency_seconds) > 300
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Records of {{ $labels.topic }} take {{ $value | humanizeDuration }} until {{ $labels.group }} commits them."
          description: The consumers work, but do not keep up. Add some, and partitions if each has only one.

      - alert: OttlaStreamsGroupNotReady
        expr: sum by (job, namespace) (ottla_groups{state="NotReady"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} streams groups run no task: find them with `ottla group list`."
          description: A topic is missing, or has the wrong number of partitions. `ottla group describe` has the remedy.

      - alert: OttlaGroupNearRetention
        expr: max by (job, namespace, group, topic) (ottla_group_retention_used_ratio) >= 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} may soon lose unread records of {{ $labels.topic }}: raise the topic's retention."
          description: >-
            The unread records take {{ $value | humanizePercentage }} of retention.ms or retention.bytes. Raise it with
            `ottla topic alter`, and then let the consumers catch up.

      # No `for`: the value returns to 0 as soon as the group commits a later offset.
      - alert: OttlaGroupLostRecords
        expr: max by (job, namespace, group, topic) (max_over_time(ottla_group_lost_records[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "Group {{ $labels.group }} has lost unread records of {{ $labels.topic }}: raise the topic's retention."
          description: >-
            Up to {{ $value | humanize }} records were deleted before the group read them. Its consumers continue according to
            auto.offset.reset. Produce the records again if their source still has them.

      - alert: OttlaTransactionOpenTooLong
        expr: ottla_transaction_oldest_seconds > 900
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A transaction on {{ $labels.instance }} blocks read_committed consumers: run `ottla transaction list --open`."
          description: It has been incomplete for {{ $value | humanizeDuration }}. Check its producer, and that its partitions have leaders.

      - alert: OttlaTransactionHanging
        expr: ottla_partitions_with_late_transactions > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions on {{ $labels.instance }} have a hanging transaction: run `ottla transaction find-hanging`."
          description: It blocks read_committed consumers until you end it with `ottla transaction abort`.

  # A queue's series move to another node with the partition's leader.
  - name: ottla-queues
    rules:
      - alert: OttlaQueueLagging
        expr: max by (job, namespace, group, topic) (ottla_queue_oldest_waiting_seconds) > 900
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A job of {{ $labels.topic }} has waited {{ $value | humanizeDuration }} for {{ $labels.group }}: check or add workers."
          description: "`ottla queue describe` shows the workers and the rate limit. If the group is no longer used, delete it."

      - alert: OttlaQueueSlow
        expr: max by (job, namespace, group, topic) (ottla_queue_processing_latency_seconds) > 300
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Jobs of {{ $labels.topic }} take {{ $value | humanizeDuration }} until {{ $labels.group }} completes them."
          description: "`ottla queue describe` shows whether they wait, run long or are retried."

      - alert: OttlaQueueRetrying
        expr: sum by (job, namespace, group, topic) (rate(ottla_queue_attempts_total{result=~"released|expired"}[5m])) / sum by (job, namespace, group, topic) (rate(ottla_queue_attempts_total[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the attempts of {{ $labels.group }} fail: look at the workers' logs."
          description: If locks expire, the jobs run longer than share.record.lock.duration.ms, or their workers crash.

      - alert: OttlaQueueDeadLettersWaiting
        expr: max by (job, namespace, group) (ottla_queue_dead_jobs) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} dead jobs of {{ $labels.group }} wait for an operator: redrive or purge them."
          description: The retention of their dead-letter topic deletes them in the end.

      - alert: OttlaScheduleSkipping
        expr: max by (job, namespace, group, topic) (ottla_queue_skipping_schedules) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} schedules of {{ $labels.topic }} skip ticks: run `ottla queue schedule`."
          description: An owner has lost a right or is over a quota, the topic rejects the job, or it had no leader.

      - alert: OttlaQueueJobsFailed
        expr: sum by (job, namespace, group, topic) (increase(ottla_queue_failed_jobs_total{fate!="lost"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} has dead jobs of {{ $labels.topic }}: look at the workers' logs."
          description: They were rejected, or used up their attempts. Once the cause is removed, `ottla queue redrive` retries dead letters.

      - alert: OttlaQueueDeadLettersStuck
        expr: sum by (job, namespace, group, topic) (ottla_queue_jobs{state="dying"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} cannot write dead letters of {{ $labels.topic }}: check its dead-letter topic."
          description: The jobs are kept until that topic exists, has errors.deadletterqueue.group.enable=true, and accepts writes.

      - alert: OttlaQueueLostJobs
        expr: sum by (job, namespace, group, topic) (increase(ottla_queue_failed_jobs_total{fate="lost"}[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "Group {{ $labels.group }} has lost unfinished jobs of {{ $labels.topic }}: check the topic's retention."
          description: Retention or DeleteRecords removed them. Set retention.until.finished=true, and no retention.bytes.

  - name: ottla-redis
    rules:
      - alert: OttlaRedisGroupLagging
        expr: max by (job, namespace, group, topic) (ottla_redis_group_lag_seconds) > 900
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Redis group {{ $labels.group }} is {{ $value | humanizeDuration }} behind on {{ $labels.topic }}: check its consumers."
          description: If XPENDING shows old entries, their consumer is gone, and another must claim them with XAUTOCLAIM.

      - alert: OttlaRedisGroupSlow
        expr: max by (job, namespace, group, topic) (ottla_redis_group_processing_latency_seconds) > 300
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Entries of {{ $labels.topic }} take {{ $value | humanizeDuration }} until {{ $labels.group }} acknowledges them."
          description: The consumers work, but do not keep up. Add some.

      - alert: OttlaRedisGroupRetrying
        expr: max by (job, namespace, group, topic) (ottla_redis_group_deliveries_max) >= 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "An entry of {{ $labels.topic }} was delivered to {{ $labels.group }} {{ $value }} times: find it with XPENDING."
          description: Redis Streams have no dead letters, so it is retried until a consumer acknowledges it.

  - name: ottla-mirrors
    rules:
      - alert: OttlaMirrorFailed
        expr: sum by (job, namespace, mirror, topic) (ottla_mirror_partitions{state="failed"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "Mirror {{ $labels.mirror }} no longer copies all of {{ $labels.topic }}: run `ottla mirror describe`."
          description: The partition does not recover by itself. See `ottla explain mirror-partition-failed`.

      - alert: OttlaMirrorSourceUnreachable
        expr: sum by (job, namespace, mirror) (ottla_mirror_problems{kind=~"source_unreachable|source_not_configured|authentication_failed|wrong_cluster"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Mirror {{ $labels.mirror }} is without its source: run `ottla mirror describe`."
          description: Nothing is copied. If the source is lost, `ottla mirror failover` makes the copy writable.

      - alert: OttlaMirrorLagging
        expr: max by (job, namespace, mirror) (ottla_mirror_lag_seconds) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Mirror {{ $labels.mirror }} is {{ $value | humanizeDuration }} behind its source: run `ottla mirror describe`."
          description: A failover would lose the records of that time. This is expected during the first copy, and while it is paused.

      - alert: OttlaMirrorBlocked
        expr: sum by (job, namespace, mirror) (ottla_mirror_partitions{state="unknown"} or ottla_mirror_problems) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Mirror {{ $labels.mirror }} has a problem, or does not know its lag: run `ottla mirror describe`."
          description: It shows the cause, such as an unreachable source or a missing ACL, and the remedy. The mirror retries.

  - name: ottla-backup
    rules:
      - alert: OttlaBackupOverdue
        expr: max by (job, namespace) (ottla_backup_age_seconds > 5 * ottla_backup_interval_seconds)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The backup has had no complete restore point for {{ $value | humanizeDuration }}: run `ottla backup status`."
          description: Newer records are only on the brokers' disks. See docs/operating/backup.md.

      - alert: OttlaBackupProblem
        expr: max by (job, namespace) (ottla_backup_problems) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The backup has a problem: run `ottla backup status`."
          description: It shows the cause, such as a wrong key or missing objects, and the remedy.

  - name: ottla-security
    rules:
      - alert: OttlaCertificateExpiring
        expr: min by (job, namespace, instance, store) (ottla_tls_certificate_expiry_days) < 14
        labels: {severity: warning}
        annotations:
          summary: "A certificate in the {{ $labels.store }} of {{ $labels.instance }} has {{ $value | humanize }} days left: renew it."
          description: The node reloads the file without a restart. See `ottla secure renew` and docs/operating/tls.md.

      - alert: OttlaCertificateReloadFailed
        expr: ottla_tls_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot load the new certificates of {{ $labels.listener }}: fix the files before a restart."
          description: The previous ones are still in use. The node's log has the cause under the code tls-reload-failed.

      - alert: OttlaAuditLogIncomplete
        expr: increase(ottla_audit_lines_lost_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} drops lines of its audit log: check the disk space and the permissions of the file."
          description: The node's log has the cause under the code audit-log-write-failed or audit-log-incomplete.

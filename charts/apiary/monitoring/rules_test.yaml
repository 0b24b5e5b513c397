# Run by "make chart-test". Each case lists all alerts that fire, so an extra alert fails it too.
rule_files: [rules.yaml]
tests:
  - name: one failure on a quiet relay
    interval: 1m
    input_series:
      - {series: 'up{relay="r", job="gateway"}', values: 1x480}
      - {series: 'apiary_gateway_event_results_total{relay="r", reason="accepted"}', values: 0+1x90}
      - {series: 'apiary_gateway_event_results_total{relay="r", reason="timeout"}', values: 0x59 1x30}
    promql_expr_test:
      - expr: &firing count by (alertname, slo, job, consumer) (ALERTS{alertstate="firing"})
        eval_time: 63m
        exp_samples: []
  - name: ten failures of bots and webhooks on a busy relay, after one failure and many refusals
    interval: 1m
    input_series:
      - {series: 'up{relay="r", job="gateway"}', values: 1x60}
      - {series: 'apiary_gateway_event_results_total{relay="r", source="client", reason="accepted"}', values: 0+6000x60}
      - {series: 'apiary_gateway_event_results_total{relay="r", source="slack", reason="invalid"}', values: 0+5x60}
      - {series: 'apiary_gateway_event_results_total{relay="r", source="slack", reason="accepted"}', values: 0+240x60}
      - {series: 'apiary_gateway_event_results_total{relay="r", source="slack", reason="timeout"}', values: 0x9 1x19 6x30}
      - {series: 'apiary_gateway_event_results_total{relay="r", source="webhook", reason="timeout"}', values: 0x29 5x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 13m
        exp_samples: []
      - expr: *firing
        eval_time: 33m
        exp_samples:
          - {labels: '{alertname="ApiaryAutomationsFailing"}', value: 1}
  - name: workflows that cannot publish
    interval: 1m
    input_series:
      - {series: 'up{relay="r", job="gateway"}', values: 1x60}
      - {series: 'apiary_workflow_writes_total{relay="r", reason="timeout"}', values: 0+10x60}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="ApiaryErrorBudgetFastBurn", slo="write-availability"}', value: 1}
  - name: rejections that clients cause
    interval: 1m
    input_series:
      - {series: 'up{relay="r", job="gateway"}', values: 1x480}
      - {series: 'apiary_gateway_event_results_total{relay="r", reason="rate_limited"}', values: 0+600x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples: []
  - name: a short reconnect storm, and then a lasting overload
    interval: 1m
    input_series:
      - {series: 'up{relay="r", job="gateway"}', values: 1x60}
      - {series: 'apiary_gateway_login_queue_refusals_total{relay="r"}', values: 0 3000 6000x18 6600+600x9 12000x20}
    promql_expr_test:
      - expr: max_over_time(ALERTS{alertstate="firing"}[20m])
        eval_time: 20m
        exp_samples: []
      - expr: *firing
        eval_time: 28m
        exp_samples:
          - {labels: '{alertname="ApiaryOverloaded"}', value: 1}
      - expr: *firing
        eval_time: 35m
        exp_samples: []
  - name: a gateway that is overloaded briefly, and then for long
    interval: 1m
    input_series:
      - {series: 'up{relay="r", job="gateway"}', values: 1x60}
      - {series: 'apiary_gateway_overloaded{relay="r"}', values: 0 1 1 0x17 1x10 0x20}
    promql_expr_test:
      - expr: max_over_time(ALERTS{alertstate="firing"}[20m])
        eval_time: 20m
        exp_samples: []
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ApiaryOverloaded"}', value: 1}
      - expr: *firing
        eval_time: 35m
        exp_samples: []
  - name: outage and recovery
    interval: 1m
    input_series:
      - {series: 'up{relay="r", job="gateway"}', values: 1x480}
      - {series: 'apiary_gateway_event_results_total{relay="r", reason="accepted"}', values: 0+600x60 36000x9 36600+600x60}
      - {series: 'apiary_gateway_event_results_total{relay="r", reason="overloaded"}', values: 0x60 600+600x9 6000x60}
    promql_expr_test:
      - expr: *firing
        eval_time: 60m
        exp_samples: []
      - expr: *firing
        eval_time: 67m
        exp_samples:
          - {labels: '{alertname="ApiaryErrorBudgetFastBurn", slo="write-availability"}', value: 1}
      - expr: *firing
        eval_time: 110m
        exp_samples: []
  - name: one percent of writes fail
    interval: 1m
    input_series:
      - {series: 'up{relay="r", job="gateway"}', values: 1x480}
      - {series: 'apiary_gateway_event_results_total{relay="r", reason="accepted"}', values: 0+990x60}
      - {series: 'apiary_gateway_event_results_total{relay="r", reason="internal"}', values: 0+10x60}
    promql_expr_test:
      - expr: *firing
        eval_time: 60m
        exp_samples:
          - {labels: '{alertname="ApiaryErrorBudgetSlowBurn", slo="write-availability"}', value: 1}
  - name: slow requests and no successful read
    interval: 1m
    input_series:
      - {series: 'up{relay="r", job="gateway"}', values: 1x480}
      - {series: 'apiary_gateway_reads_total{relay="r", outcome="unavailable"}', values: 0+100x10}
      - {series: 'apiary_gateway_event_duration_seconds_count{relay="r"}', values: 0+100x10}
      - {series: 'apiary_gateway_event_duration_seconds_bucket{relay="r", le="0.5"}', values: 0+50x10}
      - {series: 'apiary_gateway_req_duration_seconds_count{relay="r"}', values: 0+100x10}
      - {series: 'apiary_gateway_req_duration_seconds_bucket{relay="r", le="2.5"}', values: 0+50x10}
      - {series: 'apiary_gateway_commit_to_delivery_seconds_count{relay="r"}', values: 0+100x10}
      - {series: 'apiary_gateway_commit_to_delivery_seconds_bucket{relay="r", le="0.5"}', values: 0+50x10}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="ApiaryErrorBudgetFastBurn", slo="write-latency"}', value: 1}
          - {labels: '{alertname="ApiaryErrorBudgetFastBurn", slo="read-latency"}', value: 1}
          - {labels: '{alertname="ApiaryErrorBudgetFastBurn", slo="delivery-latency"}', value: 1}
          - {labels: '{alertname="ApiaryErrorBudgetFastBurn", slo="read-availability"}', value: 1}
  - name: the external probe fails briefly, then every other time, and then recovers
    interval: 30s
    input_series:
      - {series: 'probe_success{relay="r", instance="https://chat.example"}', values: 0 1x18 0 0 1x17 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1x20}
      - {series: 'probe_success{instance="https://other.example"}', values: 0x80}
    promql_expr_test:
      - expr: max_over_time(ALERTS{alertstate="firing"}[20m])
        eval_time: 20m
        exp_samples: []
      - expr: *firing
        eval_time: 28m
        exp_samples:
          - {labels: '{alertname="ApiaryUnreachable"}', value: 1}
      - expr: *firing
        eval_time: 35m
        exp_samples: []
  - name: one gateway refuses new connections, while the connected people are served
    interval: 1m
    input_series:
      - {series: 'up{relay="r", job="gateway"}', values: 1x70}
      - {series: 'apiary_gateway_event_results_total{relay="r", reason="accepted"}', values: 0+6000x70}
      - {series: 'apiary_gateway_reads_total{relay="r", outcome="accepted"}', values: 0+60000x70}
      - {series: 'apiary_gateway_upgrades_total{relay="r", instance="a", outcome="accepted"}', values: 0+20x60 1200x9}
      - {series: 'apiary_gateway_upgrades_total{relay="r", instance="b", outcome="unavailable"}', values: _x60 0+20x10}
    promql_expr_test:
      - expr: *firing
        eval_time: 66m
        exp_samples:
          - {labels: '{alertname="ApiaryErrorBudgetFastBurn", slo="connect-availability"}', value: 1}
  - name: one gateway is not ready, and then none is
    interval: 1m
    input_series:
      - {series: 'up{relay="r", job="gateway", instance="a"}', values: 1x20}
      - {series: 'up{relay="r", job="gateway", instance="b"}', values: 1x20}
      - {series: 'apiary_ready{relay="r", job="gateway", instance="a"}', values: 0x20}
      - {series: 'apiary_ready{relay="r", job="gateway", instance="b"}', values: 1x10 0x10}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: []
      - expr: *firing
        eval_time: 14m
        exp_samples:
          - {labels: '{alertname="ApiaryServiceDown", job="gateway"}', value: 1}
  - name: one search replica loses Postgres, and the other serves every client
    interval: 1m
    input_series:
      - {series: 'up{relay="r", job="gateway"}', values: 1x20}
      - {series: 'apiary_gateway_reads_total{relay="r", outcome="accepted"}', values: 0+30x20}
      - {series: 'apiary_search_request_duration_seconds_count{relay="r", reason="overloaded"}', values: 0x5 30x15}
      - {series: 'apiary_dependency_up{relay="r", job="search", instance="a", dependency="postgres"}', values: 1x20}
      - {series: 'apiary_dependency_up{relay="r", job="search", instance="b", dependency="postgres"}', values: 1x5 0x15}
    promql_expr_test:
      - expr: max_over_time(ALERTS{severity="critical"}[20m])
        eval_time: 20m
        exp_samples: []
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="ApiaryDependencyFailing"}', value: 1}
  - name: only the ingest replica that writes notices a full disk, and most events are presence
    interval: 1m
    input_series:
      - {series: 'up{relay="r", job="gateway"}', values: 1x70}
      - {series: 'apiary_gateway_event_results_total{relay="r", reason="accepted"}', values: 0+600x70}
      - {series: 'apiary_gateway_event_results_total{relay="r", reason="overloaded"}', values: _x60 0+20x10}
      - {series: 'apiary_dependency_up{relay="r", job="ingest", instance="a", dependency="postgres"}', values: 1x70}
      - {series: 'apiary_dependency_up{relay="r", job="ingest", instance="b", dependency="postgres"}', values: 1x60 0x10}
    promql_expr_test:
      - expr: *firing
        eval_time: 68m
        exp_samples:
          - {labels: '{alertname="ApiaryPostgresFailing"}', value: 1}
  - name: one ingest replica loses Postgres, and writes fail only until they have moved
    interval: 1m
    input_series:
      - {series: 'up{relay="r", job="gateway"}', values: 1x20}
      - {series: 'apiary_gateway_event_results_total{relay="r", reason="accepted"}', values: 0+600x20}
      - {series: 'apiary_gateway_event_results_total{relay="r", reason="overloaded"}', values: 0x5 3x15}
      - {series: 'apiary_dependency_up{relay="r", job="ingest", instance="a", dependency="postgres"}', values: 1x20}
      - {series: 'apiary_dependency_up{relay="r", job="ingest", instance="b", dependency="postgres"}', values: 1x5 0x15}
    promql_expr_test:
      - expr: max_over_time(ALERTS{severity="critical", alertstate="firing"}[20m])
        eval_time: 20m
        exp_samples: []
  - name: brief failover and a starting replica
    interval: 1m
    input_series:
      - {series: 'apiary_dependency_up{relay="r", dependency="postgres"}', values: 1x5 0 1x5}
      - {series: 'apiary_dependency_up{relay="r", dependency="nats"}', values: _x5 0 1x5}
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: []
      - expr: *firing
        eval_time: 7m
        exp_samples: []
      - expr: *firing
        eval_time: 8m
        exp_samples: []
  - name: NATS outage
    interval: 1m
    input_series:
      - {series: 'apiary_dependency_up{relay="r", dependency="nats"}', values: 1x5 0x10}
      - {series: 'apiary_dependency_up{relay="r", dependency="postgres"}', values: 1x15}
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="ApiaryNATSFailing"}', value: 1}
  - name: full Postgres disk with occasional writes
    interval: 1m
    input_series:
      - {series: 'apiary_dependency_up{relay="r", dependency="postgres"}', values: 1x5 0 0 1 0 0 1}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="ApiaryPostgresFailing"}', value: 1}
  - name: audit scaled to zero
    interval: 1m
    input_series:
      - {series: 'up{relay="r", job="audit"}', values: 1x5 stale}
      - {series: 'up{relay="r", job="search", instance="a"}', values: 1x20}
      - {series: 'up{relay="r", job="search", instance="b"}', values: 0x20}
      - {series: 'apiary_ingest_log_consumer_lag_seconds{relay="r", consumer="audit"}', values: 0x5 60+60x15}
    promql_expr_test:
      - expr: *firing
        eval_time: 7m
        exp_samples: []
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="ApiaryServiceDown", job="audit"}', value: 1}
          - {labels: '{alertname="ApiaryConsumerLagging", consumer="audit"}', value: 1}
  - name: integrity problems
    interval: 1m
    input_series:
      - {series: 'apiary_ingest_log_dropped_entries_total{relay="r"}', values: 0x5 3x10}
      - {series: 'apiary_ingest_log_dead_letters{relay="r", consumer="search"}', values: 0x5 1x10}
      - {series: 'apiary_audit_corrupt_logs{relay="r"}', values: 0x5 1x10}
      - {series: 'apiary_audit_resigned_logs_total{relay="r"}', values: 0x5 1x10}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: []
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="ApiaryConsumerLostData"}', value: 1}
          - {labels: '{alertname="ApiaryDeadLetters", consumer="search"}', value: 1}
          - {labels: '{alertname="ApiaryAuditLogCorrupt"}', value: 1}
          - {labels: '{alertname="ApiaryAuditLogResigned"}', value: 1}
  - name: saturation
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{relay="r", job="media"}', values: 0+60x20}
      - {series: 'apiary_dependency_up{relay="r", dependency="object-store"}', values: 0x20}
      - {series: 'apiary_fanout_pending_messages{relay="r"}', values: 5000x20}
      - {series: 'apiary_gateway_upgrades_total{relay="r", outcome="connection_limit"}', values: 0+5x20}
      - {series: 'apiary_media_request_duration_seconds_count{relay="r", status="503"}', values: 0+5x20}
      - {series: 'apiary_workflow_unfinished_runs{relay="r", status="pending"}', values: 500x20}
      - {series: 'apiary_workflow_notifications_total{relay="r", transport="email", outcome="failed"}', values: 0+1x20}
      - {series: 'apiary_workflow_notifications_total{relay="r", transport="push", outcome="failed"}', values: 0+1x20}
      - {series: 'apiary_workflow_notifications_total{relay="r", transport="push", outcome="sent"}', values: 0+1x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples: []
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="ApiaryReplicaRestarting", job="media"}', value: 1}
          - {labels: '{alertname="ApiaryDependencyFailing"}', value: 1}
          - {labels: '{alertname="ApiaryFanoutBacklog"}', value: 1}
          - {labels: '{alertname="ApiaryConnectionLimitReached"}', value: 1}
          - {labels: '{alertname="ApiaryMediaErrors"}', value: 1}
          - {labels: '{alertname="ApiaryNotificationsFailing"}', value: 1}
          - {labels: '{alertname="ApiaryWorkflowBacklog"}', value: 1}
  - name: one job fails for ten minutes, and another for good
    interval: 1m
    input_series:
      - {series: 'apiary_job_failures_total{relay="r", name="ingest.reminders"}', values: 0+60x10 600x80}
      - {series: 'apiary_job_failures_total{relay="r", name="media.garbage"}', values: 0+2x90}
    promql_expr_test:
      - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - {labels: '{alertname="ApiaryJobFailing", name="media.garbage"}', value: 1}
  - name: rejections for ten minutes, and later for an hour
    interval: 1m
    input_series:
      - {series: 'apiary_gateway_ip_rejections_total{relay="r"}', values: &rejections 0+600x10 6000x49 6060+60x59}
      - {series: 'apiary_gateway_quota_rejections_total{relay="r", host="a", quota="event-rate"}', values: *rejections}
      - {series: 'apiary_gateway_quota_rejections_total{relay="r", host="b", quota="event-rate"}', values: 0+1x120}
    promql_expr_test:
      - expr: *firing
        eval_time: 12m
        exp_samples: []
      - expr: count by (alertname, host, quota) (ALERTS{alertstate="firing"})
        eval_time: 100m
        exp_samples:
          - {labels: '{alertname="ApiaryIPLimitReached"}', value: 1}
          - {labels: '{alertname="ApiaryQuotaReached", host="a", quota="event-rate"}', value: 1}
  - name: two of three communities near a quota
    interval: 1m
    input_series:
      - {series: 'apiary_ingest_quota_used_ratio{relay="r", host="a", quota="channels", flag="--ingest.channels-per-community"}', values: 0.95x20}
      - {series: 'apiary_ingest_quota_used_ratio{relay="r", host="b", quota="groups"}', values: 0.85x20}
      - {series: 'apiary_media_quota_used_ratio{relay="r", host="c", quota="media-size", flag="--media.community-quota"}', values: 0.9x20}
    promql_expr_test:
      - expr: count by (alertname, host, flag) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="ApiaryStorageQuotaAlmostFull", host="a", flag="--ingest.channels-per-community"}', value: 1}
          - {labels: '{alertname="ApiaryStorageQuotaAlmostFull", host="c", flag="--media.community-quota"}', value: 1}
  - name: repeated Git failures, a single failure and rejections
    interval: 1m
    input_series:
      - {series: 'apiary_media_git_duration_seconds_count{relay="r", operation="push", result="failed"}', values: _x10 1+1x20}
      - {series: 'apiary_media_git_duration_seconds_count{relay="r", operation="fetch", result="failed"}', values: 1x10 2x20}
      - {series: 'apiary_media_git_duration_seconds_count{relay="r", operation="advertise", result="rejected"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname, operation) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ApiaryGitErrors", operation="push"}', value: 1}
  - name: late backup and retention sweep
    interval: 1m
    input_series:
      - {series: 'apiary_ingest_backup_age_seconds{relay="r"}', values: 126000+60x90 600+60x10}
      - {series: 'apiary_ingest_retention_lag_seconds{relay="r"}', values: 18000+60x90 0x10}
    promql_expr_test:
      - expr: *firing
        eval_time: 70m
        exp_samples: []
      - expr: *firing
        eval_time: 80m
        exp_samples:
          - {labels: '{alertname="ApiaryBackupOverdue"}', value: 1}
          - {labels: '{alertname="ApiaryRetentionFailing"}', value: 1}
      - expr: *firing
        eval_time: 95m
        exp_samples: []
  - name: damaged backup
    interval: 1m
    input_series:
      - {series: 'apiary_ingest_backup_damaged_objects{relay="r"}', values: 0x5 1x10 0x5}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="ApiaryBackupDamaged"}', value: 1}
      - expr: *firing
        eval_time: 20m
        exp_samples: []
  - name: conflicting declaration
    interval: 1m
    input_series:
      - {series: 'apiary_ingest_declaration_conflicts{relay="r"}', values: 0x5 1x10 0x5}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="ApiaryDeclarationConflict"}', value: 1}
      - expr: *firing
        eval_time: 20m
        exp_samples: []
  - name: a reboot, a clock that is ahead, and one that is behind
    interval: 1m
    input_series:
      - {series: 'apiary_ingest_clock_offset_seconds{relay="r"}', values: 0 600x9 34560000 0x8 -7200x5}
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples: []
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="ApiaryClockUnconfirmed"}', value: 1}
      - expr: *firing
        eval_time: 15m
        exp_samples: []
      - expr: *firing
        eval_time: 23m
        exp_samples:
          - {labels: '{alertname="ApiaryClockUnconfirmed"}', value: 1}
  - name: a copy of the database starts to use the object store
    interval: 1m
    input_series:
      - {series: 'apiary_media_store_shared{relay="r"}', values: 0x5 1x5}
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="ApiaryObjectStoreShared"}', value: 1}
  - name: objects stay overdue in one relay, and are deleted in another
    interval: 1m
    input_series:
      - {series: 'apiary_media_overdue_objects{relay="stuck"}', values: 3x40}
      - {series: 'apiary_media_overdue_objects{relay="late"}', values: 900x10 0x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples: []
      - expr: *firing
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="ApiaryDeletionOverdue"}', value: 1}
  - name: disks that are small, quiet, and filling quickly
    interval: 1m
    input_series:
      - {series: 'apiary_media_disk_size_bytes{relay="small"}', values: 2e10x60}
      - {series: 'apiary_media_disk_free_bytes{relay="small"}', values: 3e9x30 1e9x29}
      - {series: 'apiary_media_disk_size_bytes{relay="quiet"}', values: 1e12x60}
      - {series: 'apiary_media_disk_free_bytes{relay="quiet"}', values: 5e10x60}
      - {series: 'apiary_media_disk_size_bytes{relay="filling"}', values: 1e12x60}
      - {series: 'apiary_media_disk_free_bytes{relay="filling"}', values: 130000000000-1000000000x60}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples: []
      - expr: count by (alertname, relay) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="ApiaryDiskAlmostFull", relay="small"}', value: 1}
          - {labels: '{alertname="ApiaryDiskAlmostFull", relay="filling"}', value: 1}
  - name: waiting prompts
    interval: 1m
    input_series:
      - {series: 'apiary_ingest_agent_prompt_wait_seconds{relay="r"}', values: 0+60x30 0x10}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples: []
      - expr: *firing
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="ApiaryPromptsWaiting"}', value: 1}
      - expr: *firing
        eval_time: 35m
        exp_samples: []
  - name: unfinished deletion
    interval: 1m
    input_series:
      - {series: 'apiary_ingest_log_pending_purges{relay="r", consumer="media"}', values: 1x420}
    promql_expr_test:
      - expr: *firing
        eval_time: 5h
        exp_samples: []
      - expr: *firing
        eval_time: 7h
        exp_samples:
          - {labels: '{alertname="ApiaryPurgeStalled", consumer="media"}', value: 1}

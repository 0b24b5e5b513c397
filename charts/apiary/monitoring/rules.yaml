# Prometheus rules for Apiary. Each scrape target needs two labels: "relay" names the deployment, and
# "job" names the service. The chart narrows every relay!="" matcher to its own release.
groups:
  - name: apiary-slos
    rules:
      # Connections have their own SLO, because the requests of connected people far outnumber them.
      - record: apiary:slo_objective:ratio
        labels: {slo: connect-availability}
        expr: 0.999 * group by (relay) (up{relay!=""})
      - record: apiary:slo_requests:rate5m
        labels: {slo: connect-availability}
        expr: sum by (relay) (rate(apiary_gateway_upgrades_total{relay!="", outcome=~"accepted|unavailable|connection_limit"}[5m]))
      - record: apiary:slo_successes:rate5m
        labels: {slo: connect-availability}
        expr: sum by (relay) (rate(apiary_gateway_upgrades_total{relay!="", outcome="accepted"}[5m]))

      - record: apiary:slo_objective:ratio
        labels: {slo: write-availability}
        expr: 0.999 * group by (relay) (up{relay!=""})
      - record: apiary:slo_requests:rate5m
        labels: {slo: write-availability}
        expr: |-
          sum by (relay) (
            rate(apiary_gateway_event_results_total{relay!=""}[5m]) or rate(apiary_workflow_writes_total{relay!=""}[5m]))
      - record: apiary:slo_successes:rate5m
        labels: {slo: write-availability}
        expr: |-
          sum by (relay) (
            rate(apiary_gateway_event_results_total{relay!="", reason!~"overloaded|timeout|internal"}[5m])
            or rate(apiary_workflow_writes_total{relay!="", reason="accepted"}[5m]))

      - record: apiary:slo_objective:ratio
        labels: {slo: write-latency}
        expr: 0.99 * group by (relay) (up{relay!=""})
      - record: apiary:slo_requests:rate5m
        labels: {slo: write-latency}
        expr: sum by (relay) (rate(apiary_gateway_event_duration_seconds_count{relay!=""}[5m]))
      - record: apiary:slo_successes:rate5m
        labels: {slo: write-latency}
        expr: sum by (relay) (rate(apiary_gateway_event_duration_seconds_bucket{relay!="", le="0.5"}[5m]))

      - record: apiary:slo_objective:ratio
        labels: {slo: read-availability}
        expr: 0.999 * group by (relay) (up{relay!=""})
      - record: apiary:slo_requests:rate5m
        labels: {slo: read-availability}
        expr: sum by (relay) (rate(apiary_gateway_reads_total{relay!=""}[5m]))
      - record: apiary:slo_successes:rate5m
        labels: {slo: read-availability}
        expr: sum by (relay) (rate(apiary_gateway_reads_total{relay!="", outcome="accepted"}[5m]))

      - record: apiary:slo_objective:ratio
        labels: {slo: read-latency}
        expr: 0.99 * group by (relay) (up{relay!=""})
      - record: apiary:slo_requests:rate5m
        labels: {slo: read-latency}
        expr: sum by (relay) (rate(apiary_gateway_req_duration_seconds_count{relay!=""}[5m]))
      - record: apiary:slo_successes:rate5m
        labels: {slo: read-latency}
        expr: sum by (relay) (rate(apiary_gateway_req_duration_seconds_bucket{relay!="", le="2.5"}[5m]))

      - record: apiary:slo_objective:ratio
        labels: {slo: delivery-latency}
        expr: 0.99 * group by (relay) (up{relay!=""})
      - record: apiary:slo_requests:rate5m
        labels: {slo: delivery-latency}
        expr: sum by (relay) (rate(apiary_gateway_commit_to_delivery_seconds_count{relay!=""}[5m]))
      - record: apiary:slo_successes:rate5m
        labels: {slo: delivery-latency}
        expr: sum by (relay) (rate(apiary_gateway_commit_to_delivery_seconds_bucket{relay!="", le="0.5"}[5m]))

      - record: apiary:slo_errors:rate5m
        expr: |-
          apiary:slo_requests:rate5m{relay!=""} - apiary:slo_successes:rate5m{relay!=""}
          or apiary:slo_requests:rate5m{relay!=""}
      # A burn rate of 1 spends the error budget in exactly the SLO period.
      - record: apiary:slo_burn:rate5m
        expr: |-
          apiary:slo_errors:rate5m{relay!=""} / (apiary:slo_requests:rate5m{relay!=""} > 0)
          / (1 - apiary:slo_objective:ratio{relay!=""})
      - record: apiary:slo_burn:rate30m
        expr: |-
          sum_over_time(apiary:slo_errors:rate5m{relay!=""}[30m])
          / (sum_over_time(apiary:slo_requests:rate5m{relay!=""}[30m]) > 0)
          / (1 - apiary:slo_objective:ratio{relay!=""})
      - record: apiary:slo_burn:rate1h
        expr: |-
          sum_over_time(apiary:slo_errors:rate5m{relay!=""}[1h])
          / (sum_over_time(apiary:slo_requests:rate5m{relay!=""}[1h]) > 0)
          / (1 - apiary:slo_objective:ratio{relay!=""})
      - record: apiary:slo_burn:rate6h
        expr: |-
          sum_over_time(apiary:slo_errors:rate5m{relay!=""}[6h])
          / (sum_over_time(apiary:slo_requests:rate5m{relay!=""}[6h]) > 0)
          / (1 - apiary:slo_objective:ratio{relay!=""})
      # The last condition requires about ten failures, so that one cannot page on a quiet relay.
      - alert: ApiaryErrorBudgetFastBurn
        expr: |-
          apiary:slo_burn:rate1h{relay!=""} > 14.4 and apiary:slo_burn:rate5m{relay!=""} > 14.4
          and avg_over_time(apiary:slo_errors:rate5m{relay!=""}[1h]) * 3600 > 10
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.slo }} SLO used 2% of its 30-day error budget in an hour."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiaryerrorbudgetfastburn
      - alert: ApiaryErrorBudgetSlowBurn
        expr: |-
          apiary:slo_burn:rate6h{relay!=""} > 6 and apiary:slo_burn:rate30m{relay!=""} > 6
          and avg_over_time(apiary:slo_errors:rate5m{relay!=""}[6h]) * 21600 > 10
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.slo }} SLO used 5% of its 30-day error budget in six hours."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiaryerrorbudgetslowburn

  - name: apiary
    rules:
      # Averaging also catches a full disk, which fails its check only after each attempted write.
      # The offset ignores replicas that have just started.
      - record: apiary:dependency_up:avg2m
        expr: |-
          avg_over_time(apiary_dependency_up{relay!=""}[2m])
          and apiary_dependency_up{relay!=""} and apiary_dependency_up{relay!=""} offset 2m
      # This has a value while all replicas of some service fail the check. Only the ingest replica that writes
      # notices a full disk, so one is enough if writes still fail two minutes later.
      - record: apiary:postgres_failing:avg2m
        expr: |-
          min by (relay, dependency) (
            max by (relay, job, dependency) (apiary:dependency_up:avg2m{relay!="", dependency="postgres"})) < 0.6
          or min by (relay, dependency) (
            max_over_time(apiary:dependency_up:avg2m{relay!="", job="ingest", dependency="postgres"}[2m])) < 0.6
          and on (relay) rate(apiary_gateway_event_results_total{relay!="", reason=~"overloaded|timeout|internal"}[2m]) > 0
      # A gateway that is not ready gets no connections, so it cannot count their failures.
      - alert: ApiaryServiceDown
        expr: |-
          group by (relay, job) (last_over_time(up{relay!=""}[24h]))
          unless max by (relay, job) (
            up{relay!=""} unless on (relay, job, instance) apiary_ready{relay!="", job="gateway"} == 0) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No replica of {{ $labels.job }} is up."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiaryservicedown
      # This needs a probe by the blackbox exporter. The average also catches a proxy that is full only at times.
      - alert: ApiaryUnreachable
        expr: avg by (relay, instance) (avg_over_time(probe_success{relay!=""}[5m])) < 0.7
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Clients cannot reach {{ $labels.instance }}."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiaryunreachable
      # These messages page people, and are too few to show in an SLO. Their senders may not retry.
      # The share is the SLO's error budget, because a larger one lets one busy bot hide the failures of all others.
      - alert: ApiaryAutomationsFailing
        expr: |-
          sum by (relay) (increase(
            apiary_gateway_event_results_total{relay!="", source=~"api|slack|webhook", reason=~"overloaded|timeout|internal"}[5m]))
          > clamp_min(0.001 * sum by (relay) (increase(
            apiary_gateway_event_results_total{relay!="", source=~"api|slack|webhook"}[5m])), 3)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Messages from bots, webhooks and scripts are failing."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiaryautomationsfailing
      - alert: ApiaryReplicaRestarting
        expr: max by (relay, job) (changes(process_start_time_seconds{relay!=""}[30m])) > 2
        labels: {severity: warning}
        annotations:
          summary: "A replica of {{ $labels.job }} keeps restarting."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiaryreplicarestarting
      - alert: ApiaryPostgresFailing
        expr: apiary:postgres_failing:avg2m{relay!=""}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Postgres is unreachable, out of disk space or waiting for its standby."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiarypostgresfailing
      - alert: ApiaryNATSFailing
        expr: min by (relay, dependency) (apiary:dependency_up:avg2m{relay!="", dependency="nats"}) < 0.6
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "NATS is unreachable, so delivery is late and presence fails."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiarynatsfailing
      - alert: ApiaryDependencyFailing
        expr: |-
          min by (relay, dependency) (apiary:dependency_up:avg2m{relay!="", dependency!="nats"}) < 0.6
          unless apiary:postgres_failing:avg2m{relay!=""}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.dependency }} health check is failing."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiarydependencyfailing
      - alert: ApiaryFanoutBacklog
        expr: max by (relay) (apiary_fanout_pending_messages{relay!=""}) > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A fanout replica cannot keep up with the committed events."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiaryfanoutbacklog
      - alert: ApiaryConsumerLagging
        expr: max by (relay, consumer) (apiary_ingest_log_consumer_lag_seconds{relay!=""}) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.consumer }} consumer is behind the commit log."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiaryconsumerlagging
      - alert: ApiaryConsumerLostData
        expr: sum by (relay) (increase(apiary_ingest_log_dropped_entries_total{relay!=""}[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: "Commit log entries expired before a consumer processed them."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiaryconsumerlostdata
      - alert: ApiaryDeadLetters
        expr: max by (relay, consumer) (apiary_ingest_log_dead_letters{relay!=""}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.consumer }} consumer could not process some entries."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiarydeadletters
      - alert: ApiaryPurgeStalled
        expr: max by (relay, consumer) (apiary_ingest_log_pending_purges{relay!=""}) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.consumer }} service has not finished a deletion."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiarypurgestalled
      - alert: ApiaryDeclarationConflict
        expr: max by (relay) (apiary_ingest_declaration_conflicts{relay!=""}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A community does not match its declaration."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiarydeclarationconflict
      # Remove this alert if you do not run "apiary backup". The chart sets the number of hours.
      - alert: ApiaryBackupOverdue
        expr: max by (relay) (apiary_ingest_backup_age_seconds{relay!=""}) / 3600 > 36
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "No recent backup of all communities has succeeded."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiarybackupoverdue
      - alert: ApiaryBackupDamaged
        expr: max by (relay) (apiary_ingest_backup_damaged_objects{relay!=""}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The latest backup found missing or corrupt files or Git packs."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiarybackupdamaged
      - alert: ApiaryRetentionFailing
        expr: max by (relay) (apiary_ingest_retention_lag_seconds{relay!=""}) / 3600 > 6
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Expired history is not being deleted."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiaryretentionfailing
      - alert: ApiaryClockUnconfirmed
        expr: max by (relay) (abs(apiary_ingest_clock_offset_seconds{relay!=""})) > 3600
        labels: {severity: warning}
        annotations:
          summary: "Deletion by age is held back, because the clock has jumped or the relay was off."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiaryclockunconfirmed
      # The first condition is that of "apiary doctor". The second catches a large disk that fills quickly.
      - alert: ApiaryDiskAlmostFull
        expr: >-
          min by (relay) (
            (apiary_media_disk_free_bytes{relay!=""} < 2 * 1024 ^ 3
              and apiary_media_disk_free_bytes{relay!=""} < 0.1 * apiary_media_disk_size_bytes{relay!=""})
            or (apiary_media_disk_free_bytes{relay!=""} < 0.1 * apiary_media_disk_size_bytes{relay!=""}
              and predict_linear(apiary_media_disk_free_bytes{relay!=""}[1h], 24 * 3600) < 0))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of the data directory is almost full."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiarydiskalmostfull
      - alert: ApiaryPromptsWaiting
        expr: max by (relay) (apiary_ingest_agent_prompt_wait_seconds{relay!=""}) / 60 > 15
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "An agent is too busy to start on its prompts."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiarypromptswaiting
      # The reconnects after a gateway's crash can take a few minutes, and need no operator.
      - alert: ApiaryOverloaded
        expr: >-
          sum by (relay) (rate(apiary_gateway_login_queue_refusals_total{relay!=""}[2m])) > 0.1
          or max by (relay) (avg_over_time(apiary_gateway_overloaded{relay!=""}[2m])) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Gateways are refusing logins, or typing and presence, because the relay is at capacity."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiaryoverloaded
      - alert: ApiaryConnectionLimitReached
        expr: sum by (relay) (rate(apiary_gateway_upgrades_total{relay!="", outcome="connection_limit"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Gateways are rejecting connections because they are full."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiaryconnectionlimitreached
      # Limits exist to absorb bursts, so only sustained rejections need attention.
      - alert: ApiaryIPLimitReached
        expr: sum by (relay) (rate(apiary_gateway_ip_rejections_total{relay!=""}[5m])) > 0.1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Gateways keep rejecting clients that exceed a per-IP limit."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiaryiplimitreached
      - alert: ApiaryQuotaReached
        expr: sum by (relay, host, quota) (rate(apiary_gateway_quota_rejections_total{relay!=""}[5m])) > 0.1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.host }} keeps exceeding its {{ $labels.quota }} quota."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiaryquotareached
      - alert: ApiaryStorageQuotaAlmostFull
        expr: max by (relay, host, quota, flag) (apiary_ingest_quota_used_ratio{relay!=""} or apiary_media_quota_used_ratio{relay!=""}) >= 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.host }} has used 90% of its {{ $labels.quota }} quota{{ with $labels.flag }} ({{ . }}){{ end }}."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiarystoragequotaalmostfull
      - alert: ApiaryAuditLogCorrupt
        expr: max by (relay) (apiary_audit_corrupt_logs{relay!=""}) > 0
        labels: {severity: critical}
        annotations:
          summary: "An audit log failed verification."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiaryauditlogcorrupt
      - alert: ApiaryAuditLogResigned
        expr: sum by (relay) (increase(apiary_audit_resigned_logs_total{relay!=""}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "An audit log did not match its checkpoint."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiaryauditlogresigned
      - alert: ApiaryMediaErrors
        expr: |-
          sum by (relay) (rate(apiary_media_request_duration_seconds_count{relay!="", status=~"500|503"}[5m]))
          / sum by (relay) (rate(apiary_media_request_duration_seconds_count{relay!=""}[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 5% of media requests fail."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiarymediaerrors
      - alert: ApiaryObjectStoreShared
        expr: max by (relay) (apiary_media_store_shared{relay!=""}) > 0
        labels: {severity: warning}
        annotations:
          summary: "Two databases have used one object store. Stop the copy, and run 'apiary objects --take-ownership' on the original."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiaryobjectstoreshared
      # After a long outage, the collector needs some time to catch up.
      - alert: ApiaryDeletionOverdue
        expr: max by (relay) (apiary_media_overdue_objects{relay!=""}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Deleted files should have left the object store more than a day ago."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiarydeletionoverdue
      # A ratio would hide one broken repository among the healthy ones.
      - alert: ApiaryGitErrors
        expr: sum by (relay, operation) (increase(apiary_media_git_duration_seconds_count{relay!="", result="failed"}[1h])) > 3
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Git {{ $labels.operation }} operations keep failing."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiarygiterrors
      # Any user can register a device that fails, so a few failures mean nothing.
      - alert: ApiaryNotificationsFailing
        expr: |-
          sum by (relay, transport) (rate(apiary_workflow_notifications_total{relay!="", outcome=~"failed|rejected"}[5m]))
          / sum by (relay, transport) (rate(apiary_workflow_notifications_total{relay!="", outcome=~"failed|rejected|sent"}[5m])) > 0.9
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "More than 90% of {{ $labels.transport }} notifications fail."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiarynotificationsfailing
      # A failed job is retried within ten minutes, so the window empties only if the job recovers.
      - alert: ApiaryJobFailing
        expr: sum by (relay, name) (increase(apiary_job_failures_total{relay!=""}[15m])) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The periodic job {{ $labels.name }} keeps failing."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiaryjobfailing
      - alert: ApiaryWorkflowBacklog
        expr: max by (relay) (apiary_workflow_unfinished_runs{relay!="", status="pending"}) > 100
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Workflow runs are waiting to start."
          runbook_url: https://github.com/apiary-relay/apiary/blob/main/services/docs/reference/runbooks.md#apiaryworkflowbacklog

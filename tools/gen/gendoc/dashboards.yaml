# Source of the Grafana dashboards. See the panel type in dashboards.go, and run "make doc".
# In an expression, {} selects the current relay and [] is Grafana's rate interval.
overview:
  title: Overview
  panels:
    - {title: Connections, stat: true, expr: "sum(apiary_gateway_connections{})"}
    - {title: Events submitted, stat: true, rate: apiary_ingest_events_total}
    - {title: Live deliveries, stat: true, rate: apiary_gateway_live_deliveries_total}
    - {title: Failing health checks, stat: true, expr: "sum(1 - apiary_dependency_up{})"}
    - title: Error budget burn rate
      help: Averaged over an hour. Above 1, the SLO will be missed. Requires the recording rules.
      expr: "apiary:slo_burn:rate1h{}"
      empty: No traffic, or no recording rules
      by: slo
    - {title: Replicas up, expr: "sum by (job) (up{})", by: job}
    - title: Dependency health
      help: Share of replicas whose check passes. Run "apiary doctor" to see the cause of a failure.
      expr: "avg by (dependency) (apiary_dependency_up{})"
      by: dependency
      unit: percentunit
    - {title: Write latency, quantiles: apiary_gateway_event_duration_seconds}
    - {title: Delivery latency, quantiles: apiary_gateway_commit_to_delivery_seconds}
    - {title: Read latency, quantiles: apiary_gateway_req_duration_seconds}
    - {title: What to scale, row: true}
    - title: Saturated parts
      help: Empty if none is. Scale the node first, then Postgres, then a service. "apiary status" says the same.
      expr: "max by (part) (avg_over_time(apiary_utilization_ratio{}[])) >= 0.8"
      empty: Nothing is saturated
      by: part
      unit: percentunit
    - title: Utilization
      help: >-
        For a service, its busiest replica's CPU use as a share of its limit, or else of the machine. For
        Postgres, the share of the time in which statements hold most of a pool's connections.
      expr: "max by (part) (avg_over_time(apiary_utilization_ratio{}[]))"
      by: part
      unit: percentunit
    - {title: Refused logins, rate: apiary_gateway_login_queue_refusals_total}
    - title: Overloaded gateways
      help: >-
        The average number, so a short overload is a fraction. An overloaded gateway refuses typing and
        presence. If that lasts, scale the saturated part.
      expr: "sum(rate(apiary_gateway_overload_seconds_total{}[]))"
    - {title: Work shed, rate: apiary_gateway_shed_total, by: work}
    - {title: Resources and limits, row: true}
    - {title: CPU cores, rate: process_cpu_seconds_total, by: job, unit: short}
    - {title: Memory of the largest replica, expr: "max by (job) (process_resident_memory_bytes{})", by: job, unit: bytes}
    - title: Free disk space
      help: The disk of the data directory. In the all-in-one, Postgres uses it too.
      expr: "min by (instance) (apiary_media_disk_free_bytes{})"
      by: instance
      unit: bytes
    - title: Age of the latest backup
      help: Of all communities. Before the first backup, this is the age of the installation.
      expr: "max(apiary_ingest_backup_age_seconds{})"
      unit: s
    - {title: Replicas by version, expr: "count by (service_version) (target_info{})", by: service_version}
    - {title: Per-IP limit rejections, rate: apiary_gateway_ip_rejections_total, by: instance}
    - title: Quota rejections
      help: The ten highest rates. Empty unless a community has a connection or rate quota.
      empty: None so far
      expr: "topk(10, sum by (host, quota) (rate(apiary_gateway_quota_rejections_total{}[])))"
      by: host, quota
      unit: ops
    - title: Refusals by shared pools
      help: The scope "total" means that a replica is full. Other scopes are one user's or community's share.
      expr: "sum by (pool, scope) (rate(apiary_pool_refusals_total{}[])) > 0"
      empty: None
      by: pool, scope
      unit: ops
    - title: Quota usage
      help: The ten fullest quotas. Empty unless a community has a connection, rate or event-size quota, or has used half of another limit.
      empty: No quota is set
      expr: >-
        topk(10, sum by (host, quota) (rate(apiary_gateway_quota_allowed_total{}[]) or apiary_gateway_quota_connections{})
        / max by (host, quota) (apiary_gateway_quota_limit{})
        or max by (host, quota) (apiary_ingest_quota_used_bytes{} / apiary_ingest_quota_limit_bytes{})
        or max by (host, quota) (apiary_ingest_quota_used_ratio{} or apiary_media_quota_used_ratio{}))
      by: host, quota
      unit: percentunit
writes:
  title: Write path
  panels:
    - title: Results sent to clients
      expr: "sum by (reason) (rate(apiary_gateway_event_results_total{}[])) > 0"
      empty: No writes
      by: reason
      unit: ops
    - title: Bots, webhooks and scripts
      help: A refusal of Slack's API counts as invalid. Admins see each token's and webhook's last problem.
      expr: >-
        sum by (source, reason) (rate(apiary_gateway_event_results_total{relay="$relay", source!="client"}[])) > 0
      empty: No requests
      by: source, reason
      unit: ops
    - {title: Incoming webhooks, rate: apiary_workflow_webhook_requests_total, by: outcome}
    - {title: Writes of workflows, rate: apiary_workflow_writes_total, by: reason}
    - {title: Write latency, quantiles: apiary_gateway_event_duration_seconds}
    - {title: Events per ingest replica, rate: apiary_ingest_events_total, by: instance}
    - {title: Signature verification, quantiles: apiary_ingest_verify_duration_seconds}
    - {title: Postgres commit, quantiles: apiary_ingest_commit_duration_seconds}
    - {title: Transactions, rate: apiary_ingest_commit_duration_seconds_count, by: outcome}
    - title: Events per transaction
      help: The average.
      expr: "sum(rate(apiary_ingest_batch_events_sum{}[])) / (sum(rate(apiary_ingest_batch_events_count{}[])) > 0)"
      empty: No writes
    - {title: Postgres connections in use, expr: "sum by (job) (pgxpool_acquired_connections{})", by: job}
    - title: Events authorized from the cache
      help: These take one statement per batch. Commands and replies read their state first.
      rate: apiary_ingest_cached_events_total
    - title: Batches not sent to NATS
      help: Fanout reads them from the log instead, about a second later.
      expr: "sum(rate(apiary_ingest_unpublished_batches_total{}[])) or vector(0)"
      unit: ops
delivery:
  title: Delivery
  panels:
    - title: Commit to delivery
      help: >-
        Time until a gateway has a live event. Has no samples while delivery is stopped. Rises to about a
        second while NATS is down.
      quantiles: apiary_gateway_commit_to_delivery_seconds
    - title: Commit to delivery per gateway (p99)
      help: If only one gateway is late, that gateway is the cause.
      quantiles: apiary_gateway_commit_to_delivery_seconds
      by: instance
    - {title: Deliveries per gateway, rate: apiary_gateway_live_deliveries_total, by: instance}
    - {title: Sent to clients, rate: apiary_gateway_sent_bytes_total, unit: Bps}
    - {title: Connections per gateway, expr: "apiary_gateway_connections{}", by: instance}
    - {title: Connection attempts, rate: apiary_gateway_upgrades_total, by: outcome}
    - {title: Closed connections, rate: apiary_gateway_closed_connections_total, by: outcome}
    - {title: Subscriptions per fanout replica, expr: "apiary_fanout_subscriptions{}", by: instance}
    - {title: NATS messages waiting, expr: "apiary_fanout_pending_messages{}", by: instance}
    - {title: Queued for gateways, expr: "apiary_fanout_queue_bytes{}", by: instance, unit: bytes}
    - {title: Matching, quantiles: apiary_fanout_match_duration_seconds}
    - {title: Events consumed, rate: apiary_fanout_envelopes_total, by: instance}
    - title: Gaps filled from the log
      help: Rises while messages from NATS are lost or late.
      expr: "sum(rate(apiary_fanout_repair_reads_total{}[])) or vector(0)"
      unit: ops
    - {title: Subscriptions catching up, expr: "apiary_fanout_catching_up{}", by: instance}
    - {title: Subscriptions closed as lagged, rate: apiary_gateway_lagged_subscriptions_total, by: outcome}
reads:
  title: Reads
  panels:
    - {title: Client messages, rate: apiary_gateway_received_frames_total, by: label}
    - {title: HTTP API requests, rate: apiary_gateway_http_requests_total, by: outcome}
    - {title: Read latency, quantiles: apiary_gateway_req_duration_seconds}
    - {title: Wait for a shared pool (p99), quantiles: apiary_pool_wait_seconds, by: pool}
    - {title: Search service calls, rate: apiary_search_request_duration_seconds_count, by: call}
    - {title: Search service results, rate: apiary_search_request_duration_seconds_count, by: reason}
    - {title: Filters by plan, rate: apiary_search_query_duration_seconds_count, by: driver}
    - {title: Filter execution by plan (p99), quantiles: apiary_search_query_duration_seconds, by: driver}
    - {title: Events per filter, quantiles: apiary_search_rows, unit: short}
background:
  title: Background services
  panels:
    - {title: Dead letters, stat: true, expr: "sum(max by (consumer) (apiary_ingest_log_dead_letters{}))"}
    - {title: Corrupt audit logs, stat: true, expr: "max(apiary_audit_corrupt_logs{})", empty: Not verified yet}
    - {title: Commit log size, stat: true, expr: "max(apiary_ingest_log_size_bytes{})", unit: bytes}
    - {title: Media stored, stat: true, expr: "max(apiary_media_stored_bytes{})", unit: bytes}
    - {title: Consumer lag, expr: "max by (consumer) (apiary_ingest_log_consumer_lag_seconds{})", by: consumer, unit: s}
    - title: Failures of periodic jobs
      expr: "sum by (name) (rate(apiary_job_failures_total{}[])) > 0"
      empty: None
      by: name
      unit: ops
    - title: Clock offset
      help: How far the clock of Postgres is ahead of the time by which old data is deleted.
      expr: "max(apiary_ingest_clock_offset_seconds{})"
      unit: s
    - {title: Documents indexed, rate: apiary_search_indexed_documents_total}
    - {title: Audit entries, rate: apiary_audit_entries_total}
    - {title: Finished workflow runs, rate: apiary_workflow_runs_total, by: status}
    - title: Unfinished workflow runs
      expr: "max by (status) (apiary_workflow_unfinished_runs{})"
      by: status
      empty: None
    - {title: Workflow steps (p99), quantiles: apiary_workflow_step_duration_seconds, by: action}
    - {title: Notifications, rate: apiary_workflow_notifications_total, by: outcome}
    - {title: Media requests, rate: apiary_media_request_duration_seconds_count, by: status}
    - {title: Media uploaded, rate: apiary_media_received_bytes_total, unit: Bps}
    - {title: Media downloaded, rate: apiary_media_sent_bytes_total, unit: Bps}
    - title: Git operations
      help: Some rejections are normal, because git sends its first request without credentials.
      rate: apiary_media_git_duration_seconds_count
      by: operation, result
    - {title: Git operations (p99), quantiles: apiary_media_git_duration_seconds, by: operation}
    - {title: Git cache size, expr: "apiary_media_git_cache_bytes{}", by: instance, unit: bytes}
    - {title: Agents, row: true}
    - title: Agents' turns by outcome
      expr: "sum by (outcome) (rate(apiary_ingest_agent_turns_total{}[])) or on () vector(0)"
      by: outcome
    - title: Longest wait of a prompt
      help: It leaves out agents whose harness is off.
      expr: "max(apiary_ingest_agent_prompt_wait_seconds{})"
      unit: s
    - title: Model tokens per second
      expr: "sum(rate(apiary_ingest_agent_model_tokens_total{}[])) or vector(0)"
    - {title: Harnesses that Prometheus scrapes, row: true}
    - {title: Running turns, expr: "sum by (job) (apiary_harness_turns{}) or on () vector(0)", by: job}
    - title: Container start time (p99)
      help: It includes restoring the thread's files.
      expr: >-
        histogram_quantile(0.99, sum by (le, job) (rate(apiary_harness_start_duration_seconds_bucket{}[])))
        or on () vector(0)
      by: job
      unit: s
    - title: Failed container starts
      expr: "sum by (job) (rate(apiary_harness_start_failures_total{}[])) or on () vector(0)"
      by: job
      unit: ops
    - title: Refused connections
      help: Attempts to reach a host that the agent's owner has not allowed.
      expr: "sum by (job) (rate(apiary_harness_refused_connections_total{}[])) or on () vector(0)"
      by: job
      unit: ops
    - title: Requests to Git hosts
      expr: "sum by (operation, outcome) (rate(apiary_harness_git_requests_total{}[])) or on () vector(0)"
      by: operation, outcome
      unit: ops

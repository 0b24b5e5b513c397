-- Everything that a service may do outside its own schema. services/README.md lists the grants in
-- other services' schemas, and a test compares that list with the database.

-- +goose Up

GRANT USAGE ON SCHEMA commitlog TO apiary_ingest, apiary_search, apiary_audit, apiary_workflow, apiary_media;

-- Ingest appends to the logs, requests purges and trims what has been consumed.
GRANT SELECT, INSERT, UPDATE, DELETE ON commitlog.heads, commitlog.histories, commitlog.entries, commitlog.consumers,
    commitlog.cursors, commitlog.audit_records, commitlog.dead_letters, commitlog.gaps, commitlog.purges
    TO apiary_ingest;
GRANT EXECUTE ON FUNCTION commitlog.append TO apiary_ingest;

-- Consumers read only what follows their own cursors. Media consumes only purges.
GRANT EXECUTE ON FUNCTION commitlog.read TO apiary_search, apiary_audit, apiary_workflow, apiary_media;
GRANT EXECUTE ON FUNCTION commitlog.advance TO apiary_search, apiary_audit, apiary_workflow;
GRANT SELECT, UPDATE, DELETE ON commitlog.purges TO apiary_search, apiary_audit, apiary_workflow, apiary_media;

-- Services queue audit records. Audit itself queues a copy of some records for the relay-wide log.
GRANT EXECUTE ON FUNCTION commitlog.append_audit TO apiary_ingest, apiary_workflow, apiary_media;
GRANT INSERT ON commitlog.audit_records TO apiary_audit;

-- Search serves the logs to fanout, and resumes subscriptions from a position.
GRANT SELECT ON commitlog.heads, commitlog.histories, commitlog.entries TO apiary_search;
GRANT EXECUTE ON FUNCTION commitlog.resolve TO apiary_search;

-- Search answers every query from ingest's tables.
GRANT USAGE ON SCHEMA ingest TO apiary_search;
GRANT SELECT ON ingest.communities, ingest.community_hosts, ingest.community_members, ingest.agents,
    ingest.channels, ingest.channel_members TO apiary_search;
GRANT SELECT ON ingest.events, ingest.event_tags, ingest.addresses, ingest.vanished, ingest.replies,
    ingest.reply_counts TO apiary_search;
GRANT SELECT ON ingest.banned_pubkeys, ingest.timeouts, ingest.banned_events,
    ingest.decided_reports, ingest.report_decisions, ingest.allowed_kinds, ingest.blocked_networks,
    ingest.moderation_actions, ingest.effective_members, ingest.effective_bans TO apiary_search;

-- Media reads access state directly, so that revocation is immediate. It cannot read events.
GRANT USAGE ON SCHEMA ingest TO apiary_media;
GRANT SELECT ON ingest.communities, ingest.community_members, ingest.agents, ingest.vanished,
    ingest.effective_members, ingest.effective_bans, ingest.effective_timeouts, ingest.channels,
    ingest.channel_members, ingest.attachments, ingest.channel_files TO apiary_media;
GRANT EXECUTE ON FUNCTION ingest.backup_running TO apiary_media;

-- Ingest checks attachments, resolves reports, applies retention and saves announced repositories.
GRANT USAGE ON SCHEMA media TO apiary_ingest;
GRANT SELECT ON media.communities, media.live_blobs, media.live_uploads, media.blob_ages TO apiary_ingest;
GRANT SELECT, INSERT, UPDATE ON media.repositories TO apiary_ingest;
GRANT EXECUTE ON FUNCTION media.block_blob, media.expire_blob TO apiary_ingest;

-- Ingest applies workflow commands in the transaction that stores them (ADR 38).
GRANT USAGE ON SCHEMA workflow TO apiary_ingest;
GRANT SELECT ON workflow.live_definitions TO apiary_ingest;
GRANT SELECT, INSERT, UPDATE ON workflow.definitions TO apiary_ingest;
GRANT SELECT, INSERT ON workflow.versions, workflow.runs TO apiary_ingest;
GRANT SELECT, UPDATE (status, decided_by, note) ON workflow.approvals TO apiary_ingest;
GRANT EXECUTE ON FUNCTION workflow.channel_role TO apiary_ingest;

-- Everything that a service may do in another service's schema. services/README.md lists the same
-- grants, and a test compares that list with the database. The commitlog schema belongs to no
-- service, so its grants are with its tables.

-- +goose Up

-- Search answers every query from ingest's tables.
GRANT USAGE ON SCHEMA ingest TO apiary_search;
GRANT SELECT ON ingest.communities, ingest.community_hosts, ingest.community_members, ingest.agents,
    ingest.channels, ingest.channel_members TO apiary_search;
GRANT SELECT ON ingest.event_ids, ingest.events, ingest.event_tags, ingest.addresses,
    ingest.tombstones, ingest.address_tombstones, ingest.vanished, ingest.reactions, ingest.replies,
    ingest.reply_counts, ingest.journal, ingest.journal_state TO apiary_search;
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

-- +goose Down
-- The grants stay, because earlier builds need them too. They are dropped with their objects.

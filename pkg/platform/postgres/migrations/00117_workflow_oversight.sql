-- Approvals that need a second person, and community moderators' powers over workflows (ADR 69).

-- +goose Up

-- The users who caused the run, if the step has prevent_self_approval. They cannot grant it.
ALTER TABLE workflow.approvals ADD COLUMN excluded bytea[] NOT NULL DEFAULT '{}';

-- Pairs each moderator with every channel but conversations. It does not check access, so use it
-- together with workflow.channel_role.
CREATE VIEW workflow.channel_moderators AS
SELECT ch.community_id, ch.id AS channel_id, m.pubkey
FROM ingest.channels ch
JOIN ingest.community_members m ON m.community_id = ch.community_id AND m.role IN ('owner', 'admin')
WHERE ch.type <> 'dm';

GRANT SELECT ON workflow.channel_moderators TO apiary_workflow;

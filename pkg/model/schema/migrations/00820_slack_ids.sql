-- Keeps Slack's IDs of imported channels and authors, and of groups, and records the last problem of a bot's token.

-- +goose NO TRANSACTION
-- +goose Up
ALTER TABLE ingest.channels ADD COLUMN IF NOT EXISTS slack_id text;
ALTER TABLE ingest.archived_identities ADD COLUMN IF NOT EXISTS slack_id text;
ALTER TABLE ingest.groups ADD COLUMN IF NOT EXISTS slack_id text;
ALTER TABLE ingest.credentials ADD COLUMN IF NOT EXISTS last_problem text NOT NULL DEFAULT '',
    ADD COLUMN IF NOT EXISTS last_problem_at timestamptz;

SET lock_timeout = 0;
DROP INDEX CONCURRENTLY IF EXISTS ingest.channels_slack;
CREATE INDEX CONCURRENTLY channels_slack ON ingest.channels (slack_id, community_id) WHERE slack_id IS NOT NULL;
DROP INDEX CONCURRENTLY IF EXISTS ingest.archived_identities_slack;
CREATE INDEX CONCURRENTLY archived_identities_slack ON ingest.archived_identities (slack_id, community_id)
    WHERE slack_id IS NOT NULL;
RESET lock_timeout;

-- Gives each channel a version that counts the changes which no event describes (ADR 390).

-- +goose NO TRANSACTION
-- +goose Up

-- history_changes lists the causes that the channel's readers have not been told yet. It is NULL if there are none.
ALTER TABLE ingest.channels ADD COLUMN IF NOT EXISTS history_version bigint NOT NULL DEFAULT 0,
    ADD COLUMN IF NOT EXISTS history_changes text[], ADD COLUMN IF NOT EXISTS history_announced_at timestamptz;

-- compatible: commitlog.entries_type_check only allows one more value
ALTER TABLE commitlog.entries DROP CONSTRAINT IF EXISTS entries_type_check,
    ADD CONSTRAINT entries_type_check CHECK (type IN ('removed', 'summary', 'reminder', 'notice'));

SET lock_timeout = 0;
DROP INDEX CONCURRENTLY IF EXISTS ingest.channels_history_changed;
CREATE INDEX CONCURRENTLY channels_history_changed ON ingest.channels (community_id, id)
    WHERE history_changes IS NOT NULL;
RESET lock_timeout;

-- +goose Up
-- The operator's overrides of the default quotas, as integers by name. See package quota.
ALTER TABLE ingest.communities ADD COLUMN quotas jsonb NOT NULL DEFAULT '{}';

-- +goose Down
ALTER TABLE ingest.communities DROP COLUMN quotas;

-- +goose Up

-- A single row with the snapshot time of the latest backup of all communities. It starts at the
-- time of this migration, so that a backup that never succeeds also becomes overdue.
CREATE TABLE ingest.backup_state (
    id          integer     PRIMARY KEY CHECK (id = 1),
    snapshot_at timestamptz NOT NULL DEFAULT now()
);
INSERT INTO ingest.backup_state (id) VALUES (1);
GRANT SELECT ON ingest.backup_state TO apiary_ingest;

-- When the first attempt at an unfinished retention sweep started, or NULL.
ALTER TABLE ingest.communities ADD COLUMN retention_started_at timestamptz;
CREATE INDEX communities_retention_due ON ingest.communities (retention_due_at)
    WHERE retention_due_at IS NOT NULL;

-- +goose Down
DROP INDEX ingest.communities_retention_due;
ALTER TABLE ingest.communities DROP COLUMN retention_started_at;
DROP TABLE ingest.backup_state;

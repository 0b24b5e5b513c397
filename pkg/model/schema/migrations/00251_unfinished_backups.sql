-- +goose Up

-- True from the start of a backup of all communities until one has succeeded.
ALTER TABLE ingest.backup_state ADD COLUMN unfinished boolean NOT NULL DEFAULT false;
GRANT UPDATE (snapshot_at) ON ingest.backup_state TO apiary_ingest;

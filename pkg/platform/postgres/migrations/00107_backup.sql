-- What backups and restores share with the running services.

-- +goose Up

-- A single row with the snapshot time of the latest backup of all communities. It starts at the
-- time of this migration, so that a backup that never succeeds also becomes overdue.
CREATE TABLE ingest.backup_state (
    id          integer     PRIMARY KEY CHECK (id = 1),
    snapshot_at timestamptz NOT NULL DEFAULT now()
);
INSERT INTO ingest.backup_state (id) VALUES (1);

-- Backups and restores hold this lock in shared mode. Media deletes no objects while it is held.
CREATE FUNCTION ingest.begin_backup() RETURNS void LANGUAGE sql
AS $$ SELECT pg_advisory_xact_lock_shared(hashtext('ingest.backup'), 0) $$;

-- +goose StatementBegin
-- Reports whether a backup or restore is running. If not, none starts before the transaction ends.
-- The first lock keeps concurrent callers from mistaking each other for a backup.
CREATE FUNCTION ingest.backup_running() RETURNS boolean LANGUAGE sql AS $$
    SELECT pg_advisory_xact_lock(hashtext('ingest.backup'), 1);
    SELECT NOT pg_try_advisory_xact_lock(hashtext('ingest.backup'), 0);
$$;
-- +goose StatementEnd

GRANT SELECT ON ingest.backup_state TO apiary_ingest;
REVOKE ALL ON FUNCTION ingest.begin_backup, ingest.backup_running FROM PUBLIC;

-- +goose Up

-- Backups and restores hold this lock in shared mode. Jobs that delete objects or change partitions
-- skip their turn while it is held.
CREATE FUNCTION ingest.begin_backup() RETURNS void LANGUAGE sql
AS $$ SELECT pg_advisory_xact_lock_shared(hashtext('ingest.backup'), 0) $$;

-- Reports whether a backup or restore is running. If not, none starts before the transaction ends.
-- The first lock keeps concurrent callers from mistaking each other for a backup.
-- +goose StatementBegin
CREATE FUNCTION ingest.backup_running() RETURNS boolean LANGUAGE sql AS $$
    SELECT pg_advisory_xact_lock(hashtext('ingest.backup'), 1);
    SELECT NOT pg_try_advisory_xact_lock(hashtext('ingest.backup'), 0);
$$;
-- +goose StatementEnd
REVOKE ALL ON FUNCTION ingest.begin_backup, ingest.backup_running FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ingest.backup_running TO apiary_ingest;

-- A restore copies the usage counters. Updating one row per file in a single transaction would take
-- quadratic time.
CREATE OR REPLACE TRIGGER changed AFTER INSERT OR DELETE OR UPDATE OF object_key ON media.blobs FOR EACH ROW
WHEN (current_setting('apiary.restoring', true) IS DISTINCT FROM 'on') EXECUTE FUNCTION media.blob_changed();
CREATE OR REPLACE TRIGGER changed AFTER INSERT OR DELETE ON media.uploads FOR EACH ROW
WHEN (current_setting('apiary.restoring', true) IS DISTINCT FROM 'on') EXECUTE FUNCTION media.upload_changed();
CREATE OR REPLACE TRIGGER changed AFTER INSERT OR DELETE ON media.packs FOR EACH ROW
WHEN (current_setting('apiary.restoring', true) IS DISTINCT FROM 'on') EXECUTE FUNCTION media.pack_changed();

-- +goose Down
CREATE OR REPLACE TRIGGER changed AFTER INSERT OR DELETE OR UPDATE OF object_key ON media.blobs
    FOR EACH ROW EXECUTE FUNCTION media.blob_changed();
CREATE OR REPLACE TRIGGER changed AFTER INSERT OR DELETE ON media.uploads
    FOR EACH ROW EXECUTE FUNCTION media.upload_changed();
CREATE OR REPLACE TRIGGER changed AFTER INSERT OR DELETE ON media.packs
    FOR EACH ROW EXECUTE FUNCTION media.pack_changed();
DROP FUNCTION ingest.begin_backup, ingest.backup_running;

-- +goose Up

-- 0 days keeps history forever. A channel with NULL follows its community. retention_due_at is the
-- time of the next sweep, or the end of a running sweep's lease. Changing it stops that sweep.
ALTER TABLE ingest.communities
    ADD COLUMN retention_days integer NOT NULL DEFAULT 0 CHECK (retention_days >= 0),
    ADD COLUMN retention_due_at timestamptz;
ALTER TABLE ingest.channels ADD COLUMN retention_days integer CHECK (retention_days >= 0);

-- signed_at is the time of a blob's latest upload, in Unix seconds.
CREATE VIEW media.blob_ages AS
SELECT b.community_id, b.sha256, b.size,
    (SELECT max(greatest(u.signed_at, extract(epoch FROM u.uploaded_at)::bigint)) FROM media.uploads u
        WHERE u.community_id = b.community_id AND u.sha256 = b.sha256) AS signed_at
FROM media.blobs b;

-- +goose StatementBegin
-- Deletes a blob unless it was uploaded again after last_upload, and returns whether it did.
CREATE FUNCTION media.expire_blob(community bigint, hash bytea, last_upload bigint) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM media.lock_community(community);
    DELETE FROM media.uploads WHERE community_id = community AND sha256 = hash
        AND last_upload >= (SELECT a.signed_at FROM media.blob_ages a
            WHERE a.community_id = community AND a.sha256 = hash);
    RETURN FOUND;
END
$$;

-- Drops the oldest month that ended before the given time and that vacuum has truncated to nothing,
-- and returns whether there was one. No snapshot can see a row of such a month, and the check takes
-- constant time under the lock.
CREATE FUNCTION ingest.drop_empty_partition(before timestamptz) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '200ms' AS $$
DECLARE
    events regclass;
    tags regclass;
BEGIN
    PERFORM pg_advisory_xact_lock(hashtext('ingest.ensure_event_partitions'));
    SELECT c.oid, t INTO events, tags
    FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid, to_regclass('ingest.event_tags' || right(c.relname, 9)) t
    WHERE i.inhparent = 'ingest.events'::regclass AND c.relname ~ '^events_y\d{4}m\d\d$'
        AND c.relname < to_char(before AT TIME ZONE 'UTC', '"events_y"YYYY"m"MM')
        AND pg_relation_size(c.oid) + pg_relation_size(t) = 0
    ORDER BY c.relname LIMIT 1;
    IF NOT FOUND OR ingest.backup_running() THEN
        RETURN false;
    END IF;
    EXECUTE format('LOCK ONLY ingest.events, ONLY ingest.event_tags, %s, %s', events, tags);
    IF pg_relation_size(events) + pg_relation_size(tags) > 0 THEN
        RETURN false;
    END IF;
    EXECUTE format('DROP TABLE %s, %s', events, tags);
    RETURN true;
EXCEPTION WHEN lock_not_available THEN
    RETURN false; -- waiting longer would stall all queries
END
$$;
-- +goose StatementEnd
REVOKE ALL ON FUNCTION media.expire_blob, ingest.drop_empty_partition FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ingest.drop_empty_partition TO apiary_ingest;

-- +goose Down
DROP FUNCTION media.expire_blob, ingest.drop_empty_partition;
DROP VIEW media.blob_ages;
ALTER TABLE ingest.channels DROP COLUMN retention_days;
ALTER TABLE ingest.communities DROP COLUMN retention_days, DROP COLUMN retention_due_at;

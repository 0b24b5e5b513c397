-- The functions, views and triggers of media.

-- Waiting objects
-- ===============

-- Returns when an object that loses its last reference now may be deleted. A wall clock that is behind
-- does not shorten the delay. Unlike days, hours do not depend on the session's time zone.
CREATE OR REPLACE FUNCTION media.deletion_time() RETURNS timestamptz LANGUAGE sql STABLE AS $$
    SELECT greatest(now(), (SELECT confirmed_at FROM public.apiary_clock WHERE id = 1)) + interval '168 hours'
$$;
REVOKE ALL ON FUNCTION media.deletion_time FROM PUBLIC;
GRANT EXECUTE ON FUNCTION media.deletion_time TO apiary_media;

-- Returns the community that an object's key names, or 0.
CREATE OR REPLACE FUNCTION media.community_of(object_key text) RETURNS bigint LANGUAGE sql IMMUTABLE AS $$
    SELECT coalesce(substring(object_key FROM '^blobs/([0-9]{1,18})/')::bigint, 0)
$$;
REVOKE ALL ON FUNCTION media.community_of FROM PUBLIC;
GRANT EXECUTE ON FUNCTION media.community_of TO apiary_media;

-- Keeps media.waiting_usage. It locks the community's total before the uploader's.
CREATE OR REPLACE FUNCTION media.waiting_changed() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    community bigint := coalesce(NEW.community_id, OLD.community_id);
    change bigint := coalesce(NEW.quota_bytes, -OLD.quota_bytes);
    charged bytea;
BEGIN
    IF change = 0 THEN
        RETURN NULL;
    END IF;
    FOREACH charged IN ARRAY array_remove(ARRAY[''::bytea, coalesce(NEW.pubkey, OLD.pubkey)], NULL) LOOP
        INSERT INTO media.waiting_usage AS w VALUES (community, charged, change)
        ON CONFLICT (community_id, pubkey) DO UPDATE SET bytes = w.bytes + change;
        DELETE FROM media.waiting_usage WHERE community_id = community AND pubkey = charged AND bytes = 0;
    END LOOP;
    RETURN NULL;
END
$$;
REVOKE ALL ON FUNCTION media.waiting_changed FROM PUBLIC;

CREATE OR REPLACE TRIGGER changed AFTER INSERT OR DELETE ON media.waiting_objects FOR EACH ROW
EXECUTE FUNCTION media.waiting_changed();

-- Cancels the change of a row.
CREATE OR REPLACE FUNCTION media.skip_row() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    RETURN NULL;
END
$$;
REVOKE ALL ON FUNCTION media.skip_row FROM PUBLIC;

-- No supported release sets collecting, so a later migration can drop this trigger with that column.
CREATE OR REPLACE TRIGGER stop_old_collector BEFORE UPDATE OF collecting ON media.garbage FOR EACH ROW
EXECUTE FUNCTION media.skip_row();

-- Files
-- =====

-- The uploads that may be read. It hides those of a vanished user (NIP-62) without waiting for the
-- purge, and those of a blocked file, which remain until ingest erases it.
CREATE OR REPLACE VIEW media.live_uploads AS
SELECT community_id, sha256, pubkey, quota_bytes, signed_at, uploaded_at, credential FROM media.uploads u
WHERE NOT EXISTS (SELECT FROM ingest.vanished v
        WHERE v.community_id = u.community_id AND v.pubkey = u.pubkey AND v.until >= u.signed_at OFFSET 0)
    AND NOT EXISTS (SELECT FROM media.blocked b WHERE b.community_id = u.community_id AND b.sha256 = u.sha256 OFFSET 0);
GRANT SELECT ON media.live_uploads TO apiary_media, apiary_ingest;

-- The blobs that have a live upload.
CREATE OR REPLACE VIEW media.live_blobs AS
SELECT b.* FROM media.blobs b
WHERE EXISTS (SELECT FROM media.live_uploads u
    WHERE u.community_id = b.community_id AND u.sha256 = b.sha256 OFFSET 0);
GRANT SELECT ON media.live_blobs TO apiary_media, apiary_ingest;

-- signed_at is the time of a blob's latest upload, in Unix seconds.
CREATE OR REPLACE VIEW media.blob_ages AS
SELECT b.community_id, b.sha256, b.size,
    (SELECT max(greatest(u.signed_at, extract(epoch FROM u.uploaded_at)::bigint)) FROM media.uploads u
        WHERE u.community_id = b.community_id AND u.sha256 = b.sha256) AS signed_at
FROM media.blobs b;
GRANT SELECT ON media.blob_ages TO apiary_ingest;

-- Locks a community's row, creating it if necessary.
CREATE OR REPLACE FUNCTION media.lock_community(community bigint) RETURNS void LANGUAGE sql AS $$
    INSERT INTO media.communities AS c VALUES (community) ON CONFLICT (id) DO UPDATE SET blobs = c.blobs WHERE false
$$;
REVOKE ALL ON FUNCTION media.lock_community FROM PUBLIC;
GRANT EXECUTE ON FUNCTION media.lock_community TO apiary_media;

-- Hides a blob from everybody and blocks its hash. Ingest calls it to resolve a report.
CREATE OR REPLACE FUNCTION media.block_blob(community bigint, hash bytea, actor bytea) RETURNS void
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT media.lock_community(community);
    INSERT INTO media.blocked (community_id, sha256, blocked_by) VALUES (community, hash, actor) ON CONFLICT DO NOTHING;
$$;
REVOKE ALL ON FUNCTION media.block_blob FROM PUBLIC;
GRANT EXECUTE ON FUNCTION media.block_blob TO apiary_media, apiary_ingest;

-- The blocked blobs that can still be restored.
CREATE OR REPLACE VIEW media.hidden_blobs AS
SELECT k.community_id, k.sha256, k.blocked_at, k.blocked_by FROM media.blocked k
WHERE EXISTS (SELECT FROM media.blobs b WHERE b.community_id = k.community_id AND b.sha256 = k.sha256 OFFSET 0);
GRANT SELECT ON media.hidden_blobs TO apiary_ingest;

-- Serves a hidden blob again, and returns whether there was one.
CREATE OR REPLACE FUNCTION media.restore_blob(community bigint, hash bytea) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM media.lock_community(community);
    DELETE FROM media.hidden_blobs WHERE community_id = community AND sha256 = hash;
    RETURN FOUND;
END
$$;
REVOKE ALL ON FUNCTION media.restore_blob FROM PUBLIC;
GRANT EXECUTE ON FUNCTION media.restore_blob TO apiary_ingest;

-- Deletes a hidden blob, and returns whether there was one. Its hash stays blocked.
CREATE OR REPLACE FUNCTION media.erase_blob(community bigint, hash bytea) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM media.lock_community(community);
    DELETE FROM media.uploads WHERE community_id = community AND sha256 = hash
        AND EXISTS (SELECT FROM media.blocked WHERE community_id = community AND sha256 = hash);
    RETURN FOUND;
END
$$;
REVOKE ALL ON FUNCTION media.erase_blob FROM PUBLIC;
GRANT EXECUTE ON FUNCTION media.erase_blob TO apiary_ingest;

-- Keeps uploads.repeated_at.
CREATE OR REPLACE FUNCTION media.upload_repeated() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    NEW.repeated_at := clock_timestamp();
    RETURN NEW;
END
$$;
REVOKE ALL ON FUNCTION media.upload_repeated FROM PUBLIC;

CREATE OR REPLACE TRIGGER repeated BEFORE UPDATE OF signed_at ON media.uploads FOR EACH ROW
WHEN (current_setting('apiary.restoring', true) IS DISTINCT FROM 'on') EXECUTE FUNCTION media.upload_repeated();

-- Reports whether a key has an upload that it has not repeated since shared_at, the time of its event that the
-- trash is erasing. The upload then counts as older than all events, so the order in which the trash erases
-- them does not matter. Only signed_at shows a repetition from before migration 411. It can be a minute ahead.
CREATE OR REPLACE FUNCTION media.settle_upload(community bigint, hash bytea, uploader bytea, shared_at timestamptz)
RETURNS boolean LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM media.lock_community(community);
    UPDATE media.uploads SET repeated_at = '-infinity'
    WHERE community_id = community AND sha256 = hash AND pubkey = uploader
        AND coalesce(repeated_at <= shared_at,
            uploaded_at <= shared_at AND signed_at <= extract(epoch FROM shared_at) + 60);
    RETURN FOUND;
END
$$;
REVOKE ALL ON FUNCTION media.settle_upload FROM PUBLIC;
GRANT EXECUTE ON FUNCTION media.settle_upload TO apiary_ingest;

-- Deletes an upload that media.settle_upload has accepted in this transaction, which holds its lock.
CREATE OR REPLACE FUNCTION media.erase_upload(community bigint, hash bytea, uploader bytea) RETURNS boolean
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    DELETE FROM media.uploads WHERE community_id = community AND sha256 = hash AND pubkey = uploader RETURNING true
$$;
REVOKE ALL ON FUNCTION media.erase_upload FROM PUBLIC;
GRANT EXECUTE ON FUNCTION media.erase_upload TO apiary_ingest;

-- Deletes a blob unless it was uploaded again after last_upload, and returns whether it did.
CREATE OR REPLACE FUNCTION media.expire_blob(community bigint, hash bytea, last_upload bigint) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM media.lock_community(community);
    DELETE FROM media.uploads WHERE community_id = community AND sha256 = hash
        AND last_upload >= (SELECT a.signed_at FROM media.blob_ages a
            WHERE a.community_id = community AND a.sha256 = hash);
    RETURN FOUND;
END
$$;
REVOKE ALL ON FUNCTION media.expire_blob FROM PUBLIC;
GRANT EXECUTE ON FUNCTION media.expire_blob TO apiary_ingest;

-- Keeps the community's usage, and queues the object of a deleted blob.
CREATE OR REPLACE FUNCTION media.blob_changed() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_OP <> 'INSERT' THEN
        UPDATE media.communities SET blobs = blobs - 1, bytes = bytes - OLD.quota_bytes
        WHERE id = OLD.community_id;
        -- Concurrent uploads of a new file replace each other's objects, so that is charged to an uploader too.
        INSERT INTO media.waiting_objects VALUES (OLD.object_key, OLD.community_id,
            (SELECT pubkey FROM media.uploads WHERE community_id = OLD.community_id AND sha256 = OLD.sha256 LIMIT 1),
            OLD.quota_bytes, media.deletion_time())
        ON CONFLICT DO NOTHING;
    END IF;
    IF TG_OP <> 'DELETE' THEN
        UPDATE media.communities SET blobs = blobs + 1, bytes = bytes + NEW.quota_bytes
        WHERE id = NEW.community_id;
    END IF;
    RETURN NULL;
END
$$;
REVOKE ALL ON FUNCTION media.blob_changed FROM PUBLIC;

-- A restore copies the usage counters. Updating one row per file in a single transaction would take
-- quadratic time.
CREATE OR REPLACE TRIGGER changed AFTER INSERT OR DELETE OR UPDATE OF object_key ON media.blobs FOR EACH ROW
WHEN (current_setting('apiary.restoring', true) IS DISTINCT FROM 'on') EXECUTE FUNCTION media.blob_changed();

-- Keeps the key's usage, and deletes a blob with its last upload.
CREATE OR REPLACE FUNCTION media.upload_changed() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_OP = 'INSERT' THEN
        INSERT INTO media.key_usage AS k VALUES (NEW.community_id, NEW.pubkey, 1, NEW.quota_bytes)
        ON CONFLICT (community_id, pubkey) DO UPDATE SET blobs = k.blobs + 1, bytes = k.bytes + NEW.quota_bytes;
    ELSE
        DELETE FROM media.key_usage WHERE community_id = OLD.community_id AND pubkey = OLD.pubkey AND blobs = 1;
        UPDATE media.key_usage SET blobs = blobs - 1, bytes = bytes - OLD.quota_bytes
        WHERE community_id = OLD.community_id AND pubkey = OLD.pubkey;
        -- The object is queued here, because media.blob_changed no longer finds its uploader.
        WITH deleted AS (
            DELETE FROM media.blobs WHERE community_id = OLD.community_id AND sha256 = OLD.sha256
                AND NOT EXISTS (SELECT FROM media.uploads u
                    WHERE u.community_id = OLD.community_id AND u.sha256 = OLD.sha256)
            RETURNING object_key, quota_bytes)
        INSERT INTO media.waiting_objects
        SELECT object_key, OLD.community_id, OLD.pubkey, quota_bytes, media.deletion_time() FROM deleted;
    END IF;
    RETURN NULL;
END
$$;
REVOKE ALL ON FUNCTION media.upload_changed FROM PUBLIC;

CREATE OR REPLACE TRIGGER changed AFTER INSERT OR DELETE ON media.uploads FOR EACH ROW
WHEN (current_setting('apiary.restoring', true) IS DISTINCT FROM 'on') EXECUTE FUNCTION media.upload_changed();

-- Git
-- ===

-- A user's role in a repository. Deleting the repository or its channel ends all access in the same
-- transaction. Owning a repository adds nothing for a guest of its channel. A guest of the community
-- is at most a member.
CREATE OR REPLACE VIEW media.repository_members AS
SELECT r.community_id, r.name, m.pubkey, ch.h, ch.archived_at IS NOT NULL AS archived, CASE
    WHEN m.role = 'guest' THEN m.role
    WHEN (SELECT g.role FROM ingest.community_members g
        WHERE g.community_id = r.community_id AND g.pubkey = m.pubkey) = 'guest' THEN 'member'
    WHEN m.pubkey = r.owner OR m.pubkey = (SELECT a.owner FROM ingest.agents a
        WHERE a.community_id = r.community_id AND a.pubkey = r.owner AND NOT a.provisional) THEN 'owner'
    ELSE m.role END AS role
FROM media.repositories r CROSS JOIN LATERAL (
    SELECT ch.id, ch.h, ch.archived_at FROM ingest.channels ch
    WHERE ch.community_id = r.community_id AND ch.id = r.channel_id OFFSET 0) AS ch
JOIN ingest.channel_members m ON m.community_id = r.community_id AND m.channel_id = ch.id
WHERE r.orphaned_at IS NULL;
GRANT SELECT ON media.repository_members TO apiary_media;

-- Whether every reader of a thread in the channel thread may clone the repositories of a channel that the thread's
-- turn reads (P16). Only members clone, but anyone who reads an open channel can join it, unless it is closed.
CREATE OR REPLACE FUNCTION media.readers_may_clone(community bigint, channel bigint, thread bigint) RETURNS boolean
LANGUAGE sql STABLE AS $$
    SELECT CASE WHEN ch.visibility = 'open' THEN NOT ch.closed AND ch.archived_at IS NULL ELSE channel = thread END
    FROM ingest.channels ch WHERE ch.community_id = community AND ch.id = channel
$$;
REVOKE ALL ON FUNCTION media.readers_may_clone FROM PUBLIC;
GRANT EXECUTE ON FUNCTION media.readers_may_clone TO apiary_media, apiary_ingest;

-- The repositories that each running turn can read.
CREATE OR REPLACE VIEW media.turn_repositories AS
SELECT t.community_id, t.id AS turn, r.name, r.owner, r.head, r.channel_id, ch.h AS channel,
    t.branch, r.refs ? ('refs/heads/' || t.branch) AS has_branch, t.asker, coalesce(asker.role, '') AS asker_role,
    own.id AS thread_channel_id, own.h AS thread_channel,
    CASE WHEN own.type <> 'dm' OR t.thread <> t.prompt THEN t.thread END AS thread,
    r.channel_id = t.channel_id OR EXISTS (SELECT FROM ingest.turn_approvals a
        WHERE a.community_id = t.community_id AND a.agent = t.agent AND a.prompt = t.prompt AND a.turn = t.id
            AND a.repository = r.name AND a.destination = r.channel_id AND a.status = 'granted' OFFSET 0) AS approved
FROM ingest.turns t
CROSS JOIN LATERAL (
    SELECT unnest(c.channel_ids) AS id FROM ingest.credentials c
    WHERE c.community_id = t.community_id AND c.id = t.id AND c.expires_at > now() AND 'repos:read' = ANY (c.scopes)
) AS readable
CROSS JOIN LATERAL (
    SELECT r.name, r.owner, r.head, r.channel_id, r.refs FROM media.repositories r
    WHERE r.channel_id = readable.id AND r.community_id = t.community_id AND r.orphaned_at IS NULL OFFSET 0) AS r
CROSS JOIN LATERAL (
    SELECT h, visibility FROM ingest.channels WHERE community_id = t.community_id AND id = r.channel_id OFFSET 0) AS ch
CROSS JOIN LATERAL (
    SELECT id, h, type FROM ingest.channels WHERE community_id = t.community_id AND id = t.channel_id OFFSET 0) AS own
LEFT JOIN LATERAL (
    SELECT m.role FROM media.repository_members m
    WHERE m.community_id = t.community_id AND m.name = r.name AND m.pubkey = t.asker OFFSET 0) AS asker ON true
WHERE media.readers_may_clone(t.community_id, r.channel_id, t.channel_id)
    AND (ch.visibility = 'open' OR asker.role IS NOT NULL)
    AND (t.repositories IS NULL OR array_position(t.repositories, r.name) IS NOT NULL);
GRANT SELECT ON media.turn_repositories TO apiary_media, apiary_ingest;

-- Erases a deleted repository, and returns the ID of its announcement. It returns no row if there is none.
CREATE OR REPLACE FUNCTION media.erase_repository(community bigint, repository text) RETURNS SETOF bytea
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT media.lock_community(community);
    DELETE FROM media.repositories WHERE community_id = community AND name = repository AND orphaned_at IS NOT NULL
    RETURNING announcement;
$$;
REVOKE ALL ON FUNCTION media.erase_repository FROM PUBLIC;
GRANT EXECUTE ON FUNCTION media.erase_repository TO apiary_ingest;

-- Keeps repositories.moved_at. A move between cells copies the column.
CREATE OR REPLACE FUNCTION media.mark_moved() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    NEW.moved_at := clock_timestamp();
    RETURN NEW;
END
$$;
REVOKE ALL ON FUNCTION media.mark_moved FROM PUBLIC;

CREATE OR REPLACE TRIGGER mark_moved BEFORE UPDATE OF channel_id ON media.repositories FOR EACH ROW
WHEN (OLD.channel_id <> NEW.channel_id AND current_setting('apiary.restoring', true) IS DISTINCT FROM 'on')
EXECUTE FUNCTION media.mark_moved();

-- Keeps the community's usage, and queues the object of a deleted pack. 'git' stands for the uploader, so that
-- media.waiting_usage has the sum of the waiting packs.
CREATE OR REPLACE FUNCTION media.pack_changed() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_OP = 'INSERT' THEN
        UPDATE media.communities SET bytes = bytes + NEW.size WHERE id = NEW.community_id;
    ELSE
        UPDATE media.communities SET bytes = bytes - OLD.size WHERE id = OLD.community_id;
        INSERT INTO media.waiting_objects
        VALUES (OLD.object_key, OLD.community_id, 'git', OLD.size, media.deletion_time());
    END IF;
    RETURN NULL;
END
$$;
REVOKE ALL ON FUNCTION media.pack_changed FROM PUBLIC;

CREATE OR REPLACE TRIGGER changed AFTER INSERT OR DELETE ON media.packs FOR EACH ROW
WHEN (current_setting('apiary.restoring', true) IS DISTINCT FROM 'on') EXECUTE FUNCTION media.pack_changed();

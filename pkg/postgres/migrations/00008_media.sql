-- Blob metadata. The bytes are in the object store, and every stored object is named by exactly one
-- row of media.blobs or media.garbage.
--
-- A transaction locks the row in media.communities before it changes that community's other rows.
-- Triggers maintain the usage counters and queue unreferenced objects for deletion.

-- +goose Up
CREATE TABLE media.communities (
    id          bigint PRIMARY KEY,
    downloads   text   NOT NULL DEFAULT 'auto' CHECK (downloads IN ('auto', 'members', 'public')),
    attachments text   NOT NULL DEFAULT 'local' CHECK (attachments IN ('local', 'any')),
    blobs       bigint NOT NULL DEFAULT 0,
    bytes       bigint NOT NULL DEFAULT 0
);

CREATE TABLE media.blobs (
    community_id bigint           NOT NULL REFERENCES media.communities,
    sha256       bytea            NOT NULL CHECK (octet_length(sha256) = 32),
    object_key   text             NOT NULL,
    size         bigint           NOT NULL,
    quota_bytes  bigint           NOT NULL, -- what the blob counts against quotas
    type         text             NOT NULL,
    ext          text             NOT NULL,
    width        integer          NOT NULL DEFAULT 0,
    height       integer          NOT NULL DEFAULT 0,
    duration     double precision NOT NULL DEFAULT 0,  -- seconds
    blurhash     text             NOT NULL DEFAULT '', -- empty if there is no thumbnail
    PRIMARY KEY (community_id, sha256)
);

-- The keys that uploaded each blob. A blob is deleted with its last upload.
CREATE TABLE media.uploads (
    community_id bigint      NOT NULL,
    sha256       bytea       NOT NULL,
    pubkey       bytea       NOT NULL CHECK (octet_length(pubkey) = 32),
    quota_bytes  bigint      NOT NULL,
    signed_at    bigint      NOT NULL, -- the token's created_at, to compare with vanish requests
    uploaded_at  timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, sha256, pubkey),
    FOREIGN KEY (community_id, sha256) REFERENCES media.blobs
);
CREATE INDEX uploads_pubkey ON media.uploads (pubkey, community_id, uploaded_at, sha256);

CREATE TABLE media.key_usage (
    community_id bigint NOT NULL,
    pubkey       bytea  NOT NULL,
    blobs        bigint NOT NULL,
    bytes        bigint NOT NULL,
    PRIMARY KEY (community_id, pubkey)
);

-- Hashes that moderators have removed. They cannot be uploaded again.
CREATE TABLE media.blocked (
    community_id bigint NOT NULL REFERENCES media.communities ON DELETE CASCADE,
    sha256       bytea  NOT NULL CHECK (octet_length(sha256) = 32),
    PRIMARY KEY (community_id, sha256)
);

-- Objects to delete. An upload inserts a row before it writes its object, and deletes the row when
-- it commits. Once the collector has set collecting, the upload can no longer commit.
CREATE TABLE media.garbage (
    object_key text        PRIMARY KEY,
    due_at     timestamptz NOT NULL,
    collecting boolean     NOT NULL DEFAULT false
);
CREATE INDEX garbage_due ON media.garbage (due_at);

-- These views hide a vanished user's uploads (NIP-62) without waiting for the purge.
CREATE VIEW media.live_uploads AS
SELECT u.* FROM media.uploads u
WHERE NOT EXISTS (SELECT FROM ingest.vanished v
    WHERE v.community_id = u.community_id AND v.pubkey = u.pubkey AND v.until >= u.signed_at OFFSET 0);

CREATE VIEW media.live_blobs AS
SELECT b.* FROM media.blobs b
WHERE EXISTS (SELECT FROM media.live_uploads u
    WHERE u.community_id = b.community_id AND u.sha256 = b.sha256 OFFSET 0);

-- +goose StatementBegin
CREATE FUNCTION media.blob_changed() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_OP <> 'INSERT' THEN
        UPDATE media.communities SET blobs = blobs - 1, bytes = bytes - OLD.quota_bytes
        WHERE id = OLD.community_id;
        -- The delay lets a download that has just read the row open the object.
        INSERT INTO media.garbage VALUES (OLD.object_key, now() + interval '1 minute');
    END IF;
    IF TG_OP <> 'DELETE' THEN
        UPDATE media.communities SET blobs = blobs + 1, bytes = bytes + NEW.quota_bytes
        WHERE id = NEW.community_id;
    END IF;
    RETURN NULL;
END
$$;

CREATE FUNCTION media.upload_changed() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_OP = 'INSERT' THEN
        INSERT INTO media.key_usage AS k VALUES (NEW.community_id, NEW.pubkey, 1, NEW.quota_bytes)
        ON CONFLICT (community_id, pubkey) DO UPDATE SET blobs = k.blobs + 1, bytes = k.bytes + NEW.quota_bytes;
    ELSE
        DELETE FROM media.key_usage WHERE community_id = OLD.community_id AND pubkey = OLD.pubkey AND blobs = 1;
        UPDATE media.key_usage SET blobs = blobs - 1, bytes = bytes - OLD.quota_bytes
        WHERE community_id = OLD.community_id AND pubkey = OLD.pubkey;
        DELETE FROM media.blobs WHERE community_id = OLD.community_id AND sha256 = OLD.sha256
            AND NOT EXISTS (SELECT FROM media.uploads u
                WHERE u.community_id = OLD.community_id AND u.sha256 = OLD.sha256);
    END IF;
    RETURN NULL;
END
$$;

-- Locks a community's row, creating it if necessary.
CREATE FUNCTION media.lock_community(community bigint) RETURNS void LANGUAGE sql AS $$
    INSERT INTO media.communities AS c VALUES (community) ON CONFLICT (id) DO UPDATE SET blobs = c.blobs WHERE false
$$;

-- Removes a blob for all of its uploaders and blocks its hash. Ingest calls it to resolve a report.
CREATE FUNCTION media.block_blob(community bigint, hash bytea) RETURNS void
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT media.lock_community(community);
    INSERT INTO media.blocked VALUES (community, hash) ON CONFLICT DO NOTHING;
    DELETE FROM media.uploads WHERE community_id = community AND sha256 = hash;
$$;
-- +goose StatementEnd

CREATE TRIGGER changed AFTER INSERT OR DELETE OR UPDATE OF object_key ON media.blobs
    FOR EACH ROW EXECUTE FUNCTION media.blob_changed();
CREATE TRIGGER changed AFTER INSERT OR DELETE ON media.uploads
    FOR EACH ROW EXECUTE FUNCTION media.upload_changed();

INSERT INTO commitlog.consumers (name) VALUES ('media');

REVOKE ALL ON ALL FUNCTIONS IN SCHEMA media FROM PUBLIC;
GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA media TO apiary_media;
GRANT EXECUTE ON FUNCTION media.lock_community, media.block_blob TO apiary_media;

-- +goose Down
DELETE FROM commitlog.consumers WHERE name = 'media';
DROP TABLE media.garbage, media.blocked, media.key_usage, media.uploads, media.blobs, media.communities CASCADE;
DROP FUNCTION media.blob_changed, media.upload_changed, media.block_blob, media.lock_community;

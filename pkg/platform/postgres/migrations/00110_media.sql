-- Metadata of blobs and Git repositories. The bytes are in the object store, and every stored object
-- is named by exactly one row of media.blobs, media.packs or media.garbage.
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

-- Hosted Git repositories. Ingest creates a repository from its announcement (kind 30617) and
-- publishes its state (kind 30618). Media changes its refs and packs. A repository outlives its
-- announcement, which a former member can still replace or erase.
CREATE TABLE media.repositories (
    community_id bigint NOT NULL,
    name         text   COLLATE "C" NOT NULL,
    owner        bytea  NOT NULL CHECK (octet_length(owner) = 32),
    -- Not the h value, which anyone could reuse after the channel is deleted.
    channel_id   bigint NOT NULL,
    announcement bytea  NOT NULL, -- ID of the event that set channel_id and rules
    rules        jsonb  NOT NULL,
    head         text   NOT NULL DEFAULT 'refs/heads/main',
    refs         jsonb  NOT NULL DEFAULT '{}', -- object IDs by ref name
    pusher       bytea  NOT NULL,
    state_key    bytea,       -- the relay key that signed the state; NULL if the state is out of date
    repack_at    timestamptz, -- when to repack, or when the lease of a running repack expires
    orphaned_at  timestamptz, -- set only by an authorized deletion request
    former_owners   bytea[] NOT NULL DEFAULT '{}', -- their clone URLs remain valid
    repack_attempts integer NOT NULL DEFAULT 0,    -- since the last successful repack
    -- A full ref name from the announcement, or empty. It becomes the head whenever the branch exists.
    default_branch  text    NOT NULL DEFAULT '',
    PRIMARY KEY (community_id, name)
);
CREATE INDEX repositories_owner ON media.repositories (owner, community_id);
CREATE INDEX repositories_state ON media.repositories (state_key);
CREATE INDEX repositories_repack ON media.repositories (repack_at) WHERE repack_at IS NOT NULL;

-- Each object holds a self-contained pack of pack_size bytes, followed by its index.
CREATE TABLE media.packs (
    community_id bigint NOT NULL,
    repository   text   COLLATE "C" NOT NULL,
    object_key   text   NOT NULL,
    size         bigint NOT NULL,
    sha256       bytea  NOT NULL,
    pack_size    bigint NOT NULL,
    PRIMARY KEY (community_id, repository, object_key),
    FOREIGN KEY (community_id, repository) REFERENCES media.repositories ON DELETE CASCADE
);

-- These views hide a vanished user's uploads (NIP-62) without waiting for the purge.
CREATE VIEW media.live_uploads AS
SELECT u.* FROM media.uploads u
WHERE NOT EXISTS (SELECT FROM ingest.vanished v
    WHERE v.community_id = u.community_id AND v.pubkey = u.pubkey AND v.until >= u.signed_at OFFSET 0);

CREATE VIEW media.live_blobs AS
SELECT b.* FROM media.blobs b
WHERE EXISTS (SELECT FROM media.live_uploads u
    WHERE u.community_id = b.community_id AND u.sha256 = b.sha256 OFFSET 0);

-- signed_at is the time of a blob's latest upload, in Unix seconds.
CREATE VIEW media.blob_ages AS
SELECT b.community_id, b.sha256, b.size,
    (SELECT max(greatest(u.signed_at, extract(epoch FROM u.uploaded_at)::bigint)) FROM media.uploads u
        WHERE u.community_id = b.community_id AND u.sha256 = b.sha256) AS signed_at
FROM media.blobs b;

-- A user's role in a repository. Deleting the repository or its channel ends all access in the same
-- transaction.
CREATE VIEW media.repository_members AS
SELECT r.community_id, r.name, m.pubkey, ch.h, ch.archived_at IS NOT NULL AS archived,
    CASE WHEN m.pubkey IN (r.owner, (SELECT a.owner FROM ingest.agents a
        WHERE a.community_id = r.community_id AND a.pubkey = r.owner AND NOT a.provisional))
    THEN 'owner' ELSE m.role END AS role
FROM media.repositories r
JOIN ingest.channels ch ON ch.community_id = r.community_id AND ch.id = r.channel_id
JOIN ingest.channel_members m ON m.community_id = r.community_id AND m.channel_id = r.channel_id
WHERE r.orphaned_at IS NULL;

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

CREATE FUNCTION media.pack_changed() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_OP = 'INSERT' THEN
        UPDATE media.communities SET bytes = bytes + NEW.size WHERE id = NEW.community_id;
    ELSE
        UPDATE media.communities SET bytes = bytes - OLD.size WHERE id = OLD.community_id;
        -- The delay lets a fetch that has read the row download the pack.
        INSERT INTO media.garbage VALUES (OLD.object_key, now() + interval '1 hour');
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
-- +goose StatementEnd

-- A restore copies the usage counters. Updating one row per file in a single transaction would take
-- quadratic time.
CREATE TRIGGER changed AFTER INSERT OR DELETE OR UPDATE OF object_key ON media.blobs FOR EACH ROW
WHEN (current_setting('apiary.restoring', true) IS DISTINCT FROM 'on') EXECUTE FUNCTION media.blob_changed();
CREATE TRIGGER changed AFTER INSERT OR DELETE ON media.uploads FOR EACH ROW
WHEN (current_setting('apiary.restoring', true) IS DISTINCT FROM 'on') EXECUTE FUNCTION media.upload_changed();
CREATE TRIGGER changed AFTER INSERT OR DELETE ON media.packs FOR EACH ROW
WHEN (current_setting('apiary.restoring', true) IS DISTINCT FROM 'on') EXECUTE FUNCTION media.pack_changed();

INSERT INTO commitlog.consumers (name) VALUES ('media');

GRANT SELECT, INSERT, UPDATE, DELETE ON media.communities, media.blobs, media.uploads, media.key_usage, media.blocked,
    media.garbage TO apiary_media;
GRANT SELECT, UPDATE, DELETE ON media.repositories TO apiary_media;
GRANT SELECT, INSERT, DELETE ON media.packs TO apiary_media;
GRANT SELECT ON media.live_uploads, media.live_blobs, media.repository_members TO apiary_media;
REVOKE ALL ON ALL FUNCTIONS IN SCHEMA media FROM PUBLIC;
GRANT EXECUTE ON FUNCTION media.lock_community, media.block_blob TO apiary_media;

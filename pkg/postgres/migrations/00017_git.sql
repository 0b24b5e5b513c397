-- Hosted Git repositories. Ingest creates a repository from its announcement (kind 30617) and
-- publishes its state (kind 30618). Media changes its refs and packs under media.lock_community.

-- +goose Up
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
    orphaned_at  timestamptz, -- when the announcement was found to be deleted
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

-- A user's role in a repository. Deleting the announcement or the channel ends all access in the
-- same transaction.
CREATE VIEW media.repository_members AS
SELECT r.community_id, r.name, m.pubkey, ch.h, ch.archived_at IS NOT NULL AS archived,
    CASE WHEN m.pubkey IN (r.owner,
        (SELECT a.owner FROM ingest.agents a WHERE a.community_id = r.community_id AND a.pubkey = r.owner))
    THEN 'owner' ELSE m.role END AS role
FROM media.repositories r
JOIN ingest.channels ch ON ch.community_id = r.community_id AND ch.id = r.channel_id
JOIN ingest.channel_members m ON m.community_id = r.community_id AND m.channel_id = r.channel_id
WHERE EXISTS (SELECT FROM ingest.event_ids e WHERE e.community_id = r.community_id AND e.id = r.announcement OFFSET 0);

-- +goose StatementBegin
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
-- +goose StatementEnd
REVOKE ALL ON FUNCTION media.pack_changed FROM PUBLIC;
CREATE TRIGGER changed AFTER INSERT OR DELETE ON media.packs FOR EACH ROW EXECUTE FUNCTION media.pack_changed();

GRANT SELECT, UPDATE, DELETE ON media.repositories TO apiary_media;
GRANT SELECT, INSERT, DELETE ON media.packs TO apiary_media;
GRANT SELECT ON media.repository_members TO apiary_media;

-- +goose Down
DROP TABLE media.packs, media.repositories CASCADE;
DROP FUNCTION media.pack_changed;

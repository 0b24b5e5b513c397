-- Audit logs. The service can only extend and read them. It removes entries through two functions,
-- which check for themselves that the entries have expired or that their community was deleted.

-- +goose Up

-- The logs that may be read and extended. Community 0 is the relay-wide log.
CREATE VIEW audit.communities AS
SELECT id, 'apiary/' || uuid AS log_name FROM ingest.communities WHERE deleting_at IS NULL
UNION ALL SELECT 0::bigint, 'apiary/relay';

CREATE TABLE audit.logs (
    community_id bigint PRIMARY KEY,
    key_salt     bytea  NOT NULL -- combined with audit.signing-key to derive the log's key
);

-- One row per append, kept for the life of the log so that pruning breaks no proof. Writers that
-- extend the same checkpoint collide on the primary key, so a log cannot fork.
CREATE TABLE audit.checkpoints (
    community_id bigint      NOT NULL REFERENCES audit.logs,
    first_hash   bigint      NOT NULL, -- tlog.StoredHashIndex of the first hash
    size         bigint      NOT NULL, -- number of entries in the log after the append
    created_at   timestamptz NOT NULL DEFAULT now(),
    note         text        NOT NULL,
    hashes       bytea       NOT NULL, -- the new Merkle tree nodes, 32 bytes each
    PRIMARY KEY (community_id, first_hash)
);
-- Without compression, Postgres can read one hash without fetching the whole value.
ALTER TABLE audit.checkpoints ALTER COLUMN hashes SET STORAGE EXTERNAL;
CREATE INDEX checkpoints_time ON audit.checkpoints (community_id, created_at);

-- The entries from first_seq up to size, exclusive. Every event adds an entry and reads are rare, so
-- filters decode a bounded number of blocks instead of having indexes.
CREATE TABLE audit.blocks (
    community_id  bigint NOT NULL,
    first_seq     bigint NOT NULL,
    size          bigint NOT NULL CHECK (size > first_seq),
    pruned_before bigint,             -- the "before" of its last log.pruned entry
    actions       text[] COLLATE "C", -- its actions other than event.created, sorted; NULL if none
    entries       bytea  NOT NULL,    -- an encoded apiary.audit.v1.Block
    PRIMARY KEY (community_id, first_seq)
);
CREATE INDEX blocks_actions ON audit.blocks (community_id, first_seq) WHERE actions IS NOT NULL;
CREATE INDEX blocks_pruned ON audit.blocks (community_id, first_seq) WHERE pruned_before IS NOT NULL;

-- The idempotency keys of recent records that did not come from the commit log.
CREATE TABLE audit.recent_keys (
    community_id bigint      NOT NULL REFERENCES audit.logs ON DELETE CASCADE,
    key          text        COLLATE "C" NOT NULL,
    created_at   timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, key)
);
CREATE INDEX recent_keys_time ON audit.recent_keys (created_at);

-- +goose StatementBegin
DO $$
BEGIN
    ALTER TABLE audit.blocks ALTER entries SET COMPRESSION lz4;
EXCEPTION WHEN feature_not_supported THEN
    NULL; -- this server was built without LZ4, and uses its slower default
END
$$;

-- Extends a log whose latest checkpoint is previous_note, which is empty for an empty log. Otherwise,
-- it changes nothing and returns false. Concurrent appends violate a primary key.
CREATE FUNCTION audit.append(
    community bigint, previous_note text, first_hash bigint, first_seq bigint, size bigint, note text, hashes bytea,
    pruned_before bigint, actions text[], entries bytea, keys text[]) RETURNS boolean
LANGUAGE plpgsql SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM audit.communities c WHERE c.id = community)
        OR previous_note <> coalesce((SELECT c.note FROM audit.checkpoints c
            WHERE c.community_id = community ORDER BY c.first_hash DESC LIMIT 1), '')
        OR EXISTS (SELECT FROM audit.blocks b WHERE b.community_id = community AND b.first_seq >= append.first_seq)
    THEN
        RETURN false;
    END IF;
    INSERT INTO audit.checkpoints (community_id, first_hash, size, note, hashes)
    VALUES (community, first_hash, size, note, hashes);
    INSERT INTO audit.blocks VALUES (community, first_seq, size, pruned_before, actions, entries);
    IF keys IS NOT NULL THEN
        INSERT INTO audit.recent_keys (community_id, key) SELECT community, unnest(keys);
    END IF;
    RETURN true;
END
$$;

-- Deletes some of the blocks that the latest log.pruned entry covers entirely, and returns whether it
-- deleted any. Blocks appended in the last 30 days are always kept.
CREATE FUNCTION audit.prune(community bigint) RETURNS boolean
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    WITH deleted AS (
        DELETE FROM audit.blocks WHERE community_id = community
            AND first_seq < (SELECT min(first_seq) + 10000 FROM audit.blocks WHERE community_id = community)
            AND size <= (SELECT pruned_before FROM audit.blocks
                WHERE community_id = community AND pruned_before IS NOT NULL ORDER BY first_seq DESC LIMIT 1)
            AND size <= (SELECT size FROM audit.checkpoints
                WHERE community_id = community AND created_at < now() - interval '720 hours'
                ORDER BY created_at DESC LIMIT 1)
        RETURNING 1
    )
    SELECT count(*) > 0 FROM deleted
$$;

-- Deletes a batch of a deleted community's rows, and returns whether none are left.
CREATE FUNCTION audit.purge(community bigint) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF EXISTS (SELECT FROM audit.communities WHERE id = community) THEN
        RAISE insufficient_privilege USING MESSAGE = 'the community has not been deleted';
    END IF;
    -- Waits for appends in flight, which lock this row through the foreign key.
    PERFORM FROM audit.logs WHERE community_id = community FOR UPDATE;
    DELETE FROM audit.blocks WHERE community_id = community
        AND first_seq < (SELECT min(first_seq) + 10000 FROM audit.blocks WHERE community_id = community);
    IF FOUND THEN
        RETURN false;
    END IF;
    DELETE FROM audit.checkpoints WHERE community_id = community
        AND first_hash < (SELECT min(first_hash) + 50000 FROM audit.checkpoints WHERE community_id = community);
    IF FOUND THEN
        RETURN false;
    END IF;
    DELETE FROM audit.logs WHERE community_id = community;
    RETURN true;
END
$$;
-- +goose StatementEnd

INSERT INTO commitlog.consumers (name, wants_envelopes, wants_audit) VALUES ('audit', true, true);

GRANT SELECT ON audit.communities TO apiary_audit;
GRANT SELECT, INSERT ON audit.logs, audit.blocks TO apiary_audit;
-- The service cannot backdate created_at to get around the minimum age in audit.prune.
GRANT SELECT, INSERT (community_id, first_hash, size, note, hashes) ON audit.checkpoints TO apiary_audit;
GRANT SELECT, INSERT, DELETE ON audit.recent_keys TO apiary_audit;
REVOKE ALL ON FUNCTION audit.append, audit.prune, audit.purge FROM PUBLIC;
GRANT EXECUTE ON FUNCTION audit.append, audit.prune, audit.purge TO apiary_audit;

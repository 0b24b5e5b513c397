-- Audit logs. The service can only extend and read them. It removes entries through audit.prune and
-- audit.purge, which check for themselves that the entries have expired or that their community was
-- deleted.

CREATE SCHEMA audit;
GRANT USAGE ON SCHEMA audit TO apiary_audit;

INSERT INTO commitlog.consumers (name, wants_envelopes, wants_audit) VALUES ('audit', true, true);

-- One row per log. Community 0 is the relay-wide log.
CREATE TABLE audit.logs (
    community_id bigint PRIMARY KEY,
    key_salt     bytea  NOT NULL -- combined with audit.signing-key to derive the log's key
);
GRANT SELECT, INSERT ON audit.logs TO apiary_audit;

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
CREATE INDEX checkpoints_time ON audit.checkpoints (community_id, created_at) WHERE created_at IS NOT NULL;
-- Without compression, Postgres can read one hash without fetching the whole value.
ALTER TABLE audit.checkpoints ALTER COLUMN hashes SET STORAGE EXTERNAL;
-- The service cannot backdate created_at to get around the minimum age in audit.prune.
GRANT SELECT, INSERT (community_id, first_hash, size, note, hashes) ON audit.checkpoints TO apiary_audit;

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
DO $$
BEGIN
    ALTER TABLE audit.blocks ALTER entries SET COMPRESSION lz4;
EXCEPTION WHEN feature_not_supported THEN
    NULL; -- this server was built without LZ4, and uses its slower default
END
$$;
GRANT SELECT, INSERT ON audit.blocks TO apiary_audit;

-- The idempotency keys of recent records that did not come from the commit log.
CREATE TABLE audit.recent_keys (
    community_id bigint      NOT NULL REFERENCES audit.logs ON DELETE CASCADE,
    key          text        COLLATE "C" NOT NULL,
    created_at   timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, key)
);
CREATE INDEX recent_keys_time ON audit.recent_keys (created_at);
GRANT SELECT, INSERT, DELETE ON audit.recent_keys TO apiary_audit;

-- Every audit key that has been current, by the first bytes of its SHA-256 hash.
CREATE TABLE audit.signing_keys (
    id         bytea PRIMARY KEY,
    state      text  NOT NULL CHECK (state IN ('current', 'retired')),
    retired_at timestamptz
);
CREATE UNIQUE INDEX signing_keys_current ON audit.signing_keys (state) WHERE state = 'current';
GRANT SELECT, INSERT, UPDATE ON audit.signing_keys TO apiary_audit;

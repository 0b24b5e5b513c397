-- Audit logs. The service can only insert and select. It removes rows through two functions, which
-- check for themselves that the rows have expired or that their community was deleted.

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

-- The columns are the fields of auditlog.Entry. Every event adds a row and reads are rare, so most
-- filters scan a bounded range of the primary key instead of having an index.
CREATE TABLE audit.entries (
    community_id    bigint      NOT NULL,
    seq             bigint      NOT NULL,
    time            timestamptz NOT NULL,
    action          text        COLLATE "C" NOT NULL,
    actor           bytea,
    object_type     text        NOT NULL,
    object_id       text        NOT NULL,
    channel         text        NOT NULL,
    event_id        bytea,
    details         json,
    nonce           text        NOT NULL,
    prev            bytea       NOT NULL,
    hash            bytea       NOT NULL,
    idempotency_key text        COLLATE "C" NOT NULL,
    PRIMARY KEY (community_id, seq),
    CONSTRAINT entries_idempotency_key UNIQUE (idempotency_key, community_id)
);
CREATE INDEX entries_action ON audit.entries (action, community_id, seq) WHERE action <> 'event.created';

-- Deletes a batch of the entries that the latest log.pruned entry covers, and returns whether it
-- deleted any. Entries appended in the last 30 days are always kept.
-- +goose StatementBegin
CREATE FUNCTION audit.prune(community bigint) RETURNS boolean
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    WITH deleted AS (
        DELETE FROM audit.entries WHERE community_id = community
            AND seq < (SELECT min(seq) + 10000 FROM audit.entries WHERE community_id = community)
            AND seq < (SELECT (details ->> 'before')::bigint FROM audit.entries
                WHERE community_id = community AND action = 'log.pruned' ORDER BY seq DESC LIMIT 1)
            AND seq < (SELECT size FROM audit.checkpoints
                WHERE community_id = community AND created_at < now() - interval '720 hours'
                ORDER BY created_at DESC LIMIT 1)
        RETURNING 1
    )
    SELECT count(*) > 0 FROM deleted
$$;
-- +goose StatementEnd

-- Deletes a batch of a deleted community's rows, and returns whether none are left.
-- +goose StatementBegin
CREATE FUNCTION audit.purge(community bigint) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF EXISTS (SELECT FROM audit.communities WHERE id = community) THEN
        RAISE insufficient_privilege USING MESSAGE = 'the community has not been deleted';
    END IF;
    -- Waits for appends in flight, which lock this row through the foreign key.
    PERFORM FROM audit.logs WHERE community_id = community FOR UPDATE;
    DELETE FROM audit.entries WHERE community_id = community
        AND seq < (SELECT min(seq) + 10000 FROM audit.entries WHERE community_id = community);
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

GRANT SELECT ON audit.communities TO apiary_audit;
GRANT SELECT, INSERT ON audit.logs, audit.entries TO apiary_audit;
-- The service cannot backdate created_at to get around the minimum age in audit.prune.
GRANT SELECT, INSERT (community_id, first_hash, size, note, hashes) ON audit.checkpoints TO apiary_audit;
REVOKE ALL ON FUNCTION audit.prune, audit.purge FROM PUBLIC;
GRANT EXECUTE ON FUNCTION audit.prune, audit.purge TO apiary_audit;

INSERT INTO commitlog.consumers (name, wants_envelopes, wants_audit) VALUES ('audit', true, true);

-- +goose Down
DELETE FROM commitlog.consumers WHERE name = 'audit';
DELETE FROM commitlog.deliveries WHERE consumer = 'audit';
DROP FUNCTION audit.prune, audit.purge;
DROP TABLE audit.entries, audit.checkpoints, audit.logs;
DROP VIEW audit.communities;

-- The commit log. Each transaction's envelopes and audit records are stored once, in batches and
-- messages. The other tables refer to them by batch ID. See package commitlog.
--
-- Rows are short-lived, so autovacuum runs after a fixed number of deletions. There are no foreign
-- keys on the commit path because each would cost a row lock.

-- +goose Up
CREATE SCHEMA commitlog;

CREATE TABLE commitlog.batches (
    id         bigint      GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    created_at timestamptz NOT NULL DEFAULT now(),
    audit      bytea -- encoded AuditBatch; NULL if there are no audit records
) WITH (autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 5000);

CREATE TABLE commitlog.messages (
    batch_id  bigint  NOT NULL,
    partition integer NOT NULL,
    envelopes bytea   NOT NULL, -- encoded EnvelopeBatch, published to JetStream as is
    PRIMARY KEY (batch_id, partition)
) WITH (autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 5000);
-- Envelopes are half hashes and signatures. Compressing them takes longer than storing them.
ALTER TABLE commitlog.messages ALTER COLUMN envelopes SET STORAGE EXTERNAL;

-- Batches whose messages JetStream has not acknowledged yet.
CREATE TABLE ingest.outbox (
    batch_id   bigint      PRIMARY KEY,
    created_at timestamptz NOT NULL DEFAULT now()
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000);

-- Maps recent stream positions to messages, so that a live subscription can resume from a position
-- that JetStream has lost.
CREATE TABLE ingest.journal (
    epoch        bigint      NOT NULL,
    sequence     bigint      NOT NULL,
    batch_id     bigint      NOT NULL,
    partition    integer     NOT NULL,
    published_at timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (epoch, sequence)
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000);
CREATE INDEX journal_batch ON ingest.journal (batch_id);

-- A single row. The journal accepts positions only for the current epoch, and has not trimmed any
-- position after the horizon.
CREATE TABLE ingest.journal_state (
    id               integer     PRIMARY KEY CHECK (id = 1),
    epoch            bigint      NOT NULL DEFAULT 0,
    epoch_started_at timestamptz NOT NULL DEFAULT now(),
    horizon_epoch    bigint      NOT NULL DEFAULT 0,
    horizon_sequence bigint      NOT NULL DEFAULT 0
);
INSERT INTO ingest.journal_state (id) VALUES (1);

-- Durable consumers, named after their services. A service registers in its migration, so it also
-- receives the batches committed before its first start. Every consumer receives purges.
CREATE TABLE commitlog.consumers (
    name            text    PRIMARY KEY,
    wants_envelopes boolean NOT NULL DEFAULT false,
    wants_audit     boolean NOT NULL DEFAULT false,
    dropped_batches bigint  NOT NULL DEFAULT 0 -- expired unprocessed; reset once the consumer knows
);

-- Batches that a consumer has not finished processing.
CREATE TABLE commitlog.deliveries (
    consumer     text        NOT NULL,
    batch_id     bigint      NOT NULL,
    available_at timestamptz NOT NULL DEFAULT '-infinity', -- end of the lease or retry delay
    attempts     integer     NOT NULL DEFAULT 0,           -- also the lease's fencing token
    items        integer[],                                -- indexes still to process; NULL for all
    PRIMARY KEY (consumer, batch_id)
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000);

-- Items that a consumer can never process. A dead letter keeps its batch in the log until it
-- expires or is requeued.
CREATE TABLE commitlog.dead_letters (
    batch_id  bigint      NOT NULL,
    consumer  text        NOT NULL,
    item      integer     NOT NULL,
    error     text        NOT NULL,
    failed_at timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (batch_id, consumer, item)
);

-- Deletions that a consumer has not acknowledged. Unlike deliveries, they never expire.
CREATE TABLE commitlog.purges (
    consumer      text        NOT NULL REFERENCES commitlog.consumers (name) ON DELETE CASCADE,
    id            bigint      GENERATED ALWAYS AS IDENTITY,
    community_id  bigint      NOT NULL,
    pubkey        bytea       CHECK (octet_length(pubkey) = 32), -- NULL for the whole community
    until         bigint      NOT NULL, -- created_at of the NIP-62 request, or 0
    last_batch_id bigint      NOT NULL, -- the purge waits for the deliveries up to this batch
    available_at  timestamptz NOT NULL DEFAULT now(), -- end of the lease or retry delay
    PRIMARY KEY (consumer, id)
);
CREATE INDEX purges_community ON commitlog.purges (community_id) WHERE pubkey IS NULL;

-- Appends audit records on behalf of services that may not write to the log's tables.
-- +goose StatementBegin
CREATE FUNCTION commitlog.append_audit(records bytea) RETURNS void
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    WITH batch AS (INSERT INTO commitlog.batches (audit) VALUES (records) RETURNING id)
    INSERT INTO commitlog.deliveries (consumer, batch_id)
    SELECT c.name, batch.id FROM batch, commitlog.consumers c WHERE c.wants_audit
$$;
-- +goose StatementEnd

-- Redelivers the batches that contain a consumer's dead letters, and returns how many there are.
-- Operators call it after fixing the cause.
-- +goose StatementBegin
CREATE FUNCTION commitlog.requeue_dead_letters(consumer_name text) RETURNS bigint
LANGUAGE sql AS $$
    WITH dead AS (
        DELETE FROM commitlog.dead_letters WHERE consumer = consumer_name RETURNING batch_id
    ), requeued AS (
        INSERT INTO commitlog.deliveries AS d (consumer, batch_id)
        SELECT DISTINCT consumer_name, batch_id FROM dead
        ON CONFLICT (consumer, batch_id) DO UPDATE SET items = NULL, attempts = d.attempts + 1
        RETURNING 1
    )
    SELECT count(*) FROM requeued
$$;
-- +goose StatementEnd

GRANT USAGE ON SCHEMA commitlog
    TO apiary_ingest, apiary_search, apiary_audit, apiary_workflow, apiary_media;
GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA commitlog TO apiary_ingest;
GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.outbox, ingest.journal TO apiary_ingest;
GRANT SELECT, UPDATE ON ingest.journal_state TO apiary_ingest;
GRANT SELECT ON commitlog.batches, commitlog.messages
    TO apiary_search, apiary_audit, apiary_workflow;
GRANT SELECT, INSERT ON commitlog.dead_letters TO apiary_search, apiary_audit, apiary_workflow;
GRANT SELECT, UPDATE (dropped_batches) ON commitlog.consumers
    TO apiary_search, apiary_audit, apiary_workflow, apiary_media;
GRANT SELECT, UPDATE, DELETE ON commitlog.deliveries, commitlog.purges
    TO apiary_search, apiary_audit, apiary_workflow, apiary_media;
REVOKE ALL ON ALL FUNCTIONS IN SCHEMA commitlog FROM PUBLIC;
GRANT EXECUTE ON FUNCTION commitlog.append_audit TO apiary_ingest, apiary_workflow, apiary_media;

-- A service cannot see or acknowledge another service's work.
ALTER TABLE commitlog.consumers ENABLE ROW LEVEL SECURITY;
ALTER TABLE commitlog.deliveries ENABLE ROW LEVEL SECURITY;
ALTER TABLE commitlog.dead_letters ENABLE ROW LEVEL SECURITY;
ALTER TABLE commitlog.purges ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON commitlog.consumers USING (current_user = 'apiary_' || name);
CREATE POLICY own_rows ON commitlog.deliveries USING (current_user = 'apiary_' || consumer);
CREATE POLICY own_rows ON commitlog.dead_letters USING (current_user = 'apiary_' || consumer);
CREATE POLICY own_rows ON commitlog.purges USING (current_user = 'apiary_' || consumer);
CREATE POLICY all_rows ON commitlog.consumers TO apiary_ingest USING (true);
CREATE POLICY all_rows ON commitlog.deliveries TO apiary_ingest USING (true);
CREATE POLICY all_rows ON commitlog.dead_letters TO apiary_ingest USING (true);
CREATE POLICY all_rows ON commitlog.purges TO apiary_ingest USING (true);

-- +goose Down
DROP TABLE ingest.outbox, ingest.journal, ingest.journal_state;
DROP SCHEMA commitlog CASCADE;

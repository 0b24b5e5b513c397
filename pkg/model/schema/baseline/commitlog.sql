-- The ends of the logs and the state of their consumers. See package commitlog and ADR 77. The schema
-- belongs to no service. Ingest appends to the logs, requests purges and trims what has been consumed.
-- Search serves the logs to fanout. Consumers read them only through commitlog.read.
--
-- Where rows are short-lived, autovacuum runs after a fixed number of deletions.

CREATE SCHEMA commitlog;
GRANT USAGE ON SCHEMA commitlog TO apiary_ingest, apiary_search, apiary_audit, apiary_workflow, apiary_media;

-- Logs
-- ====

-- The end of each community's log. Every transaction that changes a community locks its row first,
-- so seq order is commit order. history is the postgres.HistoryID of the latest append. version
-- rises with every transaction that could change who may write, and validates ingest's cache.
CREATE TABLE commitlog.heads (
    community_id bigint PRIMARY KEY REFERENCES ingest.communities (id) ON DELETE CASCADE,
    history      bigint NOT NULL DEFAULT 0,
    seq          bigint NOT NULL DEFAULT 0,
    version      bigint NOT NULL DEFAULT 0
) WITH (fillfactor = 10);
GRANT SELECT, INSERT, UPDATE, DELETE ON commitlog.heads TO apiary_ingest;
GRANT SELECT ON commitlog.heads TO apiary_search;

-- Where each earlier history of a log ended. See commitlog.resolve.
CREATE TABLE commitlog.histories (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    history      bigint      NOT NULL,
    last_seq     bigint      NOT NULL,
    ended_at     timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, history)
);
GRANT SELECT, INSERT, UPDATE, DELETE ON commitlog.histories TO apiary_ingest;
GRANT SELECT ON commitlog.histories TO apiary_search;

-- Log entries that are not rows of ingest.events. They are short-lived.
--
--   removed   an event that was deleted or replaced before every cursor had passed it
--   summary   a thread summary, which is published but not stored
--   reminder  the stored reminder id has come due (NIP-ER)
CREATE TABLE commitlog.entries (
    community_id bigint      NOT NULL,
    seq          bigint      NOT NULL,
    committed_at timestamptz NOT NULL,
    created_at   bigint      NOT NULL,
    channel_id   bigint,
    due_at       bigint,
    kind         integer     NOT NULL,
    type         text        NOT NULL CHECK (type IN ('removed', 'summary', 'reminder')),
    id           bytea       NOT NULL,
    pubkey       bytea       NOT NULL,
    body         bytea       CHECK ((body IS NULL) = (type = 'reminder')),
    origin       text,
    PRIMARY KEY (community_id, seq)
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000);
GRANT SELECT, INSERT, UPDATE, DELETE ON commitlog.entries TO apiary_ingest;
GRANT SELECT ON commitlog.entries TO apiary_search;

-- Audit records that the audit service has not stored yet. They take no position in the log, so
-- that a service other than ingest never holds a head row. after_seq orders them among the events.
CREATE TABLE commitlog.audit_records (
    community_id bigint      NOT NULL, -- 0 for relay-wide actions
    id           bigint      GENERATED ALWAYS AS IDENTITY,
    after_seq    bigint      NOT NULL,
    created_at   timestamptz NOT NULL DEFAULT now(),
    records      bytea       NOT NULL, -- an encoded AuditBatch, all of community_id
    PRIMARY KEY (community_id, id)
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000);
GRANT SELECT, INSERT, UPDATE, DELETE ON commitlog.audit_records TO apiary_ingest;
-- Audit itself queues a copy of some records for the relay-wide log.
GRANT INSERT ON commitlog.audit_records TO apiary_audit;

-- Consumers
-- =========

-- Consumers, named after their services. A service registers in the schema, so it also receives
-- what was committed before its first start. Every consumer receives purges.
CREATE TABLE commitlog.consumers (
    name            text    PRIMARY KEY,
    wants_envelopes boolean NOT NULL DEFAULT false, -- events
    wants_audit     boolean NOT NULL DEFAULT false, -- audit records
    wants_imports   boolean NOT NULL DEFAULT false  -- imported events too
);
GRANT SELECT, INSERT, UPDATE, DELETE ON commitlog.consumers TO apiary_ingest;

-- The last seq that each consumer of events has processed.
CREATE TABLE commitlog.cursors (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    consumer     text        NOT NULL REFERENCES commitlog.consumers (name) ON DELETE CASCADE,
    seq          bigint      NOT NULL DEFAULT 0,
    -- The replica that last moved the cursor, and when. The others leave a busy community to it.
    moved_by     bigint      NOT NULL DEFAULT 0,
    moved_at     timestamptz NOT NULL DEFAULT '-infinity',
    PRIMARY KEY (community_id, consumer)
) WITH (fillfactor = 10);
GRANT SELECT, INSERT, UPDATE, DELETE ON commitlog.cursors TO apiary_ingest;

-- What a consumer could not process. An event is referred to by seq, so that deleting the event also
-- deletes its content. Audit records exist nowhere else, and are copied.
CREATE TABLE commitlog.dead_letters (
    consumer     text        NOT NULL REFERENCES commitlog.consumers (name) ON DELETE CASCADE,
    community_id bigint      NOT NULL,
    id           bigint      GENERATED ALWAYS AS IDENTITY,
    seq          bigint      NOT NULL, -- of the event, or the after_seq of the records
    records      bytea,                -- an encoded AuditBatch; NULL for an event
    committed_at timestamptz NOT NULL,
    failed_at    timestamptz NOT NULL DEFAULT now(),
    error        text        NOT NULL,
    requeued     boolean     NOT NULL DEFAULT false,
    PRIMARY KEY (consumer, community_id, id)
);
GRANT SELECT, INSERT, UPDATE, DELETE ON commitlog.dead_letters TO apiary_ingest;

-- How many entries expired before a consumer had processed them. A row lasts until the consumer knows.
CREATE TABLE commitlog.gaps (
    consumer     text   NOT NULL REFERENCES commitlog.consumers (name) ON DELETE CASCADE,
    community_id bigint NOT NULL,
    dropped      bigint NOT NULL,
    PRIMARY KEY (consumer, community_id)
);
GRANT SELECT, INSERT, UPDATE, DELETE ON commitlog.gaps TO apiary_ingest;

-- Deletions that a consumer has not acknowledged. They never expire.
CREATE TABLE commitlog.purges (
    consumer     text        NOT NULL REFERENCES commitlog.consumers (name) ON DELETE CASCADE,
    id           bigint      GENERATED ALWAYS AS IDENTITY,
    community_id bigint      NOT NULL,
    pubkey       bytea       CHECK (octet_length(pubkey) = 32), -- NULL for the whole community
    until        bigint      NOT NULL, -- created_at of the NIP-62 request, or 0
    last_seq     bigint      NOT NULL, -- the purge waits until the consumer's cursor has reached it
    available_at timestamptz NOT NULL DEFAULT now(), -- end of the lease or retry delay
    PRIMARY KEY (consumer, id)
);
CREATE INDEX purges_community ON commitlog.purges (community_id) WHERE pubkey IS NULL;
-- A service cannot see or acknowledge another service's purges.
ALTER TABLE commitlog.purges ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON commitlog.purges USING (current_user = 'apiary_' || consumer);
CREATE POLICY all_rows ON commitlog.purges TO apiary_ingest USING (true);
GRANT SELECT, INSERT, UPDATE, DELETE ON commitlog.purges TO apiary_ingest;
GRANT SELECT, UPDATE, DELETE ON commitlog.purges TO apiary_search, apiary_audit, apiary_workflow, apiary_media;

-- Moves between cells (ADR 96)
-- ============================
-- Only "apiary community move" writes these tables.

-- The communities that are leaving this database, or have left it. The states are:
--
--   copying  the community is in use
--   sealed   it cannot be changed, because the target may have taken over
--   moved    the target has taken over, and this copy stays archived until it is deleted
CREATE TABLE commitlog.departures (
    community_id bigint      PRIMARY KEY REFERENCES ingest.communities (id) ON DELETE CASCADE,
    target_id    bigint      NOT NULL, -- the community_id in the target's commitlog.arrivals
    state        text        NOT NULL DEFAULT 'copying' CHECK (state IN ('copying', 'sealed', 'moved')),
    changed_at   timestamptz NOT NULL DEFAULT now()
);
GRANT SELECT ON commitlog.departures TO apiary_ingest;

-- The communities that are coming to this database, or have come. Until one has arrived, it has only
-- events and objects here, which no service can reach. A row outlives its community, because it is
-- the evidence that the source must stay sealed.
CREATE TABLE commitlog.arrivals (
    community_id bigint  PRIMARY KEY,
    uuid         uuid    NOT NULL,
    arrived      boolean NOT NULL DEFAULT false
);
CREATE UNIQUE INDEX arrivals_unfinished ON commitlog.arrivals (uuid) WHERE NOT arrived;

-- The journal: what NATS has acknowledged in the last minutes, by its place in the stream of committed events, so that a live
-- subscription can be resumed from a position that the stream no longer holds (ADR 0023). Written by ingest, read by search.

-- +goose Up

-- One row for each message. epoch is the stream's incarnation; batch is an encoded EnvelopeBatch.
CREATE TABLE ingest.journal (
    epoch     bigint      NOT NULL,
    sequence  bigint      NOT NULL,
    partition integer     NOT NULL,
    noted_at  timestamptz NOT NULL DEFAULT now(),
    batch     bytea       NOT NULL,
    PRIMARY KEY (epoch, sequence)
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000);

-- The one row says which incarnation the journal takes messages of, and since when: to earlier ones nothing is added any more.
-- Nothing after the horizon has been forgotten.
CREATE TABLE ingest.journal_state (
    id               integer     PRIMARY KEY CHECK (id = 1),
    epoch            bigint      NOT NULL DEFAULT 0,
    since            timestamptz NOT NULL DEFAULT now(),
    horizon_epoch    bigint      NOT NULL DEFAULT 0,
    horizon_sequence bigint      NOT NULL DEFAULT 0
);
INSERT INTO ingest.journal_state (id) VALUES (1);

-- What lives for moments and consists of ids and signatures by half is not worth compressing: that took longer than to store it.
ALTER TABLE ingest.journal ALTER COLUMN batch SET STORAGE EXTERNAL;
ALTER TABLE ingest.outbox ALTER COLUMN payload SET STORAGE EXTERNAL;

GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.journal TO apiary_ingest;
GRANT SELECT, UPDATE ON ingest.journal_state TO apiary_ingest;
GRANT SELECT ON ingest.journal, ingest.journal_state TO apiary_search;

-- +goose Down
ALTER TABLE ingest.outbox ALTER COLUMN payload SET STORAGE EXTENDED;
DROP TABLE ingest.journal_state;
DROP TABLE ingest.journal;

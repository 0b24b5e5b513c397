-- Keeps the cost of a bulk deletion, and of what it leaves behind, apart from the age of a community (ADR 198).

-- +goose NO TRANSACTION
-- +goose Up
SET lock_timeout = 0;

DROP INDEX CONCURRENTLY IF EXISTS ingest.vanished_unswept;
CREATE INDEX CONCURRENTLY vanished_unswept ON ingest.vanished (community_id)
    WHERE sweep_until IS DISTINCT FROM until OR sweep_ord >= 0;

-- A read passes the index entries of deleted rows until a vacuum removes them. By default, that waits until a
-- fifth of the table is dead, which the erasure of 2 million of 12 million events never reaches.
ALTER TABLE ingest.events SET (autovacuum_vacuum_scale_factor = 0.02);
ALTER TABLE ingest.event_tags SET (autovacuum_vacuum_scale_factor = 0.02);

RESET lock_timeout;

-- Sweeps record how far they have come, so that no page passes the rows of earlier pages again (ADR 198).

-- +goose Up

-- The sweep continues with the events whose ord is at most sweep_ord, and has finished if that is negative. The
-- cursor is valid only while sweep_until equals until, so a later request starts the sweep again.
ALTER TABLE ingest.vanished
    ADD COLUMN sweep_until bigint,
    ADD COLUMN sweep_ord   bigint NOT NULL DEFAULT -1;

-- As above.
ALTER TABLE ingest.deleted_channels ADD COLUMN sweep_ord bigint NOT NULL DEFAULT 9223372036854775807;

ALTER TABLE ingest.erasures
    -- The search continues with the events whose ord is higher.
    ADD COLUMN ord           bigint NOT NULL DEFAULT -1,
    -- The erasure deletes the output of the turns that began up to this time, or none if it is NULL.
    ADD COLUMN output_before timestamptz;

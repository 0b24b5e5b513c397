-- A turn keeps the output of its steps, and what it could read (ADRs 114 and 115).

-- +goose Up

ALTER TABLE ingest.turns
    -- The channels and the names of the repositories that the latest attempt began with. They outlast its
    -- credential. They are empty and NULL if version 0.3.0 started the turn.
    ADD COLUMN channel_ids  bigint[] NOT NULL DEFAULT '{}',
    ADD COLUMN repositories text[],
    -- The reply of a turn that has ended with steps. The column progress then has their output.
    ADD COLUMN reply        bytea;

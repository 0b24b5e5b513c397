-- Lets users leave threads, and lets arrival order have an index. See ADR 84.

-- +goose Up

-- The log's head when the user last unfollowed the thread. Only a later message of theirs, or a later
-- mention, makes them follow it again. Following sets rewound_at.
ALTER TABLE ingest.read_positions ADD COLUMN unfollowed_seq bigint;

-- The values are unchanged. Naming the time zone makes the function immutable.
CREATE OR REPLACE FUNCTION ingest.arrival(created_at bigint, committed_at timestamptz, imported boolean) RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN CASE WHEN imported THEN created_at
    ELSE least(greatest(floor(date_part('epoch', timezone('UTC', committed_at)))::bigint, created_at - 960),
        created_at + 960) END;

-- The public half of every relay key that an ingest replica has run with.

-- +goose Up
CREATE TABLE ingest.relay_keys (
    pubkey       bytea       PRIMARY KEY CHECK (octet_length(pubkey) = 32),
    -- A stray key was configured without a rotation. A retired key never becomes current again.
    state        text        NOT NULL CHECK (state IN ('current', 'retired', 'stray')),
    -- Until when a replica may still sign with this non-current key. NULL once all of its state
    -- events have been re-signed.
    active_until timestamptz
);
CREATE UNIQUE INDEX relay_keys_current ON ingest.relay_keys (state) WHERE state = 'current';
GRANT SELECT, INSERT, UPDATE ON ingest.relay_keys TO apiary_ingest;

-- +goose Down
DROP TABLE ingest.relay_keys;

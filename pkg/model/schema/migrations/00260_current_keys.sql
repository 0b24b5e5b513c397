-- The database knows which keys and which object store are current (ADR 173).

-- +goose Up

-- When a rotation in this database retired the key. It is NULL for a key that came with a restore or a move.
ALTER TABLE ingest.relay_keys ADD COLUMN retired_at timestamptz;

-- Every escrow secret that has been current. A value that the secret has sealed starts with its ID.
CREATE TABLE ingest.escrow_secrets (
    id         bytea PRIMARY KEY,
    state      text  NOT NULL CHECK (state IN ('current', 'retired')),
    retired_at timestamptz
);
CREATE UNIQUE INDEX escrow_secrets_current ON ingest.escrow_secrets (state) WHERE state = 'current';
GRANT SELECT, INSERT, UPDATE ON ingest.escrow_secrets TO apiary_ingest;

-- Every audit key that has been current, by the first bytes of its SHA-256 hash.
CREATE TABLE audit.signing_keys (
    id         bytea PRIMARY KEY,
    state      text  NOT NULL CHECK (state IN ('current', 'retired')),
    retired_at timestamptz
);
CREATE UNIQUE INDEX signing_keys_current ON audit.signing_keys (state) WHERE state = 'current';
GRANT SELECT, INSERT, UPDATE ON audit.signing_keys TO apiary_audit;

-- A single row for the object store that the media service uses. See package marker.
CREATE TABLE media.object_store (
    id       integer PRIMARY KEY CHECK (id = 1),
    marker   text    NOT NULL, -- the key of an object that only this store has
    location text    NOT NULL  -- a description for operators, without credentials
);
GRANT SELECT, INSERT, UPDATE ON media.object_store TO apiary_media;

-- A turn keeps the grant that it uses, and when it started (ADRs 164 and 165).

-- +goose Up

ALTER TABLE ingest.turns
    -- The channel's fingerprint, if the latest attempt has a repository on a Git host.
    ADD COLUMN fingerprint text,
    -- When the latest attempt started. It is NULL if version 0.4.0 started it.
    ADD COLUMN started_at  timestamptz;

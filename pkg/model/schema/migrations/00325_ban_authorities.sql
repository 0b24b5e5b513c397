-- A ban records who may lift it (ADR 176).

-- +goose Up

ALTER TABLE ingest.banned_pubkeys
    -- Only the operator can replace or lift the ban.
    ADD COLUMN by_operator      boolean NOT NULL DEFAULT false,
    -- A deactivation keeps expires_at NULL. This is the value that a reactivation gives it, which is in the
    -- past if the deactivation is the only cause of the ban. It is NULL if the ban is permanent anyway.
    ADD COLUMN postponed_expiry timestamptz;

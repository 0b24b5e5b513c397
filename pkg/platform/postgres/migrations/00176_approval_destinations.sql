-- An approval is valid only for the channel that its card described (ADR 115).

-- +goose Up

ALTER TABLE ingest.turn_approvals
    -- The key of the held event's channel, or 0 if it has none. No channel has the key 0, so the relay denies a
    -- post that was held before this migration.
    ADD COLUMN destination         bigint  NOT NULL DEFAULT 0,
    ADD COLUMN destination_private boolean NOT NULL DEFAULT false;

-- A hosted agent's limits count people and prompts, instead of keys and attempts (ADR 185).

-- +goose Up

ALTER TABLE ingest.turns
    -- The asker's owner if the asker is an agent, or else the asker. It is NULL if 0.5.0 queued the turn.
    ADD COLUMN person         bytea,
    -- The totals of all attempts: the time worked, as the harness reports it, and the pushes to Git hosts.
    ADD COLUMN worked_seconds integer NOT NULL DEFAULT 0,
    ADD COLUMN pushes         integer NOT NULL DEFAULT 0,
    -- A digest of each push that the relay has allowed, until the harness reports that the host accepted it.
    ADD COLUMN open_pushes    text[]  NOT NULL DEFAULT '{}';

-- Maps a short hash of each person's key to the model's tokens that they used on the UTC date shares_day.
-- The date is not the column day, which replicas of 0.5.0 advance without emptying the map.
ALTER TABLE ingest.hosted_agents
    ADD COLUMN shares     jsonb NOT NULL DEFAULT '{}',
    ADD COLUMN shares_day date  NOT NULL DEFAULT '-infinity';

-- A grant of a repository on a Git host ends when its channel widens (ADR 164).

-- +goose Up

-- When the channel last let in more people without an invitation. Triggers set it.
ALTER TABLE ingest.channels ADD COLUMN widened_at timestamptz;

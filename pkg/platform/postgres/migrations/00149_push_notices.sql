-- The pushes that ingest has yet to announce in a repository's channel. Media appends one in the push's
-- transaction, and ingest takes them when it publishes the repository's state.

-- +goose Up

ALTER TABLE media.repositories ADD COLUMN pending_notices jsonb NOT NULL DEFAULT '[]';

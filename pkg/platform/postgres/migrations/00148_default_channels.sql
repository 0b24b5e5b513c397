-- The h values of the channels that new members join. They grant nothing: a channel is skipped unless any
-- member could join it.

-- +goose Up
ALTER TABLE ingest.communities ADD COLUMN default_channels text[] NOT NULL DEFAULT '{}';

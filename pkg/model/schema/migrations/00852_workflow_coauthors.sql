-- A bot's workflow passes a private channel's messages on only while all who have changed it can read them.

-- +goose Up

-- coauthors has those who have edited the workflow or set one of its secrets since forwards_for did.
ALTER TABLE workflow.definitions ADD COLUMN coauthors bytea[] NOT NULL DEFAULT '{}';

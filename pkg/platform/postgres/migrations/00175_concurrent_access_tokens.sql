-- A refresh no longer ends a grant's other access tokens (ADR 131).

-- +goose Up

-- Maps the hash of each earlier access token, in hex, to the time at which that token expires.
ALTER TABLE ingest.credentials ADD COLUMN earlier_secrets jsonb;

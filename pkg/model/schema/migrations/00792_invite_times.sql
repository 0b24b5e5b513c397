-- Buzz's apps show when an invite was made. Existing invites get the time of the upgrade or of the restore.

-- +goose Up
ALTER TABLE ingest.invites ADD created_at timestamptz NOT NULL DEFAULT now();

-- +goose Up

-- Whether the channel can still have members who must leave it. A request is answered only once no channel does.
ALTER TABLE ingest.group_syncs ADD COLUMN removing boolean NOT NULL DEFAULT false;

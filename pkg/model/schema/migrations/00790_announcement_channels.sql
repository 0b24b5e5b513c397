-- Announcement channels.

-- +goose Up

-- Whether those who join become guests, who only read. Kind 39000 shows it as join_role.
ALTER TABLE ingest.channels ADD announcement boolean NOT NULL DEFAULT false;

-- Which events share which files (ADR 74). Ingest writes both tables in the transaction that stores
-- the event, and media reads them to authorize downloads.

-- +goose Up

-- One row per file that a stored event shares with its readers. The row repeats the columns that
-- decide who can read the event, so that media needs no access to events. It is deleted with the
-- event, or with the message that the event edits.
CREATE TABLE ingest.attachments (
    community_id bigint NOT NULL,
    sha256       bytea  NOT NULL,
    event_id     bytea  NOT NULL,
    edited_id    bytea,
    channel_id   bigint,
    pubkey       bytea  NOT NULL,
    kind         int    NOT NULL,
    created_at   bigint NOT NULL,
    expires_at   bigint,
    PRIMARY KEY (community_id, sha256, event_id)
);
CREATE INDEX attachments_event ON ingest.attachments (event_id);
CREATE INDEX attachments_edited ON ingest.attachments (edited_id) WHERE edited_id IS NOT NULL;

-- The files that have ever been attached in a channel. A row outlives the messages and the file.
-- Otherwise, deleting the last message would open the file to everyone who knows its hash.
CREATE TABLE ingest.channel_files (
    community_id bigint NOT NULL,
    sha256       bytea  NOT NULL,
    PRIMARY KEY (community_id, sha256)
);

GRANT SELECT, INSERT, DELETE ON ingest.attachments, ingest.channel_files TO apiary_ingest;

-- +goose Down
DROP TABLE ingest.attachments, ingest.channel_files;

-- Tables derived from events. Ingest writes them in the transaction that stores or deletes the event.
-- Times of type bigint are signed timestamps, in Unix seconds.

-- +goose Up

-- The current version of each replaceable or addressable event. d is empty for replaceable kinds.
CREATE TABLE ingest.addresses (
    community_id bigint  NOT NULL,
    kind         integer NOT NULL,
    pubkey       bytea   NOT NULL,
    d            bytea   NOT NULL,
    created_at   bigint  NOT NULL,
    id           bytea   NOT NULL,
    PRIMARY KEY (community_id, kind, pubkey, d)
);

-- Deletion requests (NIP-09). A tombstone may arrive before its event. It applies only if pubkey is
-- the event's author.
CREATE TABLE ingest.tombstones (
    community_id bigint NOT NULL,
    id           bytea  NOT NULL,
    pubkey       bytea  NOT NULL,
    deletion_id  bytea  NOT NULL,
    PRIMARY KEY (community_id, id, pubkey)
);
CREATE TABLE ingest.address_tombstones (
    community_id bigint  NOT NULL,
    kind         integer NOT NULL,
    pubkey       bytea   NOT NULL,
    d            bytea   NOT NULL,
    until        bigint  NOT NULL,
    deletion_id  bytea   NOT NULL,
    PRIMARY KEY (community_id, kind, pubkey, d)
);

-- Vanish requests (NIP-62). The key's events with created_at <= until are deleted and rejected.
CREATE TABLE ingest.vanished (
    community_id bigint NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    pubkey       bytea  NOT NULL CHECK (octet_length(pubkey) = 32),
    until        bigint NOT NULL,
    request_id   bytea  NOT NULL,
    PRIMARY KEY (community_id, pubkey)
);

-- Allows one reaction (NIP-25) per target, author and emoji. id is the reaction event.
CREATE TABLE ingest.reactions (
    community_id bigint NOT NULL,
    target_id    bytea  NOT NULL,
    pubkey       bytea  NOT NULL,
    emoji        bytea  NOT NULL,
    id           bytea  NOT NULL,
    PRIMARY KEY (community_id, target_id, pubkey, emoji)
);

-- Thread structure (NIP-10). A direct reply to the root has depth 1.
CREATE TABLE ingest.replies (
    community_id bigint   NOT NULL,
    id           bytea    NOT NULL,
    root_id      bytea    NOT NULL,
    parent_id    bytea    NOT NULL,
    depth        smallint NOT NULL CHECK (depth > 0),
    broadcast    boolean  NOT NULL,
    pubkey       bytea    NOT NULL,
    created_at   bigint   NOT NULL,
    expires_at   bigint,
    PRIMARY KEY (community_id, id)
);
-- The predicates on root_id have the same purpose as those of the indexes of ingest.events.
-- Reading oldest first and newest first needs two indexes, because id ascends in both orders.
CREATE INDEX replies_root ON ingest.replies (community_id, root_id, created_at, id) WHERE root_id IS NOT NULL;
CREATE INDEX replies_newest ON ingest.replies (community_id, root_id, created_at DESC, id) WHERE root_id IS NOT NULL;
-- Serves depth-limited reads in both orders.
CREATE INDEX replies_depth ON ingest.replies (community_id, root_id, depth, created_at) WHERE root_id IS NOT NULL;
-- Finds expired replies (NIP-40) to exclude from counts until they are deleted. It is created last,
-- because the planner prefers the newest index in a tie.
CREATE INDEX replies_expiring ON ingest.replies (community_id, root_id, expires_at)
    WHERE expires_at IS NOT NULL;

-- replies counts an event's direct replies. For a thread root, descendants counts the whole thread
-- and summary_at is the created_at of the last relay-signed summary.
CREATE TABLE ingest.reply_counts (
    community_id bigint  NOT NULL,
    id           bytea   NOT NULL,
    replies      integer NOT NULL CHECK (replies >= 0),
    descendants  integer NOT NULL CHECK (descendants >= 0),
    summary_at   bigint  NOT NULL,
    PRIMARY KEY (community_id, id)
);

-- Pending reminders (NIP-ER). A row is deleted in the transaction that logs it as due, and is
-- ignored if the event no longer exists.
CREATE TABLE ingest.reminders (
    community_id bigint NOT NULL,
    due_at       bigint NOT NULL,
    id           bytea  NOT NULL CHECK (octet_length(id) = 32),
    PRIMARY KEY (community_id, due_at, id)
);
CREATE INDEX reminders_due ON ingest.reminders (due_at);

-- IDs of executed commands that are not stored as events, kept to deduplicate retries.
CREATE TABLE ingest.commands (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    id           bytea       NOT NULL CHECK (octet_length(id) = 32),
    expires_at   timestamptz NOT NULL,
    PRIMARY KEY (community_id, id)
);
CREATE INDEX commands_expiry ON ingest.commands (expires_at);

-- One row per file that a stored event shares with its readers (ADR 74). The row repeats the columns
-- that decide who can read the event, so that media needs no access to events. It is deleted with the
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

GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.addresses, ingest.tombstones, ingest.address_tombstones,
    ingest.vanished, ingest.reactions, ingest.replies, ingest.reply_counts, ingest.reminders, ingest.commands
    TO apiary_ingest;
GRANT SELECT, INSERT, DELETE ON ingest.attachments, ingest.channel_files TO apiary_ingest;

-- Events and the tables derived from them. Ingest writes these tables and search reads them.
-- created_at is the event's signed timestamp in Unix seconds. Query results are ordered by
-- (created_at DESC, id).

-- +goose Up

-- Deduplicates events, and finds an event's partition without probing all of them.
CREATE TABLE ingest.event_ids (
    community_id bigint NOT NULL,
    id           bytea  NOT NULL,
    created_at   bigint NOT NULL,
    PRIMARY KEY (community_id, id)
);

-- Partitioned by month. The default partition holds events far in the past or future.
CREATE TABLE ingest.events (
    community_id bigint  NOT NULL,
    id           bytea   NOT NULL,
    pubkey       bytea   NOT NULL,
    kind         integer NOT NULL,
    created_at   bigint  NOT NULL,
    channel_id   bigint,
    expires_at   bigint,
    commit_xid   xid8    NOT NULL DEFAULT pg_current_xact_id(),
    raw          bytea   NOT NULL, -- the event's JSON as received
    in_thread    boolean NOT NULL DEFAULT false -- a reply that is shown only in its thread
) PARTITION BY RANGE (created_at);
CREATE UNIQUE INDEX events_time ON ingest.events (community_id, created_at DESC, id);
CREATE INDEX events_author ON ingest.events (community_id, pubkey, created_at DESC, id);
CREATE INDEX events_kind ON ingest.events (community_id, kind, created_at DESC, id);
CREATE INDEX events_channel ON ingest.events (community_id, channel_id, created_at DESC, id)
    WHERE channel_id IS NOT NULL;
CREATE INDEX events_expiry ON ingest.events (expires_at) WHERE expires_at IS NOT NULL;
-- Reads a channel's timeline without scanning thread replies.
CREATE INDEX events_timeline ON ingest.events (community_id, channel_id, created_at DESC, id)
    WHERE channel_id IS NOT NULL AND NOT in_thread;
CREATE TABLE ingest.events_default PARTITION OF ingest.events DEFAULT;

-- One row per distinct single-letter tag name and first value. Long values are stored as a digest;
-- see postgres.TagKey.
CREATE TABLE ingest.event_tags (
    community_id bigint  NOT NULL,
    name         text    COLLATE "C" NOT NULL,
    value        bytea   NOT NULL,
    created_at   bigint  NOT NULL,
    id           bytea   NOT NULL,
    kind         integer NOT NULL
) PARTITION BY RANGE (created_at);
CREATE UNIQUE INDEX event_tags_value
    ON ingest.event_tags (community_id, name, value, created_at DESC, id);
-- Serves the needs_action feed. The kinds must match kind.NeedsAction.
CREATE INDEX event_tags_action ON ingest.event_tags (community_id, value, created_at DESC, id)
    WHERE name = 'p' AND kind IN (40007, 46010);
CREATE TABLE ingest.event_tags_default PARTITION OF ingest.event_tags DEFAULT;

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
-- Reading oldest first and newest first needs two indexes, because id ascends in both orders.
CREATE INDEX replies_root ON ingest.replies (community_id, root_id, created_at, id);
CREATE INDEX replies_newest ON ingest.replies (community_id, root_id, created_at DESC, id);
-- Serves depth-limited reads in both orders.
CREATE INDEX replies_depth ON ingest.replies (community_id, root_id, depth, created_at);
-- Finds expired replies (NIP-40) to exclude from counts until they are deleted.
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

-- Pending reminders (NIP-ER). A row is deleted in the transaction that republishes its event, and
-- is ignored if the event no longer exists.
CREATE TABLE ingest.reminders (
    community_id bigint NOT NULL,
    due_at       bigint NOT NULL,
    id           bytea  NOT NULL CHECK (octet_length(id) = 32),
    created_at   bigint NOT NULL,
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

-- Creates monthly partitions, starting with the month of from_time, and returns the number of new
-- tables. It skips months that already have rows in the default partition. It is SECURITY DEFINER
-- because only a table's owner can add partitions.
-- +goose StatementBegin
CREATE FUNCTION ingest.ensure_event_partitions(from_time timestamptz, months integer) RETURNS integer
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    month_start timestamptz := date_trunc('month', from_time AT TIME ZONE 'UTC') AT TIME ZONE 'UTC';
    next_start  timestamptz;
    parent      text;
    child       text;
    created     integer := 0;
BEGIN
    IF months < 1 OR months > 120 THEN
        RAISE EXCEPTION 'months must be between 1 and 120, not %', months;
    END IF;
    PERFORM pg_advisory_xact_lock(hashtext('ingest.ensure_event_partitions'));
    FOR i IN 1..months LOOP
        next_start := (month_start AT TIME ZONE 'UTC' + interval '1 month') AT TIME ZONE 'UTC';
        FOREACH parent IN ARRAY ARRAY['events', 'event_tags'] LOOP
            child := parent || to_char(month_start AT TIME ZONE 'UTC', '"_y"YYYY"m"MM');
            IF to_regclass('ingest.' || quote_ident(child)) IS NULL THEN
                BEGIN
                    EXECUTE format('CREATE TABLE ingest.%I PARTITION OF ingest.%I FOR VALUES FROM (%s) TO (%s)',
                        child, parent, extract(epoch FROM month_start)::bigint, extract(epoch FROM next_start)::bigint);
                    created := created + 1;
                EXCEPTION WHEN check_violation THEN
                    NULL;
                END;
            END IF;
        END LOOP;
        month_start := next_start;
    END LOOP;
    RETURN created;
END
$$;
-- +goose StatementEnd
REVOKE ALL ON FUNCTION ingest.ensure_event_partitions(timestamptz, integer) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ingest.ensure_event_partitions(timestamptz, integer) TO apiary_ingest;

GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.event_ids, ingest.events, ingest.event_tags,
    ingest.addresses, ingest.tombstones, ingest.address_tombstones, ingest.vanished,
    ingest.reactions, ingest.replies, ingest.reply_counts, ingest.reminders, ingest.commands TO
    apiary_ingest;

-- +goose Down
DROP FUNCTION ingest.ensure_event_partitions;
DROP TABLE ingest.event_ids, ingest.events, ingest.event_tags, ingest.addresses, ingest.tombstones,
    ingest.address_tombstones, ingest.vanished, ingest.reactions, ingest.replies,
    ingest.reply_counts, ingest.reminders, ingest.commands;

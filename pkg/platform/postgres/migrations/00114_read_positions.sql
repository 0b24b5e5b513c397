-- What each user has read. See package api and ADR 84.

-- +goose Up

-- A user has read the messages of a timeline up to (arrived_at, seq), inclusive. root_id is the
-- thread's root, or empty for the channel's top level.
CREATE TABLE ingest.read_positions (
    community_id bigint NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    channel_id   bigint NOT NULL,
    arrived_at   bigint NOT NULL, -- see ingest.arrival
    seq          bigint NOT NULL,
    rewound_at   timestamptz,     -- when the user last marked a message unread
    pubkey       bytea  NOT NULL CHECK (octet_length(pubkey) = 32),
    root_id      bytea  NOT NULL CHECK (octet_length(root_id) IN (0, 32)),
    PRIMARY KEY (community_id, pubkey, channel_id, root_id)
) WITH (fillfactor = 70);
CREATE INDEX read_positions_rewound ON ingest.read_positions (community_id, pubkey, rewound_at)
    WHERE rewound_at IS NOT NULL;
-- Serves deletions. The predicate is always true, and keeps other lookups from choosing the index.
CREATE INDEX read_positions_timeline ON ingest.read_positions (root_id, channel_id) WHERE community_id > 0;

-- When an event arrived, in Unix seconds. Timelines are ordered by (arrival, seq). The result is
-- within 960 seconds of created_at (api.ArrivalWindow), so that indexes on created_at can serve that
-- order. An imported event arrived when it was written.
CREATE FUNCTION ingest.arrival(created_at bigint, committed_at timestamptz, imported boolean) RETURNS bigint
LANGUAGE sql STABLE PARALLEL SAFE
RETURN CASE WHEN imported THEN created_at
    ELSE least(greatest(floor(date_part('epoch', committed_at))::bigint, created_at - 960), created_at + 960) END;

-- +goose StatementBegin
-- The channel of a thread, or NULL if it has no replies. The root itself may have been deleted.
CREATE FUNCTION ingest.thread_channel(community bigint, root bytea) RETURNS bigint
LANGUAGE plpgsql STABLE STRICT SET enable_seqscan = off AS $$
BEGIN
    RETURN (SELECT e.channel_id FROM ingest.events e WHERE e.community_id = community AND e.id = (
        SELECT r.id FROM ingest.replies r
        WHERE r.community_id = community AND r.root_id = root ORDER BY r.created_at, r.id LIMIT 1));
END
$$;

-- Whether a user's position has passed a stored message. It checks no access.
CREATE FUNCTION ingest.has_read(community bigint, reader bytea, message bytea) RETURNS boolean
LANGUAGE plpgsql STABLE STRICT SET enable_seqscan = off AS $$
DECLARE
    e ingest.events;
    root bytea := '';
BEGIN
    SELECT * INTO e FROM ingest.events WHERE community_id = community AND id = message;
    IF e.in_thread THEN
        SELECT root_id INTO root FROM ingest.replies WHERE community_id = community AND id = message;
    END IF;
    RETURN EXISTS (SELECT FROM ingest.read_positions p
        WHERE p.community_id = community AND p.pubkey = reader AND p.channel_id = e.channel_id AND p.root_id = root
            AND (p.arrived_at, p.seq) >= (ingest.arrival(e.created_at, e.committed_at, e.imported), e.seq));
END
$$;

-- A thread's counts are deleted once its root and all of its replies are gone.
CREATE FUNCTION ingest.forget_thread() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$
BEGIN
    -- Adding 0 keeps the planner from scanning the community's range of the primary key.
    DELETE FROM ingest.read_positions
    WHERE root_id = OLD.id AND community_id > 0 AND community_id + 0 = OLD.community_id;
    RETURN NULL;
END
$$;
-- +goose StatementEnd
CREATE TRIGGER forget_thread AFTER DELETE ON ingest.reply_counts FOR EACH ROW EXECUTE FUNCTION ingest.forget_thread();

GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.read_positions TO apiary_ingest;
GRANT SELECT ON ingest.read_positions TO apiary_search;

-- One ordered log per community, which ingest writes. See package eventlog and ADR 77.
--
-- The tables that grow with every event have no foreign keys, because each would cost a row lock.

-- +goose Up

-- Stored events, in commit order. Package eventlog describes the encodings. To read an event as it
-- was sent, use the view ingest.event_json.
CREATE TABLE ingest.events (
    community_id bigint      NOT NULL,
    seq          bigint      NOT NULL,
    ord          bigint      NOT NULL, -- see ingest.ord
    author_key   bigint      NOT NULL, -- see ingest.author_key
    created_at   bigint      NOT NULL, -- the signed timestamp, in Unix seconds
    committed_at timestamptz NOT NULL,
    channel_id   bigint,
    expires_at   bigint,
    kind         integer     NOT NULL,
    size         integer     NOT NULL, -- of the event's JSON, in bytes
    in_thread    boolean     NOT NULL, -- a reply that is shown only in its thread
    imported     boolean     NOT NULL, -- reaches only queries and the text index
    id           bytea       NOT NULL,
    pubkey       bytea       NOT NULL,
    tag_keys     bigint[],             -- the ingest.index_key of each indexed tag; NULL if none
    audience     bytea[],              -- the readers that the event names; NULL if it is public
    traceparent  text,                 -- NULL unless the submission was sampled
    body         bytea       NOT NULL, -- the JSON as received, packed
    PRIMARY KEY (community_id, seq)
);

-- After ANALYZE finds a table empty, all its indexes cost the same. A plan cached at that time could
-- look up one row by scanning the community's whole range of the wrong index. The IS NOT NULL
-- predicates make an index eligible only for statements that constrain its distinguishing column.
-- The primary key cannot have a predicate, so it is created first: the planner prefers the newest
-- index in a tie.
CREATE INDEX events_time ON ingest.events (community_id, ord) WHERE ord IS NOT NULL;
CREATE INDEX events_kind ON ingest.events (community_id, kind, ord) WHERE kind IS NOT NULL AND ord IS NOT NULL;
CREATE INDEX events_author ON ingest.events (community_id, author_key, ord) WHERE author_key IS NOT NULL;
CREATE INDEX events_channel ON ingest.events (community_id, channel_id, in_thread, ord) WHERE channel_id IS NOT NULL;
CREATE INDEX events_expiry ON ingest.events (community_id, expires_at) WHERE expires_at IS NOT NULL;
CREATE UNIQUE INDEX events_id ON ingest.events (community_id, id) WHERE id IS NOT NULL;

-- Finds events by tag. It has one row for each element of events.tag_keys.
CREATE TABLE ingest.event_tags (
    key          bigint  NOT NULL,
    ord          bigint  NOT NULL,
    community_id bigint  NOT NULL,
    seq          bigint  NOT NULL,
    kind         integer NOT NULL
);
CREATE INDEX event_tags_key ON ingest.event_tags (key, ord);
-- Serves the needs_action feed. The kinds must match kind.NeedsAction.
CREATE INDEX event_tags_action ON ingest.event_tags (key, ord) WHERE kind IN (40007, 46010);

-- The end of each community's log. Every transaction that changes a community locks its row first,
-- so seq order is commit order. history is the postgres.HistoryID of the latest append. version
-- rises with every transaction that could change who may write, and validates ingest's cache.
CREATE TABLE commitlog.heads (
    community_id bigint PRIMARY KEY REFERENCES ingest.communities (id) ON DELETE CASCADE,
    history      bigint NOT NULL DEFAULT 0,
    seq          bigint NOT NULL DEFAULT 0,
    version      bigint NOT NULL DEFAULT 0
) WITH (fillfactor = 10);

-- Where each earlier history of a log ended. See commitlog.resolve.
CREATE TABLE commitlog.histories (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    history      bigint      NOT NULL,
    last_seq     bigint      NOT NULL,
    ended_at     timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, history)
);

-- Log entries that are not rows of ingest.events. They are short-lived.
--
--   removed   an event that was deleted or replaced before every cursor had passed it
--   summary   a thread summary, which is published but not stored
--   reminder  the stored reminder id has come due (NIP-ER)
CREATE TABLE commitlog.entries (
    community_id bigint      NOT NULL,
    seq          bigint      NOT NULL,
    committed_at timestamptz NOT NULL,
    created_at   bigint      NOT NULL,
    channel_id   bigint,
    due_at       bigint,
    kind         integer     NOT NULL,
    type         text        NOT NULL CHECK (type IN ('removed', 'summary', 'reminder')),
    id           bytea       NOT NULL,
    pubkey       bytea       NOT NULL,
    body         bytea CHECK ((body IS NULL) = (type = 'reminder')),
    PRIMARY KEY (community_id, seq)
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000);

-- The first eight bytes of a value, as a signed big-endian number.
CREATE FUNCTION ingest.author_key(pubkey bytea) RETURNS bigint LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
RETURN ('x' || encode(substr(pubkey, 1, 8), 'hex'))::bit(64)::bigint;

-- The sort key of an event. Descending order is (created_at DESC, id), up to the ID's first 30 bits.
CREATE FUNCTION ingest.ord(created_at bigint, id bytea) RETURNS bigint LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
RETURN (created_at << 30) | ((~ingest.author_key(id) >> 34) & 1073741823);

-- The postgres.TagKey of an event ID or a public key.
CREATE FUNCTION ingest.tag_key(id bytea) RETURNS bytea
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE RETURN '\x02'::bytea || id;

-- The same value as postgres.HistoryID.
CREATE FUNCTION commitlog.history() RETURNS bigint LANGUAGE sql STABLE
RETURN hashtextextended(pg_relation_filepath('public.apiary_migrations'),
    (extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint);

-- +goose StatementBegin
-- The key of a tag with a single-letter name. value is a postgres.TagKey.
CREATE FUNCTION ingest.index_key(community bigint, name text, value bytea) RETURNS bigint
LANGUAGE plpgsql STABLE STRICT SET enable_seqscan = off AS $$
BEGIN
    RETURN (SELECT ingest.author_key(sha256(c.index_salt || convert_to(index_key.name, 'UTF8') || value))
        FROM ingest.communities c WHERE c.id = community);
END
$$;

-- Returns the JSON in a body. It is slow, and meant for operators; services use eventlog.Unpack.
CREATE FUNCTION ingest.unpack(body bytea) RETURNS text LANGUAGE plpgsql IMMUTABLE STRICT AS $$
DECLARE
    json bytea := '';
    marker integer;
BEGIN
    LOOP
        marker := position('\x00'::bytea IN body);
        EXIT WHEN marker = 0;
        json := json || substr(body, 1, marker - 1) || convert_to(encode(substr(body, marker + 1, 32), 'hex'), 'UTF8');
        body := substr(body, marker + 33);
    END LOOP;
    RETURN convert_from(json || body, 'UTF8');
END
$$;

-- Appends to the logs of several communities. eventlog.Append describes the arguments. The results
-- have one element per community, which is NULL if nothing was appended to it.
CREATE FUNCTION commitlog.append(
    current_history bigint, imported boolean,
    communities bigint[], lengths integer[], versions bigint[], cached_history bigint, valid_until bigint,
    logs integer[], offsets integer[], ords bigint[], author_keys bigint[], created bigint[], channels bigint[],
    expires bigint[], kinds integer[], sizes integer[], in_threads boolean[], ids bytea[], pubkeys bytea[],
    traceparents text[], bodies bytea[], tags_from integer[], tags_to integer[], tags bigint[],
    audience_from integer[], audience_to integer[], audiences bytea[],
    OUT after_histories bigint[], OUT after_seqs bigint[], OUT appended_at timestamptz)
LANGUAGE plpgsql SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
    refused integer[] := '{}';
    head commitlog.heads;
BEGIN
    after_seqs := array_fill(NULL::bigint, ARRAY[cardinality(communities)]);
    after_histories := after_seqs;
    appended_at := clock_timestamp();
    IF versions IS NOT NULL THEN
        IF cached_history <> current_history OR extract(epoch FROM appended_at) * 1000000 >= valid_until THEN
            RETURN;
        END IF;
        -- This can run before the lock. A new tombstone or ban raises the version, and a concurrent
        -- duplicate violates events_id.
        refused := ARRAY(
            SELECT q.log FROM unnest(logs, ids) AS q (log, id)
            WHERE EXISTS (SELECT FROM ingest.events e
                    WHERE e.community_id = communities[q.log] AND e.id = q.id OFFSET 0)
                OR EXISTS (SELECT FROM ingest.tombstones t
                    WHERE t.community_id = communities[q.log] AND t.id = q.id OFFSET 0)
                OR EXISTS (SELECT FROM ingest.banned_events b
                    WHERE b.community_id = communities[q.log] AND b.id = q.id OFFSET 0));
    END IF;
    FOR n IN 1..cardinality(communities) LOOP
        CONTINUE WHEN n = ANY (refused);
        SELECT * INTO head FROM commitlog.heads h
        WHERE h.community_id = communities[n] AND h.version = coalesce(versions[n], h.version)
        FOR NO KEY UPDATE SKIP LOCKED;
        CONTINUE WHEN NOT FOUND;
        IF head.history <> current_history THEN
            INSERT INTO commitlog.histories VALUES (head.community_id, head.history, head.seq)
            ON CONFLICT (community_id, history) DO UPDATE SET last_seq = excluded.last_seq;
        END IF;
        UPDATE commitlog.heads h SET history = current_history, seq = h.seq + lengths[n]
        WHERE h.community_id = head.community_id;
        after_histories[n] := head.history;
        after_seqs[n] := head.seq;
    END LOOP;
    -- In the select list, unnest streams its rows. In FROM, it would copy every body first.
    INSERT INTO ingest.events (community_id, seq, ord, author_key, created_at, committed_at, channel_id, expires_at,
        kind, size, in_thread, imported, id, pubkey, tag_keys, audience, traceparent, body)
    SELECT communities[q.log], after_seqs[q.log] + q.n, q.ord, q.author_key, q.created_at, appended_at,
        nullif(q.channel, 0), nullif(q.expires_at, 0), q.kind, q.size, q.in_thread, append.imported, q.id, q.pubkey,
        tags[nullif(q.tag_from, 0):q.tag_to], audiences[nullif(q.reader_from, 0):q.reader_to],
        nullif(q.traceparent, ''), q.body
    FROM (
        SELECT unnest(logs), unnest(offsets), unnest(ords), unnest(author_keys), unnest(created), unnest(channels),
            unnest(expires), unnest(kinds), unnest(sizes), unnest(in_threads), unnest(ids), unnest(pubkeys),
            unnest(traceparents), unnest(bodies), unnest(tags_from), unnest(tags_to), unnest(audience_from),
            unnest(audience_to)
    ) AS q (log, n, ord, author_key, created_at, channel, expires_at, kind, size, in_thread, id, pubkey, traceparent,
        body, tag_from, tag_to, reader_from, reader_to)
    WHERE after_seqs[q.log] IS NOT NULL;
    IF cardinality(tags) > 0 THEN
        INSERT INTO ingest.event_tags (key, ord, community_id, seq, kind)
        SELECT unnest(tags[tags_from[i]:tags_to[i]]), ords[i], communities[logs[i]], after_seqs[logs[i]] + offsets[i],
            kinds[i]
        FROM generate_series(1, cardinality(logs)) AS i
        WHERE tags_from[i] > 0 AND after_seqs[logs[i]] IS NOT NULL;
    END IF;
END
$$;

-- Returns seq if a reader can continue at the position (history, seq). It returns NULL if the log
-- does not know that history, or if a failover lost the position.
CREATE FUNCTION commitlog.resolve(community bigint, history bigint, seq bigint) RETURNS bigint
LANGUAGE plpgsql STABLE STRICT SET enable_seqscan = off AS $$
BEGIN
    RETURN coalesce(
        (SELECT resolve.seq FROM commitlog.heads h
            WHERE h.community_id = community AND h.history = resolve.history AND h.seq >= resolve.seq),
        (SELECT resolve.seq FROM commitlog.histories h
            WHERE h.community_id = community AND h.history = resolve.history AND h.last_seq >= resolve.seq));
END
$$;
-- +goose StatementEnd

-- Shows operators each event as it was sent.
CREATE VIEW ingest.event_json AS
SELECT community_id, seq, id, pubkey, kind, created_at, channel_id, ingest.unpack(body) AS json FROM ingest.events;

GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.events, ingest.event_tags TO apiary_ingest;
REVOKE ALL ON FUNCTION commitlog.history, commitlog.append, commitlog.resolve FROM PUBLIC;

-- Cursor consumers. See package commitlog.

-- +goose Up
ALTER TABLE commitlog.consumers DROP dropped_batches, DISABLE ROW LEVEL SECURITY;
DROP POLICY own_rows ON commitlog.consumers;
DROP POLICY all_rows ON commitlog.consumers;
REVOKE ALL ON commitlog.consumers FROM apiary_search, apiary_audit, apiary_workflow, apiary_media;

-- The replica that last moved the cursor, and when. The others leave a busy community to it.
ALTER TABLE commitlog.cursors ADD moved_by bigint NOT NULL DEFAULT 0,
    ADD moved_at timestamptz NOT NULL DEFAULT '-infinity';

-- What a consumer could not process. An event is referred to by seq, so that deleting the event also
-- deletes its content. Audit records exist nowhere else, and are copied.
CREATE TABLE commitlog.dead_letters (
    consumer     text        NOT NULL REFERENCES commitlog.consumers (name) ON DELETE CASCADE,
    community_id bigint      NOT NULL,
    id           bigint      GENERATED ALWAYS AS IDENTITY,
    seq          bigint      NOT NULL, -- of the event, or the after_seq of the records
    records      bytea,                -- an encoded AuditBatch; NULL for an event
    committed_at timestamptz NOT NULL,
    failed_at    timestamptz NOT NULL DEFAULT now(),
    error        text        NOT NULL,
    requeued     boolean     NOT NULL DEFAULT false,
    PRIMARY KEY (consumer, community_id, id)
);

-- How many entries expired before a consumer had processed them. A row lasts until the consumer knows.
CREATE TABLE commitlog.gaps (
    consumer     text   NOT NULL REFERENCES commitlog.consumers (name) ON DELETE CASCADE,
    community_id bigint NOT NULL,
    dropped      bigint NOT NULL,
    PRIMARY KEY (consumer, community_id)
);

-- +goose StatementBegin
-- The same value as postgres.HistoryID.
CREATE FUNCTION commitlog.history() RETURNS bigint LANGUAGE sql STABLE
RETURN hashtextextended(pg_relation_filepath('public.apiary_migrations'),
    (extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint);

-- Returns a consumer if the session acts as its role. current_user would be the owner of the calling function.
CREATE FUNCTION commitlog.own_consumer(consumer_name text) RETURNS commitlog.consumers LANGUAGE plpgsql STABLE AS $$
DECLARE
    me commitlog.consumers;
BEGIN
    SELECT * INTO me FROM commitlog.consumers c WHERE c.name = consumer_name;
    IF NOT FOUND
        OR NOT pg_has_role(coalesce(nullif(current_setting('role'), 'none'), session_user), 'apiary_' || me.name, 'MEMBER')
    THEN
        RAISE insufficient_privilege
        USING MESSAGE = format('the consumer is not in commitlog.consumers, or the role is not apiary_%s', consumer_name);
    END IF;
    RETURN me;
END
$$;

-- Returns the next batch of each of the given communities. It is the only way for a consumer to read
-- the log, and returns nothing that its cursor has passed, except for what an operator has requeued.
-- kinds is NULL for all kinds. The types of rows are:
--
--   event    seq and the event's columns
--   removed  the same, for an event that is no longer stored
--   audit    a row of audit_records: seq is its after_seq, ref its id and body its records
--   batch    follows the entries of a community: they cover the log from ref, which is NULL without a
--            cursor, to seq. more is set if entries remain, and dropped is the size of the gap
--   pending  a community that has work (only if poll is set)
--   purge    ref is a purge that can start (only if poll is set)
--
-- A requeued dead letter has its id in letter. If its event has been deleted, id is NULL.
-- The function is STABLE so that all of its statements share a snapshot: an event that is deleted
-- meanwhile is found in exactly one of two tables.
CREATE FUNCTION commitlog.read(
    consumer_name text, replica bigint, communities bigint[], kinds integer[], with_bodies boolean, poll boolean)
RETURNS TABLE (
    type text, community bigint, seq bigint, ref bigint, letter bigint, committed_at timestamptz, created_at bigint,
    kind integer, channel_id bigint, channel text, id bytea, pubkey bytea, traceparent text, body bytea,
    more boolean, dropped bigint, history bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off AS $$
#variable_conflict use_column
DECLARE
    max_entries CONSTANT integer := 1000;
    max_bytes CONSTANT integer := 1048576;
    -- Another replica that moved a cursor after this time is probably working on the next batch.
    recently CONSTANT timestamptz := now() - interval '2 seconds';
    me CONSTANT commitlog.consumers := commitlog.own_consumer(consumer_name);
    wanted bigint;
    after bigint;
    upto bigint;
    head bigint;
    taken boolean;
    entries integer;
    bytes bigint;
    filled boolean;
BEGIN
    FOREACH wanted IN ARRAY coalesce(communities, '{}') LOOP
        SELECT c.seq, (SELECT h.seq FROM commitlog.heads h WHERE h.community_id = wanted),
            c.moved_by <> replica AND c.moved_at BETWEEN recently AND clock_timestamp()
        INTO after, head, taken
        FROM commitlog.cursors c WHERE c.community_id = wanted AND c.consumer = me.name AND me.wants_envelopes;
        CONTINUE WHEN taken;
        upto := CASE WHEN head > after + max_entries THEN after + max_entries ELSE greatest(head, after) END;
        entries := 0;
        bytes := 0;
        filled := false;
        community := wanted;
        more := NULL;
        dropped := NULL;
        history := NULL;
        FOR type, seq, ref, letter, committed_at, created_at, kind, channel_id, channel, id, pubkey, traceparent, body IN
            SELECT q.type, q.seq, q.ref, q.letter, q.committed_at, q.created_at, q.kind, q.channel_id, c.h, q.id, q.pubkey,
                q.traceparent,
                -- Once a channel is gone, only the event's tags name it.
                CASE WHEN with_bodies OR q.type = 'audit' OR (q.channel_id IS NOT NULL AND c.h IS NULL) THEN q.body END
            FROM (
                SELECT 'event' AS type, e.seq, NULL::bigint AS ref, NULL::bigint AS letter, e.committed_at, e.created_at,
                    e.kind, e.channel_id, e.id, e.pubkey, e.traceparent, e.body
                FROM ingest.events e
                WHERE e.community_id = wanted AND e.seq > after AND e.seq <= upto
                    AND (me.wants_imports OR NOT e.imported) AND (kinds IS NULL OR e.kind = ANY (kinds))
                UNION ALL
                SELECT 'removed', e.seq, NULL, NULL, e.committed_at, e.created_at, e.kind, e.channel_id, e.id, e.pubkey,
                    NULL, e.body
                FROM commitlog.entries e
                WHERE e.community_id = wanted AND e.seq > after AND e.seq <= upto AND e.type = 'removed'
                    AND (kinds IS NULL OR e.kind = ANY (kinds))
                UNION ALL (
                    SELECT 'audit', r.after_seq, r.id, NULL, r.created_at, NULL, NULL, NULL, NULL, NULL, NULL, r.records
                    FROM commitlog.audit_records r
                    WHERE me.wants_audit AND r.community_id = wanted AND (r.after_seq <= upto OR upto = head OR upto IS NULL)
                    ORDER BY r.id LIMIT max_entries)
                UNION ALL (
                    SELECT CASE WHEN d.records IS NULL THEN 'event' ELSE 'audit' END, d.seq, NULL, d.id, d.committed_at,
                        e.created_at, e.kind, e.channel_id, e.id, e.pubkey, NULL, coalesce(d.records, e.body)
                    FROM commitlog.dead_letters d
                    LEFT JOIN LATERAL (
                        SELECT * FROM ingest.events e
                        WHERE e.community_id = wanted AND e.seq = d.seq AND d.records IS NULL OFFSET 0) AS e ON true
                    WHERE d.consumer = me.name AND d.community_id = wanted AND d.requeued
                    ORDER BY d.id LIMIT max_entries)
            ) AS q
            -- With an equality, a plan that was cached for an empty table could scan any index of channels
            -- for each entry. Only the primary key provides this order.
            LEFT JOIN LATERAL (
                SELECT c.h FROM ingest.channels c
                WHERE c.community_id = wanted AND c.id BETWEEN q.channel_id AND q.channel_id ORDER BY c.id LIMIT 1
            ) AS c ON true
            ORDER BY q.seq, q.ref NULLS FIRST, q.letter NULLS FIRST
        LOOP
            RETURN NEXT;
            entries := entries + 1;
            bytes := bytes + coalesce(octet_length(body), 0);
            filled := entries >= max_entries OR bytes >= max_bytes;
            IF filled THEN
                upto := least(upto, greatest(after, seq));
                EXIT;
            END IF;
        END LOOP;
        type := 'batch';
        ref := after;
        seq := upto;
        body := NULL;
        more := filled OR upto < head;
        dropped := (SELECT g.dropped FROM commitlog.gaps g WHERE g.consumer = me.name AND g.community_id = wanted);
        history := commitlog.history();
        IF entries > 0 OR upto > after OR dropped > 0 THEN
            RETURN NEXT;
        END IF;
    END LOOP;
    IF NOT poll THEN
        RETURN;
    END IF;
    FOR type, community, ref IN
        WITH RECURSIVE audited (community_id) AS (
            SELECT min(r.community_id) FROM commitlog.audit_records r WHERE me.wants_audit
            UNION ALL
            SELECT (SELECT min(r.community_id) FROM commitlog.audit_records r WHERE r.community_id > a.community_id)
            FROM audited a WHERE a.community_id IS NOT NULL)
        SELECT 'pending', c.community_id, NULL::bigint FROM commitlog.cursors c
        WHERE me.wants_envelopes AND c.consumer = me.name
            AND c.seq < (SELECT h.seq FROM commitlog.heads h WHERE h.community_id = c.community_id)
        UNION ALL SELECT 'pending', a.community_id, NULL FROM audited a WHERE a.community_id IS NOT NULL
        UNION ALL SELECT 'pending', g.community_id, NULL FROM commitlog.gaps g WHERE g.consumer = me.name
        UNION ALL SELECT DISTINCT 'pending', d.community_id, NULL::bigint FROM commitlog.dead_letters d
        WHERE d.consumer = me.name AND d.requeued
        UNION ALL (
            SELECT 'purge', p.community_id, p.id FROM commitlog.purges p
            WHERE p.consumer = me.name AND p.available_at <= now()
                AND NOT EXISTS (SELECT FROM commitlog.cursors c WHERE me.wants_envelopes
                    AND c.community_id = p.community_id AND c.consumer = me.name AND c.seq < p.last_seq OFFSET 0)
                AND NOT EXISTS (SELECT FROM commitlog.audit_records r
                    WHERE me.wants_audit AND p.pubkey IS NULL AND r.community_id = p.community_id OFFSET 0)
            ORDER BY p.available_at LIMIT 100)
    LOOP
        RETURN NEXT;
    END LOOP;
END
$$;

-- Records that a batch has been processed. move comes from Batch.Move. If any part of the batch has
-- been processed already, or a failover may have replaced it, the function raises SQLSTATE AP001, which
-- undoes the caller's effect. Otherwise it returns true. A cursor never moves back, because that would
-- let a consumer read old events.
CREATE FUNCTION commitlog.advance(move jsonb) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off AS $$
DECLARE
    me CONSTANT commitlog.consumers := commitlog.own_consumer(move ->> 'consumer');
    community CONSTANT bigint := move ->> 'community';
    after CONSTANT bigint := move ->> 'after';
    upto CONSTANT bigint := move ->> 'upto';
    valid boolean := (move ->> 'history')::bigint = commitlog.history();
    retried bigint[] := '{}';
    deleted bigint;
BEGIN
    IF valid AND after IS NOT NULL THEN
        UPDATE commitlog.cursors c SET seq = upto, moved_by = (move ->> 'replica')::bigint, moved_at = clock_timestamp()
        WHERE c.community_id = community AND c.consumer = me.name AND c.seq = after
            AND upto BETWEEN after AND (SELECT h.seq FROM commitlog.heads h WHERE h.community_id = community);
        valid := FOUND;
    END IF;
    IF valid AND move ? 'records' THEN
        DELETE FROM commitlog.audit_records r WHERE me.wants_audit AND r.community_id = community
            AND r.id = ANY (ARRAY(SELECT jsonb_array_elements_text(move -> 'records')::bigint));
        GET DIAGNOSTICS deleted = ROW_COUNT;
        valid := deleted = jsonb_array_length(move -> 'records');
    END IF;
    IF valid AND move ? 'letters' THEN
        WITH letters AS (
            DELETE FROM commitlog.dead_letters d WHERE d.consumer = me.name AND d.community_id = community AND d.requeued
                AND d.id = ANY (ARRAY(SELECT jsonb_array_elements_text(move -> 'letters')::bigint))
            RETURNING d.seq, d.records IS NULL AS is_event)
        SELECT count(*), array_agg(l.seq) FILTER (WHERE l.is_event) INTO deleted, retried FROM letters l;
        valid := deleted = jsonb_array_length(move -> 'letters');
    END IF;
    IF valid AND move ? 'dropped' THEN
        DELETE FROM commitlog.gaps g
        WHERE g.consumer = me.name AND g.community_id = community AND g.dropped = (move ->> 'dropped')::bigint;
        valid := FOUND;
    END IF;
    IF valid IS NOT TRUE THEN
        RAISE SQLSTATE 'AP001' USING MESSAGE = 'the batch is out of date, probably because another replica processed it';
    END IF;
    IF move ? 'dead' THEN
        INSERT INTO commitlog.dead_letters (consumer, community_id, seq, records, committed_at, error)
        SELECT me.name, community, d.seq, decode(d.records, 'base64'), d.time, d.error
        FROM jsonb_to_recordset(move -> 'dead') AS d (seq bigint, records text, "time" timestamptz, error text)
        WHERE d.records IS NOT NULL OR (d.seq > after AND d.seq <= upto) OR d.seq = ANY (retried);
    END IF;
    RETURN true;
END
$$;

-- Delivers a consumer's dead letters again, and returns how many there are. Operators call it after
-- fixing the cause.
CREATE FUNCTION commitlog.requeue_dead_letters(consumer_name text) RETURNS bigint LANGUAGE sql AS $$
    WITH requeued AS (UPDATE commitlog.dead_letters SET requeued = true WHERE consumer = consumer_name RETURNING 1)
    SELECT count(*) FROM requeued
$$;
-- +goose StatementEnd

GRANT SELECT, INSERT, UPDATE, DELETE ON commitlog.dead_letters, commitlog.gaps TO apiary_ingest;
REVOKE ALL ON FUNCTION commitlog.history, commitlog.own_consumer, commitlog.read, commitlog.advance,
    commitlog.requeue_dead_letters FROM PUBLIC;
GRANT EXECUTE ON FUNCTION commitlog.read TO apiary_search, apiary_audit, apiary_workflow, apiary_media;
GRANT EXECUTE ON FUNCTION commitlog.advance TO apiary_search, apiary_audit, apiary_workflow;

-- Audit logs store a block for each append.
DROP FUNCTION audit.prune, audit.purge;
DROP TABLE audit.entries;

-- The entries from first_seq up to size, exclusive. Every event adds an entry and reads are rare, so
-- filters decode a bounded number of blocks instead of having indexes.
CREATE TABLE audit.blocks (
    community_id  bigint NOT NULL,
    first_seq     bigint NOT NULL,
    size          bigint NOT NULL CHECK (size > first_seq),
    pruned_before bigint,             -- the "before" of its last log.pruned entry
    actions       text[] COLLATE "C", -- its actions other than event.created, sorted; NULL if none
    entries       bytea  NOT NULL,    -- an encoded apiary.audit.v1.Block
    PRIMARY KEY (community_id, first_seq)
);
CREATE INDEX blocks_actions ON audit.blocks (community_id, first_seq) WHERE actions IS NOT NULL;
CREATE INDEX blocks_pruned ON audit.blocks (community_id, first_seq) WHERE pruned_before IS NOT NULL;

-- The idempotency keys of recent records that did not come from the commit log.
CREATE TABLE audit.recent_keys (
    community_id bigint      NOT NULL REFERENCES audit.logs ON DELETE CASCADE,
    key          text        COLLATE "C" NOT NULL,
    created_at   timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, key)
);
CREATE INDEX recent_keys_time ON audit.recent_keys (created_at);

-- +goose StatementBegin
DO $$
BEGIN
    ALTER TABLE audit.blocks ALTER entries SET COMPRESSION lz4;
EXCEPTION WHEN feature_not_supported THEN
    NULL; -- this server was built without LZ4, and uses its slower default
END
$$;

-- Extends a log whose latest checkpoint is previous_note, which is empty for an empty log. Otherwise,
-- it changes nothing and returns false. Concurrent appends violate a primary key.
CREATE FUNCTION audit.append(
    community bigint, previous_note text, first_hash bigint, first_seq bigint, size bigint, note text, hashes bytea,
    pruned_before bigint, actions text[], entries bytea, keys text[]) RETURNS boolean
LANGUAGE plpgsql SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM audit.communities c WHERE c.id = community)
        OR previous_note <> coalesce((SELECT c.note FROM audit.checkpoints c
            WHERE c.community_id = community ORDER BY c.first_hash DESC LIMIT 1), '')
        OR EXISTS (SELECT FROM audit.blocks b WHERE b.community_id = community AND b.first_seq >= append.first_seq)
    THEN
        RETURN false;
    END IF;
    INSERT INTO audit.checkpoints (community_id, first_hash, size, note, hashes)
    VALUES (community, first_hash, size, note, hashes);
    INSERT INTO audit.blocks VALUES (community, first_seq, size, pruned_before, actions, entries);
    IF keys IS NOT NULL THEN
        INSERT INTO audit.recent_keys (community_id, key) SELECT community, unnest(keys);
    END IF;
    RETURN true;
END
$$;

-- Deletes some of the blocks that the latest log.pruned entry covers entirely, and returns whether it
-- deleted any. Blocks appended in the last 30 days are always kept.
CREATE FUNCTION audit.prune(community bigint) RETURNS boolean
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    WITH deleted AS (
        DELETE FROM audit.blocks WHERE community_id = community
            AND first_seq < (SELECT min(first_seq) + 10000 FROM audit.blocks WHERE community_id = community)
            AND size <= (SELECT pruned_before FROM audit.blocks
                WHERE community_id = community AND pruned_before IS NOT NULL ORDER BY first_seq DESC LIMIT 1)
            AND size <= (SELECT size FROM audit.checkpoints
                WHERE community_id = community AND created_at < now() - interval '720 hours'
                ORDER BY created_at DESC LIMIT 1)
        RETURNING 1
    )
    SELECT count(*) > 0 FROM deleted
$$;

-- Deletes a batch of a deleted community's rows, and returns whether none are left.
CREATE FUNCTION audit.purge(community bigint) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF EXISTS (SELECT FROM audit.communities WHERE id = community) THEN
        RAISE insufficient_privilege USING MESSAGE = 'the community has not been deleted';
    END IF;
    -- Waits for appends in flight, which lock this row through the foreign key.
    PERFORM FROM audit.logs WHERE community_id = community FOR UPDATE;
    DELETE FROM audit.blocks WHERE community_id = community
        AND first_seq < (SELECT min(first_seq) + 10000 FROM audit.blocks WHERE community_id = community);
    IF FOUND THEN
        RETURN false;
    END IF;
    DELETE FROM audit.checkpoints WHERE community_id = community
        AND first_hash < (SELECT min(first_hash) + 50000 FROM audit.checkpoints WHERE community_id = community);
    IF FOUND THEN
        RETURN false;
    END IF;
    DELETE FROM audit.logs WHERE community_id = community;
    RETURN true;
END
$$;
-- +goose StatementEnd

GRANT SELECT, INSERT ON audit.blocks TO apiary_audit;
GRANT SELECT, INSERT, DELETE ON audit.recent_keys TO apiary_audit;
-- The service queues a copy of some records for the relay-wide log.
GRANT INSERT ON commitlog.audit_records TO apiary_audit;
REVOKE ALL ON FUNCTION audit.append, audit.prune, audit.purge FROM PUBLIC;
GRANT EXECUTE ON FUNCTION audit.append, audit.prune, audit.purge TO apiary_audit;

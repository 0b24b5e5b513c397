-- An event records who caused it (ADR 128). Package origin defines the format.

-- +goose Up

-- NULL for an event that its author signed and sent without a credential.
ALTER TABLE ingest.events ADD COLUMN origin text;
ALTER TABLE commitlog.entries ADD COLUMN origin text;
-- The origin of the prompt.
ALTER TABLE ingest.turns ADD COLUMN origin text NOT NULL DEFAULT '';

-- The functions only gain the new column. Migrations 103 and 106 describe them.
DROP FUNCTION commitlog.append, commitlog.read;

-- +goose StatementBegin
CREATE FUNCTION commitlog.append(
    current_history bigint, imported boolean,
    communities bigint[], lengths integer[], versions bigint[], cached_history bigint, valid_until bigint,
    logs integer[], offsets integer[], ords bigint[], author_keys bigint[], created bigint[], channels bigint[],
    expires bigint[], kinds integer[], sizes integer[], in_threads boolean[], ids bytea[], pubkeys bytea[],
    traceparents text[], bodies bytea[], tags_from integer[], tags_to integer[], tags bigint[],
    audience_from integer[], audience_to integer[], audiences bytea[], origins text[],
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
        kind, size, in_thread, imported, id, pubkey, tag_keys, audience, traceparent, body, origin)
    SELECT communities[q.log], after_seqs[q.log] + q.n, q.ord, q.author_key, q.created_at, appended_at,
        nullif(q.channel, 0), nullif(q.expires_at, 0), q.kind, q.size, q.in_thread, append.imported, q.id, q.pubkey,
        tags[nullif(q.tag_from, 0):q.tag_to], audiences[nullif(q.reader_from, 0):q.reader_to],
        nullif(q.traceparent, ''), q.body, nullif(q.origin, '')
    FROM (
        SELECT unnest(logs), unnest(offsets), unnest(ords), unnest(author_keys), unnest(created), unnest(channels),
            unnest(expires), unnest(kinds), unnest(sizes), unnest(in_threads), unnest(ids), unnest(pubkeys),
            unnest(traceparents), unnest(bodies), unnest(tags_from), unnest(tags_to), unnest(audience_from),
            unnest(audience_to), unnest(origins)
    ) AS q (log, n, ord, author_key, created_at, channel, expires_at, kind, size, in_thread, id, pubkey, traceparent,
        body, tag_from, tag_to, reader_from, reader_to, origin)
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

CREATE OR REPLACE FUNCTION commitlog.remove_event() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off AS $$
DECLARE
    tag_key bigint;
BEGIN
    FOREACH tag_key IN ARRAY coalesce(OLD.tag_keys, '{}') LOOP
        DELETE FROM ingest.event_tags t
        WHERE t.key = tag_key AND t.ord = OLD.ord AND t.community_id = OLD.community_id AND t.seq = OLD.seq;
    END LOOP;
    IF NOT OLD.imported
        AND EXISTS (SELECT FROM commitlog.cursors c WHERE c.community_id = OLD.community_id AND c.seq < OLD.seq)
        AND EXISTS (SELECT FROM ingest.communities c WHERE c.id = OLD.community_id AND c.deleting_at IS NULL)
    THEN
        INSERT INTO commitlog.entries (community_id, seq, committed_at, created_at, channel_id, kind, type,
            id, pubkey, body, origin)
        VALUES (OLD.community_id, OLD.seq, OLD.committed_at, OLD.created_at, OLD.channel_id, OLD.kind, 'removed',
            OLD.id, OLD.pubkey, OLD.body, OLD.origin);
    END IF;
    RETURN NULL;
END
$$;

CREATE FUNCTION commitlog.read(
    consumer_name text, replica bigint, communities bigint[], kinds integer[], with_bodies boolean, poll boolean)
RETURNS TABLE (
    type text, community bigint, seq bigint, ref bigint, letter bigint, committed_at timestamptz, created_at bigint,
    kind integer, channel_id bigint, channel text, id bytea, pubkey bytea, traceparent text, origin text, body bytea,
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
        FOR type, seq, ref, letter, committed_at, created_at, kind, channel_id, channel, id, pubkey,
            traceparent, origin, body
        IN
            SELECT q.type, q.seq, q.ref, q.letter, q.committed_at, q.created_at, q.kind, q.channel_id, c.h,
                q.id, q.pubkey, q.traceparent, q.origin,
                -- Once a channel is gone, only the event's tags name it.
                CASE WHEN with_bodies OR q.type = 'audit' OR (q.channel_id IS NOT NULL AND c.h IS NULL) THEN q.body END
            FROM (
                SELECT 'event' AS type, e.seq, NULL::bigint AS ref, NULL::bigint AS letter, e.committed_at,
                    e.created_at, e.kind, e.channel_id, e.id, e.pubkey, e.traceparent, e.origin, e.body
                FROM ingest.events e
                WHERE e.community_id = wanted AND e.seq > after AND e.seq <= upto
                    AND (me.wants_imports OR NOT e.imported) AND (kinds IS NULL OR e.kind = ANY (kinds))
                UNION ALL
                SELECT 'removed', e.seq, NULL, NULL, e.committed_at, e.created_at, e.kind, e.channel_id, e.id, e.pubkey,
                    NULL, e.origin, e.body
                FROM commitlog.entries e
                WHERE e.community_id = wanted AND e.seq > after AND e.seq <= upto AND e.type = 'removed'
                    AND (kinds IS NULL OR e.kind = ANY (kinds))
                UNION ALL (
                    SELECT 'audit', r.after_seq, r.id, NULL, r.created_at, NULL, NULL, NULL, NULL, NULL, NULL, NULL,
                        r.records
                    FROM commitlog.audit_records r
                    WHERE me.wants_audit AND r.community_id = wanted
                        AND (r.after_seq <= upto OR upto = head OR upto IS NULL)
                    ORDER BY r.id LIMIT max_entries)
                UNION ALL (
                    SELECT CASE WHEN d.records IS NULL THEN 'event' ELSE 'audit' END, d.seq, NULL, d.id, d.committed_at,
                        e.created_at, e.kind, e.channel_id, e.id, e.pubkey, NULL, e.origin, coalesce(d.records, e.body)
                    FROM commitlog.dead_letters d
                    LEFT JOIN LATERAL (
                        SELECT * FROM ingest.events e
                        WHERE e.community_id = wanted AND e.seq = d.seq AND d.records IS NULL OFFSET 0) AS e ON true
                    WHERE d.consumer = me.name AND d.community_id = wanted AND d.requeued
                    ORDER BY d.id LIMIT max_entries)
            ) AS q
            LEFT JOIN LATERAL (
                SELECT c.h FROM ingest.channels c
                WHERE c.community_id = wanted AND c.id = q.channel_id LIMIT 1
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
-- +goose StatementEnd

REVOKE ALL ON FUNCTION commitlog.append, commitlog.read FROM PUBLIC;
GRANT EXECUTE ON FUNCTION commitlog.append TO apiary_ingest;
GRANT EXECUTE ON FUNCTION commitlog.read TO apiary_search, apiary_audit, apiary_workflow, apiary_media;

-- A new database of release 0.10.0, from pg_dump. Do not edit.

CREATE SCHEMA audit;

CREATE SCHEMA commitlog;

CREATE SCHEMA ingest;

CREATE SCHEMA media;

CREATE SCHEMA search;

CREATE SCHEMA workflow;

CREATE TYPE workflow.river_job_state AS ENUM (
    'available',
    'cancelled',
    'completed',
    'discarded',
    'pending',
    'retryable',
    'running',
    'scheduled'
);

CREATE FUNCTION audit.append(community bigint, previous_note text, first_hash bigint, first_seq bigint, size bigint, note text, hashes bytea, pruned_before bigint, actions text[], entries bytea, keys text[]) RETURNS boolean
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    AS $$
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

CREATE FUNCTION audit.prune(community bigint) RETURNS boolean
    LANGUAGE sql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
    WITH deleted AS (
        DELETE FROM audit.blocks WHERE community_id = community
            AND first_seq < (SELECT min(first_seq) + 10000 FROM audit.blocks WHERE community_id = community)
            AND size <= (SELECT pruned_before FROM audit.blocks
                WHERE community_id = community AND pruned_before IS NOT NULL ORDER BY first_seq DESC LIMIT 1)
            AND size <= (SELECT size FROM audit.checkpoints
                WHERE community_id = community AND created_at < public.confirmed_now() - interval '720 hours'
                ORDER BY created_at DESC LIMIT 1)
        RETURNING 1
    )
    SELECT count(*) > 0 FROM deleted
$$;

CREATE FUNCTION audit.purge(community bigint) RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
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

CREATE FUNCTION commitlog.advance(move jsonb) RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$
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
            DELETE FROM commitlog.dead_letters d
            WHERE d.consumer = me.name AND d.community_id = community AND d.requeued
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
        RAISE SQLSTATE 'AP001'
        USING MESSAGE = 'the batch is out of date, probably because another replica processed it';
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

CREATE FUNCTION commitlog.append(current_history bigint, imported boolean, communities bigint[], lengths integer[], versions bigint[], cached_history bigint, valid_until bigint, logs integer[], offsets integer[], ords bigint[], author_keys bigint[], created bigint[], channels bigint[], expires bigint[], kinds integer[], sizes integer[], in_threads boolean[], ids bytea[], pubkeys bytea[], traceparents text[], bodies bytea[], tags_from integer[], tags_to integer[], tags bigint[], audience_from integer[], audience_to integer[], audiences bytea[], origins text[], OUT after_histories bigint[], OUT after_seqs bigint[], OUT appended_at timestamp with time zone) RETURNS record
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    AS $$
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

CREATE FUNCTION commitlog.append_audit(community bigint, records bytea) RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    AS $$
BEGIN
    INSERT INTO commitlog.audit_records (community_id, after_seq, records)
    VALUES (community, coalesce((SELECT h.seq FROM commitlog.heads h WHERE h.community_id = community), 0), records);
END
$$;

CREATE FUNCTION commitlog.create_log() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    INSERT INTO commitlog.heads (community_id) VALUES (NEW.id);
    INSERT INTO commitlog.cursors (community_id, consumer)
    SELECT NEW.id, c.name FROM commitlog.consumers c WHERE c.wants_envelopes;
    RETURN NULL;
END
$$;

CREATE FUNCTION commitlog.fence() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
DECLARE
    community CONSTANT bigint := coalesce(NEW.community_id, OLD.community_id);
BEGIN
    -- The lookup is a statement of its own, because it needs a snapshot from after the lock.
    IF pg_try_advisory_xact_lock_shared(hashtext('commitlog.fence'), hashint8(community)) THEN
        PERFORM FROM commitlog.departures d WHERE d.community_id = community AND (d.state = 'sealed'
            OR d.state = 'moved' AND TG_TABLE_SCHEMA <> 'commitlog'
                AND d.changed_at > clock_timestamp() - interval '15 seconds');
        IF NOT FOUND THEN
            RETURN NULL;
        END IF;
    END IF;
    RAISE lock_not_available USING MESSAGE = 'the community is moving to another cell', CONSTRAINT = 'fence';
END
$$;

CREATE FUNCTION commitlog."freeze"(community bigint) RETURNS void
    LANGUAGE sql
    AS $$ SELECT pg_advisory_xact_lock(hashtext('commitlog.fence'), hashint8(community)) $$;

CREATE TABLE public.apiary_migrations (
    id integer NOT NULL,
    version_id bigint NOT NULL,
    is_applied boolean NOT NULL,
    tstamp timestamp without time zone DEFAULT now() NOT NULL
);

CREATE FUNCTION commitlog.history() RETURNS bigint
    LANGUAGE sql STABLE
    RETURN hashtextextended(pg_relation_filepath('public.apiary_migrations'::regclass), ((EXTRACT(epoch FROM pg_postmaster_start_time()) * (1000000)::numeric))::bigint);

CREATE TABLE commitlog.consumers (
    name text NOT NULL,
    wants_envelopes boolean DEFAULT false NOT NULL,
    wants_audit boolean DEFAULT false NOT NULL,
    wants_imports boolean DEFAULT false NOT NULL
);

CREATE FUNCTION commitlog.own_consumer(consumer_name text) RETURNS commitlog.consumers
    LANGUAGE plpgsql STABLE
    AS $$
DECLARE
    me commitlog.consumers;
BEGIN
    SELECT * INTO me FROM commitlog.consumers c WHERE c.name = consumer_name;
    IF NOT FOUND
        OR NOT pg_has_role(coalesce(nullif(current_setting('role'), 'none'), session_user),
            'apiary_' || me.name, 'MEMBER')
    THEN
        RAISE insufficient_privilege
        USING MESSAGE = format('the consumer is not in commitlog.consumers, or the role is not apiary_%s',
            consumer_name);
    END IF;
    RETURN me;
END
$$;

CREATE FUNCTION commitlog.read(consumer_name text, replica bigint, communities bigint[], kinds integer[], with_bodies boolean, poll boolean) RETURNS TABLE(type text, community bigint, seq bigint, ref bigint, letter bigint, committed_at timestamp with time zone, created_at bigint, kind integer, channel_id bigint, channel text, id bytea, pubkey bytea, traceparent text, origin text, body bytea, more boolean, dropped bigint, history bigint)
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$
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
                SELECT CASE WHEN e.expires_at < 0 THEN 'removed' ELSE 'event' END AS type,
                    e.seq, NULL::bigint AS ref, NULL::bigint AS letter, e.committed_at,
                    e.created_at, e.kind, e.channel_id, e.id, e.pubkey, e.traceparent, e.origin, e.body
                FROM ingest.events e
                WHERE e.community_id = wanted AND e.seq > after AND e.seq <= upto
                    AND (me.wants_imports OR NOT e.imported) AND (kinds IS NULL OR e.kind = ANY (kinds))
                UNION ALL
                SELECT e.type, e.seq, NULL, NULL, e.committed_at, e.created_at, e.kind, e.channel_id, e.id, e.pubkey,
                    NULL, e.origin, e.body
                FROM commitlog.entries e
                WHERE e.community_id = wanted AND e.seq > after AND e.seq <= upto AND e.type <> 'summary'
                    AND coalesce(e.kind = ANY (kinds), e.type = 'removed')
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
                -- A legal hold keeps a user's files, so media could only fail until the hold is off.
                AND NOT EXISTS (SELECT FROM ingest.communities c WHERE me.name = 'media' AND p.pubkey IS NOT NULL
                    AND c.id = p.community_id AND c.legal_hold AND c.deleting_at IS NULL OFFSET 0)
            ORDER BY p.available_at LIMIT 100)
    LOOP
        RETURN NEXT;
    END LOOP;
END
$$;

CREATE FUNCTION commitlog.remove_event() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    AS $$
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

CREATE FUNCTION commitlog.requeue_dead_letters(consumer_name text) RETURNS bigint
    LANGUAGE sql
    AS $$
    WITH requeued AS (UPDATE commitlog.dead_letters SET requeued = true WHERE consumer = consumer_name RETURNING 1)
    SELECT count(*) FROM requeued
$$;

CREATE FUNCTION commitlog.resolve(community bigint, history bigint, seq bigint) RETURNS bigint
    LANGUAGE plpgsql STABLE STRICT
    SET enable_seqscan TO 'off'
    AS $$
BEGIN
    RETURN coalesce(
        (SELECT resolve.seq FROM commitlog.heads h
            WHERE h.community_id = community AND h.history = resolve.history AND h.seq >= resolve.seq),
        (SELECT resolve.seq FROM commitlog.histories h
            WHERE h.community_id = community AND h.history = resolve.history AND h.last_seq >= resolve.seq));
END
$$;

CREATE TABLE ingest.address_tombstones (
    community_id bigint NOT NULL,
    kind integer NOT NULL,
    pubkey bytea NOT NULL,
    d bytea NOT NULL,
    until bigint NOT NULL,
    deletion_id bytea NOT NULL
);

CREATE FUNCTION ingest.address_tombstones_by_key(community_id bigint, kind integer, pubkey bytea, d bytea) RETURNS SETOF ingest.address_tombstones
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.address_tombstones WHERE community_id = $1 AND kind = $2 AND pubkey = $3 AND d = $4 OFFSET 0$_$;

CREATE TABLE ingest.addresses (
    community_id bigint NOT NULL,
    kind integer NOT NULL,
    pubkey bytea NOT NULL,
    d bytea NOT NULL,
    created_at bigint NOT NULL,
    id bytea NOT NULL
);

CREATE FUNCTION ingest.addresses_by_key(community_id bigint, kind integer, pubkey bytea, d bytea) RETURNS SETOF ingest.addresses
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.addresses WHERE community_id = $1 AND kind = $2 AND pubkey = $3 AND d = $4 OFFSET 0$_$;

CREATE TABLE ingest.agents (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    owner bytea NOT NULL,
    until timestamp with time zone,
    provisional boolean DEFAULT false NOT NULL,
    suspended boolean DEFAULT false NOT NULL,
    CONSTRAINT agents_check CHECK (((octet_length(owner) = 32) AND (owner <> pubkey))),
    CONSTRAINT agents_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

ALTER TABLE ONLY ingest.agents REPLICA IDENTITY FULL;

CREATE FUNCTION ingest.agents_by_pubkey(community_id bigint, pubkey bytea) RETURNS SETOF ingest.agents
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.agents WHERE community_id = $1 AND pubkey = $2 OFFSET 0$_$;

CREATE FUNCTION ingest.arrival(created_at bigint, committed_at timestamp with time zone, imported boolean) RETURNS bigint
    LANGUAGE sql IMMUTABLE PARALLEL SAFE
    RETURN CASE WHEN imported THEN created_at ELSE LEAST(GREATEST((floor(date_part('epoch'::text, timezone('UTC'::text, committed_at))))::bigint, (created_at - 960)), (created_at + 960)) END;

CREATE FUNCTION ingest.author_key(pubkey bytea) RETURNS bigint
    LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
    RETURN ((('x'::text || encode(substr(pubkey, 1, 8), 'hex'::text)))::bit(64))::bigint;

CREATE FUNCTION ingest.backup_running() RETURNS boolean
    LANGUAGE sql
    AS $$
    SELECT pg_advisory_xact_lock(hashtext('ingest.backup'), 1);
    SELECT NOT pg_try_advisory_xact_lock(hashtext('ingest.backup'), 0);
$$;

CREATE TABLE ingest.banned_events (
    community_id bigint NOT NULL,
    id bytea NOT NULL,
    reason text DEFAULT ''::text NOT NULL,
    decided_by bytea NOT NULL,
    decided_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT banned_events_id_check CHECK ((octet_length(id) = 32))
);

CREATE FUNCTION ingest.banned_events_by_id(community_id bigint, id bytea) RETURNS SETOF ingest.banned_events
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.banned_events WHERE community_id = $1 AND id = $2 OFFSET 0$_$;

CREATE TABLE ingest.banned_pubkeys (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    reason text DEFAULT ''::text NOT NULL,
    decided_by bytea NOT NULL,
    decided_at timestamp with time zone DEFAULT now() NOT NULL,
    expires_at timestamp with time zone,
    former_groups jsonb DEFAULT '[]'::jsonb NOT NULL,
    former_role text DEFAULT ''::text NOT NULL,
    former_channels jsonb DEFAULT '[]'::jsonb NOT NULL,
    by_operator boolean DEFAULT false NOT NULL,
    postponed_expiry timestamp with time zone,
    kept_since timestamp with time zone DEFAULT now(),
    former_rank text DEFAULT ''::text NOT NULL,
    CONSTRAINT banned_pubkeys_former_role_check CHECK ((former_role = ANY (ARRAY[''::text, 'member'::text, 'guest'::text]))),
    CONSTRAINT banned_pubkeys_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

CREATE FUNCTION ingest.banned_pubkeys_by_pubkey(community_id bigint, pubkey bytea) RETURNS SETOF ingest.banned_pubkeys
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.banned_pubkeys WHERE community_id = $1 AND pubkey = $2 OFFSET 0$_$;

CREATE FUNCTION ingest.begin_backup() RETURNS void
    LANGUAGE sql
    AS $$ SELECT pg_advisory_xact_lock_shared(hashtext('ingest.backup'), 0) $$;

CREATE TABLE ingest.channel_members (
    community_id bigint NOT NULL,
    channel_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    role text NOT NULL,
    added_at timestamp with time zone DEFAULT now() NOT NULL,
    hidden_at timestamp with time zone,
    added_by bytea,
    from_group boolean DEFAULT false NOT NULL,
    CONSTRAINT channel_members_added_by_check CHECK ((octet_length(added_by) = 32)),
    CONSTRAINT channel_members_pubkey_check CHECK ((octet_length(pubkey) = 32)),
    CONSTRAINT channel_members_role_check CHECK ((role = ANY (ARRAY['owner'::text, 'admin'::text, 'member'::text, 'guest'::text, 'bot'::text])))
);

ALTER TABLE ONLY ingest.channel_members REPLICA IDENTITY FULL;

CREATE FUNCTION ingest.channel_members_by_key(community_id bigint, channel_id bigint, pubkey bytea) RETURNS SETOF ingest.channel_members
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.channel_members WHERE community_id = $1 AND channel_id = $2 AND pubkey = $3 OFFSET 0$_$;

CREATE SEQUENCE ingest.channel_versions
    START WITH 268435456
    INCREMENT BY 268435456
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

CREATE TABLE ingest.channels (
    community_id bigint NOT NULL,
    id bigint NOT NULL,
    h text NOT NULL COLLATE pg_catalog."C",
    name text DEFAULT ''::text NOT NULL,
    about text DEFAULT ''::text NOT NULL,
    picture text DEFAULT ''::text NOT NULL,
    visibility text DEFAULT 'open'::text NOT NULL,
    acl_version bigint DEFAULT nextval('ingest.channel_versions'::regclass) NOT NULL,
    created_by bytea NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    archived_at timestamp with time zone,
    banner text DEFAULT ''::text NOT NULL,
    type text DEFAULT 'stream'::text NOT NULL,
    topic text DEFAULT ''::text NOT NULL,
    purpose text DEFAULT ''::text NOT NULL,
    ttl_seconds integer,
    ttl_deadline timestamp with time zone,
    previous_required boolean DEFAULT false NOT NULL,
    restricted boolean DEFAULT false NOT NULL,
    closed boolean DEFAULT false NOT NULL,
    snapshot_due boolean DEFAULT true NOT NULL,
    participants bytea,
    members_due_at timestamp with time zone,
    retention_days integer,
    member_count integer,
    last_listed bytea,
    widened_at timestamp with time zone,
    unlisted_count integer DEFAULT 0 NOT NULL,
    previous_retention_days integer,
    retention_starts_at timestamp with time zone,
    deleted_at timestamp with time zone,
    deleted_by bytea,
    was_open boolean,
    was_archived boolean,
    CONSTRAINT channels_check CHECK (((ttl_deadline IS NULL) = (ttl_seconds IS NULL))),
    CONSTRAINT channels_created_by_check CHECK ((octet_length(created_by) = 32)),
    CONSTRAINT channels_deleted_check CHECK (((deleted_at IS NULL) OR ((visibility = 'private'::text) AND (archived_at IS NOT NULL) AND (member_count = 0)))),
    CONSTRAINT channels_dm_check CHECK (((participants IS NOT NULL) = (type = 'dm'::text))),
    CONSTRAINT channels_h_check CHECK ((h ~ '^[A-Za-z0-9_-]{1,64}$'::text)),
    CONSTRAINT channels_participants_check CHECK ((octet_length(participants) = 32)),
    CONSTRAINT channels_retention_days_check CHECK ((retention_days >= 0)),
    CONSTRAINT channels_ttl_seconds_check CHECK ((ttl_seconds > 0)),
    CONSTRAINT channels_type_check CHECK ((type = ANY (ARRAY['stream'::text, 'forum'::text, 'dm'::text, 'workflow'::text]))),
    CONSTRAINT channels_visibility_check CHECK ((visibility = ANY (ARRAY['open'::text, 'private'::text])))
);

CREATE FUNCTION ingest.channels_by_h(community_id bigint, h text) RETURNS SETOF ingest.channels
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.channels WHERE community_id = $1 AND h = $2 OFFSET 0$_$;

CREATE FUNCTION ingest.channels_by_id(community_id bigint, id bigint) RETURNS SETOF ingest.channels
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.channels WHERE community_id = $1 AND id = $2 OFFSET 0$_$;

CREATE TABLE ingest.commands (
    community_id bigint NOT NULL,
    id bytea NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    CONSTRAINT commands_id_check CHECK ((octet_length(id) = 32))
);

CREATE FUNCTION ingest.commands_by_id(community_id bigint, id bytea) RETURNS SETOF ingest.commands
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.commands WHERE community_id = $1 AND id = $2 OFFSET 0$_$;

CREATE TABLE ingest.communities (
    id bigint NOT NULL,
    name text DEFAULT ''::text NOT NULL,
    description text DEFAULT ''::text NOT NULL,
    icon text DEFAULT ''::text NOT NULL,
    access text DEFAULT 'closed'::text NOT NULL,
    acl_version bigint DEFAULT 1 NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    min_pow smallint DEFAULT 0 NOT NULL,
    unknown_kinds text DEFAULT 'allow'::text NOT NULL,
    uuid uuid DEFAULT gen_random_uuid() NOT NULL,
    archived_at timestamp with time zone,
    deleting_at timestamp with time zone,
    agents text DEFAULT 'admit'::text NOT NULL,
    members_due_at timestamp with time zone,
    quotas jsonb DEFAULT '{}'::jsonb NOT NULL,
    retention_days integer DEFAULT 0 NOT NULL,
    retention_due_at timestamp with time zone,
    retention_started_at timestamp with time zone,
    outgoing_webhooks boolean DEFAULT false NOT NULL,
    index_salt bytea DEFAULT uuid_send(gen_random_uuid()) NOT NULL,
    downloads text DEFAULT 'auto'::text NOT NULL,
    attachments text DEFAULT 'local'::text NOT NULL,
    hide_notification_text boolean DEFAULT false NOT NULL,
    allowed_access text[] DEFAULT '{closed,open}'::text[] NOT NULL,
    min_retention_days integer DEFAULT 30 NOT NULL,
    max_retention_days integer DEFAULT 0 NOT NULL,
    last_listed bytea,
    session_days integer DEFAULT 30 NOT NULL,
    key_export boolean DEFAULT false NOT NULL,
    forbid_vanishing boolean,
    legal_hold boolean DEFAULT false NOT NULL,
    provider_names boolean DEFAULT false NOT NULL,
    provider_email boolean DEFAULT false NOT NULL,
    allow_takeover boolean DEFAULT false NOT NULL,
    hold_changed_at timestamp with time zone,
    approved_client_id text DEFAULT ''::text NOT NULL,
    default_channels text[] DEFAULT '{}'::text[] NOT NULL,
    token_days integer DEFAULT 365 NOT NULL,
    allow_lone_transfer boolean DEFAULT false NOT NULL,
    declared text[] DEFAULT '{}'::text[] NOT NULL,
    declared_in text DEFAULT ''::text NOT NULL,
    operator_key bytea,
    previous_retention_days integer,
    retention_starts_at timestamp with time zone,
    conversation_count integer,
    auth_time_issuers text[] DEFAULT '{}'::text[] NOT NULL,
    CONSTRAINT communities_access_check CHECK ((access = ANY (ARRAY['open'::text, 'closed'::text, 'public'::text]))),
    CONSTRAINT communities_agents_check CHECK ((agents = ANY (ARRAY['admit'::text, 'refuse'::text]))),
    CONSTRAINT communities_deleting_check CHECK (((deleting_at IS NULL) OR (archived_at IS NOT NULL))),
    CONSTRAINT communities_min_pow_check CHECK (((min_pow >= 0) AND (min_pow <= 64))),
    CONSTRAINT communities_retention_days_check CHECK ((retention_days >= 0)),
    CONSTRAINT communities_unknown_kinds_check CHECK ((unknown_kinds = ANY (ARRAY['allow'::text, 'registry-only'::text])))
);

CREATE FUNCTION ingest.communities_by_id(id bigint) RETURNS SETOF ingest.communities
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.communities WHERE id = $1 OFFSET 0$_$;

CREATE TABLE ingest.community_members (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    role text NOT NULL,
    added_at timestamp with time zone DEFAULT now() NOT NULL,
    role_changed_at timestamp with time zone,
    CONSTRAINT community_members_pubkey_check CHECK ((octet_length(pubkey) = 32)),
    CONSTRAINT community_members_role_check CHECK ((role = ANY (ARRAY['owner'::text, 'admin'::text, 'member'::text, 'guest'::text])))
);

CREATE FUNCTION ingest.community_members_by_pubkey(community_id bigint, pubkey bytea) RETURNS SETOF ingest.community_members
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.community_members WHERE community_id = $1 AND pubkey = $2 OFFSET 0$_$;

CREATE FUNCTION ingest.count_channel_members() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
    d record;
BEGIN
    FOR d IN SELECT community_id, channel_id, count(*) * CASE TG_OP WHEN 'INSERT' THEN 1 ELSE -1 END AS n
        FROM changed GROUP BY 1, 2
    LOOP
        UPDATE ingest.channels c SET member_count = coalesce(c.member_count + d.n, (
            SELECT count(*) FROM ingest.channel_members m WHERE m.community_id = c.community_id AND m.channel_id = c.id))
        WHERE c.community_id = d.community_id AND c.id = d.channel_id;
    END LOOP;
    RETURN NULL;
END
$$;

CREATE FUNCTION ingest.count_conversations() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
    d record;
BEGIN
    FOR d IN SELECT community_id, count(*) * CASE TG_OP WHEN 'INSERT' THEN 1 ELSE -1 END AS n
        FROM changed WHERE type = 'dm' GROUP BY 1
    LOOP
        UPDATE ingest.communities c SET conversation_count = coalesce(c.conversation_count + d.n, (
            SELECT count(*) FROM ingest.channels ch WHERE ch.community_id = c.id AND ch.participants IS NOT NULL))
        WHERE c.id = d.community_id;
    END LOOP;
    RETURN NULL;
END
$$;

CREATE FUNCTION ingest.count_group_members() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
    d record;
BEGIN
    FOR d IN SELECT community_id, handle, count(*) * CASE TG_OP WHEN 'INSERT' THEN 1 ELSE -1 END AS n
        FROM changed GROUP BY 1, 2
    LOOP
        IF TG_TABLE_NAME = 'group_members' THEN
            UPDATE ingest.groups g SET member_count = coalesce(g.member_count + d.n, (
                SELECT count(*) FROM ingest.group_members m WHERE m.community_id = g.community_id AND m.handle = g.handle))
            WHERE g.community_id = d.community_id AND g.handle = d.handle;
        ELSE
            UPDATE ingest.groups g SET scim_count = coalesce(g.scim_count + d.n, (
                SELECT count(*) FROM ingest.scim_members m WHERE m.community_id = g.community_id AND m.handle = g.handle))
            WHERE g.community_id = d.community_id AND g.handle = d.handle;
        END IF;
    END LOOP;
    RETURN NULL;
END
$$;

CREATE TABLE ingest.credentials (
    community_id bigint NOT NULL,
    id text NOT NULL,
    secret_hash bytea NOT NULL,
    issuer bytea NOT NULL,
    name text NOT NULL,
    scopes text[] NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    last_used_at timestamp with time zone,
    channel_ids bigint[] NOT NULL,
    parent text,
    sid text,
    agents bytea[] DEFAULT '{}'::bytea[] NOT NULL,
    signed_in boolean DEFAULT false NOT NULL,
    access_until timestamp with time zone,
    renewal_hash bytea,
    family_hash bytea,
    earlier_secrets jsonb,
    kind text DEFAULT 'token'::text NOT NULL,
    host text DEFAULT ''::text NOT NULL,
    last_message_at bigint DEFAULT 0 NOT NULL,
    sign_in_age interval,
    approved boolean DEFAULT false NOT NULL,
    CONSTRAINT credentials_issuer_check CHECK ((octet_length(issuer) = 32)),
    CONSTRAINT credentials_kind_check CHECK ((kind = ANY (ARRAY['session'::text, 'token'::text, 'assistant'::text, 'runner'::text, 'turn'::text]))),
    CONSTRAINT credentials_secret_hash_check CHECK ((octet_length(secret_hash) = 32))
);

ALTER TABLE ONLY ingest.credentials REPLICA IDENTITY FULL;

CREATE FUNCTION ingest.credentials_by_id(community_id bigint, id text) RETURNS SETOF ingest.credentials
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.credentials WHERE community_id = $1 AND id = $2 OFFSET 0$_$;

CREATE FUNCTION ingest.delay_retention() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
    forever CONSTANT integer := 2147483647; -- stands for 0, so that periods compare by their length
    parent ingest.communities;
    in_force integer;
BEGIN
    IF TG_TABLE_NAME = 'channels' THEN
        SELECT * INTO parent FROM ingest.communities WHERE id = NEW.community_id;
    END IF;
    in_force := coalesce(OLD.retention_days,
        CASE WHEN parent.retention_starts_at > public.confirmed_now() THEN parent.previous_retention_days END,
        parent.retention_days);
    in_force := coalesce(nullif(in_force, 0), forever);
    IF OLD.retention_starts_at > public.confirmed_now() THEN
        in_force := greatest(in_force, coalesce(nullif(OLD.previous_retention_days, 0), forever));
    END IF;
    NEW.previous_retention_days := coalesce(nullif(in_force, forever), 0);
    -- The confirmed time keeps a clock that is behind from shortening the delay.
    NEW.retention_starts_at := CASE WHEN nullif(coalesce(NEW.retention_days, parent.retention_days), 0) < in_force
        THEN interval '168 hours' + greatest(now(), (SELECT confirmed_at FROM public.apiary_clock WHERE id = 1)) END;
    RETURN NEW;
END
$$;

CREATE TABLE ingest.events (
    community_id bigint NOT NULL,
    seq bigint NOT NULL,
    ord bigint NOT NULL,
    author_key bigint NOT NULL,
    created_at bigint NOT NULL,
    committed_at timestamp with time zone NOT NULL,
    channel_id bigint,
    expires_at bigint,
    kind integer NOT NULL,
    size integer NOT NULL,
    in_thread boolean NOT NULL,
    imported boolean NOT NULL,
    id bytea NOT NULL,
    pubkey bytea NOT NULL,
    tag_keys bigint[],
    audience bytea[],
    traceparent text,
    body bytea NOT NULL,
    origin text
)
WITH (autovacuum_vacuum_scale_factor='0.02');

ALTER TABLE ONLY ingest.events REPLICA IDENTITY FULL;

CREATE FUNCTION ingest.events_by_id(community_id bigint, id bytea) RETURNS SETOF ingest.events
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.events WHERE community_id = $1 AND id = $2 OFFSET 0$_$;

CREATE FUNCTION ingest.events_by_seq(community_id bigint, seq bigint) RETURNS SETOF ingest.events
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.events WHERE community_id = $1 AND seq = $2 OFFSET 0$_$;

CREATE FUNCTION ingest.expiry(expires_at bigint, hidden boolean) RETURNS bigint
    LANGUAGE sql IMMUTABLE PARALLEL SAFE
    RETURN CASE WHEN hidden THEN (- COALESCE(abs(expires_at), '9223372036854775807'::bigint)) ELSE NULLIF(abs(expires_at), '9223372036854775807'::bigint) END;

CREATE FUNCTION ingest.fold_case(name text) RETURNS text
    LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
    AS $$
BEGIN
    IF octet_length(name) = length(name) THEN
        RETURN lower(name COLLATE "C");
    END IF;
    -- The planner builds the object once. translate() would scan all letters for each character.
    RETURN (
        SELECT string_agg(coalesce(jsonb_object(string_to_array(
            'ABCDEFGHIJKLMNOPQRSTUVWXYZÀÁÂÃÄÅÆÇÈÉÊËÌÍÎÏÐÑÒÓÔÕÖØÙÚÛÜÝÞĀĂĄĆĈĊČĎĐĒĔĖĘĚĜĞĠĢĤĦĨĪĬĮİĲĴĶĹĻĽĿŁŃ'
            'ŅŇŊŌŎŐŒŔŖŘŚŜŞŠŢŤŦŨŪŬŮŰŲŴŶŸŹŻŽƁƂƄƆƇƉƊƋƎƏƐƑƓƔƖƗƘƜƝƟƠƢƤƦƧƩƬƮƯƱƲƳƵƷƸƼǄǅǇǈǊǋǍǏǑǓǕǗǙǛǞǠǢǤǦǨǪǬǮǱǲ'
            'ǴǶǷǸǺǼǾȀȂȄȆȈȊȌȎȐȒȔȖȘȚȜȞȠȢȤȦȨȪȬȮȰȲȺȻȽȾɁɃɄɅɆɈɊɌɎͰͲͶͿΆΈΉΊΌΎΏΑΒΓΔΕΖΗΘΙΚΛΜΝΞΟΠΡΣΤΥΦΧΨΩΪΫϏϘϚϜϞϠϢ'
            'ϤϦϨϪϬϮϴϷϹϺϽϾϿЀЁЂЃЄЅІЇЈЉЊЋЌЍЎЏАБВГДЕЖЗИЙКЛМНОПРСТУФХЦЧШЩЪЫЬЭЮЯѠѢѤѦѨѪѬѮѰѲѴѶѸѺѼѾҀҊҌҎҐҒҔҖҘҚҜҞҠ'
            'ҢҤҦҨҪҬҮҰҲҴҶҸҺҼҾӀӁӃӅӇӉӋӍӐӒӔӖӘӚӜӞӠӢӤӦӨӪӬӮӰӲӴӶӸӺӼӾԀԂԄԆԈԊԌԎԐԒԔԖԘԚԜԞԠԢԤԦԨԪԬԮԱԲԳԴԵԶԷԸԹԺԻԼԽԾԿՀՁՂՃ'
            'ՄՅՆՇՈՉՊՋՌՍՎՏՐՑՒՓՔՕՖႠႡႢႣႤႥႦႧႨႩႪႫႬႭႮႯႰႱႲႳႴႵႶႷႸႹႺႻႼႽႾႿჀჁჂჃჄჅჇჍᎠᎡᎢᎣᎤᎥᎦᎧᎨᎩᎪᎫᎬᎭᎮᎯᎰᎱᎲᎳᎴᎵᎶᎷᎸᎹᎺᎻᎼᎽᎾ'
            'ᎿᏀᏁᏂᏃᏄᏅᏆᏇᏈᏉᏊᏋᏌᏍᏎᏏᏐᏑᏒᏓᏔᏕᏖᏗᏘᏙᏚᏛᏜᏝᏞᏟᏠᏡᏢᏣᏤᏥᏦᏧᏨᏩᏪᏫᏬᏭᏮᏯᏰᏱᏲᏳᏴᏵᲐᲑᲒᲓᲔᲕᲖᲗᲘᲙᲚᲛᲜᲝᲞᲟᲠᲡᲢᲣᲤᲥᲦᲧᲨᲩᲪᲫᲬᲭᲮᲯᲰᲱᲲ'
            'ᲳᲴᲵᲶᲷᲸᲹᲺᲽᲾᲿḀḂḄḆḈḊḌḎḐḒḔḖḘḚḜḞḠḢḤḦḨḪḬḮḰḲḴḶḸḺḼḾṀṂṄṆṈṊṌṎṐṒṔṖṘṚṜṞṠṢṤṦṨṪṬṮṰṲṴṶṸṺṼṾẀẂẄẆẈẊẌẎẐẒẔẞẠẢẤ'
            'ẦẨẪẬẮẰẲẴẶẸẺẼẾỀỂỄỆỈỊỌỎỐỒỔỖỘỚỜỞỠỢỤỦỨỪỬỮỰỲỴỶỸỺỼỾἈἉἊἋἌἍἎἏἘἙἚἛἜἝἨἩἪἫἬἭἮἯἸἹἺἻἼἽἾἿὈὉὊὋὌὍὙὛὝὟὨὩὪὫὬ'
            'ὭὮὯᾈᾉᾊᾋᾌᾍᾎᾏᾘᾙᾚᾛᾜᾝᾞᾟᾨᾩᾪᾫᾬᾭᾮᾯᾸᾹᾺΆᾼῈΈῊΉῌῘῙῚΊῨῩῪΎῬῸΌῺΏῼΩKÅℲⅠⅡⅢⅣⅤⅥⅦⅧⅨⅩⅪⅫⅬⅭⅮⅯↃⒶⒷⒸⒹⒺⒻⒼⒽⒾⒿⓀⓁⓂⓃⓄⓅⓆⓇ'
            'ⓈⓉⓊⓋⓌⓍⓎⓏⰀⰁⰂⰃⰄⰅⰆⰇⰈⰉⰊⰋⰌⰍⰎⰏⰐⰑⰒⰓⰔⰕⰖⰗⰘⰙⰚⰛⰜⰝⰞⰟⰠⰡⰢⰣⰤⰥⰦⰧⰨⰩⰪⰫⰬⰭⰮⰯⱠⱢⱣⱤⱧⱩⱫⱭⱮⱯⱰⱲⱵⱾⱿⲀⲂⲄⲆⲈⲊⲌⲎⲐⲒⲔⲖⲘⲚⲜⲞⲠⲢⲤ'
            'ⲦⲨⲪⲬⲮⲰⲲⲴⲶⲸⲺⲼⲾⳀⳂⳄⳆⳈⳊⳌⳎⳐⳒⳔⳖⳘⳚⳜⳞⳠⳢⳫⳭⳲꙀꙂꙄꙆꙈꙊꙌꙎꙐꙒꙔꙖꙘꙚꙜꙞꙠꙢꙤꙦꙨꙪꙬꚀꚂꚄꚆꚈꚊꚌꚎꚐꚒꚔꚖꚘꚚꜢꜤꜦꜨꜪꜬꜮꜲꜴꜶꜸꜺꜼꜾꝀꝂꝄꝆꝈ'
            'ꝊꝌꝎꝐꝒꝔꝖꝘꝚꝜꝞꝠꝢꝤꝦꝨꝪꝬꝮꝹꝻꝽꝾꞀꞂꞄꞆꞋꞍꞐꞒꞖꞘꞚꞜꞞꞠꞢꞤꞦꞨꞪꞫꞬꞭꞮꞰꞱꞲꞳꞴꞶꞸꞺꞼꞾꟀꟂꟄꟅꟆꟇꟉꟐꟖꟘꟵＡＢＣＤＥＦＧＨＩＪＫＬＭＮＯＰＱＲＳＴＵＶＷ'
            'ＸＹＺ𐐀𐐁𐐂𐐃𐐄𐐅𐐆𐐇𐐈𐐉𐐊𐐋𐐌𐐍𐐎𐐏𐐐𐐑𐐒𐐓𐐔𐐕𐐖𐐗𐐘𐐙𐐚𐐛𐐜𐐝𐐞𐐟𐐠𐐡𐐢𐐣𐐤𐐥𐐦𐐧𐒰𐒱𐒲𐒳𐒴𐒵𐒶𐒷𐒸𐒹𐒺𐒻𐒼𐒽𐒾𐒿𐓀𐓁𐓂𐓃𐓄𐓅𐓆𐓇𐓈𐓉𐓊𐓋𐓌𐓍𐓎𐓏𐓐𐓑𐓒𐓓𐕰𐕱𐕲𐕳𐕴𐕵𐕶𐕷𐕸𐕹𐕺'
            '𐕼𐕽𐕾𐕿𐖀𐖁𐖂𐖃𐖄𐖅𐖆𐖇𐖈𐖉𐖊𐖌𐖍𐖎𐖏𐖐𐖑𐖒𐖔𐖕𐲀𐲁𐲂𐲃𐲄𐲅𐲆𐲇𐲈𐲉𐲊𐲋𐲌𐲍𐲎𐲏𐲐𐲑𐲒𐲓𐲔𐲕𐲖𐲗𐲘𐲙𐲚𐲛𐲜𐲝𐲞𐲟𐲠𐲡𐲢𐲣𐲤𐲥𐲦𐲧𐲨𐲩𐲪𐲫𐲬𐲭𐲮𐲯𐲰𐲱𐲲𑢠𑢡𑢢𑢣𑢤𑢥𑢦𑢧𑢨𑢩𑢪𑢫𑢬𑢭𑢮'
            '𑢯𑢰𑢱𑢲𑢳𑢴𑢵𑢶𑢷𑢸𑢹𑢺𑢻𑢼𑢽𑢾𑢿𖹀𖹁𖹂𖹃𖹄𖹅𖹆𖹇𖹈𖹉𖹊𖹋𖹌𖹍𖹎𖹏𖹐𖹑𖹒𖹓𖹔𖹕𖹖𖹗𖹘𖹙𖹚𖹛𖹜𖹝𖹞𖹟𞤀𞤁𞤂𞤃𞤄𞤅𞤆𞤇𞤈𞤉𞤊𞤋𞤌𞤍𞤎𞤏𞤐𞤑𞤒𞤓𞤔𞤕𞤖𞤗𞤘𞤙𞤚𞤛𞤜𞤝𞤞𞤟𞤠𞤡',
        NULL), string_to_array(
            'abcdefghijklmnopqrstuvwxyzàáâãäåæçèéêëìíîïðñòóôõöøùúûüýþāăąćĉċčďđēĕėęěĝğġģĥħĩīĭįiĳĵķĺļľŀłń'
            'ņňŋōŏőœŕŗřśŝşšţťŧũūŭůűųŵŷÿźżžɓƃƅɔƈɖɗƌǝəɛƒɠɣɩɨƙɯɲɵơƣƥʀƨʃƭʈưʊʋƴƶʒƹƽǆǆǉǉǌǌǎǐǒǔǖǘǚǜǟǡǣǥǧǩǫǭǯǳǳ'
            'ǵƕƿǹǻǽǿȁȃȅȇȉȋȍȏȑȓȕȗșțȝȟƞȣȥȧȩȫȭȯȱȳⱥȼƚⱦɂƀʉʌɇɉɋɍɏͱͳͷϳάέήίόύώαβγδεζηθικλμνξοπρστυφχψωϊϋϗϙϛϝϟϡϣ'
            'ϥϧϩϫϭϯθϸϲϻͻͼͽѐёђѓєѕіїјљњћќѝўџабвгдежзийклмнопрстуфхцчшщъыьэюяѡѣѥѧѩѫѭѯѱѳѵѷѹѻѽѿҁҋҍҏґғҕҗҙқҝҟҡ'
            'ңҥҧҩҫҭүұҳҵҷҹһҽҿӏӂӄӆӈӊӌӎӑӓӕӗәӛӝӟӡӣӥӧөӫӭӯӱӳӵӷӹӻӽӿԁԃԅԇԉԋԍԏԑԓԕԗԙԛԝԟԡԣԥԧԩԫԭԯաբգդեզէըթժիլխծկհձղճ'
            'մյնշոչպջռսվտրցւփքօֆⴀⴁⴂⴃⴄⴅⴆⴇⴈⴉⴊⴋⴌⴍⴎⴏⴐⴑⴒⴓⴔⴕⴖⴗⴘⴙⴚⴛⴜⴝⴞⴟⴠⴡⴢⴣⴤⴥⴧⴭꭰꭱꭲꭳꭴꭵꭶꭷꭸꭹꭺꭻꭼꭽꭾꭿꮀꮁꮂꮃꮄꮅꮆꮇꮈꮉꮊꮋꮌꮍꮎ'
            'ꮏꮐꮑꮒꮓꮔꮕꮖꮗꮘꮙꮚꮛꮜꮝꮞꮟꮠꮡꮢꮣꮤꮥꮦꮧꮨꮩꮪꮫꮬꮭꮮꮯꮰꮱꮲꮳꮴꮵꮶꮷꮸꮹꮺꮻꮼꮽꮾꮿᏸᏹᏺᏻᏼᏽაბგდევზთიკლმნოპჟრსტუფქღყშჩცძწჭხჯჰჱჲ'
            'ჳჴჵჶჷჸჹჺჽჾჿḁḃḅḇḉḋḍḏḑḓḕḗḙḛḝḟḡḣḥḧḩḫḭḯḱḳḵḷḹḻḽḿṁṃṅṇṉṋṍṏṑṓṕṗṙṛṝṟṡṣṥṧṩṫṭṯṱṳṵṷṹṻṽṿẁẃẅẇẉẋẍẏẑẓẕßạảấ'
            'ầẩẫậắằẳẵặẹẻẽếềểễệỉịọỏốồổỗộớờởỡợụủứừửữựỳỵỷỹỻỽỿἀἁἂἃἄἅἆἇἐἑἒἓἔἕἠἡἢἣἤἥἦἧἰἱἲἳἴἵἶἷὀὁὂὃὄὅὑὓὕὗὠὡὢὣὤ'
            'ὥὦὧᾀᾁᾂᾃᾄᾅᾆᾇᾐᾑᾒᾓᾔᾕᾖᾗᾠᾡᾢᾣᾤᾥᾦᾧᾰᾱὰάᾳὲέὴήῃῐῑὶίῠῡὺύῥὸόὼώῳωkåⅎⅰⅱⅲⅳⅴⅵⅶⅷⅸⅹⅺⅻⅼⅽⅾⅿↄⓐⓑⓒⓓⓔⓕⓖⓗⓘⓙⓚⓛⓜⓝⓞⓟⓠⓡ'
            'ⓢⓣⓤⓥⓦⓧⓨⓩⰰⰱⰲⰳⰴⰵⰶⰷⰸⰹⰺⰻⰼⰽⰾⰿⱀⱁⱂⱃⱄⱅⱆⱇⱈⱉⱊⱋⱌⱍⱎⱏⱐⱑⱒⱓⱔⱕⱖⱗⱘⱙⱚⱛⱜⱝⱞⱟⱡɫᵽɽⱨⱪⱬɑɱɐɒⱳⱶȿɀⲁⲃⲅⲇⲉⲋⲍⲏⲑⲓⲕⲗⲙⲛⲝⲟⲡⲣⲥ'
            'ⲧⲩⲫⲭⲯⲱⲳⲵⲷⲹⲻⲽⲿⳁⳃⳅⳇⳉⳋⳍⳏⳑⳓⳕⳗⳙⳛⳝⳟⳡⳣⳬⳮⳳꙁꙃꙅꙇꙉꙋꙍꙏꙑꙓꙕꙗꙙꙛꙝꙟꙡꙣꙥꙧꙩꙫꙭꚁꚃꚅꚇꚉꚋꚍꚏꚑꚓꚕꚗꚙꚛꜣꜥꜧꜩꜫꜭꜯꜳꜵꜷꜹꜻꜽꜿꝁꝃꝅꝇꝉ'
            'ꝋꝍꝏꝑꝓꝕꝗꝙꝛꝝꝟꝡꝣꝥꝧꝩꝫꝭꝯꝺꝼᵹꝿꞁꞃꞅꞇꞌɥꞑꞓꞗꞙꞛꞝꞟꞡꞣꞥꞧꞩɦɜɡɬɪʞʇʝꭓꞵꞷꞹꞻꞽꞿꟁꟃꞔʂᶎꟈꟊꟑꟗꟙꟶａｂｃｄｅｆｇｈｉｊｋｌｍｎｏｐｑｒｓｔｕｖｗ'
            'ｘｙｚ𐐨𐐩𐐪𐐫𐐬𐐭𐐮𐐯𐐰𐐱𐐲𐐳𐐴𐐵𐐶𐐷𐐸𐐹𐐺𐐻𐐼𐐽𐐾𐐿𐑀𐑁𐑂𐑃𐑄𐑅𐑆𐑇𐑈𐑉𐑊𐑋𐑌𐑍𐑎𐑏𐓘𐓙𐓚𐓛𐓜𐓝𐓞𐓟𐓠𐓡𐓢𐓣𐓤𐓥𐓦𐓧𐓨𐓩𐓪𐓫𐓬𐓭𐓮𐓯𐓰𐓱𐓲𐓳𐓴𐓵𐓶𐓷𐓸𐓹𐓺𐓻𐖗𐖘𐖙𐖚𐖛𐖜𐖝𐖞𐖟𐖠𐖡'
            '𐖣𐖤𐖥𐖦𐖧𐖨𐖩𐖪𐖫𐖬𐖭𐖮𐖯𐖰𐖱𐖳𐖴𐖵𐖶𐖷𐖸𐖹𐖻𐖼𐳀𐳁𐳂𐳃𐳄𐳅𐳆𐳇𐳈𐳉𐳊𐳋𐳌𐳍𐳎𐳏𐳐𐳑𐳒𐳓𐳔𐳕𐳖𐳗𐳘𐳙𐳚𐳛𐳜𐳝𐳞𐳟𐳠𐳡𐳢𐳣𐳤𐳥𐳦𐳧𐳨𐳩𐳪𐳫𐳬𐳭𐳮𐳯𐳰𐳱𐳲𑣀𑣁𑣂𑣃𑣄𑣅𑣆𑣇𑣈𑣉𑣊𑣋𑣌𑣍𑣎'
            '𑣏𑣐𑣑𑣒𑣓𑣔𑣕𑣖𑣗𑣘𑣙𑣚𑣛𑣜𑣝𑣞𑣟𖹠𖹡𖹢𖹣𖹤𖹥𖹦𖹧𖹨𖹩𖹪𖹫𖹬𖹭𖹮𖹯𖹰𖹱𖹲𖹳𖹴𖹵𖹶𖹷𖹸𖹹𖹺𖹻𖹼𖹽𖹾𖹿𞤢𞤣𞤤𞤥𞤦𞤧𞤨𞤩𞤪𞤫𞤬𞤭𞤮𞤯𞤰𞤱𞤲𞤳𞤴𞤵𞤶𞤷𞤸𞤹𞤺𞤻𞤼𞤽𞤾𞤿𞥀𞥁𞥂𞥃',
        NULL)) ->> letter, letter), '' ORDER BY n)
        FROM string_to_table(name, NULL) WITH ORDINALITY AS letters (letter, n));
END
$$;

CREATE FUNCTION ingest.forbids_vanishing(chosen boolean, access text) RETURNS boolean
    LANGUAGE sql IMMUTABLE PARALLEL SAFE
    RETURN COALESCE(chosen, (access = 'closed'::text));

CREATE FUNCTION ingest.forget_thread() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
BEGIN
    -- Adding 0 keeps the planner from scanning the community's range of the primary key.
    DELETE FROM ingest.read_positions
    WHERE root_id = OLD.id AND community_id > 0 AND community_id + 0 = OLD.community_id;
    RETURN NULL;
END
$$;

CREATE TABLE ingest.group_channels (
    community_id bigint NOT NULL,
    channel_id bigint NOT NULL,
    handle text NOT NULL COLLATE pg_catalog."C",
    created_by bytea NOT NULL,
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    CONSTRAINT group_channels_created_by_check CHECK ((octet_length(created_by) = 32))
);

ALTER TABLE ONLY ingest.group_channels REPLICA IDENTITY FULL;

CREATE FUNCTION ingest.group_channels_by_key(community_id bigint, channel_id bigint, handle text) RETURNS SETOF ingest.group_channels
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.group_channels WHERE community_id = $1 AND channel_id = $2 AND handle = $3 OFFSET 0$_$;

CREATE TABLE ingest.group_grants (
    community_id bigint NOT NULL,
    channel_id bigint NOT NULL,
    pubkey bytea NOT NULL
);

ALTER TABLE ONLY ingest.group_grants REPLICA IDENTITY FULL;

CREATE FUNCTION ingest.group_grants_by_key(community_id bigint, channel_id bigint, pubkey bytea) RETURNS SETOF ingest.group_grants
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.group_grants WHERE community_id = $1 AND channel_id = $2 AND pubkey = $3 OFFSET 0$_$;

CREATE TABLE ingest.group_members (
    community_id bigint NOT NULL,
    handle text NOT NULL COLLATE pg_catalog."C",
    pubkey bytea NOT NULL,
    added_by bytea,
    added_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    CONSTRAINT group_members_added_by_check CHECK ((octet_length(added_by) = 32))
);

ALTER TABLE ONLY ingest.group_members REPLICA IDENTITY FULL;

CREATE FUNCTION ingest.group_members_by_key(community_id bigint, handle text, pubkey bytea) RETURNS SETOF ingest.group_members
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.group_members WHERE community_id = $1 AND handle = $2 AND pubkey = $3 OFFSET 0$_$;

CREATE TABLE ingest.groups (
    community_id bigint NOT NULL,
    handle text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL,
    source text NOT NULL,
    claim text DEFAULT ''::text NOT NULL,
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    scim_id uuid,
    external_id text DEFAULT ''::text NOT NULL,
    member_count integer,
    scim_count integer,
    CONSTRAINT groups_check CHECK (((claim <> ''::text) = (source = 'claim'::text))),
    CONSTRAINT groups_handle_check CHECK ((handle ~ '^[a-z0-9][a-z0-9_-]{0,47}$'::text)),
    CONSTRAINT groups_source_check CHECK ((source = ANY (ARRAY['manual'::text, 'claim'::text, 'scim'::text])))
);

CREATE FUNCTION ingest.groups_by_handle(community_id bigint, handle text) RETURNS SETOF ingest.groups
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.groups WHERE community_id = $1 AND handle = $2 OFFSET 0$_$;

CREATE FUNCTION ingest.has_read(community bigint, reader bytea, message bytea) RETURNS boolean
    LANGUAGE plpgsql STABLE STRICT
    SET enable_seqscan TO 'off'
    AS $$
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

CREATE FUNCTION ingest.hold_event() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
BEGIN
    INSERT INTO ingest.held_events (community_id, seq, committed_at, size, body)
    SELECT c.id, OLD.seq, OLD.committed_at, OLD.size, OLD.body FROM ingest.communities c
    WHERE c.id = OLD.community_id AND c.legal_hold AND c.deleting_at IS NULL
    ON CONFLICT DO NOTHING;
    RETURN NULL;
END
$$;

CREATE TABLE ingest.hosted_agents (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    sealed_key bytea NOT NULL,
    name text NOT NULL,
    anyone boolean NOT NULL,
    prompters bytea[] NOT NULL,
    daily_tokens bigint NOT NULL,
    day date DEFAULT '-infinity'::date NOT NULL,
    day_tokens bigint DEFAULT 0 NOT NULL,
    total_tokens bigint DEFAULT 0 NOT NULL,
    profile_at bigint NOT NULL,
    profile_due boolean DEFAULT true NOT NULL,
    seen_at timestamp with time zone DEFAULT '-infinity'::timestamp with time zone NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    instructions text DEFAULT ''::text NOT NULL,
    host jsonb DEFAULT '{}'::jsonb NOT NULL,
    failed boolean DEFAULT false NOT NULL,
    shares jsonb DEFAULT '{}'::jsonb NOT NULL,
    shares_day date DEFAULT '-infinity'::date NOT NULL,
    CONSTRAINT hosted_agents_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

CREATE FUNCTION ingest.hosted_agents_by_pubkey(community_id bigint, pubkey bytea) RETURNS SETOF ingest.hosted_agents
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.hosted_agents WHERE community_id = $1 AND pubkey = $2 OFFSET 0$_$;

CREATE TABLE ingest.huddle_chats (
    community_id bigint NOT NULL,
    channel_id bigint NOT NULL,
    parent_id bigint NOT NULL
);

ALTER TABLE ONLY ingest.huddle_chats REPLICA IDENTITY FULL;

CREATE FUNCTION ingest.huddle_chats_by_channel_id(community_id bigint, channel_id bigint) RETURNS SETOF ingest.huddle_chats
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.huddle_chats WHERE community_id = $1 AND channel_id = $2 OFFSET 0$_$;

CREATE TABLE ingest.huddles (
    community_id bigint NOT NULL,
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    channel_id bigint NOT NULL,
    h text NOT NULL COLLATE pg_catalog."C",
    parent_id bigint NOT NULL,
    started_by bytea NOT NULL,
    revision bigint DEFAULT 0 NOT NULL,
    indexes_used bigint DEFAULT 0 NOT NULL,
    protocol smallint DEFAULT 0 NOT NULL,
    last_left bytea,
    ended boolean DEFAULT false NOT NULL,
    ends_at timestamp with time zone NOT NULL,
    CONSTRAINT huddles_last_left_check CHECK ((octet_length(last_left) = 32)),
    CONSTRAINT huddles_started_by_check CHECK ((octet_length(started_by) = 32))
);

CREATE FUNCTION ingest.huddles_by_channel_id(community_id bigint, channel_id bigint) RETURNS SETOF ingest.huddles
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.huddles WHERE community_id = $1 AND channel_id = $2 OFFSET 0$_$;

CREATE FUNCTION ingest.index_key(community bigint, name text, value bytea) RETURNS bigint
    LANGUAGE plpgsql STABLE STRICT
    SET enable_seqscan TO 'off'
    AS $$
BEGIN
    RETURN (SELECT ingest.author_key(sha256(c.index_salt || convert_to(index_key.name, 'UTF8') || value))
        FROM ingest.communities c WHERE c.id = community);
END
$$;

CREATE TABLE ingest.leases (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    until timestamp with time zone DEFAULT '-infinity'::timestamp with time zone NOT NULL,
    CONSTRAINT leases_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

CREATE FUNCTION ingest.leases_by_pubkey(community_id bigint, pubkey bytea) RETURNS SETOF ingest.leases
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.leases WHERE community_id = $1 AND pubkey = $2 OFFSET 0$_$;

CREATE FUNCTION ingest.list_position(role text, added_at timestamp with time zone, pubkey bytea) RETURNS bytea
    LANGUAGE sql IMMUTABLE PARALLEL SAFE
    RETURN ((CASE role WHEN 'owner'::text THEN '\x00'::bytea WHEN 'admin'::text THEN '\x01'::bytea ELSE '\x02'::bytea END || timestamptz_send(added_at)) || pubkey);

CREATE FUNCTION ingest.mark_widened() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF TG_TABLE_NAME = 'channels' THEN
        NEW.widened_at = clock_timestamp();
    ELSE
        UPDATE ingest.channels SET widened_at = clock_timestamp() WHERE community_id = NEW.id AND visibility = 'open';
    END IF;
    RETURN NEW;
END
$$;

CREATE FUNCTION ingest.ord(created_at bigint, id bytea) RETURNS bigint
    LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
    RETURN ((created_at << 30) | (((~ ingest.author_key(id)) >> 34) & (1073741823)::bigint));

CREATE TABLE ingest.people (
    community_id bigint NOT NULL,
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    issuer text,
    subject text,
    pubkey bytea,
    escrowed_key bytea,
    active boolean DEFAULT true NOT NULL,
    external_id text,
    user_name text,
    scim_email text DEFAULT ''::text NOT NULL,
    name text DEFAULT ''::text NOT NULL,
    verified_email text DEFAULT ''::text NOT NULL,
    groups text[] DEFAULT '{}'::text[] NOT NULL,
    role text DEFAULT ''::text NOT NULL,
    session bigint DEFAULT 0 NOT NULL,
    sid text,
    refresh_token bytea,
    renew_at timestamp with time zone,
    signed_in_at timestamp with time zone,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    updated_at timestamp with time zone DEFAULT now() NOT NULL,
    scim_id uuid,
    scim_attributes jsonb DEFAULT '{}'::jsonb NOT NULL,
    client_id text,
    failures integer DEFAULT 0 NOT NULL,
    role_limit text DEFAULT ''::text NOT NULL,
    last_role text DEFAULT ''::text NOT NULL,
    appointed boolean DEFAULT false NOT NULL,
    recreated boolean DEFAULT false NOT NULL,
    former_issuer text,
    former_subject text,
    moved_at timestamp with time zone,
    CONSTRAINT people_check CHECK (((subject IS NULL) = (issuer IS NULL))),
    CONSTRAINT people_check1 CHECK (((escrowed_key IS NULL) OR (pubkey IS NOT NULL))),
    CONSTRAINT people_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

CREATE FUNCTION ingest.people_by_id(community_id bigint, id uuid) RETURNS SETOF ingest.people
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.people WHERE community_id = $1 AND id = $2 OFFSET 0$_$;

CREATE FUNCTION ingest.quota_bytes(size integer) RETURNS bigint
    LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
    RETURN ((size)::bigint + 512);

CREATE TABLE ingest.read_positions (
    community_id bigint NOT NULL,
    channel_id bigint NOT NULL,
    arrived_at bigint NOT NULL,
    seq bigint NOT NULL,
    rewound_at timestamp with time zone,
    pubkey bytea NOT NULL,
    root_id bytea NOT NULL,
    unfollowed_seq bigint,
    CONSTRAINT read_positions_pubkey_check CHECK ((octet_length(pubkey) = 32)),
    CONSTRAINT read_positions_root_id_check CHECK ((octet_length(root_id) = ANY (ARRAY[0, 32])))
)
WITH (fillfactor='70');

CREATE FUNCTION ingest.read_positions_by_key(community_id bigint, pubkey bytea, channel_id bigint, root_id bytea) RETURNS SETOF ingest.read_positions
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.read_positions
    WHERE community_id = $1 AND pubkey = $2 AND channel_id = $3 AND root_id = $4 OFFSET 0$_$;

CREATE TABLE ingest.replies (
    community_id bigint NOT NULL,
    id bytea NOT NULL,
    root_id bytea NOT NULL,
    parent_id bytea NOT NULL,
    depth smallint NOT NULL,
    broadcast boolean NOT NULL,
    pubkey bytea NOT NULL,
    created_at bigint NOT NULL,
    expires_at bigint,
    arrived_at bigint,
    seq bigint,
    CONSTRAINT replies_depth_check CHECK ((depth > 0))
);

ALTER TABLE ONLY ingest.replies REPLICA IDENTITY FULL;

CREATE FUNCTION ingest.replies_by_id(community_id bigint, id bytea) RETURNS SETOF ingest.replies
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.replies WHERE community_id = $1 AND id = $2 OFFSET 0$_$;

CREATE TABLE ingest.reply_counts (
    community_id bigint NOT NULL,
    id bytea NOT NULL,
    replies integer NOT NULL,
    descendants integer NOT NULL,
    summary_at bigint NOT NULL,
    channel_id bigint,
    arrived_at bigint,
    seq bigint,
    CONSTRAINT reply_counts_descendants_check CHECK ((descendants >= 0)),
    CONSTRAINT reply_counts_replies_check CHECK ((replies >= 0))
);

CREATE FUNCTION ingest.reply_counts_by_id(community_id bigint, id bytea) RETURNS SETOF ingest.reply_counts
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.reply_counts WHERE community_id = $1 AND id = $2 OFFSET 0$_$;

CREATE TABLE ingest.report_decisions (
    community_id bigint NOT NULL,
    report_id bytea NOT NULL,
    status text NOT NULL,
    action text NOT NULL,
    decided_by bytea NOT NULL,
    decided_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT report_decisions_decided_by_check CHECK ((octet_length(decided_by) = 32)),
    CONSTRAINT report_decisions_report_id_check CHECK ((octet_length(report_id) = 32)),
    CONSTRAINT report_decisions_status_check CHECK ((status = ANY (ARRAY['resolved'::text, 'dismissed'::text, 'escalated'::text])))
);

CREATE FUNCTION ingest.report_decisions_by_report_id(community_id bigint, report_id bytea) RETURNS SETOF ingest.report_decisions
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.report_decisions WHERE community_id = $1 AND report_id = $2 OFFSET 0$_$;

CREATE FUNCTION ingest.require_sign_in() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
BEGIN
    INSERT INTO ingest.leases (community_id, pubkey)
    SELECT NEW.community_id, NEW.pubkey FROM ingest.identity_providers p
    WHERE p.community_id = NEW.community_id AND p.required AND p.exempt_key <> NEW.pubkey
        AND NOT EXISTS (SELECT FROM ingest.agents a
            WHERE a.community_id = NEW.community_id AND a.pubkey = NEW.pubkey AND NOT a.provisional)
    ON CONFLICT DO NOTHING;
    RETURN NULL;
END
$$;

CREATE FUNCTION ingest.restart_ban() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    NEW.kept_since := now();
    RETURN NEW;
END
$$;

CREATE TABLE ingest.revoked_agents (
    community_id bigint NOT NULL,
    owner bytea NOT NULL,
    pubkey bytea NOT NULL,
    CONSTRAINT revoked_agents_owner_check CHECK ((octet_length(owner) = 32)),
    CONSTRAINT revoked_agents_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

CREATE FUNCTION ingest.revoked_agents_by_key(community_id bigint, owner bytea, pubkey bytea) RETURNS SETOF ingest.revoked_agents
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.revoked_agents WHERE community_id = $1 AND owner = $2 AND pubkey = $3 OFFSET 0$_$;

CREATE TABLE ingest.scim_members (
    community_id bigint NOT NULL,
    handle text NOT NULL COLLATE pg_catalog."C",
    person uuid NOT NULL,
    added_by bytea
);

ALTER TABLE ONLY ingest.scim_members REPLICA IDENTITY FULL;

CREATE FUNCTION ingest.scim_members_by_key(community_id bigint, handle text, person uuid) RETURNS SETOF ingest.scim_members
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.scim_members WHERE community_id = $1 AND handle = $2 AND person = $3 OFFSET 0$_$;

CREATE FUNCTION ingest.tag_key(id bytea) RETURNS bytea
    LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
    RETURN ('\x02'::bytea || id);

CREATE FUNCTION ingest.thread_channel(community bigint, root bytea) RETURNS bigint
    LANGUAGE plpgsql STABLE STRICT
    SET enable_seqscan TO 'off'
    AS $$
BEGIN
    RETURN (SELECT c.channel_id FROM ingest.reply_counts c
        WHERE c.community_id = community AND c.id = root AND c.descendants > 0);
END
$$;

CREATE TABLE ingest.tombstones (
    community_id bigint NOT NULL,
    id bytea NOT NULL,
    pubkey bytea NOT NULL,
    deletion_id bytea NOT NULL
);

CREATE FUNCTION ingest.tombstones_by_key(community_id bigint, id bytea, pubkey bytea) RETURNS SETOF ingest.tombstones
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.tombstones WHERE community_id = $1 AND id = $2 AND pubkey = $3 OFFSET 0$_$;

CREATE FUNCTION ingest.transaction_start(process integer) RETURNS timestamp with time zone
    LANGUAGE sql STRICT SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$ SELECT xact_start FROM pg_stat_get_activity(process) $$;

CREATE TABLE ingest.turns (
    community_id bigint NOT NULL,
    agent bytea NOT NULL,
    prompt bytea NOT NULL,
    channel_id bigint NOT NULL,
    thread bytea NOT NULL,
    asker bytea NOT NULL,
    template text NOT NULL,
    chain bytea NOT NULL,
    callers bytea[] NOT NULL,
    state text NOT NULL,
    notice text NOT NULL,
    id text,
    attempts integer DEFAULT 0 NOT NULL,
    tokens bigint DEFAULT 0 NOT NULL,
    all_tokens bigint DEFAULT 0 NOT NULL,
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    origin text DEFAULT ''::text NOT NULL,
    progress json DEFAULT '{}'::json NOT NULL,
    earlier_progress json DEFAULT '{}'::json NOT NULL,
    corrects boolean DEFAULT false NOT NULL,
    branch text DEFAULT ''::text NOT NULL,
    channel_ids bigint[] DEFAULT '{}'::bigint[] NOT NULL,
    repositories text[],
    reply bytea,
    fingerprint text,
    started_at timestamp with time zone,
    person bytea,
    worked_seconds integer DEFAULT 0 NOT NULL,
    pushes integer DEFAULT 0 NOT NULL,
    open_pushes text[] DEFAULT '{}'::text[] NOT NULL,
    CONSTRAINT turns_state_check CHECK ((state = ANY (ARRAY['open'::text, 'ending'::text, 'ended'::text])))
);

CREATE FUNCTION ingest.turns_by_key(community_id bigint, agent bytea, prompt bytea) RETURNS SETOF ingest.turns
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM ingest.turns WHERE community_id = $1 AND agent = $2 AND prompt = $3 OFFSET 0$_$;

CREATE FUNCTION ingest.uncount_events() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
DECLARE
    counted record;
BEGIN
    -- The lock keeps the job from counting a row whose deletion has not committed yet.
    FOR counted IN
        SELECT u.community_id, u.seq FROM ingest.event_usage u
        WHERE u.community_id = ANY (ARRAY(SELECT DISTINCT r.community_id FROM removed r))
        ORDER BY u.community_id FOR NO KEY UPDATE
    LOOP
        UPDATE ingest.event_usage u SET bytes = u.bytes - (
            SELECT coalesce(sum(ingest.quota_bytes(r.size)), 0) FROM removed r
            WHERE r.community_id = counted.community_id AND r.seq <= counted.seq AND NOT EXISTS (
                SELECT FROM ingest.held_events h WHERE h.community_id = r.community_id AND h.seq = r.seq OFFSET 0))
        WHERE u.community_id = counted.community_id;
    END LOOP;
    RETURN NULL;
END
$$;

CREATE FUNCTION ingest.unpack(body bytea) RETURNS text
    LANGUAGE plpgsql IMMUTABLE STRICT
    AS $$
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

CREATE FUNCTION media.blob_changed() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF TG_OP <> 'INSERT' THEN
        UPDATE media.communities SET blobs = blobs - 1, bytes = bytes - OLD.quota_bytes
        WHERE id = OLD.community_id;
        -- Concurrent uploads of a new file replace each other's objects, so that is charged to an uploader too.
        INSERT INTO media.waiting_objects VALUES (OLD.object_key, OLD.community_id,
            (SELECT pubkey FROM media.uploads WHERE community_id = OLD.community_id AND sha256 = OLD.sha256 LIMIT 1),
            OLD.quota_bytes, media.deletion_time())
        ON CONFLICT DO NOTHING;
    END IF;
    IF TG_OP <> 'DELETE' THEN
        UPDATE media.communities SET blobs = blobs + 1, bytes = bytes + NEW.quota_bytes
        WHERE id = NEW.community_id;
    END IF;
    RETURN NULL;
END
$$;

CREATE FUNCTION media.block_blob(community bigint, hash bytea, actor bytea) RETURNS void
    LANGUAGE sql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
    SELECT media.lock_community(community);
    INSERT INTO media.blocked (community_id, sha256, blocked_by) VALUES (community, hash, actor) ON CONFLICT DO NOTHING;
$$;

CREATE FUNCTION media.community_of(object_key text) RETURNS bigint
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT coalesce(substring(object_key FROM '^blobs/([0-9]{1,18})/')::bigint, 0)
$$;

CREATE FUNCTION media.deletion_time() RETURNS timestamp with time zone
    LANGUAGE sql STABLE
    AS $$
    SELECT greatest(now(), (SELECT confirmed_at FROM public.apiary_clock WHERE id = 1)) + interval '168 hours'
$$;

CREATE FUNCTION media.erase_blob(community bigint, hash bytea) RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    PERFORM media.lock_community(community);
    DELETE FROM media.uploads WHERE community_id = community AND sha256 = hash
        AND EXISTS (SELECT FROM media.blocked WHERE community_id = community AND sha256 = hash);
    RETURN FOUND;
END
$$;

CREATE FUNCTION media.erase_repository(community bigint, repository text) RETURNS SETOF bytea
    LANGUAGE sql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
    SELECT media.lock_community(community);
    DELETE FROM media.repositories WHERE community_id = community AND name = repository AND orphaned_at IS NOT NULL
    RETURNING announcement;
$$;

CREATE FUNCTION media.erase_upload(community bigint, hash bytea, uploader bytea) RETURNS boolean
    LANGUAGE sql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
    DELETE FROM media.uploads WHERE community_id = community AND sha256 = hash AND pubkey = uploader RETURNING true
$$;

CREATE FUNCTION media.expire_blob(community bigint, hash bytea, last_upload bigint) RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    PERFORM media.lock_community(community);
    DELETE FROM media.uploads WHERE community_id = community AND sha256 = hash
        AND last_upload >= (SELECT a.signed_at FROM media.blob_ages a
            WHERE a.community_id = community AND a.sha256 = hash);
    RETURN FOUND;
END
$$;

CREATE FUNCTION media.lock_community(community bigint) RETURNS void
    LANGUAGE sql
    AS $$
    INSERT INTO media.communities AS c VALUES (community) ON CONFLICT (id) DO UPDATE SET blobs = c.blobs WHERE false
$$;

CREATE FUNCTION media.pack_changed() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF TG_OP = 'INSERT' THEN
        UPDATE media.communities SET bytes = bytes + NEW.size WHERE id = NEW.community_id;
    ELSE
        UPDATE media.communities SET bytes = bytes - OLD.size WHERE id = OLD.community_id;
        INSERT INTO media.waiting_objects
        VALUES (OLD.object_key, OLD.community_id, NULL, OLD.size, media.deletion_time());
    END IF;
    RETURN NULL;
END
$$;

CREATE FUNCTION media.readers_may_clone(community bigint, channel bigint, thread bigint) RETURNS boolean
    LANGUAGE sql STABLE
    AS $$
    SELECT CASE WHEN ch.visibility = 'open' THEN NOT ch.closed AND ch.archived_at IS NULL ELSE channel = thread END
    FROM ingest.channels ch WHERE ch.community_id = community AND ch.id = channel
$$;

CREATE FUNCTION media.restore_blob(community bigint, hash bytea) RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    PERFORM media.lock_community(community);
    DELETE FROM media.hidden_blobs WHERE community_id = community AND sha256 = hash;
    RETURN FOUND;
END
$$;

CREATE FUNCTION media.settle_upload(community bigint, hash bytea, uploader bytea, shared_at timestamp with time zone) RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    PERFORM media.lock_community(community);
    UPDATE media.uploads SET repeated_at = '-infinity'
    WHERE community_id = community AND sha256 = hash AND pubkey = uploader
        AND coalesce(repeated_at <= shared_at,
            uploaded_at <= shared_at AND signed_at <= extract(epoch FROM shared_at) + 60);
    RETURN FOUND;
END
$$;

CREATE FUNCTION media.skip_row() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    RETURN NULL;
END
$$;

CREATE FUNCTION media.upload_changed() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF TG_OP = 'INSERT' THEN
        INSERT INTO media.key_usage AS k VALUES (NEW.community_id, NEW.pubkey, 1, NEW.quota_bytes)
        ON CONFLICT (community_id, pubkey) DO UPDATE SET blobs = k.blobs + 1, bytes = k.bytes + NEW.quota_bytes;
    ELSE
        DELETE FROM media.key_usage WHERE community_id = OLD.community_id AND pubkey = OLD.pubkey AND blobs = 1;
        UPDATE media.key_usage SET blobs = blobs - 1, bytes = bytes - OLD.quota_bytes
        WHERE community_id = OLD.community_id AND pubkey = OLD.pubkey;
        -- The object is queued here, because media.blob_changed no longer finds its uploader.
        WITH deleted AS (
            DELETE FROM media.blobs WHERE community_id = OLD.community_id AND sha256 = OLD.sha256
                AND NOT EXISTS (SELECT FROM media.uploads u
                    WHERE u.community_id = OLD.community_id AND u.sha256 = OLD.sha256)
            RETURNING object_key, quota_bytes)
        INSERT INTO media.waiting_objects
        SELECT object_key, OLD.community_id, OLD.pubkey, quota_bytes, media.deletion_time() FROM deleted;
    END IF;
    RETURN NULL;
END
$$;

CREATE FUNCTION media.upload_repeated() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    NEW.repeated_at := clock_timestamp();
    RETURN NEW;
END
$$;

CREATE FUNCTION media.waiting_changed() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
    community bigint := coalesce(NEW.community_id, OLD.community_id);
    change bigint := coalesce(NEW.quota_bytes, -OLD.quota_bytes);
    charged bytea;
BEGIN
    IF change = 0 THEN
        RETURN NULL;
    END IF;
    FOREACH charged IN ARRAY array_remove(ARRAY[''::bytea, coalesce(NEW.pubkey, OLD.pubkey)], NULL) LOOP
        INSERT INTO media.waiting_usage AS w VALUES (community, charged, change)
        ON CONFLICT (community_id, pubkey) DO UPDATE SET bytes = w.bytes + change;
        DELETE FROM media.waiting_usage WHERE community_id = community AND pubkey = charged AND bytes = 0;
    END LOOP;
    RETURN NULL;
END
$$;

CREATE FUNCTION public.apiary_oldest_version(OUT migration bigint, OUT release text) RETURNS record
    LANGUAGE sql STABLE
    AS $$ SELECT 551::bigint, '0.9.0' $$;

CREATE FUNCTION public.by_deadline(deadline bigint) RETURNS boolean
    LANGUAGE sql IMMUTABLE PARALLEL SAFE
    RETURN ((~ deadline) IS NOT NULL);

CREATE FUNCTION public.by_deadline(deadline timestamp with time zone) RETURNS boolean
    LANGUAGE sql IMMUTABLE PARALLEL SAFE
    RETURN (isfinite(deadline) IS NOT NULL);

CREATE FUNCTION public.confirmed_now() RETURNS timestamp with time zone
    LANGUAGE sql STABLE
    AS $$
    SELECT coalesce(
        (SELECT confirmed_at FROM public.apiary_clock WHERE id = 1 AND confirmed_at < now() - interval '1 minute'),
        now())
$$;

CREATE FUNCTION public.is_backdated(stamp timestamp with time zone, cutoff timestamp with time zone) RETURNS boolean
    LANGUAGE sql STABLE
    AS $$
    SELECT EXISTS (SELECT FROM public.apiary_clock_errors
        WHERE stamp BETWEEN first_shown AND last_shown AND stamp + hours_behind * interval '1 hour' >= cutoff)
$$;

CREATE FUNCTION public.signed_in_at(community bigint, session_id text) RETURNS timestamp with time zone
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    RETURN (SELECT CASE WHEN t.signed_in AND t.expires_at > now() THEN t.created_at - t.sign_in_age END
        FROM ingest.credentials t WHERE t.community_id = community AND t.id = session_id);
END
$$;

CREATE FUNCTION public.whole_community(community_id bigint) RETURNS boolean
    LANGUAGE sql IMMUTABLE PARALLEL SAFE
    RETURN (abs(community_id) IS NOT NULL);

CREATE FUNCTION search.index_name() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF TG_OP <> 'INSERT' THEN
        DELETE FROM search.names WHERE seq = OLD.seq AND community_id + 0 = OLD.community_id;
    END IF;
    IF TG_OP <> 'DELETE' THEN
        INSERT INTO search.names (community_id, term, seq, pubkey, whole, previous)
        SELECT NEW.community_id, t.term, NEW.seq, e.pubkey, t.whole, lag(t.term, 1, '') OVER (ORDER BY t.term)
        FROM (
            SELECT m[2] COLLATE "C" AS term, bool_or(m[1] = 'whole') AS whole
            FROM regexp_matches(NEW.words, ' !(whole|word):([^ ]+)', 'g') AS m GROUP BY 1
        ) AS t
        JOIN ingest.events e ON e.community_id = NEW.community_id AND e.seq = NEW.seq;
    END IF;
    RETURN NULL;
END
$$;

CREATE FUNCTION search.lock_documents(community bigint) RETURNS void
    LANGUAGE sql
    AS $$
    SELECT pg_advisory_xact_lock(x'74657874'::integer, hashint8(community))
$$;

CREATE FUNCTION search.record_deletion() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    INSERT INTO search.deletions (community_id, ord, seq, id)
    SELECT c.id, OLD.ord, OLD.seq, OLD.id FROM ingest.communities c
    WHERE c.id = OLD.community_id AND c.deleting_at IS NULL;
    RETURN NULL;
END
$$;

CREATE FUNCTION search.request_rebuild(community bigint) RETURNS void
    LANGUAGE sql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
    INSERT INTO search.rebuilds (community_id) VALUES (community)
    ON CONFLICT (community_id) DO UPDATE SET ord = DEFAULT, scanned = DEFAULT
$$;

CREATE FUNCTION search.segment_prefix(community_id bigint, ord bigint) RETURNS text
    LANGUAGE sql IMMUTABLE PARALLEL SAFE
    RETURN "left"(encode(int8send((((community_id << 7) + (ord >> 52)) << 46)), 'base64'::text), 3);

CREATE FUNCTION search.segment_terms(prefix text, words text, community_id bigint, channel_id bigint, author integer) RETURNS tsvector
    LANGUAGE sql IMMUTABLE PARALLEL SAFE
    RETURN array_to_tsvector(array_remove(string_to_array((prefix || replace((((((words || ' !t'::text) || (community_id)::text) || COALESCE((' !c'::text || (channel_id)::text), ''::text)) || ' !a'::text) || (author)::text), ' '::text, (' '::text || prefix))), ' '::text), prefix));

CREATE FUNCTION search.terms(words text, community_id bigint, channel_id bigint, author integer) RETURNS tsvector
    LANGUAGE sql IMMUTABLE PARALLEL SAFE
    RETURN array_to_tsvector(array_remove(string_to_array((((((words || ' !t'::text) || (community_id)::text) || COALESCE((' !c'::text || (channel_id)::text), ''::text)) || ' !a'::text) || (author)::text), ' '::text), ''::text));

CREATE FUNCTION search.write_documents(community bigint, ids bytea[], edit_ids bytea[], texts text[], overwrite boolean) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    PERFORM search.lock_documents(community);
    INSERT INTO search.documents AS d (community_id, ord, seq, channel_id, kind, author, edit_id, words)
    SELECT community, e.ord, e.seq, e.channel_id, e.kind, e.author_key >> 32, q.edit_id, q.words
    FROM unnest(ids, edit_ids, texts) AS q (id, edit_id, words)
    CROSS JOIN LATERAL (
        SELECT e.ord, e.seq, e.channel_id, e.kind, e.author_key FROM ingest.events e
        WHERE e.community_id = community AND e.id = q.id OFFSET 0
    ) AS e
    WHERE EXISTS (SELECT FROM ingest.communities c WHERE c.id = community AND c.deleting_at IS NULL)
    ON CONFLICT (community_id, ord, seq) DO UPDATE SET edit_id = excluded.edit_id, words = excluded.words
    WHERE overwrite AND (d.edit_id, d.words) IS DISTINCT FROM (excluded.edit_id, excluded.words);
END
$$;

CREATE TABLE workflow.runs (
    id uuid NOT NULL,
    community_id bigint NOT NULL,
    definition uuid NOT NULL,
    version bytea NOT NULL,
    trigger json NOT NULL,
    author bytea,
    payload_hash bytea,
    chain uuid,
    status text DEFAULT 'pending'::text NOT NULL,
    revision integer DEFAULT 0 NOT NULL,
    state json DEFAULT '{}'::json NOT NULL,
    outbox json,
    triggered_at timestamp with time zone DEFAULT now() NOT NULL,
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    started_at timestamp with time zone,
    step_started_at timestamp with time zone,
    completed_at timestamp with time zone,
    person bytea DEFAULT '\x'::bytea NOT NULL,
    weight integer DEFAULT 1 NOT NULL
);

CREATE FUNCTION workflow.backlog_full(definition_key uuid) RETURNS boolean
    LANGUAGE sql STABLE
    RETURN (EXISTS (SELECT FROM workflow.runs WHERE ((runs.definition = backlog_full.definition_key) AND (runs.completed_at IS NULL)) OFFSET 9999));

CREATE FUNCTION workflow.channel_role(community bigint, channel bigint, user_key bytea, writing boolean) RETURNS text
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    RETURN (
        SELECT coalesce(m.role, CASE WHEN ch.visibility = 'open' AND NOT EXISTS (SELECT FROM ingest.community_members
            WHERE community_id = community AND pubkey = user_key AND role = 'guest') THEN '' END)
        FROM ingest.channels ch
        JOIN ingest.communities c ON c.id = ch.community_id AND c.archived_at IS NULL
        LEFT JOIN ingest.channel_members m
            ON m.community_id = community AND m.channel_id = channel AND m.pubkey = user_key
        WHERE ch.community_id = community AND ch.id = channel
            AND (c.access <> 'closed'
                OR EXISTS (SELECT FROM ingest.effective_members WHERE community_id = community AND pubkey = user_key))
            AND NOT EXISTS (SELECT FROM ingest.effective_bans WHERE community_id = community AND pubkey = user_key)
            AND NOT (writing AND (ch.archived_at IS NOT NULL
                OR EXISTS (SELECT FROM ingest.effective_timeouts
                    WHERE community_id = community AND pubkey = user_key))));
END
$$;

CREATE FUNCTION workflow.community_role(community bigint, user_key bytea) RETURNS text
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    RETURN (
        SELECT coalesce((SELECT role FROM ingest.community_members
            WHERE community_id = community AND pubkey = user_key), '')
        FROM ingest.communities c
        WHERE c.id = community
            AND (c.access <> 'closed'
                OR EXISTS (SELECT FROM ingest.effective_members WHERE community_id = community AND pubkey = user_key))
            AND NOT EXISTS (SELECT FROM ingest.effective_bans WHERE community_id = community AND pubkey = user_key));
END
$$;

CREATE FUNCTION workflow.current_url(community bigint, base_url text) RETURNS text
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
DECLARE
    part text[] := regexp_match(base_url, '^(\w+://)([^/]*?)(:\d+)?(/.*)?$'); -- scheme, name, port and path
    best text;
BEGIN
    SELECT h.host INTO best FROM ingest.community_hosts h WHERE h.community_id = community
    ORDER BY h.host IN (part[2], part[2] || coalesce(part[3], '')) DESC, h.is_primary DESC, h.host LIMIT 1;
    IF part IS NULL OR best IS NULL THEN
        RETURN base_url;
    END IF;
    RETURN concat(part[1], best, CASE WHEN best !~ ':\d+$' THEN part[3] END, part[4]);
END
$_$;

CREATE TABLE workflow.definitions (
    key uuid NOT NULL,
    community_id bigint NOT NULL,
    id uuid NOT NULL,
    channel_id bigint NOT NULL,
    owner bytea NOT NULL,
    version bytea NOT NULL,
    trigger_type text NOT NULL,
    enabled boolean DEFAULT true NOT NULL,
    needs_admin boolean DEFAULT false NOT NULL,
    secret_hash bytea,
    signing_key bytea,
    next_fire_at timestamp with time zone,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    suspended boolean DEFAULT false NOT NULL,
    made_by text,
    name text DEFAULT ''::text NOT NULL
);

CREATE FUNCTION workflow.definitions_by_key(key uuid) RETURNS SETOF workflow.definitions
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM workflow.definitions WHERE key = $1 OFFSET 0$_$;

CREATE FUNCTION workflow.has_reminder(community bigint, user_key bytea, reminder bytea) RETURNS boolean
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    RETURN EXISTS (
        SELECT FROM (
            SELECT * FROM workflow.live_events e WHERE e.community_id = community AND e.id = reminder OFFSET 0) AS e
        WHERE e.kind = 30300 AND e.pubkey = user_key
    ) AND workflow.community_role(community, user_key) IS NOT NULL;
END
$$;

CREATE FUNCTION workflow.is_revoked(community bigint, made_by text) RETURNS boolean
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    RETURN made_by IS NOT NULL
        AND NOT EXISTS (SELECT FROM ingest.credentials WHERE community_id = community AND id = made_by);
END
$$;

CREATE FUNCTION workflow.is_unread(community bigint, channel bigint, user_key bytea, message bytea) RETURNS boolean
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    RETURN workflow.channel_role(community, channel, user_key, false) IS NOT NULL
        AND NOT ingest.has_read(community, user_key, message);
END
$$;

CREATE TABLE ingest.vanished (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    until bigint NOT NULL,
    request_id bytea NOT NULL,
    sweep_until bigint,
    sweep_ord bigint DEFAULT '-1'::integer NOT NULL,
    CONSTRAINT vanished_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

CREATE VIEW workflow.live_events AS
 SELECT e.community_id,
    e.seq,
    e.id,
    e.pubkey,
    e.kind,
    e.channel_id,
    e.committed_at,
    e.in_thread,
    e.imported,
    e.body,
    e.size,
    e.tag_keys
   FROM ingest.events e
  WHERE (((e.expires_at IS NULL) OR ((e.expires_at)::numeric > EXTRACT(epoch FROM now()))) AND (NOT (EXISTS ( SELECT
           FROM ingest.vanished v
          WHERE ((v.community_id = e.community_id) AND (v.pubkey = e.pubkey) AND (v.until >= e.created_at))
         OFFSET 0))));

CREATE VIEW workflow.live_definitions AS
 SELECT d.key,
    d.community_id,
    d.id,
    d.channel_id,
    d.owner,
    d.version,
    d.trigger_type,
    d.enabled,
    d.needs_admin,
    d.secret_hash,
    d.signing_key,
    d.next_fire_at,
    d.created_at,
    ch.h,
    COALESCE(workflow.channel_role(d.community_id, d.channel_id, d.owner, true), ''::text) AS owner_role,
    (d.suspended OR workflow.is_revoked(d.community_id, d.made_by)) AS suspended
   FROM (workflow.definitions d
     CROSS JOIN LATERAL ( SELECT ch_1.h
           FROM ingest.channels ch_1
          WHERE ((ch_1.community_id = d.community_id) AND (ch_1.id = d.channel_id) AND (ch_1.deleted_at IS NULL))
         OFFSET 0) ch)
  WHERE (EXISTS ( SELECT
           FROM workflow.live_events e
          WHERE ((e.community_id = d.community_id) AND (e.id = d.version))
         OFFSET 0));

CREATE FUNCTION workflow.live_definitions_by_key(key uuid) RETURNS SETOF workflow.live_definitions
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM workflow.live_definitions WHERE key = $1 OFFSET 0$_$;

CREATE FUNCTION workflow.person(community bigint, user_key bytea) RETURNS bytea
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    RETURN coalesce(
        (SELECT owner FROM ingest.agents WHERE community_id = community AND pubkey = user_key AND NOT provisional),
        user_key);
END
$$;

CREATE TABLE workflow.devices (
    community_id bigint NOT NULL,
    id text NOT NULL,
    pubkey bytea NOT NULL,
    name text NOT NULL,
    endpoint text NOT NULL,
    p256dh text NOT NULL,
    auth text NOT NULL,
    failures integer DEFAULT 0 NOT NULL,
    retry_at timestamp with time zone,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    session text
);

ALTER TABLE ONLY workflow.devices REPLICA IDENTITY FULL;

CREATE TABLE workflow.email_addresses (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    address text NOT NULL,
    token text NOT NULL,
    subscribed boolean DEFAULT true NOT NULL,
    mail_after timestamp with time zone DEFAULT now() NOT NULL,
    verified_at timestamp with time zone DEFAULT now() NOT NULL,
    made_by text
);

CREATE TABLE workflow.subscribers (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    base_url text NOT NULL,
    preferences jsonb DEFAULT '{}'::jsonb NOT NULL,
    keywords text[] DEFAULT '{}'::text[] NOT NULL,
    watched text[] DEFAULT '{}'::text[] NOT NULL,
    active_at timestamp with time zone,
    active_until timestamp with time zone,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    terms text[] DEFAULT '{""}'::text[] NOT NULL,
    CONSTRAINT subscribers_pubkey_check CHECK ((octet_length(pubkey) = 32))
)
WITH (fillfactor='70');

CREATE VIEW workflow.reachable_subscribers AS
 SELECT s.community_id,
    s.pubkey,
    s.preferences,
    s.keywords,
    s.watched,
    (EXISTS ( SELECT
           FROM ingest.community_members m
          WHERE ((m.community_id = s.community_id) AND (m.pubkey = s.pubkey))
         OFFSET 0)) AS is_member
   FROM workflow.subscribers s
  WHERE ((EXISTS ( SELECT
           FROM workflow.devices d
          WHERE ((d.community_id = s.community_id) AND (d.pubkey = s.pubkey))
         OFFSET 0)) OR (EXISTS ( SELECT
           FROM workflow.email_addresses a
          WHERE ((a.community_id = s.community_id) AND (a.pubkey = s.pubkey) AND a.subscribed)
         OFFSET 0)));

CREATE FUNCTION workflow.reachable_subscribers_by_pubkey(community_id bigint, pubkey bytea) RETURNS SETOF workflow.reachable_subscribers
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM workflow.reachable_subscribers WHERE community_id = $1 AND pubkey = $2 OFFSET 0$_$;

CREATE TABLE ingest.event_tags (
    key bigint NOT NULL,
    ord bigint NOT NULL,
    community_id bigint NOT NULL,
    seq bigint NOT NULL,
    kind integer NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0.02');

ALTER TABLE ONLY ingest.event_tags REPLICA IDENTITY FULL;

CREATE VIEW workflow.recent_messages AS
 SELECT e.community_id,
    e.seq,
    e.id,
    e.committed_at,
    e.in_thread,
    e.body,
    ch.id AS channel_id,
    ch.h,
    ch.name AS channel_name,
    (ch.type = 'dm'::text) AS in_conversation,
    ( SELECT r.root_id
           FROM ingest.replies r
          WHERE ((r.community_id = e.community_id) AND (r.id = e.id))) AS root_id,
    COALESCE(( SELECT a.owner
           FROM ingest.agents a
          WHERE ((a.community_id = e.community_id) AND (a.pubkey = e.pubkey) AND (NOT a.provisional))), e.pubkey) AS payer,
    ( SELECT x.body
           FROM (ingest.event_tags t
             CROSS JOIN LATERAL ( SELECT x_1.channel_id,
                    x_1.body
                   FROM workflow.live_events x_1
                  WHERE ((x_1.community_id = t.community_id) AND (x_1.seq = t.seq))
                 OFFSET 0) x)
          WHERE ((t.key = ( SELECT ingest.author_key(sha256(((c.index_salt || '\x65'::bytea) || ingest.tag_key(e.id)))) AS author_key
                   FROM ingest.communities c
                  WHERE (c.id = e.community_id))) AND (t.community_id = e.community_id) AND (t.kind = 40003) AND (x.channel_id = e.channel_id))
          ORDER BY t.ord DESC
         LIMIT 1) AS edit,
    ( SELECT p.body
           FROM (ingest.addresses a
             CROSS JOIN LATERAL ( SELECT p_1.body
                   FROM workflow.live_events p_1
                  WHERE ((p_1.community_id = a.community_id) AND (p_1.id = a.id))
                 OFFSET 0) p)
          WHERE ((a.community_id = e.community_id) AND (a.kind = 0) AND (a.pubkey = e.pubkey))
         LIMIT 1) AS profile
   FROM (workflow.live_events e
     CROSS JOIN LATERAL ( SELECT ch_1.id,
            ch_1.h,
            ch_1.name,
            ch_1.type
           FROM ingest.channels ch_1
          WHERE ((ch_1.community_id = e.community_id) AND (ch_1.id = e.channel_id))
         OFFSET 0) ch)
  WHERE (((e.kind + 0) = ANY (ARRAY[9, 40002, 40008, 45001, 45003, 46010, 48100, 40003])) AND (NOT e.imported) AND (e.committed_at > (now() - '7 days'::interval)));

CREATE FUNCTION workflow.recent_messages_by_id(community_id bigint, id bytea) RETURNS SETOF workflow.recent_messages
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM workflow.recent_messages WHERE community_id = $1 AND id = $2 OFFSET 0$_$;

CREATE FUNCTION workflow.recent_messages_by_seq(community_id bigint, seq bigint) RETURNS SETOF workflow.recent_messages
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM workflow.recent_messages WHERE community_id = $1 AND seq = $2 OFFSET 0$_$;

CREATE FUNCTION workflow.river_job_state_in_bitmask(bitmask bit, state workflow.river_job_state) RETURNS boolean
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT CASE state
        WHEN 'available' THEN get_bit(bitmask, 7)
        WHEN 'cancelled' THEN get_bit(bitmask, 6)
        WHEN 'completed' THEN get_bit(bitmask, 5)
        WHEN 'discarded' THEN get_bit(bitmask, 4)
        WHEN 'pending'   THEN get_bit(bitmask, 3)
        WHEN 'retryable' THEN get_bit(bitmask, 2)
        WHEN 'running'   THEN get_bit(bitmask, 1)
        WHEN 'scheduled' THEN get_bit(bitmask, 0)
        ELSE 0
    END = 1;
$$;

CREATE FUNCTION workflow.runs_by_id(id uuid) RETURNS SETOF workflow.runs
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM workflow.runs WHERE id = $1 OFFSET 0$_$;

CREATE FUNCTION workflow.scope_terms(community bigint, terms text[]) RETURNS text[]
    LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
    RETURN ARRAY(SELECT (((scope_terms.community)::text || ' '::text) || term.term) FROM unnest(scope_terms.terms) term(term));

CREATE FUNCTION workflow.subscribers_by_pubkey(community_id bigint, pubkey bytea) RETURNS SETOF workflow.subscribers
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM workflow.subscribers WHERE community_id = $1 AND pubkey = $2 OFFSET 0$_$;

CREATE FUNCTION workflow.thread_followers(community bigint, channel bigint, root bytea, upto bigint) RETURNS SETOF bytea
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $$
DECLARE
    salt bytea := (SELECT index_salt FROM ingest.communities WHERE id = community);
    -- In hex, the start of a p tag in a packed body: "p", a comma, a quote and the marker of 32 bytes.
    p_tag CONSTANT text := '227022(?:20|09|0a|0d)*2c(?:20|09|0a|0d)*2200(.{64})';
BEGIN
    RETURN QUERY
    WITH thread AS MATERIALIZED (
        SELECT e.seq, e.pubkey, e.tag_keys, e.body,
            sum(e.size) OVER (ORDER BY e.id = root DESC, e.seq DESC) AS total
        FROM (
            SELECT root UNION ALL
            (SELECT r.id FROM ingest.replies r WHERE r.community_id = community AND r.root_id = root
                ORDER BY r.created_at DESC, r.id LIMIT 1000)
        ) AS q (id)
        CROSS JOIN LATERAL (
            SELECT * FROM workflow.live_events e WHERE e.community_id = community AND e.id = q.id OFFSET 0) AS e
        WHERE e.seq < upto
    ), involved (pubkey, seq) AS (
        SELECT t.pubkey, t.seq FROM thread t
        UNION ALL
        -- The pattern only proposes keys. The event's tag keys decide.
        SELECT p.key, t.seq FROM (SELECT * FROM thread t WHERE t.total <= 1048576 OFFSET 0) AS t
        CROSS JOIN LATERAL (
            SELECT decode(m[1], 'hex') FROM regexp_matches(encode(t.body, 'hex'), p_tag, 'g') AS m) AS p (key)
        WHERE ingest.author_key(sha256(salt || 'p'::bytea || ingest.tag_key(p.key))) = ANY (t.tag_keys)
            -- eventlog.AttributionTag
            AND ingest.author_key(sha256(salt || '~'::bytea || ingest.tag_key(p.key))) <> ALL (t.tag_keys)
    )
    SELECT i.pubkey FROM involved i GROUP BY i.pubkey
    HAVING max(i.seq) > coalesce((SELECT p.unfollowed_seq FROM ingest.read_positions p
        WHERE p.community_id = community AND p.pubkey = i.pubkey AND p.channel_id = channel AND p.root_id = root
    ), 0)
    UNION
    SELECT p.pubkey FROM ingest.read_positions p
    WHERE p.root_id = root AND p.channel_id = channel AND p.community_id > 0 AND p.rewound_at IS NOT NULL
        -- A restored copy has the same channel IDs. Adding 0 keeps the planner on the index of root_id.
        AND p.community_id + 0 = community;
END
$$;

CREATE TABLE workflow.versions (
    definition uuid NOT NULL,
    version bytea NOT NULL,
    source text NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    made_by text
);

CREATE FUNCTION workflow.versions_by_key(definition uuid, version bytea) RETURNS SETOF workflow.versions
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM workflow.versions WHERE definition = $1 AND version = $2 OFFSET 0$_$;

CREATE FUNCTION workflow.watchers(community bigint, wanted text[]) RETURNS SETOF bytea
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    SET enable_bitmapscan TO 'on'
    AS $$
BEGIN
    RETURN QUERY
    SELECT DISTINCT s.pubkey FROM unnest(workflow.scope_terms(community, wanted)) AS q (term)
    CROSS JOIN LATERAL (
        SELECT s.pubkey FROM workflow.subscribers s
        WHERE workflow.scope_terms(s.community_id, s.terms || s.watched) @> ARRAY[q.term]
            AND (s.keywords <> '{}' OR s.watched <> '{}') OFFSET 0) AS s;
END
$$;

CREATE VIEW workflow.webhook_channels AS
 SELECT channels.community_id,
    channels.id,
    channels.h,
    (channels.archived_at IS NOT NULL) AS archived
   FROM ingest.channels
  WHERE (channels.type <> 'dm'::text);

CREATE FUNCTION workflow.webhook_channels_by_id(community_id bigint, id bigint) RETURNS SETOF workflow.webhook_channels
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $_$SELECT * FROM workflow.webhook_channels WHERE community_id = $1 AND id = $2 OFFSET 0$_$;

CREATE TABLE audit.blocks (
    community_id bigint NOT NULL,
    first_seq bigint NOT NULL,
    size bigint NOT NULL,
    pruned_before bigint,
    actions text[] COLLATE pg_catalog."C",
    entries bytea NOT NULL,
    CONSTRAINT blocks_check CHECK ((size > first_seq))
);

CREATE TABLE audit.checkpoints (
    community_id bigint NOT NULL,
    first_hash bigint NOT NULL,
    size bigint NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    note text NOT NULL,
    hashes bytea NOT NULL
);
ALTER TABLE ONLY audit.checkpoints ALTER COLUMN hashes SET STORAGE EXTERNAL;

CREATE VIEW audit.communities AS
 SELECT communities.id,
    ('apiary/'::text || communities.uuid) AS log_name
   FROM ingest.communities
  WHERE (communities.deleting_at IS NULL)
UNION ALL
 SELECT (0)::bigint AS id,
    'apiary/relay'::text AS log_name;

CREATE TABLE audit.logs (
    community_id bigint NOT NULL,
    key_salt bytea NOT NULL
);

CREATE TABLE audit.recent_keys (
    community_id bigint NOT NULL,
    key text NOT NULL COLLATE pg_catalog."C",
    created_at timestamp with time zone DEFAULT now() NOT NULL
);

CREATE TABLE audit.signing_keys (
    id bytea NOT NULL,
    state text NOT NULL,
    retired_at timestamp with time zone,
    CONSTRAINT signing_keys_state_check CHECK ((state = ANY (ARRAY['current'::text, 'retired'::text])))
);

CREATE TABLE commitlog.arrivals (
    community_id bigint NOT NULL,
    uuid uuid NOT NULL,
    arrived boolean DEFAULT false NOT NULL
);

CREATE TABLE commitlog.audit_records (
    community_id bigint NOT NULL,
    id bigint NOT NULL,
    after_seq bigint NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    records bytea NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0', autovacuum_vacuum_threshold='5000');

ALTER TABLE commitlog.audit_records ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME commitlog.audit_records_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE commitlog.cursors (
    community_id bigint NOT NULL,
    consumer text NOT NULL,
    seq bigint DEFAULT 0 NOT NULL,
    moved_by bigint DEFAULT 0 NOT NULL,
    moved_at timestamp with time zone DEFAULT '-infinity'::timestamp with time zone NOT NULL
)
WITH (fillfactor='10');

CREATE TABLE commitlog.dead_letters (
    consumer text NOT NULL,
    community_id bigint NOT NULL,
    id bigint NOT NULL,
    seq bigint NOT NULL,
    records bytea,
    committed_at timestamp with time zone NOT NULL,
    failed_at timestamp with time zone DEFAULT now() NOT NULL,
    error text NOT NULL,
    requeued boolean DEFAULT false NOT NULL
);

ALTER TABLE commitlog.dead_letters ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME commitlog.dead_letters_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE commitlog.departures (
    community_id bigint NOT NULL,
    target_id bigint NOT NULL,
    state text DEFAULT 'copying'::text NOT NULL,
    changed_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT departures_state_check CHECK ((state = ANY (ARRAY['copying'::text, 'sealed'::text, 'moved'::text])))
);

CREATE TABLE commitlog.entries (
    community_id bigint NOT NULL,
    seq bigint NOT NULL,
    committed_at timestamp with time zone NOT NULL,
    created_at bigint NOT NULL,
    channel_id bigint,
    due_at bigint,
    kind integer NOT NULL,
    type text NOT NULL,
    id bytea NOT NULL,
    pubkey bytea NOT NULL,
    body bytea,
    origin text,
    CONSTRAINT entries_check CHECK (((body IS NULL) = (type = 'reminder'::text))),
    CONSTRAINT entries_type_check CHECK ((type = ANY (ARRAY['removed'::text, 'summary'::text, 'reminder'::text])))
)
WITH (autovacuum_vacuum_scale_factor='0', autovacuum_vacuum_threshold='5000');

CREATE TABLE commitlog.gaps (
    consumer text NOT NULL,
    community_id bigint NOT NULL,
    dropped bigint NOT NULL
);

CREATE TABLE commitlog.heads (
    community_id bigint NOT NULL,
    history bigint DEFAULT 0 NOT NULL,
    seq bigint DEFAULT 0 NOT NULL,
    version bigint DEFAULT 0 NOT NULL
)
WITH (fillfactor='10');

CREATE TABLE commitlog.histories (
    community_id bigint NOT NULL,
    history bigint NOT NULL,
    last_seq bigint NOT NULL,
    ended_at timestamp with time zone DEFAULT now() NOT NULL
);

CREATE TABLE commitlog.purges (
    consumer text NOT NULL,
    id bigint NOT NULL,
    community_id bigint NOT NULL,
    pubkey bytea,
    until bigint NOT NULL,
    last_seq bigint NOT NULL,
    available_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT purges_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

ALTER TABLE commitlog.purges ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME commitlog.purges_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE ingest.admissions (
    community_id bigint NOT NULL,
    sponsor bytea NOT NULL,
    pubkey bytea NOT NULL,
    CONSTRAINT admissions_pubkey_check CHECK ((octet_length(pubkey) = 32)),
    CONSTRAINT admissions_sponsor_check CHECK ((octet_length(sponsor) = 32))
);

CREATE TABLE ingest.allowed_kinds (
    community_id bigint NOT NULL,
    kind integer NOT NULL,
    CONSTRAINT allowed_kinds_kind_check CHECK (((kind >= 0) AND (kind <= 65535)))
);

CREATE TABLE ingest.archived_identities (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    imported boolean DEFAULT false NOT NULL,
    replaced_by bytea,
    email_hash bytea,
    CONSTRAINT archived_identities_check CHECK (((octet_length(replaced_by) = 32) AND (replaced_by <> pubkey))),
    CONSTRAINT archived_identities_email_hash_check CHECK ((octet_length(email_hash) = 32)),
    CONSTRAINT archived_identities_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

ALTER TABLE ONLY ingest.archived_identities REPLICA IDENTITY FULL;

CREATE TABLE ingest.names (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    from_provider boolean NOT NULL,
    name text NOT NULL,
    skeleton bytea,
    since timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT names_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

CREATE VIEW ingest.applicable_names AS
 SELECT n.community_id,
    n.pubkey,
    n.from_provider,
    n.name,
    n.skeleton,
    n.since,
        CASE
            WHEN i.imported THEN i.replaced_by
            ELSE COALESCE(i.replaced_by, n.pubkey)
        END AS person
   FROM (ingest.names n
     LEFT JOIN LATERAL ( SELECT i_1.imported,
            i_1.replaced_by
           FROM ingest.archived_identities i_1
          WHERE ((i_1.community_id = n.community_id) AND (i_1.pubkey = n.pubkey))
         OFFSET 0) i ON (true))
  WHERE (n.from_provider = ((EXISTS ( SELECT
           FROM ingest.communities c
          WHERE ((c.id = n.community_id) AND c.provider_names)
         OFFSET 0)) AND (EXISTS ( SELECT
           FROM ingest.names p
          WHERE ((p.community_id = n.community_id) AND (p.pubkey = n.pubkey) AND p.from_provider)
         OFFSET 0))));

CREATE TABLE ingest.attachments (
    community_id bigint NOT NULL,
    sha256 bytea NOT NULL,
    event_id bytea NOT NULL,
    edited_id bytea,
    channel_id bigint,
    pubkey bytea NOT NULL,
    kind integer NOT NULL,
    created_at bigint NOT NULL,
    expires_at bigint
);

ALTER TABLE ONLY ingest.attachments REPLICA IDENTITY FULL;

CREATE TABLE ingest.backup_state (
    id integer NOT NULL,
    snapshot_at timestamp with time zone DEFAULT now() NOT NULL,
    unfinished boolean DEFAULT false NOT NULL,
    damaged_objects bigint DEFAULT 0 NOT NULL,
    failure text DEFAULT ''::text NOT NULL,
    CONSTRAINT backup_state_id_check CHECK ((id = 1))
);

CREATE TABLE ingest.blocked_networks (
    community_id bigint NOT NULL,
    network cidr NOT NULL,
    reason text DEFAULT ''::text NOT NULL,
    decided_by bytea NOT NULL,
    decided_at timestamp with time zone DEFAULT now() NOT NULL
);

CREATE TABLE ingest.channel_files (
    community_id bigint NOT NULL,
    sha256 bytea NOT NULL
);

CREATE TABLE ingest.channel_invites (
    community_id bigint NOT NULL,
    channel_id bigint NOT NULL,
    code_hash bytea NOT NULL,
    created_by bytea NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    made_by text,
    CONSTRAINT channel_invites_code_hash_check CHECK ((octet_length(code_hash) = 32)),
    CONSTRAINT channel_invites_created_by_check CHECK ((octet_length(created_by) = 32))
);

ALTER TABLE ONLY ingest.channel_invites REPLICA IDENTITY FULL;

ALTER TABLE ingest.channels ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME ingest.channels_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE ingest.chat_syncs (
    community_id bigint NOT NULL,
    parent_id bigint NOT NULL,
    before_id bigint NOT NULL
);

ALTER TABLE ingest.communities ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME ingest.communities_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE ingest.community_deletions (
    request_id text NOT NULL,
    community_id bigint NOT NULL,
    uuid uuid NOT NULL,
    owner bytea NOT NULL,
    hosts text[] NOT NULL,
    requested_at timestamp with time zone DEFAULT now() NOT NULL,
    lease_holder text DEFAULT ''::text NOT NULL,
    lease_until timestamp with time zone DEFAULT '-infinity'::timestamp with time zone NOT NULL,
    removed bigint DEFAULT 0 NOT NULL,
    finished_at timestamp with time zone,
    CONSTRAINT community_deletions_owner_check CHECK ((octet_length(owner) = 32)),
    CONSTRAINT community_deletions_request_id_check CHECK (((octet_length(request_id) >= 1) AND (octet_length(request_id) <= 128)))
);

CREATE TABLE ingest.community_hosts (
    host text NOT NULL,
    community_id bigint,
    is_primary boolean DEFAULT false NOT NULL,
    CONSTRAINT community_hosts_host_check CHECK (((host = lower(host)) AND (host <> ''::text)))
);

CREATE TABLE ingest.decided_reports (
    community_id bigint NOT NULL,
    target_id bytea NOT NULL,
    decided_by bytea NOT NULL,
    decided_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT decided_reports_target_id_check CHECK ((octet_length(target_id) = 32))
);

CREATE TABLE ingest.declaration_problems (
    host text NOT NULL,
    conflict text NOT NULL,
    since timestamp with time zone DEFAULT now() NOT NULL
);

CREATE TABLE ingest.invites (
    community_id bigint NOT NULL,
    code_hash bytea NOT NULL,
    role text NOT NULL,
    created_by bytea NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    max_uses integer,
    uses integer DEFAULT 0 NOT NULL,
    made_by text,
    channels bigint[],
    CONSTRAINT invites_check CHECK (((max_uses IS NULL) OR (uses <= max_uses))),
    CONSTRAINT invites_code_hash_check CHECK ((octet_length(code_hash) = 32)),
    CONSTRAINT invites_created_by_check CHECK ((octet_length(created_by) = 32)),
    CONSTRAINT invites_max_uses_check CHECK ((max_uses > 0)),
    CONSTRAINT invites_role_check CHECK ((role = ANY (ARRAY['owner'::text, 'admin'::text, 'member'::text, 'guest'::text])))
);

ALTER TABLE ONLY ingest.invites REPLICA IDENTITY FULL;

CREATE TABLE workflow.webhooks (
    id uuid NOT NULL,
    community_id bigint NOT NULL,
    channel_id bigint NOT NULL,
    name text NOT NULL,
    creator bytea NOT NULL,
    secret_hash bytea NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    last_event_time bigint DEFAULT 0 NOT NULL,
    last_delivery bytea,
    last_posted_at timestamp with time zone,
    made_by text
);

CREATE VIEW ingest.delegations AS
 SELECT credentials.community_id,
    credentials.issuer AS person,
    credentials.parent AS made_by,
    credentials.kind AS type,
    credentials.id,
    credentials.name,
    NULL::bigint AS channel_id
   FROM ingest.credentials
  WHERE (credentials.parent IS NOT NULL)
UNION ALL
 SELECT t.community_id,
    t.issuer AS person,
    t.id AS made_by,
    'agent'::text AS type,
    encode(agent.agent, 'hex'::text) AS id,
    COALESCE(( SELECT hosted_agents.name
           FROM ingest.hosted_agents
          WHERE ((hosted_agents.community_id = t.community_id) AND (hosted_agents.pubkey = agent.agent))), ''::text) AS name,
    NULL::bigint AS channel_id
   FROM ingest.credentials t,
    LATERAL unnest(t.agents) agent(agent)
  WHERE (NOT (EXISTS ( SELECT
           FROM ingest.revoked_agents
          WHERE ((revoked_agents.community_id = t.community_id) AND (revoked_agents.owner = t.issuer) AND (revoked_agents.pubkey = agent.agent))
         OFFSET 0)))
UNION ALL
 SELECT invites.community_id,
    invites.created_by AS person,
    invites.made_by,
    'invite'::text AS type,
    encode(SUBSTRING(invites.code_hash FROM 1 FOR 8), 'hex'::text) AS id,
    invites.role AS name,
    NULL::bigint AS channel_id
   FROM ingest.invites
  WHERE ((invites.made_by IS NOT NULL) AND (invites.expires_at > now()) AND COALESCE((invites.uses < invites.max_uses), true))
UNION ALL
 SELECT channel_invites.community_id,
    channel_invites.created_by AS person,
    channel_invites.made_by,
    'channel_invite'::text AS type,
    encode(SUBSTRING(sha256((int8send(channel_invites.channel_id) || channel_invites.code_hash)) FROM 1 FOR 8), 'hex'::text) AS id,
    ''::text AS name,
    channel_invites.channel_id
   FROM ingest.channel_invites
  WHERE ((channel_invites.made_by IS NOT NULL) AND (channel_invites.expires_at > now()))
UNION ALL
 SELECT d.community_id,
    d.owner AS person,
    d.made_by,
    'workflow'::text AS type,
    (d.id)::text AS id,
    d.name,
    d.channel_id
   FROM workflow.definitions d
  WHERE ((d.made_by IS NOT NULL) AND (EXISTS ( SELECT
           FROM ingest.events e
          WHERE ((e.community_id = d.community_id) AND (e.id = d.version))
         OFFSET 0)))
UNION ALL
 SELECT webhooks.community_id,
    webhooks.creator AS person,
    webhooks.made_by,
    'webhook'::text AS type,
    (webhooks.id)::text AS id,
    webhooks.name,
    webhooks.channel_id
   FROM workflow.webhooks
  WHERE (webhooks.made_by IS NOT NULL)
UNION ALL
 SELECT email_addresses.community_id,
    email_addresses.pubkey AS person,
    email_addresses.made_by,
    'email'::text AS type,
    'address'::text AS id,
    email_addresses.address AS name,
    NULL::bigint AS channel_id
   FROM workflow.email_addresses
  WHERE (email_addresses.made_by IS NOT NULL);

CREATE TABLE ingest.deleted_channels (
    community_id bigint NOT NULL,
    channel_id bigint NOT NULL,
    deleted_at timestamp with time zone DEFAULT now() NOT NULL,
    sweep_ord bigint DEFAULT '9223372036854775807'::bigint NOT NULL
);

CREATE TABLE ingest.device_logins (
    community_id bigint NOT NULL,
    user_code text NOT NULL,
    device_hash bytea NOT NULL,
    name text NOT NULL,
    network text NOT NULL,
    recipient bytea NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    approver bytea,
    parent text,
    sealed_key text DEFAULT ''::text NOT NULL
);

CREATE VIEW ingest.effective_bans AS
 SELECT b.community_id,
    b.pubkey,
    false AS lapsed
   FROM ingest.banned_pubkeys b
  WHERE ((b.expires_at IS NULL) OR (b.expires_at > now()))
UNION ALL
 SELECT a.community_id,
    a.pubkey,
    false AS lapsed
   FROM ingest.agents a
  WHERE (a.suspended OR (EXISTS ( SELECT
           FROM ingest.banned_pubkeys b
          WHERE ((b.community_id = a.community_id) AND (b.pubkey = a.owner) AND ((b.expires_at IS NULL) OR (b.expires_at > now())))
         OFFSET 0)))
UNION ALL
 SELECT l.community_id,
    l.pubkey,
    true AS lapsed
   FROM ingest.leases l
  WHERE (l.until <= now())
UNION ALL
 SELECT a.community_id,
    a.pubkey,
    true AS lapsed
   FROM ingest.agents a
  WHERE (EXISTS ( SELECT
           FROM ingest.leases l
          WHERE ((l.community_id = a.community_id) AND (l.pubkey = a.owner) AND (l.until <= now()))
         OFFSET 0))
UNION ALL
 SELECT i.community_id,
    i.pubkey,
    false AS lapsed
   FROM ingest.archived_identities i
  WHERE (i.imported OR (i.replaced_by IS NOT NULL));

CREATE VIEW ingest.effective_members AS
 SELECT m.community_id,
    m.pubkey
   FROM ingest.community_members m
UNION ALL
 SELECT a.community_id,
    a.pubkey
   FROM ingest.agents a
  WHERE (((a.until IS NULL) OR (a.until > now())) AND (EXISTS ( SELECT
           FROM ingest.communities c
          WHERE ((c.id = a.community_id) AND (c.agents = 'admit'::text))
         OFFSET 0)) AND (EXISTS ( SELECT
           FROM ingest.community_members m
          WHERE ((m.community_id = a.community_id) AND (m.pubkey = a.owner) AND (m.role <> 'guest'::text))
         OFFSET 0)));

CREATE TABLE ingest.timeouts (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    reason text DEFAULT ''::text NOT NULL,
    decided_by bytea NOT NULL,
    decided_at timestamp with time zone DEFAULT now() NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    CONSTRAINT timeouts_decided_by_check CHECK ((octet_length(decided_by) = 32)),
    CONSTRAINT timeouts_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

CREATE VIEW ingest.effective_timeouts AS
 SELECT t.community_id,
    t.pubkey,
    t.expires_at
   FROM ingest.timeouts t
  WHERE (t.expires_at > now())
UNION ALL
 SELECT a.community_id,
    a.pubkey,
    t.expires_at
   FROM (ingest.agents a
     CROSS JOIN LATERAL ( SELECT t_1.expires_at
           FROM ingest.timeouts t_1
          WHERE ((t_1.community_id = a.community_id) AND (t_1.pubkey = a.owner) AND (t_1.expires_at > now()))
         OFFSET 0) t);

CREATE TABLE ingest.erasures (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    ord bigint DEFAULT '-1'::integer NOT NULL,
    output_before timestamp with time zone,
    CONSTRAINT erasures_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

CREATE TABLE ingest.escrow_secrets (
    id bytea NOT NULL,
    state text NOT NULL,
    retired_at timestamp with time zone,
    CONSTRAINT escrow_secrets_state_check CHECK ((state = ANY (ARRAY['current'::text, 'retired'::text])))
);

CREATE VIEW ingest.event_json AS
 SELECT events.community_id,
    events.seq,
    events.id,
    events.pubkey,
    events.kind,
    events.created_at,
    events.channel_id,
    ingest.unpack(events.body) AS json
   FROM ingest.events;

CREATE TABLE ingest.event_usage (
    community_id bigint NOT NULL,
    seq bigint DEFAULT 0 NOT NULL,
    bytes bigint DEFAULT 0 NOT NULL,
    is_full boolean DEFAULT false NOT NULL
)
WITH (fillfactor='50');

CREATE TABLE ingest.group_syncs (
    community_id bigint NOT NULL,
    channel_id bigint NOT NULL,
    queued_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    pubkeys bytea[]
);

CREATE TABLE ingest.held_events (
    community_id bigint NOT NULL,
    seq bigint NOT NULL,
    committed_at timestamp with time zone NOT NULL,
    deleted_at timestamp with time zone DEFAULT now() NOT NULL,
    size integer NOT NULL,
    body bytea NOT NULL
);

CREATE TABLE ingest.hidden_members (
    community_id bigint NOT NULL,
    channel_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    role text NOT NULL,
    added_at timestamp with time zone NOT NULL,
    added_by bytea,
    from_group boolean NOT NULL
);

ALTER TABLE ONLY ingest.hidden_members REPLICA IDENTITY FULL;

CREATE TABLE ingest.huddle_peers (
    community_id bigint NOT NULL,
    huddle_id uuid NOT NULL,
    admission uuid NOT NULL,
    pubkey bytea NOT NULL,
    peer_index smallint NOT NULL,
    epoch smallint NOT NULL,
    joined_revision bigint NOT NULL,
    left_revision bigint,
    expires_at timestamp with time zone NOT NULL,
    CONSTRAINT huddle_peers_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

CREATE TABLE ingest.identity_providers (
    community_id bigint NOT NULL,
    issuer text NOT NULL,
    client_id text NOT NULL,
    client_secret bytea NOT NULL,
    scopes text[] DEFAULT '{}'::text[] NOT NULL,
    prompt_consent boolean DEFAULT false NOT NULL,
    groups_claim text DEFAULT 'groups'::text NOT NULL,
    external_id_claim text DEFAULT 'sub'::text NOT NULL,
    member_groups text[] DEFAULT '{}'::text[] NOT NULL,
    admin_groups text[] DEFAULT '{}'::text[] NOT NULL,
    guest_groups text[] DEFAULT '{}'::text[] NOT NULL,
    required boolean DEFAULT false NOT NULL,
    escrow boolean DEFAULT true NOT NULL,
    exempt_key bytea NOT NULL,
    domains text[] DEFAULT '{}'::text[] NOT NULL,
    groups_set_by bytea,
    test_answer bytea,
    owner_groups text[] DEFAULT '{}'::text[] NOT NULL,
    owner_emails text[] DEFAULT '{}'::text[] NOT NULL,
    auth_time_problem text DEFAULT ''::text NOT NULL,
    CONSTRAINT identity_providers_exempt_key_check CHECK ((octet_length(exempt_key) = 32))
);

CREATE TABLE ingest.imported_records (
    community_id bigint NOT NULL,
    source text NOT NULL COLLATE pg_catalog."C",
    type smallint NOT NULL,
    channel text NOT NULL COLLATE pg_catalog."C",
    id text NOT NULL COLLATE pg_catalog."C",
    digest bytea NOT NULL,
    local boolean DEFAULT false NOT NULL,
    CONSTRAINT imported_records_source_check CHECK (((octet_length(source) >= 1) AND (octet_length(source) <= 128)))
);

CREATE TABLE ingest.key_notices (
    community_id bigint NOT NULL,
    channel_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    replacement bytea NOT NULL,
    actor bytea NOT NULL,
    imported boolean NOT NULL,
    takeover boolean DEFAULT false NOT NULL,
    CONSTRAINT key_notices_actor_check CHECK ((octet_length(actor) = 32)),
    CONSTRAINT key_notices_pubkey_check CHECK ((octet_length(pubkey) = 32)),
    CONSTRAINT key_notices_replacement_check CHECK ((octet_length(replacement) = 32))
);

CREATE TABLE ingest.operator_keys (
    id bytea NOT NULL,
    state text NOT NULL,
    retired_at timestamp with time zone,
    CONSTRAINT operator_keys_state_check CHECK ((state = ANY (ARRAY['current'::text, 'retired'::text])))
);

CREATE TABLE ingest.relay_keys (
    pubkey bytea NOT NULL,
    state text NOT NULL,
    active_until timestamp with time zone,
    retired_at timestamp with time zone,
    CONSTRAINT relay_keys_pubkey_check CHECK ((octet_length(pubkey) = 32)),
    CONSTRAINT relay_keys_state_check CHECK ((state = ANY (ARRAY['current'::text, 'retired'::text, 'stray'::text])))
);

CREATE VIEW ingest.key_rotations AS
 SELECT 'relay key'::text AS name,
    relay_keys.retired_at
   FROM ingest.relay_keys
UNION ALL
 SELECT 'escrow secret'::text AS name,
    escrow_secrets.retired_at
   FROM ingest.escrow_secrets
UNION ALL
 SELECT 'operator key'::text AS name,
    operator_keys.retired_at
   FROM ingest.operator_keys
UNION ALL
 SELECT 'audit key'::text AS name,
    signing_keys.retired_at
   FROM audit.signing_keys;

CREATE TABLE ingest.message_requests (
    community_id bigint NOT NULL,
    key bytea NOT NULL,
    event_id bytea NOT NULL,
    expires_at timestamp with time zone NOT NULL
);

CREATE TABLE ingest.moderation_actions (
    community_id bigint NOT NULL,
    id bigint NOT NULL,
    action text NOT NULL,
    actor bytea NOT NULL,
    command_id bytea,
    pubkey bytea,
    event_id bytea,
    report_id bytea,
    subject text DEFAULT ''::text NOT NULL,
    reason text DEFAULT ''::text NOT NULL,
    expires_at timestamp with time zone,
    decided_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT moderation_actions_actor_check CHECK ((octet_length(actor) = 32)),
    CONSTRAINT moderation_actions_command_id_check CHECK ((octet_length(command_id) = 32)),
    CONSTRAINT moderation_actions_event_id_check CHECK ((octet_length(event_id) = 32)),
    CONSTRAINT moderation_actions_pubkey_check CHECK ((octet_length(pubkey) = 32)),
    CONSTRAINT moderation_actions_report_id_check CHECK ((octet_length(report_id) = 32))
);

ALTER TABLE ingest.moderation_actions ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME ingest.moderation_actions_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE ingest.prompt_cursors (
    community_id bigint NOT NULL,
    seq bigint NOT NULL
);

CREATE TABLE ingest.reactions (
    community_id bigint NOT NULL,
    target_id bytea NOT NULL,
    pubkey bytea NOT NULL,
    emoji bytea NOT NULL,
    id bytea NOT NULL
);

CREATE TABLE ingest.reminders (
    community_id bigint NOT NULL,
    due_at bigint NOT NULL,
    id bytea NOT NULL,
    CONSTRAINT reminders_id_check CHECK ((octet_length(id) = 32))
);

CREATE TABLE ingest.reported (
    community_id bigint NOT NULL,
    target bytea NOT NULL,
    is_file boolean NOT NULL
);

CREATE VIEW ingest.shown_names AS
 SELECT n.community_id,
    n.pubkey,
    n.name,
    n.from_provider,
    COALESCE((n.person <> ( SELECT first.person
           FROM ingest.applicable_names first
          WHERE ((first.community_id = n.community_id) AND (first.skeleton = n.skeleton) AND (first.person IS NOT NULL))
          ORDER BY first.from_provider DESC, first.since
         LIMIT 1)), false) AS borrowed
   FROM ingest.applicable_names n
  WHERE (n.name <> ''::text);

CREATE TABLE ingest.transfer_approvals (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    approver bytea NOT NULL,
    successor bytea NOT NULL,
    mode text NOT NULL,
    recovery_code text NOT NULL,
    approved_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT transfer_approvals_approver_check CHECK ((octet_length(approver) = 32)),
    CONSTRAINT transfer_approvals_pubkey_check CHECK ((octet_length(pubkey) = 32)),
    CONSTRAINT transfer_approvals_successor_check CHECK ((octet_length(successor) = 32))
);

CREATE TABLE ingest.turn_approvals (
    community_id bigint NOT NULL,
    ref bytea NOT NULL,
    agent bytea NOT NULL,
    prompt bytea NOT NULL,
    turn text NOT NULL,
    id bytea NOT NULL,
    event bytea,
    detached boolean DEFAULT false NOT NULL,
    decision text DEFAULT 'pending'::text NOT NULL,
    status text DEFAULT 'pending'::text NOT NULL,
    result text DEFAULT ''::text NOT NULL,
    recipients text[] DEFAULT '{}'::text[] NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    destination bigint DEFAULT 0 NOT NULL,
    destination_private boolean DEFAULT false NOT NULL,
    repository text DEFAULT ''::text NOT NULL
);

ALTER TABLE ONLY ingest.turn_approvals REPLICA IDENTITY FULL;

CREATE VIEW ingest.usable_credentials AS
 SELECT t.community_id,
    t.id
   FROM ingest.credentials t
  WHERE ((t.expires_at > now()) AND (t.signed_in OR (t.kind <> 'session'::text)) AND ((t.channel_ids = '{}'::bigint[]) OR (EXISTS ( SELECT
           FROM ingest.channels ch
          WHERE ((ch.community_id = t.community_id) AND (ch.id = ANY (t.channel_ids)))))) AND ((t.kind <> 'turn'::text) OR ('open'::text = ( SELECT turns.state
           FROM ingest.turns
          WHERE ((turns.community_id = t.community_id) AND (turns.id = t.id))))));

CREATE TABLE ingest.used_auth_events (
    community_id bigint NOT NULL,
    event_id bytea NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    request_id text,
    CONSTRAINT used_auth_events_event_id_check CHECK ((octet_length(event_id) = 32))
);

CREATE TABLE ingest.used_operator_auth_events (
    event_id bytea NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    request_id text,
    CONSTRAINT used_operator_auth_events_event_id_check CHECK ((octet_length(event_id) = 32))
);

CREATE TABLE ingest.verified_emails (
    community_id bigint NOT NULL,
    email_hash bytea NOT NULL,
    pubkey bytea NOT NULL,
    CONSTRAINT verified_emails_email_hash_check CHECK ((octet_length(email_hash) = 32)),
    CONSTRAINT verified_emails_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

CREATE TABLE media.blobs (
    community_id bigint NOT NULL,
    sha256 bytea NOT NULL,
    object_key text NOT NULL,
    size bigint NOT NULL,
    quota_bytes bigint NOT NULL,
    type text NOT NULL,
    ext text NOT NULL,
    width integer DEFAULT 0 NOT NULL,
    height integer DEFAULT 0 NOT NULL,
    duration double precision DEFAULT 0 NOT NULL,
    blurhash text DEFAULT ''::text NOT NULL,
    CONSTRAINT blobs_sha256_check CHECK ((octet_length(sha256) = 32))
);

CREATE TABLE media.uploads (
    community_id bigint NOT NULL,
    sha256 bytea NOT NULL,
    pubkey bytea NOT NULL,
    quota_bytes bigint NOT NULL,
    signed_at bigint NOT NULL,
    uploaded_at timestamp with time zone DEFAULT now() NOT NULL,
    credential text,
    repeated_at timestamp with time zone,
    CONSTRAINT uploads_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

ALTER TABLE ONLY media.uploads REPLICA IDENTITY FULL;

CREATE VIEW media.blob_ages AS
 SELECT b.community_id,
    b.sha256,
    b.size,
    ( SELECT max(GREATEST(u.signed_at, (EXTRACT(epoch FROM u.uploaded_at))::bigint)) AS max
           FROM media.uploads u
          WHERE ((u.community_id = b.community_id) AND (u.sha256 = b.sha256))) AS signed_at
   FROM media.blobs b;

CREATE TABLE media.blocked (
    community_id bigint NOT NULL,
    sha256 bytea NOT NULL,
    blocked_at timestamp with time zone DEFAULT now() NOT NULL,
    blocked_by bytea,
    CONSTRAINT blocked_sha256_check CHECK ((octet_length(sha256) = 32))
);

CREATE TABLE media.communities (
    id bigint NOT NULL,
    downloads text DEFAULT 'auto'::text NOT NULL,
    attachments text DEFAULT 'local'::text NOT NULL,
    blobs bigint DEFAULT 0 NOT NULL,
    bytes bigint DEFAULT 0 NOT NULL,
    CONSTRAINT communities_attachments_check CHECK ((attachments = ANY (ARRAY['local'::text, 'any'::text]))),
    CONSTRAINT communities_downloads_check CHECK ((downloads = ANY (ARRAY['auto'::text, 'members'::text, 'public'::text])))
);

CREATE TABLE media.garbage (
    object_key text NOT NULL,
    due_at timestamp with time zone NOT NULL,
    collecting boolean DEFAULT false NOT NULL,
    history bigint
);

CREATE VIEW media.hidden_blobs AS
 SELECT k.community_id,
    k.sha256,
    k.blocked_at,
    k.blocked_by
   FROM media.blocked k
  WHERE (EXISTS ( SELECT
           FROM media.blobs b
          WHERE ((b.community_id = k.community_id) AND (b.sha256 = k.sha256))
         OFFSET 0));

CREATE TABLE media.key_usage (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    blobs bigint NOT NULL,
    bytes bigint NOT NULL
);

CREATE VIEW media.live_uploads AS
 SELECT u.community_id,
    u.sha256,
    u.pubkey,
    u.quota_bytes,
    u.signed_at,
    u.uploaded_at,
    u.credential
   FROM media.uploads u
  WHERE ((NOT (EXISTS ( SELECT
           FROM ingest.vanished v
          WHERE ((v.community_id = u.community_id) AND (v.pubkey = u.pubkey) AND (v.until >= u.signed_at))
         OFFSET 0))) AND (NOT (EXISTS ( SELECT
           FROM media.blocked b
          WHERE ((b.community_id = u.community_id) AND (b.sha256 = u.sha256))
         OFFSET 0))));

CREATE VIEW media.live_blobs AS
 SELECT b.community_id,
    b.sha256,
    b.object_key,
    b.size,
    b.quota_bytes,
    b.type,
    b.ext,
    b.width,
    b.height,
    b.duration,
    b.blurhash
   FROM media.blobs b
  WHERE (EXISTS ( SELECT
           FROM media.live_uploads u
          WHERE ((u.community_id = b.community_id) AND (u.sha256 = b.sha256))
         OFFSET 0));

CREATE TABLE media.object_store (
    id integer NOT NULL,
    marker text NOT NULL,
    location text NOT NULL,
    CONSTRAINT object_store_id_check CHECK ((id = 1))
);

CREATE TABLE media.packs (
    community_id bigint NOT NULL,
    repository text NOT NULL COLLATE pg_catalog."C",
    object_key text NOT NULL,
    size bigint NOT NULL,
    sha256 bytea NOT NULL,
    pack_size bigint NOT NULL
);

CREATE TABLE media.repositories (
    community_id bigint NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    owner bytea NOT NULL,
    channel_id bigint NOT NULL,
    announcement bytea NOT NULL,
    rules jsonb NOT NULL,
    head text DEFAULT 'refs/heads/main'::text NOT NULL,
    refs jsonb DEFAULT '{}'::jsonb NOT NULL,
    pusher bytea NOT NULL,
    state_key bytea,
    repack_at timestamp with time zone,
    orphaned_at timestamp with time zone,
    former_owners bytea[] DEFAULT '{}'::bytea[] NOT NULL,
    repack_attempts integer DEFAULT 0 NOT NULL,
    default_branch text DEFAULT ''::text NOT NULL,
    pending_notices jsonb DEFAULT '[]'::jsonb NOT NULL,
    orphaned_by bytea,
    rewritten_at timestamp with time zone,
    CONSTRAINT repositories_owner_check CHECK ((octet_length(owner) = 32))
);

CREATE VIEW media.repository_members AS
 SELECT r.community_id,
    r.name,
    m.pubkey,
    ch.h,
    (ch.archived_at IS NOT NULL) AS archived,
        CASE
            WHEN (m.role = 'guest'::text) THEN m.role
            WHEN (( SELECT g.role
               FROM ingest.community_members g
              WHERE ((g.community_id = r.community_id) AND (g.pubkey = m.pubkey))) = 'guest'::text) THEN 'member'::text
            WHEN ((m.pubkey = r.owner) OR (m.pubkey = ( SELECT a.owner
               FROM ingest.agents a
              WHERE ((a.community_id = r.community_id) AND (a.pubkey = r.owner) AND (NOT a.provisional))))) THEN 'owner'::text
            ELSE m.role
        END AS role
   FROM ((media.repositories r
     CROSS JOIN LATERAL ( SELECT ch_1.id,
            ch_1.h,
            ch_1.archived_at
           FROM ingest.channels ch_1
          WHERE ((ch_1.community_id = r.community_id) AND (ch_1.id = r.channel_id))
         OFFSET 0) ch)
     JOIN ingest.channel_members m ON (((m.community_id = r.community_id) AND (m.channel_id = ch.id))))
  WHERE (r.orphaned_at IS NULL);

CREATE TABLE media.store_claims (
    name text NOT NULL
);

CREATE VIEW media.turn_repositories AS
 SELECT t.community_id,
    t.id AS turn,
    r.name,
    r.owner,
    r.head,
    r.channel_id,
    ch.h AS channel,
    t.branch,
    (r.refs ? ('refs/heads/'::text || t.branch)) AS has_branch,
    t.asker,
    COALESCE(asker.role, ''::text) AS asker_role,
    own.id AS thread_channel_id,
    own.h AS thread_channel,
        CASE
            WHEN ((own.type <> 'dm'::text) OR (t.thread <> t.prompt)) THEN t.thread
            ELSE NULL::bytea
        END AS thread,
    ((r.channel_id = t.channel_id) OR (EXISTS ( SELECT
           FROM ingest.turn_approvals a
          WHERE ((a.community_id = t.community_id) AND (a.agent = t.agent) AND (a.prompt = t.prompt) AND (a.turn = t.id) AND (a.repository = r.name) AND (a.destination = r.channel_id) AND (a.status = 'granted'::text))
         OFFSET 0))) AS approved
   FROM (((((ingest.turns t
     CROSS JOIN LATERAL ( SELECT unnest(c.channel_ids) AS id
           FROM ingest.credentials c
          WHERE ((c.community_id = t.community_id) AND (c.id = t.id) AND (c.expires_at > now()) AND ('repos:read'::text = ANY (c.scopes)))) readable)
     CROSS JOIN LATERAL ( SELECT r_1.name,
            r_1.owner,
            r_1.head,
            r_1.channel_id,
            r_1.refs
           FROM media.repositories r_1
          WHERE ((r_1.channel_id = readable.id) AND (r_1.community_id = t.community_id) AND (r_1.orphaned_at IS NULL))
         OFFSET 0) r)
     CROSS JOIN LATERAL ( SELECT channels.h,
            channels.visibility
           FROM ingest.channels
          WHERE ((channels.community_id = t.community_id) AND (channels.id = r.channel_id))
         OFFSET 0) ch)
     CROSS JOIN LATERAL ( SELECT channels.id,
            channels.h,
            channels.type
           FROM ingest.channels
          WHERE ((channels.community_id = t.community_id) AND (channels.id = t.channel_id))
         OFFSET 0) own)
     LEFT JOIN LATERAL ( SELECT m.role
           FROM media.repository_members m
          WHERE ((m.community_id = t.community_id) AND (m.name = r.name) AND (m.pubkey = t.asker))
         OFFSET 0) asker ON (true))
  WHERE (media.readers_may_clone(t.community_id, r.channel_id, t.channel_id) AND ((ch.visibility = 'open'::text) OR (asker.role IS NOT NULL)) AND ((t.repositories IS NULL) OR (array_position(t.repositories, r.name) IS NOT NULL)));

CREATE TABLE media.waiting_objects (
    object_key text NOT NULL,
    community_id bigint NOT NULL,
    pubkey bytea,
    quota_bytes bigint NOT NULL,
    due_at timestamp with time zone NOT NULL,
    first_due_at timestamp with time zone
);

CREATE TABLE media.waiting_usage (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    bytes bigint NOT NULL
);

CREATE TABLE public.apiary_clock (
    id integer NOT NULL,
    confirmed_at timestamp with time zone NOT NULL,
    agreed_at timestamp with time zone NOT NULL,
    CONSTRAINT apiary_clock_id_check CHECK ((id = 1))
);

CREATE TABLE public.apiary_clock_errors (
    hours_behind integer NOT NULL,
    first_shown timestamp with time zone NOT NULL,
    last_shown timestamp with time zone NOT NULL
);

CREATE TABLE public.apiary_definitions (
    hash text NOT NULL
);

ALTER TABLE public.apiary_migrations ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.apiary_migrations_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.apiary_retired_service_keys (
    id bytea NOT NULL
);

CREATE TABLE search.deletions (
    "position" bigint NOT NULL,
    community_id bigint NOT NULL,
    ord bigint NOT NULL,
    seq bigint NOT NULL,
    id bytea NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0', autovacuum_vacuum_threshold='5000');

ALTER TABLE search.deletions ALTER COLUMN "position" ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME search.deletions_position_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE search.documents (
    community_id bigint NOT NULL,
    ord bigint NOT NULL,
    seq bigint NOT NULL,
    channel_id bigint,
    kind integer NOT NULL,
    author integer NOT NULL,
    edit_id bytea,
    words text NOT NULL COLLATE pg_catalog."C"
);
ALTER TABLE ONLY search.documents ALTER COLUMN words SET STATISTICS 0;

CREATE TABLE search.names (
    community_id bigint NOT NULL,
    term text NOT NULL COLLATE pg_catalog."C",
    seq bigint NOT NULL,
    pubkey bytea NOT NULL,
    whole boolean NOT NULL,
    previous text NOT NULL COLLATE pg_catalog."C"
);

CREATE TABLE search.rebuilds (
    community_id bigint NOT NULL,
    ord bigint DEFAULT '9223372036854775807'::bigint NOT NULL,
    scanned bigint DEFAULT 0 NOT NULL
);

CREATE TABLE workflow.approvals (
    ref bytea NOT NULL,
    token uuid NOT NULL,
    run_id uuid NOT NULL,
    step_id text NOT NULL,
    step_index integer NOT NULL,
    approver text NOT NULL,
    status text DEFAULT 'pending'::text NOT NULL,
    decided_by bytea,
    note text DEFAULT ''::text NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    excluded bytea[] DEFAULT '{}'::bytea[] NOT NULL
);

CREATE VIEW workflow.author_names AS
 SELECT e.community_id,
    e.seq,
    n.name,
    n.borrowed
   FROM (ingest.events e
     CROSS JOIN LATERAL ( SELECT n_1.name,
            n_1.borrowed
           FROM ingest.shown_names n_1
          WHERE ((n_1.community_id = e.community_id) AND (n_1.pubkey = e.pubkey))
         OFFSET 0) n);

CREATE VIEW workflow.barred_keys AS
 SELECT effective_bans.community_id,
    effective_bans.pubkey
   FROM ingest.effective_bans
  WHERE (NOT effective_bans.lapsed);

CREATE VIEW workflow.channel_members AS
 SELECT m.community_id,
    m.channel_id,
    m.pubkey,
    m.role,
    m.added_at,
    ( SELECT e.body
           FROM workflow.live_events e
          WHERE ((e.community_id = m.community_id) AND (e.id = ( SELECT a.id
                   FROM ingest.addresses a
                  WHERE ((a.community_id = m.community_id) AND (a.kind = 0) AND (a.pubkey = m.pubkey) AND (a.d = '\x'::bytea)))))) AS profile
   FROM ingest.channel_members m;

CREATE VIEW workflow.channel_moderators AS
 SELECT ch.community_id,
    ch.id AS channel_id,
    m.pubkey
   FROM (ingest.channels ch
     JOIN ingest.community_members m ON (((m.community_id = ch.community_id) AND (m.role = ANY (ARRAY['owner'::text, 'admin'::text])))))
  WHERE (ch.type <> 'dm'::text);

CREATE VIEW workflow.communities AS
 SELECT communities.id,
    communities.outgoing_webhooks,
    communities.hide_notification_text,
    communities.provider_email
   FROM ingest.communities;

CREATE TABLE workflow.digest_items (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    message bytea NOT NULL,
    reasons integer NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL
);

CREATE TABLE workflow.email_codes (
    community_id bigint NOT NULL,
    id uuid NOT NULL,
    requester bytea NOT NULL,
    mailbox bytea NOT NULL,
    is_member boolean NOT NULL,
    pubkey bytea,
    address text,
    code text,
    attempts integer DEFAULT 0 NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL
);

CREATE VIEW workflow.erased_definitions AS
 SELECT d.key
   FROM workflow.definitions d
  WHERE ((NOT (EXISTS ( SELECT
           FROM ingest.events e
          WHERE ((e.community_id = d.community_id) AND (e.id = d.version))
         OFFSET 0))) OR (NOT (EXISTS ( SELECT
           FROM ingest.channels c
          WHERE ((c.community_id = d.community_id) AND (c.id = d.channel_id))
         OFFSET 0))));

CREATE VIEW workflow.exported_subscribers AS
 SELECT s.community_id,
    s.pubkey,
    s.preferences,
    ( SELECT a.address
           FROM workflow.email_addresses a
          WHERE ((a.pubkey = s.pubkey) AND (a.community_id = s.community_id))) AS email,
    ARRAY( SELECT d.name
           FROM workflow.devices d
          WHERE ((d.pubkey = s.pubkey) AND (d.community_id = s.community_id))) AS devices
   FROM workflow.subscribers s;

CREATE VIEW workflow.group_members AS
 SELECT group_members.community_id,
    group_members.handle,
    group_members.pubkey,
    group_members.added_at
   FROM ingest.group_members;

CREATE TABLE workflow.webhook_threads (
    webhook uuid NOT NULL,
    key bytea NOT NULL,
    root bytea NOT NULL,
    resolved boolean NOT NULL,
    expires_at timestamp with time zone NOT NULL
);

CREATE VIEW workflow.live_webhook_threads AS
 SELECT t.webhook,
    t.key,
    t.root,
    t.resolved
   FROM (workflow.webhook_threads t
     JOIN workflow.webhooks w ON ((w.id = t.webhook)))
  WHERE ((t.expires_at > now()) AND (EXISTS ( SELECT
           FROM workflow.live_events e
          WHERE ((e.community_id = w.community_id) AND (e.id = t.root))
         OFFSET 0)));

CREATE VIEW workflow.names AS
 SELECT n.community_id,
    n.pubkey,
    n.name,
    n.borrowed
   FROM ingest.shown_names n;

CREATE TABLE workflow.notification_settings (
    community_id bigint NOT NULL,
    public_key text NOT NULL,
    private_key text NOT NULL,
    hide_text boolean DEFAULT false NOT NULL
);

CREATE VIEW workflow.overdue_leases AS
 SELECT leases.community_id,
    leases.pubkey
   FROM ingest.leases
  WHERE ((leases.until >= (now() - '7 days'::interval)) AND (leases.until <= now()));

CREATE VIEW workflow.provider_addresses AS
 SELECT people.community_id,
    people.pubkey,
    people.verified_email AS address
   FROM ingest.people
  WHERE (people.verified_email <> ''::text);

CREATE VIEW workflow.quotas AS
 SELECT communities.id AS community_id,
    communities.quotas AS overrides
   FROM ingest.communities;

CREATE VIEW workflow.replies AS
 SELECT replies.community_id,
    replies.id,
    replies.root_id,
    replies.parent_id
   FROM ingest.replies;

CREATE TABLE workflow.river_job (
    id bigint NOT NULL,
    state workflow.river_job_state DEFAULT 'available'::workflow.river_job_state NOT NULL,
    attempt smallint DEFAULT 0 NOT NULL,
    max_attempts smallint DEFAULT 25 NOT NULL,
    attempted_at timestamp with time zone,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    finalized_at timestamp with time zone,
    scheduled_at timestamp with time zone DEFAULT now() NOT NULL,
    priority smallint DEFAULT 1 NOT NULL,
    args jsonb NOT NULL,
    attempted_by text[],
    errors jsonb[],
    kind text NOT NULL,
    metadata jsonb DEFAULT '{}'::jsonb NOT NULL,
    queue text DEFAULT 'default'::text NOT NULL,
    tags character varying(255)[] DEFAULT '{}'::character varying[] NOT NULL,
    unique_key bytea,
    unique_states bit(8),
    CONSTRAINT finalized_or_finalized_at_null CHECK ((((finalized_at IS NULL) AND (state <> ALL (ARRAY['cancelled'::workflow.river_job_state, 'completed'::workflow.river_job_state, 'discarded'::workflow.river_job_state]))) OR ((finalized_at IS NOT NULL) AND (state = ANY (ARRAY['cancelled'::workflow.river_job_state, 'completed'::workflow.river_job_state, 'discarded'::workflow.river_job_state]))))),
    CONSTRAINT kind_length CHECK (((char_length(kind) > 0) AND (char_length(kind) < 128))),
    CONSTRAINT max_attempts_is_positive CHECK ((max_attempts > 0)),
    CONSTRAINT priority_in_range CHECK (((priority >= 1) AND (priority <= 4))),
    CONSTRAINT queue_length CHECK (((char_length(queue) > 0) AND (char_length(queue) < 128)))
);

CREATE SEQUENCE workflow.river_job_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

ALTER SEQUENCE workflow.river_job_id_seq OWNED BY workflow.river_job.id;

CREATE UNLOGGED TABLE workflow.river_leader (
    elected_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    leader_id text NOT NULL,
    name text DEFAULT 'default'::text NOT NULL,
    CONSTRAINT leader_id_length CHECK (((char_length(leader_id) > 0) AND (char_length(leader_id) < 128))),
    CONSTRAINT name_length CHECK ((name = 'default'::text))
);

CREATE TABLE workflow.river_migration (
    line text NOT NULL,
    version bigint NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT line_length CHECK (((char_length(line) > 0) AND (char_length(line) < 128))),
    CONSTRAINT version_gte_1 CHECK ((version >= 1))
);

CREATE TABLE workflow.river_notification (
    id bigint NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    payload text NOT NULL,
    topic text NOT NULL,
    CONSTRAINT topic_length CHECK (((length(topic) > 0) AND (length(topic) < 128)))
);

CREATE SEQUENCE workflow.river_notification_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

ALTER SEQUENCE workflow.river_notification_id_seq OWNED BY workflow.river_notification.id;

CREATE TABLE workflow.river_queue (
    name text NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    metadata jsonb DEFAULT '{}'::jsonb NOT NULL,
    paused_at timestamp with time zone,
    updated_at timestamp with time zone DEFAULT CURRENT_TIMESTAMP NOT NULL
);

CREATE TABLE workflow.secrets (
    definition uuid NOT NULL,
    name text NOT NULL,
    origin text NOT NULL,
    value bytea NOT NULL,
    updated_at timestamp with time zone DEFAULT now() NOT NULL,
    made_by text
);

CREATE VIEW workflow.sessions AS
 SELECT credentials.community_id,
    credentials.id
   FROM ingest.credentials
  WHERE (credentials.signed_in AND (credentials.expires_at > now()));

CREATE TABLE workflow.skips (
    definition uuid NOT NULL,
    reason text NOT NULL,
    count bigint DEFAULT 1 NOT NULL,
    message bytea NOT NULL,
    message_id text NOT NULL,
    last_at timestamp with time zone DEFAULT now() NOT NULL
);

CREATE TABLE workflow.webhook_deliveries (
    webhook uuid NOT NULL,
    key bytea NOT NULL,
    nonce uuid NOT NULL,
    event_time bigint NOT NULL,
    posted boolean DEFAULT false NOT NULL,
    expires_at timestamp with time zone NOT NULL
);

ALTER TABLE ONLY workflow.river_job ALTER COLUMN id SET DEFAULT nextval('workflow.river_job_id_seq'::regclass);

ALTER TABLE ONLY workflow.river_notification ALTER COLUMN id SET DEFAULT nextval('workflow.river_notification_id_seq'::regclass);

INSERT INTO commitlog.consumers VALUES ('search', true, false, true);
INSERT INTO commitlog.consumers VALUES ('audit', true, true, false);
INSERT INTO commitlog.consumers VALUES ('media', false, false, false);
INSERT INTO commitlog.consumers VALUES ('workflow', true, false, false);

INSERT INTO ingest.backup_state VALUES (1, '2027-01-05 03:04:44.68148+00', false, 0, '');

INSERT INTO public.apiary_definitions VALUES ('637a5db2b2ebf61ac888ed916d8fe63d');
INSERT INTO public.apiary_definitions VALUES ('caa8377c29602288d4a9f1382feb64c6');
INSERT INTO public.apiary_definitions VALUES ('e3b1fc4acf2e9a0b1bdc1bd405c3405b');
INSERT INTO public.apiary_definitions VALUES ('f7044b460791ef065eac4006a24ca3b6');
INSERT INTO public.apiary_definitions VALUES ('afcbbddbb26c8763f4c695bdda6e958e');
INSERT INTO public.apiary_definitions VALUES ('bcfdf7e3629ea9d692180ae9b7003bc2');
INSERT INTO public.apiary_definitions VALUES ('cca46d8870fab33fdb97f162224fcb61');
INSERT INTO public.apiary_definitions VALUES ('fee270959ee01174f3ae3b46f12ed958');
INSERT INTO public.apiary_definitions VALUES ('55d77a8d3eccee9996329d2057c5aa09');
INSERT INTO public.apiary_definitions VALUES ('cef1f14ef3488ea443e47eebaeba28ff');
INSERT INTO public.apiary_definitions VALUES ('d68ff0b04e877d3944b75f902022e6f4');
INSERT INTO public.apiary_definitions VALUES ('7e702b334520abbfea3b10f64e15e622');
INSERT INTO public.apiary_definitions VALUES ('22e41f4e843c17fbe4d99a79b110781d');
INSERT INTO public.apiary_definitions VALUES ('1fe4618b0dc064d0c931149e6e720c6a');
INSERT INTO public.apiary_definitions VALUES ('5bc30938b7c86669b2566e2f69ecf36c');
INSERT INTO public.apiary_definitions VALUES ('88ef3d781584aced547f7b750c478b88');
INSERT INTO public.apiary_definitions VALUES ('aea92ac93b31aceeda82b54c30b8ef2c');
INSERT INTO public.apiary_definitions VALUES ('134f76347b70543e746b315803fd9bd3');
INSERT INTO public.apiary_definitions VALUES ('f80c325b58bceeed9d9b5080c49242c5');
INSERT INTO public.apiary_definitions VALUES ('ea245277c4a26f5920d6d2225f6fc4f0');
INSERT INTO public.apiary_definitions VALUES ('0354f502eb807178387cf0c8c319399e');
INSERT INTO public.apiary_definitions VALUES ('f51fb91ee05f0319613ec47746f120e6');
INSERT INTO public.apiary_definitions VALUES ('584e45b61e875165b710f1e89f7cc945');
INSERT INTO public.apiary_definitions VALUES ('42efa2e75b7bc6ce83aed0afcef7a80b');
INSERT INTO public.apiary_definitions VALUES ('8b83bfc0c7a0bd048aef6b8bf357e1c0');
INSERT INTO public.apiary_definitions VALUES ('b3390da0a6a64f986147eaf5fea35d2e');
INSERT INTO public.apiary_definitions VALUES ('bcf9d90f4d9f5df26a01a4180b5c7adb');
INSERT INTO public.apiary_definitions VALUES ('5df7ce4891808410c17c148538387bd8');
INSERT INTO public.apiary_definitions VALUES ('d66e0c696be9178b7feec73d2d184091');
INSERT INTO public.apiary_definitions VALUES ('ee412fa5b5f0548b6a9a077c229146b8');
INSERT INTO public.apiary_definitions VALUES ('991378a8c6c46f64183d5eab2c47a8b4');
INSERT INTO public.apiary_definitions VALUES ('da5958a3edf3a426eae26bc2afa8b2be');
INSERT INTO public.apiary_definitions VALUES ('a50e7c2f1181e85daae3847e097ef596');
INSERT INTO public.apiary_definitions VALUES ('265ca6e199c551a1a87acf18fcb82fdf');
INSERT INTO public.apiary_definitions VALUES ('35aff4a68fc9bfb8d07f664351dc460f');
INSERT INTO public.apiary_definitions VALUES ('5a0b05059ec670778f4db43600be2dc1');
INSERT INTO public.apiary_definitions VALUES ('dc6a55d5667e6cf997232da94f310291');
INSERT INTO public.apiary_definitions VALUES ('961f3501af7abf1aa832f7a5cd93c388');
INSERT INTO public.apiary_definitions VALUES ('650177af98d6cfd9a649433ab86160e9');
INSERT INTO public.apiary_definitions VALUES ('36524311e164c5459de60b634105df7c');
INSERT INTO public.apiary_definitions VALUES ('ace0242e83032e0224ab97a7faed05a9');
INSERT INTO public.apiary_definitions VALUES ('5f809e9aa4b9c5284bac2f92c59c9813');
INSERT INTO public.apiary_definitions VALUES ('c9ae32a8bd5a9a0f01b42bdef45824b9');
INSERT INTO public.apiary_definitions VALUES ('6ef750fa0059f962831f96bd9b70aece');
INSERT INTO public.apiary_definitions VALUES ('063b51681a6b948abf000d525bea9548');
INSERT INTO public.apiary_definitions VALUES ('2cc9f4d58581a3f77e99432971fab013');
INSERT INTO public.apiary_definitions VALUES ('3dac2d13c0750869a6f164edac01442d');
INSERT INTO public.apiary_definitions VALUES ('b04349468d90c02d6604bbae85d4d4d3');
INSERT INTO public.apiary_definitions VALUES ('17d43095f9558d069e814db62f0eb83d');
INSERT INTO public.apiary_definitions VALUES ('7dded045b9f46b3cb702961f7aa797a1');
INSERT INTO public.apiary_definitions VALUES ('411597243f944f1b507dd1c6ace209ce');
INSERT INTO public.apiary_definitions VALUES ('97cb918600d9ef937764b8e1035fb6ac');
INSERT INTO public.apiary_definitions VALUES ('2f4d2f56d33c12e7bf322d85b41ffb33');
INSERT INTO public.apiary_definitions VALUES ('ab294d331a47447e16deb04a97866a4e');
INSERT INTO public.apiary_definitions VALUES ('91e79ef8ee2d234b7db0485ce4166e55');
INSERT INTO public.apiary_definitions VALUES ('9b7fa7b9fc416db6f49f2b2ebd002c4a');
INSERT INTO public.apiary_definitions VALUES ('01e5fd3e095df4cdba6afd47a6fbf210');
INSERT INTO public.apiary_definitions VALUES ('dfd8dca229199ec9fc1b62a286b77652');
INSERT INTO public.apiary_definitions VALUES ('e32f6673c338c55de59056a89ed5fd20');
INSERT INTO public.apiary_definitions VALUES ('ff8856f7e7f065a5bd8fa967347d1ea2');
INSERT INTO public.apiary_definitions VALUES ('ace222fad97eac72c9dfa24454846d1a');
INSERT INTO public.apiary_definitions VALUES ('2306b9000dda2c2150d2eb4662e2f962');
INSERT INTO public.apiary_definitions VALUES ('2c95245e73e1022716fda65a161a3f37');
INSERT INTO public.apiary_definitions VALUES ('7cd797046c78d0b55141279de6c7d237');
INSERT INTO public.apiary_definitions VALUES ('9dda81d85cbbe4a083e0d9c614433fae');
INSERT INTO public.apiary_definitions VALUES ('a0fbc74412c48541227b135b1ea0bf66');
INSERT INTO public.apiary_definitions VALUES ('88cafc10c176da7968b2540694bf0b4c');
INSERT INTO public.apiary_definitions VALUES ('a6ff08baa10339d55cd7fbb017fc52cf');
INSERT INTO public.apiary_definitions VALUES ('5dedc8da3e6f59abe5c87cbf15863353');
INSERT INTO public.apiary_definitions VALUES ('dbd448d07ded6cc12a6d0e8be7fddf98');
INSERT INTO public.apiary_definitions VALUES ('197867c2290b2fb1322b7cfe6750ef68');
INSERT INTO public.apiary_definitions VALUES ('24d9be7bfbba2847b777b532b230867e');
INSERT INTO public.apiary_definitions VALUES ('5df3446f6b38cae437654ad0ffe1772f');
INSERT INTO public.apiary_definitions VALUES ('ea3057096103e1cebaa7f177a8615667');
INSERT INTO public.apiary_definitions VALUES ('0cff62779b55596fcd10b6efab5d07b2');
INSERT INTO public.apiary_definitions VALUES ('9dcbc23e985bd9897c2d143a49c2abe0');
INSERT INTO public.apiary_definitions VALUES ('ff1cb367270fb7ed35f1684327416c55');
INSERT INTO public.apiary_definitions VALUES ('238ec61950543b3d3db4e884827525dd');
INSERT INTO public.apiary_definitions VALUES ('693da6fd20299e4408230b2f8509f8b8');
INSERT INTO public.apiary_definitions VALUES ('82de92dd8e90408d95b0c635c7341a39');
INSERT INTO public.apiary_definitions VALUES ('095cf553b38b64dcf00df35401530bde');
INSERT INTO public.apiary_definitions VALUES ('5d7cd39837d786b295d7cdbb3f0324a1');
INSERT INTO public.apiary_definitions VALUES ('c9435936df132ee50c627b6f2cb9f2ad');
INSERT INTO public.apiary_definitions VALUES ('aa07ac4a21aad97ae40c08940403edcb');
INSERT INTO public.apiary_definitions VALUES ('85aa535d02ba4cface0a06376d036686');
INSERT INTO public.apiary_definitions VALUES ('1f47aa567b024235ca3f242863c574eb');
INSERT INTO public.apiary_definitions VALUES ('1caff431c3fac4c14ac0796a8771f7e0');
INSERT INTO public.apiary_definitions VALUES ('8ec44f5f9d47535a001a4f64cc3fab89');
INSERT INTO public.apiary_definitions VALUES ('24cae0e0455f0e0d8d9bd51b2d2ae874');
INSERT INTO public.apiary_definitions VALUES ('86e0b1fd558f236e77537e58fe7c7605');
INSERT INTO public.apiary_definitions VALUES ('a8fa47bb2d0398d8b015b2447f512962');
INSERT INTO public.apiary_definitions VALUES ('f0bb2a94bcef87a8bf948dda92400b44');
INSERT INTO public.apiary_definitions VALUES ('9def35b38584b8afa90a3181c8487d3d');
INSERT INTO public.apiary_definitions VALUES ('4a6de81ea44e53ff1fa2c04a9fdf1aba');
INSERT INTO public.apiary_definitions VALUES ('f66ee763676bc84d09495be586575a8e');
INSERT INTO public.apiary_definitions VALUES ('f027ee44f71d2900deba8b84bf0d5541');
INSERT INTO public.apiary_definitions VALUES ('833a3b44b70e5de6763b56b6714ca08c');
INSERT INTO public.apiary_definitions VALUES ('423cf98f4907b43c39486bf45b4e6460');
INSERT INTO public.apiary_definitions VALUES ('2767bece319791d42f7552e065cb6b06');
INSERT INTO public.apiary_definitions VALUES ('2e40e8903fd0aaa1625a8dc9cd2d35d8');
INSERT INTO public.apiary_definitions VALUES ('a2d5a5da712700150a3e6448aa93b0a6');
INSERT INTO public.apiary_definitions VALUES ('b3f1b641f81efc464c35f8cc9ea69a1f');
INSERT INTO public.apiary_definitions VALUES ('909226f52c6aa7bd515dc49186877661');
INSERT INTO public.apiary_definitions VALUES ('62ea13f96910140cae592c7ad3d34cac');
INSERT INTO public.apiary_definitions VALUES ('118dd5363a89ed9d15ef96000c43c067');
INSERT INTO public.apiary_definitions VALUES ('47236a6400dcb90c152e639f757e46ca');
INSERT INTO public.apiary_definitions VALUES ('ed38b957e1ee3765ec0073f7e1c59066');
INSERT INTO public.apiary_definitions VALUES ('a9fffd178d03fec14d4793454d987be0');
INSERT INTO public.apiary_definitions VALUES ('2d03ceb0cb22dba97cb1f4ca3928ab68');
INSERT INTO public.apiary_definitions VALUES ('e7843fa218cb8e11177c75e2bd4ea585');
INSERT INTO public.apiary_definitions VALUES ('3ad7a95364f422df383d20d21a8129f4');
INSERT INTO public.apiary_definitions VALUES ('644040ca8eab307fbe807abeb0cb9aa1');
INSERT INTO public.apiary_definitions VALUES ('fa476aa70c3d6ba6e251a0cc6137cd9e');
INSERT INTO public.apiary_definitions VALUES ('cdd523d24841b10622e65c4e1c56a47c');
INSERT INTO public.apiary_definitions VALUES ('9e18974b3ff1876899bdd0ef06c8b6ed');
INSERT INTO public.apiary_definitions VALUES ('770e293a8d97f042ba1aab86c50354bd');
INSERT INTO public.apiary_definitions VALUES ('7fffb75de65d45e99324939f2dfc4b18');
INSERT INTO public.apiary_definitions VALUES ('2fc31245091da83cb6b85ee7be497889');
INSERT INTO public.apiary_definitions VALUES ('5caedbe76d2ae16affd536aeddd316e8');
INSERT INTO public.apiary_definitions VALUES ('9891bada7fbede79669189c41103a368');
INSERT INTO public.apiary_definitions VALUES ('2bd7ec94c85df2fe571cb5035120ca09');
INSERT INTO public.apiary_definitions VALUES ('1c643e395dcb07b251931fc594759661');
INSERT INTO public.apiary_definitions VALUES ('d32a4c7007846b43ee977c9b8139a13e');
INSERT INTO public.apiary_definitions VALUES ('fc276c3a11e5f411d874237ce3715033');
INSERT INTO public.apiary_definitions VALUES ('99d9c85fb503022d4817c4566047003b');
INSERT INTO public.apiary_definitions VALUES ('44ef912643ef73de8283b37eec609715');
INSERT INTO public.apiary_definitions VALUES ('f611fad111cec0d3d442a75629924152');
INSERT INTO public.apiary_definitions VALUES ('c2ba788ec93336489ec62546ff36d860');
INSERT INTO public.apiary_definitions VALUES ('64595e515b127f036a9494deb9fcf5ad');
INSERT INTO public.apiary_definitions VALUES ('efa1996d6e67083507530fdf4c9096eb');
INSERT INTO public.apiary_definitions VALUES ('6d4966625fec440943c160798d3740ba');
INSERT INTO public.apiary_definitions VALUES ('776ceb895310faedf11c477002e76d8d');
INSERT INTO public.apiary_definitions VALUES ('202db5a45808f01bf873a801aa012ccd');
INSERT INTO public.apiary_definitions VALUES ('5a418652a2f3835db78b6514ef2231d3');
INSERT INTO public.apiary_definitions VALUES ('b40dc1b4931f4387849027a388deae02');
INSERT INTO public.apiary_definitions VALUES ('49b6917c513012abeab9d78cb9c0040d');
INSERT INTO public.apiary_definitions VALUES ('1028a7b0ac82568e64f975c7b298da11');
INSERT INTO public.apiary_definitions VALUES ('c1ca7fabdc8b96037541d97b531c92cf');
INSERT INTO public.apiary_definitions VALUES ('f9f1054f49300d886e2a3e188563f402');
INSERT INTO public.apiary_definitions VALUES ('6c61b74cb8e7395a5ff999b35a122ea7');
INSERT INTO public.apiary_definitions VALUES ('10293f639d77b157513b4856b76a144e');
INSERT INTO public.apiary_definitions VALUES ('f8e4c05152c942455d1298c7ba80127c');
INSERT INTO public.apiary_definitions VALUES ('2779ac8bc2b45c34fbdc76d15fdd6bd6');
INSERT INTO public.apiary_definitions VALUES ('f976466238425284584907d5f56d2085');
INSERT INTO public.apiary_definitions VALUES ('8976def8c0b28aedef9c6c0b43bdf027');
INSERT INTO public.apiary_definitions VALUES ('33a678dd96c57d54aa95c0ba2aaf91a6');
INSERT INTO public.apiary_definitions VALUES ('b8bc24c85dabe7d4189b92a7a47c8f05');
INSERT INTO public.apiary_definitions VALUES ('2a9faa09c10f0fe1a9b8bd77a11b4627');
INSERT INTO public.apiary_definitions VALUES ('b4d44d424fda8a7b9f3c1dd8f8ce48ad');
INSERT INTO public.apiary_definitions VALUES ('81a6fff7f08c0b6b23e9273ea87c388f');
INSERT INTO public.apiary_definitions VALUES ('a59ba7c3ae1c9fa7abc55699e2004f21');
INSERT INTO public.apiary_definitions VALUES ('04d065f77bfc91af5d9933d8bb73188e');
INSERT INTO public.apiary_definitions VALUES ('8554ae73be3e6fda76124c76aa070bf4');
INSERT INTO public.apiary_definitions VALUES ('21c24c22d78059340672437b6da88164');
INSERT INTO public.apiary_definitions VALUES ('e9c0465ff21e4c37b2a8b08eab20f35b');
INSERT INTO public.apiary_definitions VALUES ('cebb0d2faa7a5d6b3e1bcf7dde87a0c9');
INSERT INTO public.apiary_definitions VALUES ('1d4c45ae10acf53625ec1153f8f73598');
INSERT INTO public.apiary_definitions VALUES ('9d5a8414bfb3d742302b4cbd9c666292');
INSERT INTO public.apiary_definitions VALUES ('485601d328ff52b847d652cc4fe842af');
INSERT INTO public.apiary_definitions VALUES ('da12df2355e2b129f2a53171ad5517ec');
INSERT INTO public.apiary_definitions VALUES ('61b99b4ac488dd9c7143c19d72e13a3c');
INSERT INTO public.apiary_definitions VALUES ('60753b412cbb2a7138b167b033357187');
INSERT INTO public.apiary_definitions VALUES ('ee7572cd1a13b1612071f879f81ac7d6');
INSERT INTO public.apiary_definitions VALUES ('4852cb36f6f47022e246827357309424');
INSERT INTO public.apiary_definitions VALUES ('5f7942b41c905bffdad30650d55fb916');
INSERT INTO public.apiary_definitions VALUES ('428f1f12dbc52e85aa389c53a56b9427');
INSERT INTO public.apiary_definitions VALUES ('82baf038e92d3cc4a16ed4e9ec1da2d7');
INSERT INTO public.apiary_definitions VALUES ('c770b5035519e12af523e6940c06abe7');
INSERT INTO public.apiary_definitions VALUES ('5557ea26834a2fd54b26512286e49eeb');
INSERT INTO public.apiary_definitions VALUES ('d518e737112a0dfd2f5703c0b845ee5c');
INSERT INTO public.apiary_definitions VALUES ('ce743e2cc3fd99ab97c37bf5422ad65d');
INSERT INTO public.apiary_definitions VALUES ('1ea891fb1d49b9e0c69616fba72edb98');
INSERT INTO public.apiary_definitions VALUES ('472631bb005ded727a912be7e4812c4c');
INSERT INTO public.apiary_definitions VALUES ('9e061380182b0a3a0c31f4cd38a85380');
INSERT INTO public.apiary_definitions VALUES ('4fe4ddcff1d7ec7807768a7296a00af0');
INSERT INTO public.apiary_definitions VALUES ('74402e1dc5c3ad7bee16d324553ad57c');
INSERT INTO public.apiary_definitions VALUES ('e7e912b7b66df516820ddbe6a8d87f07');
INSERT INTO public.apiary_definitions VALUES ('e3985b133158169693bbdcdc4aa9a64e');
INSERT INTO public.apiary_definitions VALUES ('2e10d745a8c7fef5f471691b43624cbb');
INSERT INTO public.apiary_definitions VALUES ('f86366ae9f58b2079db1c95bef2596df');
INSERT INTO public.apiary_definitions VALUES ('1612e1386d124ff9ecdf27cab133cdb9');
INSERT INTO public.apiary_definitions VALUES ('c34bdc92ba418620c2514264296f545a');
INSERT INTO public.apiary_definitions VALUES ('36702851dfb92067bd844c7ac7f7c29c');
INSERT INTO public.apiary_definitions VALUES ('0a437cd24479845e869e7e85cc26d362');
INSERT INTO public.apiary_definitions VALUES ('cb2118fc712ccbbf98e5464943b704df');
INSERT INTO public.apiary_definitions VALUES ('65a907afea9b438cddfef4b285d59235');
INSERT INTO public.apiary_definitions VALUES ('a756b5816a1030ae68c2577c98dadffe');
INSERT INTO public.apiary_definitions VALUES ('d694ad1a8b2a32a25f71c9b51b04250f');
INSERT INTO public.apiary_definitions VALUES ('89fbcd72b7e40c2b7a475b8a8eb896d2');
INSERT INTO public.apiary_definitions VALUES ('6b4a14b1b29433680df2606b05867fbe');
INSERT INTO public.apiary_definitions VALUES ('69e341cf42336bffbd394cf5274cc891');
INSERT INTO public.apiary_definitions VALUES ('0f9d6c6e55fb3c6251d6c991497e2dfc');
INSERT INTO public.apiary_definitions VALUES ('49af5ddef0e2ac8493b391276d3136be');
INSERT INTO public.apiary_definitions VALUES ('b1b6d4a43f85ba27d9d4c819bcceb9c2');
INSERT INTO public.apiary_definitions VALUES ('cf33471545cc20e216fde82a6eb0870e');
INSERT INTO public.apiary_definitions VALUES ('b95c2cbbb64a81a95846e452032a94a3');
INSERT INTO public.apiary_definitions VALUES ('fcd57a306bbca9bb7c673c0232d702db');
INSERT INTO public.apiary_definitions VALUES ('5dc45215707c46340eec00cc5c38eade');
INSERT INTO public.apiary_definitions VALUES ('735f2000c8f09231be2d8ed62f4a7585');
INSERT INTO public.apiary_definitions VALUES ('60bfeb781eed8dd317abfde9f8d14886');
INSERT INTO public.apiary_definitions VALUES ('132c1e8b0096caae27f7e02c0857bd10');
INSERT INTO public.apiary_definitions VALUES ('e4948b165d029d13319055080278e0db');
INSERT INTO public.apiary_definitions VALUES ('58e4af211d935305b7fc2e76b530c139');

INSERT INTO public.apiary_migrations VALUES (1, 0, true, '2027-01-05 03:04:44.593518');
INSERT INTO public.apiary_migrations VALUES (2, 111, true, '2027-01-05 03:04:44.677264');
INSERT INTO public.apiary_migrations VALUES (3, 551, true, '2027-01-05 03:04:44.68148');
INSERT INTO public.apiary_migrations VALUES (4, 560, true, '2027-01-05 03:04:45.09437');
INSERT INTO public.apiary_migrations VALUES (5, 570, true, '2027-01-05 03:04:45.095909');
INSERT INTO public.apiary_migrations VALUES (6, 571, true, '2027-01-05 03:04:45.097155');
INSERT INTO public.apiary_migrations VALUES (7, 580, true, '2027-01-05 03:04:45.099153');
INSERT INTO public.apiary_migrations VALUES (8, 581, true, '2027-01-05 03:04:45.684616');

INSERT INTO workflow.river_migration VALUES ('main', 1, '2027-01-05 03:04:44.618799+00');
INSERT INTO workflow.river_migration VALUES ('main', 2, '2027-01-05 03:04:44.628624+00');
INSERT INTO workflow.river_migration VALUES ('main', 3, '2027-01-05 03:04:44.641282+00');
INSERT INTO workflow.river_migration VALUES ('main', 4, '2027-01-05 03:04:44.643431+00');
INSERT INTO workflow.river_migration VALUES ('main', 5, '2027-01-05 03:04:44.649504+00');
INSERT INTO workflow.river_migration VALUES ('main', 6, '2027-01-05 03:04:44.661346+00');
INSERT INTO workflow.river_migration VALUES ('main', 7, '2027-01-05 03:04:44.66827+00');
INSERT INTO workflow.river_migration VALUES ('main', 8, '2027-01-05 03:04:44.676249+00');

SELECT pg_catalog.setval('commitlog.audit_records_id_seq', 1, false);

SELECT pg_catalog.setval('commitlog.dead_letters_id_seq', 1, false);

SELECT pg_catalog.setval('commitlog.purges_id_seq', 1, false);

SELECT pg_catalog.setval('ingest.channel_versions', 268435456, false);

SELECT pg_catalog.setval('ingest.channels_id_seq', 1, false);

SELECT pg_catalog.setval('ingest.communities_id_seq', 1, false);

SELECT pg_catalog.setval('ingest.moderation_actions_id_seq', 1, false);

SELECT pg_catalog.setval('public.apiary_migrations_id_seq', 8, true);

SELECT pg_catalog.setval('search.deletions_position_seq', 1, false);

SELECT pg_catalog.setval('workflow.river_job_id_seq', 1, false);

SELECT pg_catalog.setval('workflow.river_notification_id_seq', 1, false);

ALTER TABLE ONLY audit.blocks
    ADD CONSTRAINT blocks_pkey PRIMARY KEY (community_id, first_seq);

ALTER TABLE ONLY audit.checkpoints
    ADD CONSTRAINT checkpoints_pkey PRIMARY KEY (community_id, first_hash);

ALTER TABLE ONLY audit.logs
    ADD CONSTRAINT logs_pkey PRIMARY KEY (community_id);

ALTER TABLE ONLY audit.recent_keys
    ADD CONSTRAINT recent_keys_pkey PRIMARY KEY (community_id, key);

ALTER TABLE ONLY audit.signing_keys
    ADD CONSTRAINT signing_keys_pkey PRIMARY KEY (id);

ALTER TABLE ONLY commitlog.arrivals
    ADD CONSTRAINT arrivals_pkey PRIMARY KEY (community_id);

ALTER TABLE ONLY commitlog.audit_records
    ADD CONSTRAINT audit_records_pkey PRIMARY KEY (community_id, id);

ALTER TABLE ONLY commitlog.consumers
    ADD CONSTRAINT consumers_pkey PRIMARY KEY (name);

ALTER TABLE ONLY commitlog.cursors
    ADD CONSTRAINT cursors_pkey PRIMARY KEY (community_id, consumer);

ALTER TABLE ONLY commitlog.dead_letters
    ADD CONSTRAINT dead_letters_pkey PRIMARY KEY (consumer, community_id, id);

ALTER TABLE ONLY commitlog.departures
    ADD CONSTRAINT departures_pkey PRIMARY KEY (community_id);

ALTER TABLE ONLY commitlog.entries
    ADD CONSTRAINT entries_pkey PRIMARY KEY (community_id, seq);

ALTER TABLE ONLY commitlog.gaps
    ADD CONSTRAINT gaps_pkey PRIMARY KEY (consumer, community_id);

ALTER TABLE ONLY commitlog.heads
    ADD CONSTRAINT heads_pkey PRIMARY KEY (community_id);

ALTER TABLE ONLY commitlog.histories
    ADD CONSTRAINT histories_pkey PRIMARY KEY (community_id, history);

ALTER TABLE ONLY commitlog.purges
    ADD CONSTRAINT purges_pkey PRIMARY KEY (consumer, id);

ALTER TABLE ONLY ingest.address_tombstones
    ADD CONSTRAINT address_tombstones_pkey PRIMARY KEY (community_id, kind, pubkey, d);

ALTER TABLE ONLY ingest.addresses
    ADD CONSTRAINT addresses_pkey PRIMARY KEY (community_id, kind, pubkey, d);

ALTER TABLE ONLY ingest.admissions
    ADD CONSTRAINT admissions_pkey PRIMARY KEY (community_id, sponsor, pubkey);

ALTER TABLE ONLY ingest.allowed_kinds
    ADD CONSTRAINT allowed_kinds_pkey PRIMARY KEY (community_id, kind);

ALTER TABLE ONLY ingest.backup_state
    ADD CONSTRAINT backup_state_pkey PRIMARY KEY (id);

ALTER TABLE ONLY ingest.banned_events
    ADD CONSTRAINT banned_events_pkey PRIMARY KEY (community_id, id);

ALTER TABLE ONLY ingest.banned_pubkeys
    ADD CONSTRAINT banned_pubkeys_pkey PRIMARY KEY (community_id, pubkey);

ALTER TABLE ONLY ingest.blocked_networks
    ADD CONSTRAINT blocked_networks_pkey PRIMARY KEY (community_id, network);

ALTER TABLE ONLY ingest.channel_files
    ADD CONSTRAINT channel_files_pkey PRIMARY KEY (community_id, sha256);

ALTER TABLE ONLY ingest.channels
    ADD CONSTRAINT channels_pkey PRIMARY KEY (id, community_id);

ALTER TABLE ONLY ingest.chat_syncs
    ADD CONSTRAINT chat_syncs_pkey PRIMARY KEY (community_id, parent_id);

ALTER TABLE ONLY ingest.commands
    ADD CONSTRAINT commands_pkey PRIMARY KEY (community_id, id);

ALTER TABLE ONLY ingest.communities
    ADD CONSTRAINT communities_pkey PRIMARY KEY (id);

ALTER TABLE ONLY ingest.communities
    ADD CONSTRAINT communities_uuid_key UNIQUE (uuid);

ALTER TABLE ONLY ingest.community_deletions
    ADD CONSTRAINT community_deletions_community_id_key UNIQUE (community_id);

ALTER TABLE ONLY ingest.community_deletions
    ADD CONSTRAINT community_deletions_pkey PRIMARY KEY (request_id);

ALTER TABLE ONLY ingest.community_hosts
    ADD CONSTRAINT community_hosts_pkey PRIMARY KEY (host);

ALTER TABLE ONLY ingest.community_members
    ADD CONSTRAINT community_members_pkey PRIMARY KEY (community_id, pubkey);

ALTER TABLE ONLY ingest.decided_reports
    ADD CONSTRAINT decided_reports_pkey PRIMARY KEY (community_id, target_id);

ALTER TABLE ONLY ingest.declaration_problems
    ADD CONSTRAINT declaration_problems_pkey PRIMARY KEY (host);

ALTER TABLE ONLY ingest.deleted_channels
    ADD CONSTRAINT deleted_channels_pkey PRIMARY KEY (community_id, channel_id);

ALTER TABLE ONLY ingest.device_logins
    ADD CONSTRAINT device_logins_pkey PRIMARY KEY (community_id, user_code);

ALTER TABLE ONLY ingest.erasures
    ADD CONSTRAINT erasures_pkey PRIMARY KEY (community_id, pubkey);

ALTER TABLE ONLY ingest.escrow_secrets
    ADD CONSTRAINT escrow_secrets_pkey PRIMARY KEY (id);

ALTER TABLE ONLY ingest.event_usage
    ADD CONSTRAINT event_usage_pkey PRIMARY KEY (community_id);

ALTER TABLE ONLY ingest.group_syncs
    ADD CONSTRAINT group_syncs_pkey PRIMARY KEY (community_id, channel_id);

ALTER TABLE ONLY ingest.groups
    ADD CONSTRAINT groups_pkey PRIMARY KEY (community_id, handle);

ALTER TABLE ONLY ingest.held_events
    ADD CONSTRAINT held_events_pkey PRIMARY KEY (community_id, seq);

ALTER TABLE ONLY ingest.hosted_agents
    ADD CONSTRAINT hosted_agents_pkey PRIMARY KEY (community_id, pubkey);

ALTER TABLE ONLY ingest.huddle_peers
    ADD CONSTRAINT huddle_peers_pkey PRIMARY KEY (community_id, huddle_id, admission);

ALTER TABLE ONLY ingest.huddles
    ADD CONSTRAINT huddles_pkey PRIMARY KEY (id, community_id);

ALTER TABLE ONLY ingest.identity_providers
    ADD CONSTRAINT identity_providers_pkey PRIMARY KEY (community_id);

ALTER TABLE ONLY ingest.imported_records
    ADD CONSTRAINT imported_records_pkey PRIMARY KEY (community_id, source, type, channel, id);

ALTER TABLE ONLY ingest.key_notices
    ADD CONSTRAINT key_notices_pkey PRIMARY KEY (community_id, channel_id, pubkey);

ALTER TABLE ONLY ingest.leases
    ADD CONSTRAINT leases_pkey PRIMARY KEY (community_id, pubkey);

ALTER TABLE ONLY ingest.message_requests
    ADD CONSTRAINT message_requests_pkey PRIMARY KEY (community_id, key);

ALTER TABLE ONLY ingest.moderation_actions
    ADD CONSTRAINT moderation_actions_pkey PRIMARY KEY (community_id, id);

ALTER TABLE ONLY ingest.names
    ADD CONSTRAINT names_pkey PRIMARY KEY (community_id, pubkey, from_provider);

ALTER TABLE ONLY ingest.operator_keys
    ADD CONSTRAINT operator_keys_pkey PRIMARY KEY (id);

ALTER TABLE ONLY ingest.people
    ADD CONSTRAINT people_pkey PRIMARY KEY (id, community_id);

ALTER TABLE ONLY ingest.prompt_cursors
    ADD CONSTRAINT prompt_cursors_pkey PRIMARY KEY (community_id);

ALTER TABLE ONLY ingest.reactions
    ADD CONSTRAINT reactions_pkey PRIMARY KEY (community_id, target_id, pubkey, emoji);

ALTER TABLE ONLY ingest.read_positions
    ADD CONSTRAINT read_positions_pkey PRIMARY KEY (community_id, pubkey, channel_id, root_id);

ALTER TABLE ONLY ingest.relay_keys
    ADD CONSTRAINT relay_keys_pkey PRIMARY KEY (pubkey);

ALTER TABLE ONLY ingest.reminders
    ADD CONSTRAINT reminders_pkey PRIMARY KEY (community_id, due_at, id);

ALTER TABLE ONLY ingest.reply_counts
    ADD CONSTRAINT reply_counts_pkey PRIMARY KEY (community_id, id);

ALTER TABLE ONLY ingest.report_decisions
    ADD CONSTRAINT report_decisions_pkey PRIMARY KEY (community_id, report_id);

ALTER TABLE ONLY ingest.reported
    ADD CONSTRAINT reported_pkey PRIMARY KEY (community_id, target, is_file);

ALTER TABLE ONLY ingest.revoked_agents
    ADD CONSTRAINT revoked_agents_pkey PRIMARY KEY (community_id, owner, pubkey);

ALTER TABLE ONLY ingest.timeouts
    ADD CONSTRAINT timeouts_pkey PRIMARY KEY (community_id, pubkey);

ALTER TABLE ONLY ingest.tombstones
    ADD CONSTRAINT tombstones_pkey PRIMARY KEY (community_id, id, pubkey);

ALTER TABLE ONLY ingest.transfer_approvals
    ADD CONSTRAINT transfer_approvals_pkey PRIMARY KEY (community_id, pubkey, approver);

ALTER TABLE ONLY ingest.turns
    ADD CONSTRAINT turns_pkey PRIMARY KEY (agent, community_id, prompt);

ALTER TABLE ONLY ingest.used_auth_events
    ADD CONSTRAINT used_auth_events_pkey PRIMARY KEY (community_id, event_id);

ALTER TABLE ONLY ingest.used_operator_auth_events
    ADD CONSTRAINT used_operator_auth_events_pkey PRIMARY KEY (event_id);

ALTER TABLE ONLY ingest.vanished
    ADD CONSTRAINT vanished_pkey PRIMARY KEY (community_id, pubkey);

ALTER TABLE ONLY ingest.verified_emails
    ADD CONSTRAINT verified_emails_pkey PRIMARY KEY (community_id, email_hash);

ALTER TABLE ONLY media.blobs
    ADD CONSTRAINT blobs_pkey PRIMARY KEY (community_id, sha256);

ALTER TABLE ONLY media.blocked
    ADD CONSTRAINT blocked_pkey PRIMARY KEY (community_id, sha256);

ALTER TABLE ONLY media.communities
    ADD CONSTRAINT communities_pkey PRIMARY KEY (id);

ALTER TABLE ONLY media.garbage
    ADD CONSTRAINT garbage_pkey PRIMARY KEY (object_key);

ALTER TABLE ONLY media.key_usage
    ADD CONSTRAINT key_usage_pkey PRIMARY KEY (community_id, pubkey);

ALTER TABLE ONLY media.object_store
    ADD CONSTRAINT object_store_pkey PRIMARY KEY (id);

ALTER TABLE ONLY media.packs
    ADD CONSTRAINT packs_pkey PRIMARY KEY (community_id, repository, object_key);

ALTER TABLE ONLY media.repositories
    ADD CONSTRAINT repositories_pkey PRIMARY KEY (name, community_id);

ALTER TABLE ONLY media.store_claims
    ADD CONSTRAINT store_claims_pkey PRIMARY KEY (name);

ALTER TABLE ONLY media.waiting_objects
    ADD CONSTRAINT waiting_objects_pkey PRIMARY KEY (object_key);

ALTER TABLE ONLY media.waiting_usage
    ADD CONSTRAINT waiting_usage_pkey PRIMARY KEY (community_id, pubkey);

ALTER TABLE ONLY public.apiary_clock_errors
    ADD CONSTRAINT apiary_clock_errors_pkey PRIMARY KEY (hours_behind);

ALTER TABLE ONLY public.apiary_clock
    ADD CONSTRAINT apiary_clock_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.apiary_definitions
    ADD CONSTRAINT apiary_definitions_pkey PRIMARY KEY (hash);

ALTER TABLE ONLY public.apiary_migrations
    ADD CONSTRAINT apiary_migrations_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.apiary_retired_service_keys
    ADD CONSTRAINT apiary_retired_service_keys_pkey PRIMARY KEY (id);

ALTER TABLE ONLY search.deletions
    ADD CONSTRAINT deletions_pkey PRIMARY KEY ("position");

ALTER TABLE ONLY search.names
    ADD CONSTRAINT names_pkey PRIMARY KEY (community_id, term, pubkey, seq) INCLUDE (whole, previous);

ALTER TABLE ONLY search.rebuilds
    ADD CONSTRAINT rebuilds_pkey PRIMARY KEY (community_id);

ALTER TABLE ONLY workflow.approvals
    ADD CONSTRAINT approvals_pkey PRIMARY KEY (ref);

ALTER TABLE ONLY workflow.approvals
    ADD CONSTRAINT approvals_run_id_step_index_key UNIQUE (run_id, step_index);

ALTER TABLE ONLY workflow.definitions
    ADD CONSTRAINT definitions_pkey PRIMARY KEY (key);

ALTER TABLE ONLY workflow.digest_items
    ADD CONSTRAINT digest_items_pkey PRIMARY KEY (community_id, pubkey, message);

ALTER TABLE ONLY workflow.email_addresses
    ADD CONSTRAINT email_addresses_pkey PRIMARY KEY (pubkey, community_id);

ALTER TABLE ONLY workflow.email_codes
    ADD CONSTRAINT email_codes_pkey PRIMARY KEY (community_id, id);

ALTER TABLE ONLY workflow.notification_settings
    ADD CONSTRAINT notification_settings_pkey PRIMARY KEY (community_id);

ALTER TABLE ONLY workflow.river_job
    ADD CONSTRAINT river_job_pkey PRIMARY KEY (id);

ALTER TABLE ONLY workflow.river_leader
    ADD CONSTRAINT river_leader_pkey PRIMARY KEY (name);

ALTER TABLE ONLY workflow.river_migration
    ADD CONSTRAINT river_migration_pkey1 PRIMARY KEY (line, version);

ALTER TABLE ONLY workflow.river_notification
    ADD CONSTRAINT river_notification_pkey PRIMARY KEY (id);

ALTER TABLE ONLY workflow.river_queue
    ADD CONSTRAINT river_queue_pkey PRIMARY KEY (name);

ALTER TABLE ONLY workflow.runs
    ADD CONSTRAINT runs_pkey PRIMARY KEY (id);

ALTER TABLE ONLY workflow.secrets
    ADD CONSTRAINT secrets_pkey PRIMARY KEY (definition, name);

ALTER TABLE ONLY workflow.skips
    ADD CONSTRAINT skips_pkey PRIMARY KEY (definition, reason);

ALTER TABLE ONLY workflow.subscribers
    ADD CONSTRAINT subscribers_pkey PRIMARY KEY (community_id, pubkey);

ALTER TABLE ONLY workflow.versions
    ADD CONSTRAINT versions_pkey PRIMARY KEY (definition, version);

ALTER TABLE ONLY workflow.webhook_deliveries
    ADD CONSTRAINT webhook_deliveries_pkey PRIMARY KEY (webhook, key);

ALTER TABLE ONLY workflow.webhook_threads
    ADD CONSTRAINT webhook_threads_pkey PRIMARY KEY (webhook, key);

ALTER TABLE ONLY workflow.webhooks
    ADD CONSTRAINT webhooks_pkey PRIMARY KEY (id);

CREATE INDEX blocks_actions ON audit.blocks USING btree (community_id, first_seq) WHERE (actions IS NOT NULL);

CREATE INDEX blocks_pruned ON audit.blocks USING btree (community_id, first_seq) WHERE (pruned_before IS NOT NULL);

CREATE INDEX checkpoints_time ON audit.checkpoints USING btree (community_id, created_at) WHERE (created_at IS NOT NULL);

CREATE INDEX recent_keys_time ON audit.recent_keys USING btree (created_at);

CREATE UNIQUE INDEX signing_keys_current ON audit.signing_keys USING btree (state) WHERE (state = 'current'::text);

CREATE UNIQUE INDEX arrivals_unfinished ON commitlog.arrivals USING btree (uuid) WHERE (NOT arrived);

CREATE INDEX purges_community ON commitlog.purges USING btree (community_id) WHERE (pubkey IS NULL);

CREATE INDEX agents_owner ON ingest.agents USING btree (owner, community_id, pubkey) WHERE (owner IS NOT NULL);

CREATE UNIQUE INDEX agents_pkey ON ingest.agents USING btree (community_id, pubkey) WHERE ((pubkey IS NOT NULL) OR public.whole_community(community_id));

CREATE INDEX agents_until ON ingest.agents USING btree (until) WHERE (until > '-infinity'::timestamp with time zone);

CREATE INDEX archived_identities_email ON ingest.archived_identities USING btree (email_hash) WHERE (email_hash IS NOT NULL);

CREATE UNIQUE INDEX archived_identities_pkey ON ingest.archived_identities USING btree (community_id, pubkey) WHERE ((pubkey IS NOT NULL) OR public.whole_community(community_id));

CREATE INDEX attachments_edited ON ingest.attachments USING btree (edited_id) WHERE (edited_id IS NOT NULL);

CREATE INDEX attachments_event ON ingest.attachments USING btree (event_id, community_id, sha256) WHERE (event_id IS NOT NULL);

CREATE UNIQUE INDEX attachments_pkey ON ingest.attachments USING btree (community_id, sha256, event_id) WHERE ((sha256 IS NOT NULL) OR public.whole_community(community_id));

CREATE INDEX banned_pubkeys_expiry ON ingest.banned_pubkeys USING btree (expires_at) WHERE public.by_deadline(expires_at);

CREATE INDEX banned_pubkeys_kept ON ingest.banned_pubkeys USING btree (((community_id + 0))) WHERE (kept_since IS NOT NULL);

CREATE INDEX channel_invites_expiry ON ingest.channel_invites USING btree (expires_at) WHERE public.by_deadline(expires_at);

CREATE INDEX channel_invites_maker ON ingest.channel_invites USING btree (created_by, community_id) WHERE ((made_by IS NOT NULL) AND (created_by IS NOT NULL));

CREATE UNIQUE INDEX channel_invites_pkey ON ingest.channel_invites USING btree (community_id, channel_id, code_hash) WHERE ((channel_id IS NOT NULL) OR public.whole_community(community_id));

CREATE INDEX channel_members_hidden ON ingest.channel_members USING btree (community_id, pubkey, channel_id) WHERE (hidden_at IS NOT NULL);

CREATE INDEX channel_members_order ON ingest.channel_members USING btree (((community_id + 0)), ((channel_id + 0)), ingest.list_position(role, added_at, pubkey));

CREATE UNIQUE INDEX channel_members_pkey ON ingest.channel_members USING btree (community_id, channel_id, pubkey) WHERE ((channel_id IS NOT NULL) OR public.whole_community(community_id));

CREATE INDEX channel_members_pubkey ON ingest.channel_members USING btree (community_id, pubkey, channel_id) WHERE (pubkey IS NOT NULL);

CREATE INDEX channels_community ON ingest.channels USING btree (community_id, id) WHERE public.whole_community(community_id);

CREATE INDEX channels_creator ON ingest.channels USING btree (community_id, type, created_by) WHERE ((type IS NOT NULL) AND ((created_by IS NOT NULL) OR public.whole_community(community_id)));

CREATE INDEX channels_deleted ON ingest.channels USING btree (community_id, deleted_at) WHERE (deleted_at IS NOT NULL);

CREATE UNIQUE INDEX channels_h_key ON ingest.channels USING btree (h, community_id) WHERE (h IS NOT NULL);

CREATE INDEX channels_members_due ON ingest.channels USING btree (members_due_at) WHERE (members_due_at IS NOT NULL);

CREATE INDEX channels_named ON ingest.channels USING btree (community_id, id) WHERE (participants IS NULL);

CREATE INDEX channels_open ON ingest.channels USING btree (community_id, id) WHERE (visibility = 'open'::text);

CREATE UNIQUE INDEX channels_participants ON ingest.channels USING btree (community_id, participants) WHERE (participants IS NOT NULL);

CREATE INDEX channels_snapshot_due ON ingest.channels USING btree (community_id, id) WHERE snapshot_due;

CREATE INDEX channels_ttl_deadline ON ingest.channels USING btree (ttl_deadline) WHERE ((archived_at IS NULL) AND (ttl_deadline IS NOT NULL));

CREATE INDEX commands_expiry ON ingest.commands USING btree (expires_at);

CREATE INDEX communities_members_due ON ingest.communities USING btree (members_due_at) WHERE (members_due_at IS NOT NULL);

CREATE INDEX communities_retention_due ON ingest.communities USING btree (retention_due_at) WHERE public.by_deadline(retention_due_at);

CREATE INDEX community_deletions_open ON ingest.community_deletions USING btree (requested_at) WHERE (finished_at IS NULL);

CREATE INDEX community_hosts_community ON ingest.community_hosts USING btree (community_id, host) WHERE (community_id IS NOT NULL);

CREATE INDEX community_members_guests ON ingest.community_members USING btree (((community_id - 0))) WHERE (role = 'guest'::text);

CREATE INDEX community_members_order ON ingest.community_members USING btree (((community_id + 0)), ingest.list_position(role, added_at, pubkey));

CREATE INDEX community_members_owner ON ingest.community_members USING btree (pubkey, community_id) WHERE ((role = 'owner'::text) AND (pubkey IS NOT NULL));

CREATE INDEX community_members_owners ON ingest.community_members USING btree (community_id, pubkey) WHERE ((role = 'owner'::text) AND (community_id IS NOT NULL));

CREATE INDEX credentials_expiry ON ingest.credentials USING btree (expires_at) WHERE public.by_deadline(expires_at);

CREATE INDEX credentials_issuer ON ingest.credentials USING btree (issuer, community_id, id) WHERE (issuer IS NOT NULL);

CREATE UNIQUE INDEX credentials_pkey ON ingest.credentials USING btree (community_id, id) WHERE ((id IS NOT NULL) OR public.whole_community(community_id));

CREATE INDEX credentials_sid ON ingest.credentials USING btree (sid, community_id) WHERE (sid IS NOT NULL);

CREATE INDEX deleted_channels_time ON ingest.deleted_channels USING btree (deleted_at);

CREATE INDEX device_logins_expiry ON ingest.device_logins USING btree (expires_at) WHERE public.by_deadline(expires_at);

CREATE UNIQUE INDEX escrow_secrets_current ON ingest.escrow_secrets USING btree (state) WHERE (state = 'current'::text);

CREATE INDEX event_tags_key ON ingest.event_tags USING btree (key, ord);

CREATE INDEX event_tags_kind ON ingest.event_tags USING btree (((key + 0)), NULLIF(kind, 9), ord) WHERE (NULLIF(kind, 9) IS NOT NULL);

CREATE INDEX events_arrival ON ingest.events USING btree (community_id, channel_id, ingest.arrival(created_at, committed_at, imported), seq) WHERE ((kind = ANY (ARRAY[9, 40002, 40008, 45001, 45003, 46010, 48100])) AND (NOT in_thread) AND (channel_id IS NOT NULL));

CREATE INDEX events_author ON ingest.events USING btree (community_id, author_key, ord) WHERE (author_key IS NOT NULL);

CREATE INDEX events_author_kind ON ingest.events USING btree (author_key, NULLIF(kind, 9), ((community_id + 0)), ord) WHERE ((author_key IS NOT NULL) AND (NULLIF(kind, 9) IS NOT NULL));

CREATE INDEX events_channel ON ingest.events USING btree (community_id, channel_id, in_thread, ord) WHERE (channel_id IS NOT NULL);

CREATE INDEX events_channel_author ON ingest.events USING btree (((channel_id + 0)), author_key, ord) WHERE (((channel_id + 0) IS NOT NULL) AND (author_key IS NOT NULL));

CREATE INDEX events_channel_kind ON ingest.events USING btree (community_id, channel_id, NULLIF(kind, 9), ord) WHERE ((channel_id IS NOT NULL) AND (NULLIF(kind, 9) IS NOT NULL));

CREATE INDEX events_expiry ON ingest.events USING btree (community_id, expires_at) WHERE (expires_at IS NOT NULL);

CREATE UNIQUE INDEX events_id ON ingest.events USING btree (community_id, id) WHERE (id IS NOT NULL);

CREATE INDEX events_kind ON ingest.events USING btree (community_id, kind, ord) WHERE ((kind IS NOT NULL) AND (ord IS NOT NULL));

CREATE INDEX events_notice_arrival ON ingest.events USING btree (community_id, channel_id, ingest.arrival(created_at, committed_at, imported), seq) WHERE ((kind = ANY (ARRAY[40003, 40099])) AND (NOT in_thread) AND (channel_id IS NOT NULL));

CREATE INDEX events_outside ON ingest.events USING btree (((community_id + 0)), ((kind + 0)), ord) WHERE ((channel_id IS NULL) AND ((kind + 0) IS NOT NULL));

CREATE UNIQUE INDEX events_pkey ON ingest.events USING btree (community_id, seq) WHERE (seq IS NOT NULL);

CREATE INDEX events_time ON ingest.events USING btree (community_id, ord) WHERE public.whole_community(community_id);

CREATE INDEX group_channels_handle ON ingest.group_channels USING btree (handle, community_id, channel_id) WHERE (handle IS NOT NULL);

CREATE UNIQUE INDEX group_channels_pkey ON ingest.group_channels USING btree (community_id, channel_id, handle) WHERE ((channel_id IS NOT NULL) OR public.whole_community(community_id));

CREATE UNIQUE INDEX group_grants_pkey ON ingest.group_grants USING btree (community_id, channel_id, pubkey) WHERE ((channel_id IS NOT NULL) OR public.whole_community(community_id));

CREATE INDEX group_grants_pubkey ON ingest.group_grants USING btree (pubkey, community_id, channel_id) WHERE (pubkey IS NOT NULL);

CREATE UNIQUE INDEX group_members_pkey ON ingest.group_members USING btree (community_id, handle, pubkey) WHERE ((handle IS NOT NULL) OR public.whole_community(community_id));

CREATE INDEX group_members_pubkey ON ingest.group_members USING btree (pubkey, community_id, handle) WHERE (pubkey IS NOT NULL);

CREATE UNIQUE INDEX hidden_members_pkey ON ingest.hidden_members USING btree (community_id, channel_id, pubkey) WHERE ((channel_id IS NOT NULL) OR public.whole_community(community_id));

CREATE INDEX hidden_members_pubkey ON ingest.hidden_members USING btree (community_id, pubkey, channel_id) WHERE (pubkey IS NOT NULL);

CREATE INDEX hosted_agents_due ON ingest.hosted_agents USING btree (community_id) WHERE profile_due;

CREATE INDEX huddle_chats_order ON ingest.huddle_chats USING btree (((community_id + 0)), ((parent_id + 0)), ((channel_id + 0)));

CREATE INDEX huddle_chats_parent ON ingest.huddle_chats USING btree (parent_id) WHERE (parent_id IS NOT NULL);

CREATE UNIQUE INDEX huddle_chats_pkey ON ingest.huddle_chats USING btree (community_id, channel_id) WHERE ((channel_id IS NOT NULL) OR public.whole_community(community_id));

CREATE UNIQUE INDEX huddles_channel_key ON ingest.huddles USING btree (community_id, channel_id) WHERE (channel_id IS NOT NULL);

CREATE INDEX huddles_community ON ingest.huddles USING btree (community_id, id) WHERE public.whole_community(community_id);

CREATE INDEX huddles_ends_at ON ingest.huddles USING btree (ends_at);

CREATE INDEX invites_expiry ON ingest.invites USING btree (expires_at) WHERE public.by_deadline(expires_at);

CREATE INDEX invites_maker ON ingest.invites USING btree (created_by, community_id) WHERE ((made_by IS NOT NULL) AND (created_by IS NOT NULL));

CREATE UNIQUE INDEX invites_pkey ON ingest.invites USING btree (community_id, code_hash) WHERE ((code_hash IS NOT NULL) OR public.whole_community(community_id));

CREATE INDEX leases_until ON ingest.leases USING btree (until) WHERE (until > '-infinity'::timestamp with time zone);

CREATE INDEX message_requests_expiry ON ingest.message_requests USING btree (expires_at);

CREATE INDEX names_skeleton ON ingest.names USING btree (community_id, skeleton, from_provider DESC, since) WHERE (skeleton IS NOT NULL);

CREATE UNIQUE INDEX operator_keys_current ON ingest.operator_keys USING btree (state) WHERE (state = 'current'::text);

CREATE INDEX people_community ON ingest.people USING btree (community_id, id) WHERE public.whole_community(community_id);

CREATE UNIQUE INDEX people_external_id ON ingest.people USING btree (external_id, community_id) WHERE (external_id IS NOT NULL);

CREATE INDEX people_former_subject ON ingest.people USING btree (former_subject, community_id) WHERE (former_subject IS NOT NULL);

CREATE UNIQUE INDEX people_pubkey ON ingest.people USING btree (pubkey, community_id) WHERE (pubkey IS NOT NULL);

CREATE INDEX people_renewal ON ingest.people USING btree (renew_at) WHERE (renew_at IS NOT NULL);

CREATE UNIQUE INDEX people_scim_id ON ingest.people USING btree (community_id, scim_id) WHERE ((user_name IS NOT NULL) AND ((scim_id IS NOT NULL) OR public.whole_community(community_id)));

CREATE INDEX people_sid ON ingest.people USING btree (sid, community_id) WHERE (sid IS NOT NULL);

CREATE UNIQUE INDEX people_subject ON ingest.people USING btree (subject, issuer, community_id) WHERE (subject IS NOT NULL);

CREATE UNIQUE INDEX people_user_name ON ingest.people USING btree (ingest.fold_case(user_name), community_id) WHERE (ingest.fold_case(user_name) IS NOT NULL);

CREATE INDEX read_positions_rewound ON ingest.read_positions USING btree (community_id, pubkey, rewound_at) WHERE (rewound_at IS NOT NULL);

CREATE INDEX read_positions_timeline ON ingest.read_positions USING btree (root_id, channel_id) WHERE (community_id > 0);

CREATE UNIQUE INDEX relay_keys_current ON ingest.relay_keys USING btree (state) WHERE (state = 'current'::text);

CREATE INDEX reminders_due ON ingest.reminders USING btree (due_at) WHERE public.by_deadline(due_at);

CREATE INDEX replies_arrival ON ingest.replies USING btree (community_id, root_id, arrived_at, seq) WHERE (arrived_at IS NOT NULL);

CREATE INDEX replies_depth ON ingest.replies USING btree (community_id, root_id, depth, created_at) WHERE (depth IS NOT NULL);

CREATE INDEX replies_expiring ON ingest.replies USING btree (community_id, root_id, expires_at) WHERE (expires_at IS NOT NULL);

CREATE INDEX replies_newest ON ingest.replies USING btree (community_id, root_id, created_at DESC, id) WHERE (root_id IS NOT NULL);

CREATE UNIQUE INDEX replies_pkey ON ingest.replies USING btree (community_id, id) WHERE ((id IS NOT NULL) OR public.whole_community(community_id));

CREATE INDEX replies_root ON ingest.replies USING btree (community_id, root_id, created_at, id) WHERE (root_id IS NOT NULL);

CREATE INDEX reply_counts_arrival ON ingest.reply_counts USING btree (community_id, channel_id, arrived_at, seq) WHERE (channel_id IS NOT NULL);

CREATE INDEX scim_members_person ON ingest.scim_members USING btree (person, community_id, handle) WHERE (person IS NOT NULL);

CREATE UNIQUE INDEX scim_members_pkey ON ingest.scim_members USING btree (community_id, handle, person) WHERE ((handle IS NOT NULL) OR public.whole_community(community_id));

CREATE INDEX timeouts_expiry ON ingest.timeouts USING btree (expires_at) WHERE public.by_deadline(expires_at);

CREATE INDEX turn_approvals_pending ON ingest.turn_approvals USING btree (community_id, ref) WHERE (status = 'pending'::text);

CREATE UNIQUE INDEX turn_approvals_pkey ON ingest.turn_approvals USING btree (community_id, ref) WHERE ((ref IS NOT NULL) OR public.whole_community(community_id));

CREATE UNIQUE INDEX turn_approvals_turn ON ingest.turn_approvals USING btree (community_id, agent, prompt, turn, id) WHERE (agent IS NOT NULL);

CREATE INDEX turns_age ON ingest.turns USING btree (created_at) WHERE public.by_deadline(created_at);

CREATE INDEX turns_asker ON ingest.turns USING btree (asker, community_id, created_at) WHERE (asker IS NOT NULL);

CREATE INDEX turns_chain ON ingest.turns USING btree (chain, community_id) WHERE (chain IS NOT NULL);

CREATE INDEX turns_channel ON ingest.turns USING btree (channel_id, community_id, state, created_at) WHERE (channel_id IS NOT NULL);

CREATE INDEX turns_community ON ingest.turns USING btree (community_id, agent) WHERE public.whole_community(community_id);

CREATE UNIQUE INDEX turns_id ON ingest.turns USING btree (id, community_id) WHERE (id IS NOT NULL);

CREATE INDEX turns_overdue ON ingest.turns USING btree (community_id) WHERE ((state = 'ending'::text) OR ((state = 'open'::text) AND (attempts >= 3)));

CREATE INDEX turns_person ON ingest.turns USING btree (person, community_id, created_at) WHERE (person IS NOT NULL);

CREATE INDEX turns_unfinished ON ingest.turns USING btree (community_id, agent, created_at) WHERE ((state <> 'ended'::text) AND (agent IS NOT NULL));

CREATE INDEX used_auth_events_expiry ON ingest.used_auth_events USING btree (expires_at);

CREATE INDEX used_operator_auth_events_expiry ON ingest.used_operator_auth_events USING btree (expires_at);

CREATE INDEX vanished_unswept ON ingest.vanished USING btree (community_id) WHERE ((sweep_until IS DISTINCT FROM until) OR (sweep_ord >= 0));

CREATE INDEX garbage_due ON media.garbage USING btree (due_at);

CREATE INDEX repositories_channel ON media.repositories USING btree (channel_id, community_id) WHERE (channel_id IS NOT NULL);

CREATE INDEX repositories_community ON media.repositories USING btree (community_id, name) WHERE public.whole_community(community_id);

CREATE INDEX repositories_owner ON media.repositories USING btree (owner, community_id, name) WHERE (owner IS NOT NULL);

CREATE INDEX repositories_repack ON media.repositories USING btree (repack_at) WHERE (repack_at IS NOT NULL);

CREATE INDEX repositories_state ON media.repositories USING btree (state_key);

CREATE UNIQUE INDEX uploads_pkey ON media.uploads USING btree (community_id, sha256, pubkey) WHERE ((sha256 IS NOT NULL) OR public.whole_community(community_id));

CREATE INDEX uploads_pubkey ON media.uploads USING btree (pubkey, community_id, uploaded_at, sha256) WHERE (uploaded_at IS NOT NULL);

CREATE INDEX waiting_objects_due ON media.waiting_objects USING btree (due_at);

CREATE INDEX documents_edit ON search.documents USING btree (edit_id) WHERE (edit_id IS NOT NULL);

CREATE INDEX documents_profiles ON search.documents USING gin (search.terms(words, community_id, channel_id, author)) WITH (fastupdate=off) WHERE (kind = 0);
ALTER INDEX search.documents_profiles ALTER COLUMN 1 SET STATISTICS 0;

CREATE INDEX documents_segments ON search.documents USING gin (search.segment_terms(search.segment_prefix(community_id, ord), words, community_id, channel_id, author)) WITH (gin_pending_list_limit='64');
ALTER INDEX search.documents_segments ALTER COLUMN 1 SET STATISTICS 0;

CREATE UNIQUE INDEX documents_time ON search.documents USING btree (community_id, ord, seq);

ALTER TABLE ONLY search.documents REPLICA IDENTITY USING INDEX documents_time;

CREATE INDEX names_profile ON search.names USING btree (seq, ((community_id + 0))) WHERE ((community_id + 0) IS NOT NULL);

CREATE INDEX definitions_channel ON workflow.definitions USING btree (community_id, channel_id) WHERE ((channel_id IS NOT NULL) OR public.whole_community(community_id));

CREATE INDEX definitions_due ON workflow.definitions USING btree (next_fire_at) WHERE public.by_deadline(next_fire_at);

CREATE INDEX definitions_id ON workflow.definitions USING btree (id, community_id) WHERE (id IS NOT NULL);

CREATE INDEX definitions_maker ON workflow.definitions USING btree (owner, community_id) WHERE ((made_by IS NOT NULL) AND (owner IS NOT NULL));

CREATE UNIQUE INDEX devices_pkey ON workflow.devices USING btree (community_id, id) WHERE ((id IS NOT NULL) OR public.whole_community(community_id));

CREATE INDEX devices_user ON workflow.devices USING btree (pubkey, community_id, id) WHERE (pubkey IS NOT NULL);

CREATE INDEX email_addresses_community ON workflow.email_addresses USING btree (community_id, pubkey) WHERE public.whole_community(community_id);

CREATE INDEX email_addresses_token ON workflow.email_addresses USING btree (token, community_id) WHERE (token IS NOT NULL);

CREATE INDEX river_job_args_index ON workflow.river_job USING gin (args);

CREATE INDEX river_job_kind ON workflow.river_job USING btree (kind);

CREATE INDEX river_job_metadata_index ON workflow.river_job USING gin (metadata);

CREATE INDEX river_job_prioritized_fetching_index ON workflow.river_job USING btree (state, queue, priority, scheduled_at, id);

CREATE INDEX river_job_state_and_finalized_at_index ON workflow.river_job USING btree (state, finalized_at) WHERE (finalized_at IS NOT NULL);

CREATE UNIQUE INDEX river_job_unique_idx ON workflow.river_job USING btree (unique_key) WHERE ((unique_key IS NOT NULL) AND (unique_states IS NOT NULL) AND workflow.river_job_state_in_bitmask(unique_states, state));

CREATE INDEX river_notification_created_at_idx ON workflow.river_notification USING btree (created_at);

CREATE INDEX river_notification_topic_id_idx ON workflow.river_notification USING btree (topic, id);

CREATE INDEX runs_chain ON workflow.runs USING btree (chain) WHERE (chain IS NOT NULL);

CREATE INDEX runs_completed ON workflow.runs USING btree (completed_at) WHERE (completed_at IS NOT NULL);

CREATE INDEX runs_history ON workflow.runs USING btree (definition, created_at, id) WHERE (definition IS NOT NULL);

CREATE INDEX runs_pending ON workflow.runs USING btree (community_id, person, created_at) INCLUDE (weight) WHERE (status = 'pending'::text);

CREATE INDEX runs_running ON workflow.runs USING btree (community_id) WHERE (status = 'running'::text);

CREATE INDEX runs_unfinished ON workflow.runs USING btree (definition) WHERE (completed_at IS NULL);

CREATE INDEX secrets_maker ON workflow.secrets USING btree (made_by) WHERE (made_by IS NOT NULL);

CREATE INDEX subscribers_terms ON workflow.subscribers USING gin (workflow.scope_terms(community_id, (terms || watched))) WITH (fastupdate=off) WHERE ((keywords <> '{}'::text[]) OR (watched <> '{}'::text[]));

CREATE INDEX versions_maker ON workflow.versions USING btree (made_by) WHERE (made_by IS NOT NULL);

CREATE INDEX webhook_deliveries_expiry ON workflow.webhook_deliveries USING btree (expires_at);

CREATE INDEX webhook_threads_expiry ON workflow.webhook_threads USING btree (expires_at) WHERE public.by_deadline(expires_at);

CREATE INDEX webhooks_channel ON workflow.webhooks USING btree (community_id, channel_id) WHERE ((channel_id IS NOT NULL) OR public.whole_community(community_id));

CREATE INDEX webhooks_maker ON workflow.webhooks USING btree (creator, community_id) WHERE ((made_by IS NOT NULL) AND (creator IS NOT NULL));

CREATE TRIGGER fence AFTER INSERT ON commitlog.audit_records FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER UPDATE ON commitlog.cursors FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER UPDATE ON commitlog.heads FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER count_added AFTER INSERT ON ingest.channel_members REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_channel_members();

CREATE TRIGGER count_added AFTER INSERT ON ingest.channels REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_conversations();

CREATE TRIGGER count_added AFTER INSERT ON ingest.group_members REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_group_members();

CREATE TRIGGER count_added AFTER INSERT ON ingest.scim_members REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_group_members();

CREATE TRIGGER count_removed AFTER DELETE ON ingest.channel_members REFERENCING OLD TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_channel_members();

CREATE TRIGGER count_removed AFTER DELETE ON ingest.channels REFERENCING OLD TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_conversations();

CREATE TRIGGER count_removed AFTER DELETE ON ingest.group_members REFERENCING OLD TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_group_members();

CREATE TRIGGER count_removed AFTER DELETE ON ingest.scim_members REFERENCING OLD TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_group_members();

CREATE TRIGGER create_log AFTER INSERT ON ingest.communities FOR EACH ROW WHEN ((current_setting('apiary.restoring'::text, true) IS DISTINCT FROM 'on'::text)) EXECUTE FUNCTION commitlog.create_log();

CREATE TRIGGER delay_retention BEFORE UPDATE OF retention_days ON ingest.channels FOR EACH ROW WHEN (((old.retention_days IS DISTINCT FROM new.retention_days) AND (current_setting('apiary.restoring'::text, true) IS DISTINCT FROM 'on'::text))) EXECUTE FUNCTION ingest.delay_retention();

CREATE TRIGGER delay_retention BEFORE UPDATE OF retention_days ON ingest.communities FOR EACH ROW WHEN (((old.retention_days IS DISTINCT FROM new.retention_days) AND (current_setting('apiary.restoring'::text, true) IS DISTINCT FROM 'on'::text))) EXECUTE FUNCTION ingest.delay_retention();

CREATE TRIGGER fence AFTER UPDATE ON ingest.hosted_agents FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER UPDATE ON ingest.leases FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER UPDATE ON ingest.people FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER UPDATE ON ingest.prompt_cursors FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER INSERT OR UPDATE ON ingest.read_positions FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER UPDATE ON ingest.turns FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER INSERT ON ingest.used_auth_events FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER forget_thread AFTER DELETE ON ingest.reply_counts FOR EACH ROW EXECUTE FUNCTION ingest.forget_thread();

CREATE TRIGGER hold_event AFTER DELETE ON ingest.events FOR EACH ROW WHEN (((old.kind <> ALL (ARRAY[3, 30078, 30618])) AND ((old.kind < 10000) OR (old.kind > 19999)) AND ((old.kind < 39000) OR (old.kind > 39009)) AND (current_setting('apiary.restoring'::text, true) IS DISTINCT FROM 'on'::text))) EXECUTE FUNCTION ingest.hold_event();

CREATE TRIGGER mark_widened BEFORE UPDATE OF visibility, closed ON ingest.channels FOR EACH ROW WHEN (((new.visibility = 'open'::text) AND ((old.visibility = 'private'::text) OR (old.closed AND (NOT new.closed))) AND (old.deleted_at IS NULL) AND (current_setting('apiary.restoring'::text, true) IS DISTINCT FROM 'on'::text))) EXECUTE FUNCTION ingest.mark_widened();

CREATE TRIGGER mark_widened AFTER UPDATE OF access ON ingest.communities FOR EACH ROW WHEN (((old.access <> new.access) AND ((old.access = 'closed'::text) OR (new.access = 'public'::text)) AND (current_setting('apiary.restoring'::text, true) IS DISTINCT FROM 'on'::text))) EXECUTE FUNCTION ingest.mark_widened();

CREATE TRIGGER record_deletion AFTER DELETE OR UPDATE OF expires_at ON ingest.events FOR EACH ROW WHEN ((old.kind = ANY (ARRAY[0, 1, 9, 11, 1063, 1111, 1618, 1621, 30023, 40002, 40003, 40008, 40100, 45001, 45003]))) EXECUTE FUNCTION search.record_deletion();

CREATE TRIGGER remove_event AFTER DELETE ON ingest.events FOR EACH ROW EXECUTE FUNCTION commitlog.remove_event();

CREATE TRIGGER require_sign_in AFTER INSERT ON ingest.community_members FOR EACH ROW WHEN (((new.role <> 'owner'::text) AND (current_setting('apiary.restoring'::text, true) IS DISTINCT FROM 'on'::text))) EXECUTE FUNCTION ingest.require_sign_in();

CREATE TRIGGER restart_ban BEFORE UPDATE OF expires_at ON ingest.banned_pubkeys FOR EACH ROW WHEN (((old.expires_at IS NOT NULL) AND ((old.kept_since IS NOT NULL) OR (old.expires_at <= now())) AND (current_setting('apiary.restoring'::text, true) IS DISTINCT FROM 'on'::text))) EXECUTE FUNCTION ingest.restart_ban();

CREATE TRIGGER uncount AFTER DELETE ON ingest.events REFERENCING OLD TABLE AS removed FOR EACH STATEMENT EXECUTE FUNCTION ingest.uncount_events();

CREATE TRIGGER uncount AFTER DELETE ON ingest.held_events REFERENCING OLD TABLE AS removed FOR EACH STATEMENT EXECUTE FUNCTION ingest.uncount_events();

CREATE TRIGGER changed AFTER INSERT OR DELETE OR UPDATE OF object_key ON media.blobs FOR EACH ROW WHEN ((current_setting('apiary.restoring'::text, true) IS DISTINCT FROM 'on'::text)) EXECUTE FUNCTION media.blob_changed();

CREATE TRIGGER changed AFTER INSERT OR DELETE ON media.packs FOR EACH ROW WHEN ((current_setting('apiary.restoring'::text, true) IS DISTINCT FROM 'on'::text)) EXECUTE FUNCTION media.pack_changed();

CREATE TRIGGER changed AFTER INSERT OR DELETE ON media.uploads FOR EACH ROW WHEN ((current_setting('apiary.restoring'::text, true) IS DISTINCT FROM 'on'::text)) EXECUTE FUNCTION media.upload_changed();

CREATE TRIGGER changed AFTER INSERT OR DELETE ON media.waiting_objects FOR EACH ROW EXECUTE FUNCTION media.waiting_changed();

CREATE TRIGGER fence AFTER INSERT OR DELETE OR UPDATE ON media.blobs FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER INSERT OR DELETE OR UPDATE ON media.blocked FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER INSERT OR DELETE OR UPDATE ON media.key_usage FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER INSERT OR DELETE OR UPDATE ON media.packs FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER INSERT OR DELETE OR UPDATE ON media.repositories FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER INSERT OR DELETE OR UPDATE ON media.uploads FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER repeated BEFORE UPDATE OF signed_at ON media.uploads FOR EACH ROW WHEN ((current_setting('apiary.restoring'::text, true) IS DISTINCT FROM 'on'::text)) EXECUTE FUNCTION media.upload_repeated();

CREATE TRIGGER stop_old_collector BEFORE UPDATE OF collecting ON media.garbage FOR EACH ROW EXECUTE FUNCTION media.skip_row();

CREATE TRIGGER forget_name AFTER DELETE ON search.documents FOR EACH ROW WHEN ((old.kind = 0)) EXECUTE FUNCTION search.index_name();

CREATE TRIGGER index_name AFTER INSERT OR UPDATE ON search.documents FOR EACH ROW WHEN ((new.kind = 0)) EXECUTE FUNCTION search.index_name();

CREATE TRIGGER fence AFTER INSERT OR DELETE OR UPDATE ON workflow.definitions FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER INSERT OR DELETE OR UPDATE ON workflow.devices FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER INSERT OR DELETE OR UPDATE ON workflow.digest_items FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER INSERT OR DELETE OR UPDATE ON workflow.email_addresses FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER INSERT OR DELETE OR UPDATE ON workflow.email_codes FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER INSERT OR DELETE OR UPDATE ON workflow.notification_settings FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER INSERT OR DELETE OR UPDATE ON workflow.runs FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER INSERT OR DELETE OR UPDATE ON workflow.subscribers FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE TRIGGER fence AFTER INSERT OR DELETE OR UPDATE ON workflow.webhooks FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

ALTER TABLE ONLY audit.checkpoints
    ADD CONSTRAINT checkpoints_community_id_fkey FOREIGN KEY (community_id) REFERENCES audit.logs(community_id);

ALTER TABLE ONLY audit.recent_keys
    ADD CONSTRAINT recent_keys_community_id_fkey FOREIGN KEY (community_id) REFERENCES audit.logs(community_id) ON DELETE CASCADE;

ALTER TABLE ONLY commitlog.cursors
    ADD CONSTRAINT cursors_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY commitlog.cursors
    ADD CONSTRAINT cursors_consumer_fkey FOREIGN KEY (consumer) REFERENCES commitlog.consumers(name) ON DELETE CASCADE;

ALTER TABLE ONLY commitlog.dead_letters
    ADD CONSTRAINT dead_letters_consumer_fkey FOREIGN KEY (consumer) REFERENCES commitlog.consumers(name) ON DELETE CASCADE;

ALTER TABLE ONLY commitlog.departures
    ADD CONSTRAINT departures_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY commitlog.gaps
    ADD CONSTRAINT gaps_consumer_fkey FOREIGN KEY (consumer) REFERENCES commitlog.consumers(name) ON DELETE CASCADE;

ALTER TABLE ONLY commitlog.heads
    ADD CONSTRAINT heads_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY commitlog.histories
    ADD CONSTRAINT histories_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY commitlog.purges
    ADD CONSTRAINT purges_consumer_fkey FOREIGN KEY (consumer) REFERENCES commitlog.consumers(name) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.admissions
    ADD CONSTRAINT admissions_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.agents
    ADD CONSTRAINT agents_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.allowed_kinds
    ADD CONSTRAINT allowed_kinds_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.archived_identities
    ADD CONSTRAINT archived_identities_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.banned_events
    ADD CONSTRAINT banned_events_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.banned_pubkeys
    ADD CONSTRAINT banned_pubkeys_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.blocked_networks
    ADD CONSTRAINT blocked_networks_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.channel_invites
    ADD CONSTRAINT channel_invites_community_id_channel_id_fkey FOREIGN KEY (community_id, channel_id) REFERENCES ingest.channels(community_id, id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.channel_members
    ADD CONSTRAINT channel_members_community_id_channel_id_fkey FOREIGN KEY (community_id, channel_id) REFERENCES ingest.channels(community_id, id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.channels
    ADD CONSTRAINT channels_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.chat_syncs
    ADD CONSTRAINT chat_syncs_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.commands
    ADD CONSTRAINT commands_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.community_hosts
    ADD CONSTRAINT community_hosts_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE SET NULL;

ALTER TABLE ONLY ingest.community_members
    ADD CONSTRAINT community_members_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.credentials
    ADD CONSTRAINT credentials_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.decided_reports
    ADD CONSTRAINT decided_reports_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.deleted_channels
    ADD CONSTRAINT deleted_channels_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.device_logins
    ADD CONSTRAINT device_logins_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.erasures
    ADD CONSTRAINT erasures_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.event_usage
    ADD CONSTRAINT event_usage_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.group_channels
    ADD CONSTRAINT group_channels_community_id_channel_id_fkey FOREIGN KEY (community_id, channel_id) REFERENCES ingest.channels(community_id, id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.group_channels
    ADD CONSTRAINT group_channels_community_id_handle_fkey FOREIGN KEY (community_id, handle) REFERENCES ingest.groups(community_id, handle) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.group_grants
    ADD CONSTRAINT group_grants_community_id_channel_id_fkey FOREIGN KEY (community_id, channel_id) REFERENCES ingest.channels(community_id, id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.group_grants
    ADD CONSTRAINT group_grants_community_id_pubkey_fkey FOREIGN KEY (community_id, pubkey) REFERENCES ingest.community_members(community_id, pubkey) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.group_members
    ADD CONSTRAINT group_members_community_id_handle_fkey FOREIGN KEY (community_id, handle) REFERENCES ingest.groups(community_id, handle) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.group_members
    ADD CONSTRAINT group_members_community_id_pubkey_fkey FOREIGN KEY (community_id, pubkey) REFERENCES ingest.community_members(community_id, pubkey) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.group_syncs
    ADD CONSTRAINT group_syncs_community_id_channel_id_fkey FOREIGN KEY (community_id, channel_id) REFERENCES ingest.channels(community_id, id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.groups
    ADD CONSTRAINT groups_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.held_events
    ADD CONSTRAINT held_events_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.hidden_members
    ADD CONSTRAINT hidden_members_community_id_channel_id_fkey FOREIGN KEY (community_id, channel_id) REFERENCES ingest.channels(community_id, id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.hosted_agents
    ADD CONSTRAINT hosted_agents_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.huddle_chats
    ADD CONSTRAINT huddle_chats_community_id_channel_id_fkey FOREIGN KEY (community_id, channel_id) REFERENCES ingest.channels(community_id, id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.huddle_chats
    ADD CONSTRAINT huddle_chats_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.huddle_peers
    ADD CONSTRAINT huddle_peers_community_id_huddle_id_fkey FOREIGN KEY (community_id, huddle_id) REFERENCES ingest.huddles(community_id, id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.huddles
    ADD CONSTRAINT huddles_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.identity_providers
    ADD CONSTRAINT identity_providers_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.imported_records
    ADD CONSTRAINT imported_records_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.invites
    ADD CONSTRAINT invites_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.key_notices
    ADD CONSTRAINT key_notices_community_id_channel_id_fkey FOREIGN KEY (community_id, channel_id) REFERENCES ingest.channels(community_id, id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.leases
    ADD CONSTRAINT leases_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.message_requests
    ADD CONSTRAINT message_requests_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.moderation_actions
    ADD CONSTRAINT moderation_actions_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.names
    ADD CONSTRAINT names_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.people
    ADD CONSTRAINT people_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.prompt_cursors
    ADD CONSTRAINT prompt_cursors_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.read_positions
    ADD CONSTRAINT read_positions_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.report_decisions
    ADD CONSTRAINT report_decisions_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.reported
    ADD CONSTRAINT reported_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.revoked_agents
    ADD CONSTRAINT revoked_agents_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.scim_members
    ADD CONSTRAINT scim_members_community_id_handle_fkey FOREIGN KEY (community_id, handle) REFERENCES ingest.groups(community_id, handle) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.scim_members
    ADD CONSTRAINT scim_members_community_id_person_fkey FOREIGN KEY (community_id, person) REFERENCES ingest.people(community_id, id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.timeouts
    ADD CONSTRAINT timeouts_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.transfer_approvals
    ADD CONSTRAINT transfer_approvals_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.turn_approvals
    ADD CONSTRAINT turn_approvals_community_id_agent_prompt_fkey FOREIGN KEY (community_id, agent, prompt) REFERENCES ingest.turns(community_id, agent, prompt) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.turns
    ADD CONSTRAINT turns_community_id_agent_fkey FOREIGN KEY (community_id, agent) REFERENCES ingest.hosted_agents(community_id, pubkey) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.used_auth_events
    ADD CONSTRAINT used_auth_events_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.vanished
    ADD CONSTRAINT vanished_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.verified_emails
    ADD CONSTRAINT verified_emails_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY media.blobs
    ADD CONSTRAINT blobs_community_id_fkey FOREIGN KEY (community_id) REFERENCES media.communities(id);

ALTER TABLE ONLY media.blocked
    ADD CONSTRAINT blocked_community_id_fkey FOREIGN KEY (community_id) REFERENCES media.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY media.packs
    ADD CONSTRAINT packs_community_id_repository_fkey FOREIGN KEY (community_id, repository) REFERENCES media.repositories(community_id, name) ON DELETE CASCADE;

ALTER TABLE ONLY media.uploads
    ADD CONSTRAINT uploads_community_id_sha256_fkey FOREIGN KEY (community_id, sha256) REFERENCES media.blobs(community_id, sha256);

ALTER TABLE ONLY workflow.approvals
    ADD CONSTRAINT approvals_run_id_fkey FOREIGN KEY (run_id) REFERENCES workflow.runs(id) ON DELETE CASCADE;

ALTER TABLE ONLY workflow.devices
    ADD CONSTRAINT devices_community_id_pubkey_fkey FOREIGN KEY (community_id, pubkey) REFERENCES workflow.subscribers(community_id, pubkey) ON DELETE CASCADE;

ALTER TABLE ONLY workflow.digest_items
    ADD CONSTRAINT digest_items_community_id_pubkey_fkey FOREIGN KEY (community_id, pubkey) REFERENCES workflow.email_addresses(community_id, pubkey) ON DELETE CASCADE;

ALTER TABLE ONLY workflow.email_addresses
    ADD CONSTRAINT email_addresses_community_id_pubkey_fkey FOREIGN KEY (community_id, pubkey) REFERENCES workflow.subscribers(community_id, pubkey) ON DELETE CASCADE;

ALTER TABLE ONLY workflow.runs
    ADD CONSTRAINT runs_definition_version_fkey FOREIGN KEY (definition, version) REFERENCES workflow.versions(definition, version) ON DELETE CASCADE;

ALTER TABLE ONLY workflow.secrets
    ADD CONSTRAINT secrets_definition_fkey FOREIGN KEY (definition) REFERENCES workflow.definitions(key) ON DELETE CASCADE;

ALTER TABLE ONLY workflow.skips
    ADD CONSTRAINT skips_definition_fkey FOREIGN KEY (definition) REFERENCES workflow.definitions(key) ON DELETE CASCADE;

ALTER TABLE ONLY workflow.versions
    ADD CONSTRAINT versions_definition_fkey FOREIGN KEY (definition) REFERENCES workflow.definitions(key) ON DELETE CASCADE;

ALTER TABLE ONLY workflow.webhook_deliveries
    ADD CONSTRAINT webhook_deliveries_webhook_fkey FOREIGN KEY (webhook) REFERENCES workflow.webhooks(id) ON DELETE CASCADE;

ALTER TABLE ONLY workflow.webhook_threads
    ADD CONSTRAINT webhook_threads_webhook_fkey FOREIGN KEY (webhook) REFERENCES workflow.webhooks(id) ON DELETE CASCADE;

CREATE POLICY all_rows ON commitlog.purges TO apiary_ingest USING (true);

CREATE POLICY own_rows ON commitlog.purges USING ((CURRENT_USER = ('apiary_'::text || consumer)));

ALTER TABLE commitlog.purges ENABLE ROW LEVEL SECURITY;

GRANT USAGE ON SCHEMA audit TO apiary_audit;

GRANT USAGE ON SCHEMA commitlog TO apiary_ingest;
GRANT USAGE ON SCHEMA commitlog TO apiary_search;
GRANT USAGE ON SCHEMA commitlog TO apiary_audit;
GRANT USAGE ON SCHEMA commitlog TO apiary_workflow;
GRANT USAGE ON SCHEMA commitlog TO apiary_media;

GRANT USAGE ON SCHEMA ingest TO apiary_ingest;
GRANT USAGE ON SCHEMA ingest TO apiary_search;
GRANT USAGE ON SCHEMA ingest TO apiary_media;

GRANT USAGE ON SCHEMA media TO apiary_media;
GRANT USAGE ON SCHEMA media TO apiary_ingest;

GRANT USAGE ON SCHEMA search TO apiary_search;

GRANT USAGE ON SCHEMA workflow TO apiary_workflow;
GRANT USAGE ON SCHEMA workflow TO apiary_ingest;

REVOKE ALL ON FUNCTION audit.append(community bigint, previous_note text, first_hash bigint, first_seq bigint, size bigint, note text, hashes bytea, pruned_before bigint, actions text[], entries bytea, keys text[]) FROM PUBLIC;
GRANT ALL ON FUNCTION audit.append(community bigint, previous_note text, first_hash bigint, first_seq bigint, size bigint, note text, hashes bytea, pruned_before bigint, actions text[], entries bytea, keys text[]) TO apiary_audit;

REVOKE ALL ON FUNCTION audit.prune(community bigint) FROM PUBLIC;
GRANT ALL ON FUNCTION audit.prune(community bigint) TO apiary_audit;

REVOKE ALL ON FUNCTION audit.purge(community bigint) FROM PUBLIC;
GRANT ALL ON FUNCTION audit.purge(community bigint) TO apiary_audit;

REVOKE ALL ON FUNCTION commitlog.advance(move jsonb) FROM PUBLIC;
GRANT ALL ON FUNCTION commitlog.advance(move jsonb) TO apiary_search;
GRANT ALL ON FUNCTION commitlog.advance(move jsonb) TO apiary_audit;
GRANT ALL ON FUNCTION commitlog.advance(move jsonb) TO apiary_workflow;

REVOKE ALL ON FUNCTION commitlog.append(current_history bigint, imported boolean, communities bigint[], lengths integer[], versions bigint[], cached_history bigint, valid_until bigint, logs integer[], offsets integer[], ords bigint[], author_keys bigint[], created bigint[], channels bigint[], expires bigint[], kinds integer[], sizes integer[], in_threads boolean[], ids bytea[], pubkeys bytea[], traceparents text[], bodies bytea[], tags_from integer[], tags_to integer[], tags bigint[], audience_from integer[], audience_to integer[], audiences bytea[], origins text[], OUT after_histories bigint[], OUT after_seqs bigint[], OUT appended_at timestamp with time zone) FROM PUBLIC;
GRANT ALL ON FUNCTION commitlog.append(current_history bigint, imported boolean, communities bigint[], lengths integer[], versions bigint[], cached_history bigint, valid_until bigint, logs integer[], offsets integer[], ords bigint[], author_keys bigint[], created bigint[], channels bigint[], expires bigint[], kinds integer[], sizes integer[], in_threads boolean[], ids bytea[], pubkeys bytea[], traceparents text[], bodies bytea[], tags_from integer[], tags_to integer[], tags bigint[], audience_from integer[], audience_to integer[], audiences bytea[], origins text[], OUT after_histories bigint[], OUT after_seqs bigint[], OUT appended_at timestamp with time zone) TO apiary_ingest;

REVOKE ALL ON FUNCTION commitlog.append_audit(community bigint, records bytea) FROM PUBLIC;
GRANT ALL ON FUNCTION commitlog.append_audit(community bigint, records bytea) TO apiary_ingest;
GRANT ALL ON FUNCTION commitlog.append_audit(community bigint, records bytea) TO apiary_workflow;
GRANT ALL ON FUNCTION commitlog.append_audit(community bigint, records bytea) TO apiary_media;

REVOKE ALL ON FUNCTION commitlog.create_log() FROM PUBLIC;

REVOKE ALL ON FUNCTION commitlog.fence() FROM PUBLIC;

REVOKE ALL ON FUNCTION commitlog."freeze"(community bigint) FROM PUBLIC;

GRANT SELECT ON TABLE public.apiary_migrations TO apiary_ingest;
GRANT SELECT ON TABLE public.apiary_migrations TO apiary_search;
GRANT SELECT ON TABLE public.apiary_migrations TO apiary_audit;
GRANT SELECT ON TABLE public.apiary_migrations TO apiary_workflow;
GRANT SELECT ON TABLE public.apiary_migrations TO apiary_media;

REVOKE ALL ON FUNCTION commitlog.history() FROM PUBLIC;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE commitlog.consumers TO apiary_ingest;

REVOKE ALL ON FUNCTION commitlog.own_consumer(consumer_name text) FROM PUBLIC;

REVOKE ALL ON FUNCTION commitlog.read(consumer_name text, replica bigint, communities bigint[], kinds integer[], with_bodies boolean, poll boolean) FROM PUBLIC;
GRANT ALL ON FUNCTION commitlog.read(consumer_name text, replica bigint, communities bigint[], kinds integer[], with_bodies boolean, poll boolean) TO apiary_search;
GRANT ALL ON FUNCTION commitlog.read(consumer_name text, replica bigint, communities bigint[], kinds integer[], with_bodies boolean, poll boolean) TO apiary_audit;
GRANT ALL ON FUNCTION commitlog.read(consumer_name text, replica bigint, communities bigint[], kinds integer[], with_bodies boolean, poll boolean) TO apiary_workflow;
GRANT ALL ON FUNCTION commitlog.read(consumer_name text, replica bigint, communities bigint[], kinds integer[], with_bodies boolean, poll boolean) TO apiary_media;

REVOKE ALL ON FUNCTION commitlog.remove_event() FROM PUBLIC;

REVOKE ALL ON FUNCTION commitlog.requeue_dead_letters(consumer_name text) FROM PUBLIC;

REVOKE ALL ON FUNCTION commitlog.resolve(community bigint, history bigint, seq bigint) FROM PUBLIC;
GRANT ALL ON FUNCTION commitlog.resolve(community bigint, history bigint, seq bigint) TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.address_tombstones TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.addresses TO apiary_ingest;
GRANT SELECT ON TABLE ingest.addresses TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.agents TO apiary_ingest;
GRANT SELECT ON TABLE ingest.agents TO apiary_search;
GRANT SELECT ON TABLE ingest.agents TO apiary_media;

REVOKE ALL ON FUNCTION ingest.backup_running() FROM PUBLIC;
GRANT ALL ON FUNCTION ingest.backup_running() TO apiary_media;
GRANT ALL ON FUNCTION ingest.backup_running() TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.banned_events TO apiary_ingest;
GRANT SELECT ON TABLE ingest.banned_events TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.banned_pubkeys TO apiary_ingest;
GRANT SELECT ON TABLE ingest.banned_pubkeys TO apiary_search;

REVOKE ALL ON FUNCTION ingest.begin_backup() FROM PUBLIC;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.channel_members TO apiary_ingest;
GRANT SELECT ON TABLE ingest.channel_members TO apiary_search;
GRANT SELECT ON TABLE ingest.channel_members TO apiary_media;

GRANT USAGE ON SEQUENCE ingest.channel_versions TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.channels TO apiary_ingest;
GRANT SELECT ON TABLE ingest.channels TO apiary_search;
GRANT SELECT ON TABLE ingest.channels TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.commands TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.communities TO apiary_ingest;
GRANT SELECT ON TABLE ingest.communities TO apiary_search;
GRANT SELECT ON TABLE ingest.communities TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.community_members TO apiary_ingest;
GRANT SELECT ON TABLE ingest.community_members TO apiary_search;
GRANT SELECT ON TABLE ingest.community_members TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.credentials TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.events TO apiary_ingest;
GRANT SELECT ON TABLE ingest.events TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.group_channels TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.group_grants TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.group_members TO apiary_ingest;
GRANT SELECT ON TABLE ingest.group_members TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.groups TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.hosted_agents TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.huddle_chats TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.huddles TO apiary_ingest;

GRANT SELECT(community_id) ON TABLE ingest.huddles TO apiary_search;

GRANT SELECT(id) ON TABLE ingest.huddles TO apiary_search;

GRANT SELECT(h) ON TABLE ingest.huddles TO apiary_search;

GRANT SELECT(parent_id) ON TABLE ingest.huddles TO apiary_search;

GRANT SELECT(ended) ON TABLE ingest.huddles TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.leases TO apiary_ingest;
GRANT SELECT ON TABLE ingest.leases TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.people TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.read_positions TO apiary_ingest;
GRANT SELECT ON TABLE ingest.read_positions TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.replies TO apiary_ingest;
GRANT SELECT ON TABLE ingest.replies TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.reply_counts TO apiary_ingest;
GRANT SELECT ON TABLE ingest.reply_counts TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.report_decisions TO apiary_ingest;
GRANT SELECT ON TABLE ingest.report_decisions TO apiary_search;

GRANT SELECT,INSERT,DELETE ON TABLE ingest.revoked_agents TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.scim_members TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.tombstones TO apiary_ingest;

REVOKE ALL ON FUNCTION ingest.transaction_start(process integer) FROM PUBLIC;
GRANT ALL ON FUNCTION ingest.transaction_start(process integer) TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.turns TO apiary_ingest;

GRANT SELECT(community_id) ON TABLE ingest.turns TO apiary_search;

GRANT SELECT(channel_id) ON TABLE ingest.turns TO apiary_search;

GRANT SELECT(state) ON TABLE ingest.turns TO apiary_search;

REVOKE ALL ON FUNCTION media.blob_changed() FROM PUBLIC;

REVOKE ALL ON FUNCTION media.block_blob(community bigint, hash bytea, actor bytea) FROM PUBLIC;
GRANT ALL ON FUNCTION media.block_blob(community bigint, hash bytea, actor bytea) TO apiary_media;
GRANT ALL ON FUNCTION media.block_blob(community bigint, hash bytea, actor bytea) TO apiary_ingest;

REVOKE ALL ON FUNCTION media.community_of(object_key text) FROM PUBLIC;
GRANT ALL ON FUNCTION media.community_of(object_key text) TO apiary_media;

REVOKE ALL ON FUNCTION media.deletion_time() FROM PUBLIC;
GRANT ALL ON FUNCTION media.deletion_time() TO apiary_media;

REVOKE ALL ON FUNCTION media.erase_blob(community bigint, hash bytea) FROM PUBLIC;
GRANT ALL ON FUNCTION media.erase_blob(community bigint, hash bytea) TO apiary_ingest;

REVOKE ALL ON FUNCTION media.erase_repository(community bigint, repository text) FROM PUBLIC;
GRANT ALL ON FUNCTION media.erase_repository(community bigint, repository text) TO apiary_ingest;

REVOKE ALL ON FUNCTION media.erase_upload(community bigint, hash bytea, uploader bytea) FROM PUBLIC;
GRANT ALL ON FUNCTION media.erase_upload(community bigint, hash bytea, uploader bytea) TO apiary_ingest;

REVOKE ALL ON FUNCTION media.expire_blob(community bigint, hash bytea, last_upload bigint) FROM PUBLIC;
GRANT ALL ON FUNCTION media.expire_blob(community bigint, hash bytea, last_upload bigint) TO apiary_ingest;

REVOKE ALL ON FUNCTION media.lock_community(community bigint) FROM PUBLIC;
GRANT ALL ON FUNCTION media.lock_community(community bigint) TO apiary_media;

REVOKE ALL ON FUNCTION media.pack_changed() FROM PUBLIC;

REVOKE ALL ON FUNCTION media.readers_may_clone(community bigint, channel bigint, thread bigint) FROM PUBLIC;
GRANT ALL ON FUNCTION media.readers_may_clone(community bigint, channel bigint, thread bigint) TO apiary_media;
GRANT ALL ON FUNCTION media.readers_may_clone(community bigint, channel bigint, thread bigint) TO apiary_ingest;

REVOKE ALL ON FUNCTION media.restore_blob(community bigint, hash bytea) FROM PUBLIC;
GRANT ALL ON FUNCTION media.restore_blob(community bigint, hash bytea) TO apiary_ingest;

REVOKE ALL ON FUNCTION media.settle_upload(community bigint, hash bytea, uploader bytea, shared_at timestamp with time zone) FROM PUBLIC;
GRANT ALL ON FUNCTION media.settle_upload(community bigint, hash bytea, uploader bytea, shared_at timestamp with time zone) TO apiary_ingest;

REVOKE ALL ON FUNCTION media.skip_row() FROM PUBLIC;

REVOKE ALL ON FUNCTION media.upload_changed() FROM PUBLIC;

REVOKE ALL ON FUNCTION media.upload_repeated() FROM PUBLIC;

REVOKE ALL ON FUNCTION media.waiting_changed() FROM PUBLIC;

GRANT ALL ON FUNCTION public.apiary_oldest_version(OUT migration bigint, OUT release text) TO apiary_ingest;
GRANT ALL ON FUNCTION public.apiary_oldest_version(OUT migration bigint, OUT release text) TO apiary_search;
GRANT ALL ON FUNCTION public.apiary_oldest_version(OUT migration bigint, OUT release text) TO apiary_audit;
GRANT ALL ON FUNCTION public.apiary_oldest_version(OUT migration bigint, OUT release text) TO apiary_workflow;
GRANT ALL ON FUNCTION public.apiary_oldest_version(OUT migration bigint, OUT release text) TO apiary_media;

REVOKE ALL ON FUNCTION public.signed_in_at(community bigint, session_id text) FROM PUBLIC;
GRANT ALL ON FUNCTION public.signed_in_at(community bigint, session_id text) TO apiary_ingest;
GRANT ALL ON FUNCTION public.signed_in_at(community bigint, session_id text) TO apiary_media;
GRANT ALL ON FUNCTION public.signed_in_at(community bigint, session_id text) TO apiary_workflow;

REVOKE ALL ON FUNCTION search.lock_documents(community bigint) FROM PUBLIC;
GRANT ALL ON FUNCTION search.lock_documents(community bigint) TO apiary_search;

REVOKE ALL ON FUNCTION search.record_deletion() FROM PUBLIC;

REVOKE ALL ON FUNCTION search.request_rebuild(community bigint) FROM PUBLIC;
GRANT ALL ON FUNCTION search.request_rebuild(community bigint) TO apiary_search;

REVOKE ALL ON FUNCTION search.write_documents(community bigint, ids bytea[], edit_ids bytea[], texts text[], overwrite boolean) FROM PUBLIC;
GRANT ALL ON FUNCTION search.write_documents(community bigint, ids bytea[], edit_ids bytea[], texts text[], overwrite boolean) TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.runs TO apiary_workflow;
GRANT SELECT,INSERT ON TABLE workflow.runs TO apiary_ingest;

REVOKE ALL ON FUNCTION workflow.channel_role(community bigint, channel bigint, user_key bytea, writing boolean) FROM PUBLIC;
GRANT ALL ON FUNCTION workflow.channel_role(community bigint, channel bigint, user_key bytea, writing boolean) TO apiary_workflow;
GRANT ALL ON FUNCTION workflow.channel_role(community bigint, channel bigint, user_key bytea, writing boolean) TO apiary_ingest;

REVOKE ALL ON FUNCTION workflow.community_role(community bigint, user_key bytea) FROM PUBLIC;
GRANT ALL ON FUNCTION workflow.community_role(community bigint, user_key bytea) TO apiary_workflow;

REVOKE ALL ON FUNCTION workflow.current_url(community bigint, base_url text) FROM PUBLIC;
GRANT ALL ON FUNCTION workflow.current_url(community bigint, base_url text) TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.definitions TO apiary_workflow;
GRANT SELECT,INSERT,UPDATE ON TABLE workflow.definitions TO apiary_ingest;

REVOKE ALL ON FUNCTION workflow.has_reminder(community bigint, user_key bytea, reminder bytea) FROM PUBLIC;
GRANT ALL ON FUNCTION workflow.has_reminder(community bigint, user_key bytea, reminder bytea) TO apiary_workflow;

REVOKE ALL ON FUNCTION workflow.is_revoked(community bigint, made_by text) FROM PUBLIC;
GRANT ALL ON FUNCTION workflow.is_revoked(community bigint, made_by text) TO apiary_workflow;
GRANT ALL ON FUNCTION workflow.is_revoked(community bigint, made_by text) TO apiary_ingest;

REVOKE ALL ON FUNCTION workflow.is_unread(community bigint, channel bigint, user_key bytea, message bytea) FROM PUBLIC;
GRANT ALL ON FUNCTION workflow.is_unread(community bigint, channel bigint, user_key bytea, message bytea) TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.vanished TO apiary_ingest;
GRANT SELECT ON TABLE ingest.vanished TO apiary_search;
GRANT SELECT ON TABLE ingest.vanished TO apiary_media;

GRANT SELECT ON TABLE workflow.live_definitions TO apiary_workflow;
GRANT SELECT ON TABLE workflow.live_definitions TO apiary_ingest;

REVOKE ALL ON FUNCTION workflow.person(community bigint, user_key bytea) FROM PUBLIC;
GRANT ALL ON FUNCTION workflow.person(community bigint, user_key bytea) TO apiary_workflow;
GRANT ALL ON FUNCTION workflow.person(community bigint, user_key bytea) TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.devices TO apiary_workflow;
GRANT DELETE ON TABLE workflow.devices TO apiary_ingest;

GRANT SELECT(community_id) ON TABLE workflow.devices TO apiary_ingest;

GRANT SELECT(pubkey) ON TABLE workflow.devices TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.email_addresses TO apiary_workflow;

GRANT SELECT(community_id) ON TABLE workflow.email_addresses TO apiary_ingest;

GRANT SELECT(pubkey) ON TABLE workflow.email_addresses TO apiary_ingest;

GRANT SELECT(made_by),UPDATE(made_by) ON TABLE workflow.email_addresses TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.subscribers TO apiary_workflow;

GRANT SELECT ON TABLE workflow.reachable_subscribers TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.event_tags TO apiary_ingest;
GRANT SELECT ON TABLE ingest.event_tags TO apiary_search;

GRANT SELECT ON TABLE workflow.recent_messages TO apiary_workflow;

REVOKE ALL ON FUNCTION workflow.thread_followers(community bigint, channel bigint, root bytea, upto bigint) FROM PUBLIC;
GRANT ALL ON FUNCTION workflow.thread_followers(community bigint, channel bigint, root bytea, upto bigint) TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.versions TO apiary_workflow;
GRANT SELECT,INSERT ON TABLE workflow.versions TO apiary_ingest;

GRANT UPDATE(made_by) ON TABLE workflow.versions TO apiary_ingest;

GRANT SELECT ON TABLE workflow.webhook_channels TO apiary_workflow;

GRANT SELECT,INSERT ON TABLE audit.blocks TO apiary_audit;

GRANT SELECT ON TABLE audit.checkpoints TO apiary_audit;

GRANT INSERT(community_id) ON TABLE audit.checkpoints TO apiary_audit;

GRANT INSERT(first_hash) ON TABLE audit.checkpoints TO apiary_audit;

GRANT INSERT(size) ON TABLE audit.checkpoints TO apiary_audit;

GRANT INSERT(note) ON TABLE audit.checkpoints TO apiary_audit;

GRANT INSERT(hashes) ON TABLE audit.checkpoints TO apiary_audit;

GRANT SELECT ON TABLE audit.communities TO apiary_audit;

GRANT SELECT,INSERT ON TABLE audit.logs TO apiary_audit;

GRANT SELECT,INSERT,DELETE ON TABLE audit.recent_keys TO apiary_audit;

GRANT SELECT,INSERT,UPDATE ON TABLE audit.signing_keys TO apiary_audit;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE commitlog.audit_records TO apiary_ingest;
GRANT INSERT ON TABLE commitlog.audit_records TO apiary_audit;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE commitlog.cursors TO apiary_ingest;

GRANT SELECT(community_id) ON TABLE commitlog.cursors TO apiary_search;

GRANT SELECT(consumer) ON TABLE commitlog.cursors TO apiary_search;

GRANT SELECT(seq) ON TABLE commitlog.cursors TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE commitlog.dead_letters TO apiary_ingest;

GRANT SELECT ON TABLE commitlog.departures TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE commitlog.entries TO apiary_ingest;
GRANT SELECT ON TABLE commitlog.entries TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE commitlog.gaps TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE commitlog.heads TO apiary_ingest;
GRANT SELECT ON TABLE commitlog.heads TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE commitlog.histories TO apiary_ingest;
GRANT SELECT ON TABLE commitlog.histories TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE commitlog.purges TO apiary_ingest;
GRANT SELECT,DELETE,UPDATE ON TABLE commitlog.purges TO apiary_search;
GRANT SELECT,DELETE,UPDATE ON TABLE commitlog.purges TO apiary_audit;
GRANT SELECT,DELETE,UPDATE ON TABLE commitlog.purges TO apiary_workflow;
GRANT SELECT,DELETE,UPDATE ON TABLE commitlog.purges TO apiary_media;

GRANT SELECT,INSERT,DELETE ON TABLE ingest.admissions TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.allowed_kinds TO apiary_ingest;
GRANT SELECT ON TABLE ingest.allowed_kinds TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.archived_identities TO apiary_ingest;

GRANT SELECT(community_id) ON TABLE ingest.archived_identities TO apiary_search;

GRANT SELECT(pubkey) ON TABLE ingest.archived_identities TO apiary_search;

GRANT SELECT(imported) ON TABLE ingest.archived_identities TO apiary_search;

GRANT SELECT(replaced_by) ON TABLE ingest.archived_identities TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.names TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.attachments TO apiary_ingest;
GRANT SELECT ON TABLE ingest.attachments TO apiary_media;

GRANT SELECT ON TABLE ingest.backup_state TO apiary_ingest;

GRANT UPDATE(snapshot_at) ON TABLE ingest.backup_state TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.blocked_networks TO apiary_ingest;
GRANT SELECT ON TABLE ingest.blocked_networks TO apiary_search;

GRANT SELECT,INSERT,DELETE ON TABLE ingest.channel_files TO apiary_ingest;
GRANT SELECT ON TABLE ingest.channel_files TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.channel_invites TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.chat_syncs TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.community_deletions TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.community_hosts TO apiary_ingest;
GRANT SELECT ON TABLE ingest.community_hosts TO apiary_search;
GRANT SELECT ON TABLE ingest.community_hosts TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.decided_reports TO apiary_ingest;
GRANT SELECT ON TABLE ingest.decided_reports TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.declaration_problems TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.invites TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.webhooks TO apiary_workflow;

GRANT SELECT(id) ON TABLE workflow.webhooks TO apiary_ingest;

GRANT SELECT(community_id) ON TABLE workflow.webhooks TO apiary_ingest;

GRANT SELECT(channel_id) ON TABLE workflow.webhooks TO apiary_ingest;

GRANT SELECT(name) ON TABLE workflow.webhooks TO apiary_ingest;

GRANT SELECT(creator) ON TABLE workflow.webhooks TO apiary_ingest;

GRANT SELECT(made_by),UPDATE(made_by) ON TABLE workflow.webhooks TO apiary_ingest;

GRANT SELECT ON TABLE ingest.delegations TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.deleted_channels TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.device_logins TO apiary_ingest;

GRANT SELECT ON TABLE ingest.effective_bans TO apiary_ingest;
GRANT SELECT ON TABLE ingest.effective_bans TO apiary_search;
GRANT SELECT ON TABLE ingest.effective_bans TO apiary_media;

GRANT SELECT ON TABLE ingest.effective_members TO apiary_ingest;
GRANT SELECT ON TABLE ingest.effective_members TO apiary_search;
GRANT SELECT ON TABLE ingest.effective_members TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.timeouts TO apiary_ingest;
GRANT SELECT ON TABLE ingest.timeouts TO apiary_search;

GRANT SELECT ON TABLE ingest.effective_timeouts TO apiary_ingest;
GRANT SELECT ON TABLE ingest.effective_timeouts TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.erasures TO apiary_ingest;

GRANT SELECT,INSERT,UPDATE ON TABLE ingest.escrow_secrets TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.event_usage TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.group_syncs TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.held_events TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.hidden_members TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.huddle_peers TO apiary_ingest;

GRANT SELECT(community_id) ON TABLE ingest.huddle_peers TO apiary_search;

GRANT SELECT(huddle_id) ON TABLE ingest.huddle_peers TO apiary_search;

GRANT SELECT(admission) ON TABLE ingest.huddle_peers TO apiary_search;

GRANT SELECT(pubkey) ON TABLE ingest.huddle_peers TO apiary_search;

GRANT SELECT(left_revision) ON TABLE ingest.huddle_peers TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.identity_providers TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.imported_records TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.key_notices TO apiary_ingest;

GRANT SELECT,INSERT,UPDATE ON TABLE ingest.relay_keys TO apiary_ingest;

GRANT SELECT ON TABLE ingest.key_rotations TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.message_requests TO apiary_ingest;

GRANT SELECT,INSERT,DELETE ON TABLE ingest.moderation_actions TO apiary_ingest;
GRANT SELECT ON TABLE ingest.moderation_actions TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.prompt_cursors TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.reactions TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.reminders TO apiary_ingest;

GRANT SELECT,INSERT,DELETE ON TABLE ingest.reported TO apiary_ingest;
GRANT SELECT ON TABLE ingest.reported TO apiary_media;

GRANT SELECT ON TABLE ingest.shown_names TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.transfer_approvals TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.turn_approvals TO apiary_ingest;

GRANT SELECT ON TABLE ingest.usable_credentials TO apiary_ingest;
GRANT SELECT ON TABLE ingest.usable_credentials TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.used_auth_events TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.used_operator_auth_events TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.verified_emails TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE media.blobs TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE media.uploads TO apiary_media;

GRANT SELECT ON TABLE media.blob_ages TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE media.blocked TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE media.communities TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE media.garbage TO apiary_media;

GRANT SELECT ON TABLE media.hidden_blobs TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE media.key_usage TO apiary_media;

GRANT SELECT ON TABLE media.live_uploads TO apiary_media;
GRANT SELECT ON TABLE media.live_uploads TO apiary_ingest;

GRANT SELECT ON TABLE media.live_blobs TO apiary_media;
GRANT SELECT ON TABLE media.live_blobs TO apiary_ingest;

GRANT SELECT,INSERT,UPDATE ON TABLE media.object_store TO apiary_media;

GRANT SELECT,INSERT,DELETE ON TABLE media.packs TO apiary_media;

GRANT SELECT,DELETE,UPDATE ON TABLE media.repositories TO apiary_media;
GRANT SELECT,INSERT,UPDATE ON TABLE media.repositories TO apiary_ingest;

GRANT SELECT ON TABLE media.repository_members TO apiary_media;

GRANT SELECT,INSERT,UPDATE ON TABLE media.store_claims TO apiary_media;

GRANT SELECT ON TABLE media.turn_repositories TO apiary_media;
GRANT SELECT ON TABLE media.turn_repositories TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE media.waiting_objects TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE media.waiting_usage TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE public.apiary_clock TO apiary_ingest;
GRANT SELECT ON TABLE public.apiary_clock TO apiary_search;
GRANT SELECT ON TABLE public.apiary_clock TO apiary_audit;
GRANT SELECT ON TABLE public.apiary_clock TO apiary_workflow;
GRANT SELECT ON TABLE public.apiary_clock TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE public.apiary_clock_errors TO apiary_ingest;
GRANT SELECT ON TABLE public.apiary_clock_errors TO apiary_search;
GRANT SELECT ON TABLE public.apiary_clock_errors TO apiary_audit;
GRANT SELECT ON TABLE public.apiary_clock_errors TO apiary_workflow;
GRANT SELECT ON TABLE public.apiary_clock_errors TO apiary_media;

GRANT SELECT,INSERT ON TABLE public.apiary_retired_service_keys TO apiary_ingest;
GRANT SELECT ON TABLE public.apiary_retired_service_keys TO apiary_search;
GRANT SELECT ON TABLE public.apiary_retired_service_keys TO apiary_audit;
GRANT SELECT ON TABLE public.apiary_retired_service_keys TO apiary_workflow;
GRANT SELECT ON TABLE public.apiary_retired_service_keys TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE search.deletions TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE search.documents TO apiary_search;

GRANT SELECT,INSERT,DELETE ON TABLE search.names TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE search.rebuilds TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.approvals TO apiary_workflow;
GRANT SELECT ON TABLE workflow.approvals TO apiary_ingest;

GRANT UPDATE(status) ON TABLE workflow.approvals TO apiary_ingest;

GRANT UPDATE(decided_by) ON TABLE workflow.approvals TO apiary_ingest;

GRANT UPDATE(note) ON TABLE workflow.approvals TO apiary_ingest;

GRANT SELECT ON TABLE workflow.author_names TO apiary_workflow;

GRANT SELECT ON TABLE workflow.barred_keys TO apiary_workflow;

GRANT SELECT ON TABLE workflow.channel_members TO apiary_workflow;

GRANT SELECT ON TABLE workflow.channel_moderators TO apiary_workflow;

GRANT SELECT ON TABLE workflow.communities TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.digest_items TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.email_codes TO apiary_workflow;

GRANT SELECT ON TABLE workflow.erased_definitions TO apiary_workflow;

GRANT SELECT ON TABLE workflow.exported_subscribers TO apiary_ingest;

GRANT SELECT ON TABLE workflow.group_members TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.webhook_threads TO apiary_workflow;

GRANT SELECT ON TABLE workflow.live_webhook_threads TO apiary_workflow;

GRANT SELECT ON TABLE workflow.names TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.notification_settings TO apiary_workflow;

GRANT SELECT ON TABLE workflow.overdue_leases TO apiary_workflow;

GRANT SELECT ON TABLE workflow.provider_addresses TO apiary_workflow;

GRANT SELECT ON TABLE workflow.quotas TO apiary_workflow;

GRANT SELECT ON TABLE workflow.replies TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.river_job TO apiary_workflow;

GRANT USAGE ON SEQUENCE workflow.river_job_id_seq TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.river_leader TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.river_migration TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.river_notification TO apiary_workflow;

GRANT USAGE ON SEQUENCE workflow.river_notification_id_seq TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.river_queue TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.secrets TO apiary_workflow;

GRANT SELECT(definition) ON TABLE workflow.secrets TO apiary_ingest;

GRANT SELECT(made_by),UPDATE(made_by) ON TABLE workflow.secrets TO apiary_ingest;

GRANT SELECT ON TABLE workflow.sessions TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.skips TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.webhook_deliveries TO apiary_workflow;

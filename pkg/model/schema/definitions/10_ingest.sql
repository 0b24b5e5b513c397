-- The functions, views and triggers of ingest.

-- Encodings
-- =========

-- The first eight bytes of a value, as a signed big-endian number.
CREATE OR REPLACE FUNCTION ingest.author_key(pubkey bytea) RETURNS bigint LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
RETURN ('x' || encode(substr(pubkey, 1, 8), 'hex'))::bit(64)::bigint;

-- The sort key of an event. Descending order is (created_at DESC, id), up to the ID's first 30 bits.
CREATE OR REPLACE FUNCTION ingest.ord(created_at bigint, id bytea) RETURNS bigint
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
RETURN (created_at << 30) | ((~ingest.author_key(id) >> 34) & 1073741823);

-- The postgres.TagKey of an event ID or a public key.
CREATE OR REPLACE FUNCTION ingest.tag_key(id bytea) RETURNS bytea
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE RETURN '\x02'::bytea || id;

-- The key of a tag with a single-letter name. value is a postgres.TagKey.
CREATE OR REPLACE FUNCTION ingest.index_key(community bigint, name text, value bytea) RETURNS bigint
LANGUAGE plpgsql STABLE STRICT SET enable_seqscan = off AS $$
BEGIN
    RETURN (SELECT ingest.author_key(sha256(c.index_salt || convert_to(index_key.name, 'UTF8') || value))
        FROM ingest.communities c WHERE c.id = community);
END
$$;

-- The expires_at of an event after it is hidden or shown again (ADR 205). A hidden event has a negative value, so
-- it has expired for every reader. The magnitude keeps its real expiry, and the highest one stands for NULL.
CREATE OR REPLACE FUNCTION ingest.expiry(expires_at bigint, hidden boolean) RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN CASE WHEN hidden THEN -coalesce(abs(expires_at), 9223372036854775807)
    ELSE nullif(abs(expires_at), 9223372036854775807) END;

-- Returns the JSON in a body. It is slow, and meant for operators; services use commitlog.Unpack.
CREATE OR REPLACE FUNCTION ingest.unpack(body bytea) RETURNS text LANGUAGE plpgsql IMMUTABLE STRICT AS $$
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

-- Shows operators each event as it was sent.
CREATE OR REPLACE VIEW ingest.event_json AS
SELECT community_id, seq, id, pubkey, kind, created_at, channel_id, ingest.unpack(body) AS json FROM ingest.events;

-- Access
-- ======
-- The first three views include the memberships, bans and timeouts that agents inherit from their
-- owners. A key can appear twice. They look up the agent first and then its owner, regardless of
-- statistics. The tests of package access cover them.

-- The members, the bots, and the agents that inherit their owner's membership. A guest's agents inherit none.
CREATE OR REPLACE VIEW ingest.effective_members AS
SELECT m.community_id, m.pubkey FROM ingest.community_members m
UNION ALL
SELECT a.community_id, a.pubkey FROM ingest.agents a
WHERE (a.until IS NULL OR a.until > now())
    AND EXISTS (SELECT FROM ingest.communities c WHERE c.id = a.community_id AND c.agents = 'admit' OFFSET 0)
    AND EXISTS (SELECT FROM ingest.community_members m
        WHERE m.community_id = a.community_id AND m.pubkey = a.owner AND m.role <> 'guest' OFFSET 0)
UNION ALL
SELECT b.community_id, b.pubkey FROM ingest.bots b;
GRANT SELECT ON ingest.effective_members TO apiary_ingest, apiary_search, apiary_media;

-- The keys that have no access: banned, suspended and retired keys, the members whose owner is outside their closed
-- community, and the keys whose lease has ended. lapsed is set only for the last.
CREATE OR REPLACE VIEW ingest.effective_bans AS
SELECT b.community_id, b.pubkey, false AS lapsed FROM ingest.banned_pubkeys b
WHERE b.expires_at IS NULL OR b.expires_at > now()
UNION ALL
SELECT a.community_id, a.pubkey, false FROM ingest.agents a
WHERE a.suspended OR EXISTS (SELECT FROM ingest.banned_pubkeys b
    WHERE b.community_id = a.community_id AND b.pubkey = a.owner
        AND (b.expires_at IS NULL OR b.expires_at > now()) OFFSET 0)
    OR EXISTS (SELECT FROM ingest.community_members m
        WHERE m.community_id = a.community_id AND m.pubkey = a.pubkey OFFSET 0)
    AND NOT EXISTS (SELECT FROM ingest.community_members m
        WHERE m.community_id = a.community_id AND m.pubkey = a.owner OFFSET 0)
    AND EXISTS (SELECT FROM ingest.communities c WHERE c.id = a.community_id AND c.access = 'closed' OFFSET 0)
UNION ALL
SELECT l.community_id, l.pubkey, true FROM ingest.leases l WHERE l.until <= now()
UNION ALL
SELECT a.community_id, a.pubkey, true FROM ingest.agents a
WHERE EXISTS (SELECT FROM ingest.leases l
    WHERE l.community_id = a.community_id AND l.pubkey = a.owner AND l.until <= now() OFFSET 0)
UNION ALL
SELECT i.community_id, i.pubkey, false FROM ingest.archived_identities i
WHERE i.imported OR i.replaced_by IS NOT NULL;
GRANT SELECT ON ingest.effective_bans TO apiary_ingest, apiary_search, apiary_media;

-- The time for which a ban had an end does not count toward the removal (ADR 201). An expired ban's row can linger,
-- and its key can be a member again.
CREATE OR REPLACE FUNCTION ingest.restart_ban() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    NEW.kept_since := now();
    RETURN NEW;
END
$$;

CREATE OR REPLACE TRIGGER restart_ban BEFORE UPDATE OF expires_at ON ingest.banned_pubkeys FOR EACH ROW
WHEN (OLD.expires_at IS NOT NULL AND (OLD.kept_since IS NOT NULL OR OLD.expires_at <= now())
    AND current_setting('apiary.restoring', true) IS DISTINCT FROM 'on')
EXECUTE FUNCTION ingest.restart_ban();

-- The keys that cannot write for now.
CREATE OR REPLACE VIEW ingest.effective_timeouts AS
SELECT t.community_id, t.pubkey, t.expires_at FROM ingest.timeouts t
WHERE t.expires_at > now()
UNION ALL
SELECT a.community_id, a.pubkey, t.expires_at FROM ingest.agents a
CROSS JOIN LATERAL (
    SELECT t.expires_at FROM ingest.timeouts t
    WHERE t.community_id = a.community_id AND t.pubkey = a.owner AND t.expires_at > now() OFFSET 0
) AS t;
GRANT SELECT ON ingest.effective_timeouts TO apiary_ingest, apiary_media;

-- Where sign-in is required, a new member has no access before signing in. Agents depend on their
-- owner's lease. Only an operator adds owners, so that remains a way in when the provider is lost.
CREATE OR REPLACE FUNCTION ingest.require_sign_in() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$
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

CREATE OR REPLACE TRIGGER require_sign_in AFTER INSERT ON ingest.community_members FOR EACH ROW
WHEN (NEW.role <> 'owner' AND current_setting('apiary.restoring', true) IS DISTINCT FROM 'on')
EXECUTE FUNCTION ingest.require_sign_in();

-- All that sessions have made. Select from it by community_id and person.
CREATE OR REPLACE VIEW ingest.delegations (community_id, person, made_by, type, id, name, channel_id) AS
SELECT community_id, issuer, parent, kind, id, name, NULL::bigint FROM ingest.credentials WHERE parent IS NOT NULL
UNION ALL
-- An attested agent has no row of its own until it connects, so the session lists its agents.
SELECT t.community_id, t.issuer, t.id, 'agent', encode(agent, 'hex'),
    coalesce((SELECT name FROM ingest.hosted_agents WHERE community_id = t.community_id AND pubkey = agent), ''), NULL
FROM ingest.credentials t, unnest(t.agents) AS agent
WHERE NOT EXISTS (SELECT FROM ingest.revoked_agents
    WHERE community_id = t.community_id AND owner = t.issuer AND pubkey = agent OFFSET 0)
UNION ALL
SELECT community_id, created_by, made_by, 'invite', encode(substring(code_hash FOR 8), 'hex'), role, NULL
FROM ingest.invites WHERE made_by IS NOT NULL AND expires_at > now() AND coalesce(uses < max_uses, true)
UNION ALL
SELECT community_id, created_by, made_by, 'channel_invite',
    encode(substring(sha256(int8send(channel_id) || code_hash) FOR 8), 'hex'), '', channel_id
FROM ingest.channel_invites WHERE made_by IS NOT NULL AND expires_at > now()
UNION ALL
SELECT d.community_id, d.owner, d.made_by, 'workflow', d.id::text, d.name, d.channel_id
FROM workflow.definitions d WHERE d.made_by IS NOT NULL
    AND EXISTS (SELECT FROM ingest.events e WHERE e.community_id = d.community_id AND e.id = d.version OFFSET 0)
UNION ALL
SELECT community_id, creator, made_by, 'webhook', id::text, name, channel_id
FROM workflow.webhooks WHERE made_by IS NOT NULL
UNION ALL
SELECT community_id, pubkey, made_by, 'email', 'address', address, NULL
FROM workflow.email_addresses WHERE made_by IS NOT NULL;
GRANT SELECT ON ingest.delegations TO apiary_ingest;

-- Records
-- =======

-- The value of the setting forbid_vanishing. Until someone chooses, a closed community keeps its records.
CREATE OR REPLACE FUNCTION ingest.forbids_vanishing(chosen boolean, access text) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE RETURN coalesce(chosen, access = 'closed');

-- Makes a retention period that is shorter than the one in force start after api.RetentionDelay (ADR 202).
CREATE OR REPLACE FUNCTION ingest.delay_retention() RETURNS trigger LANGUAGE plpgsql AS $$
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

CREATE OR REPLACE TRIGGER delay_retention BEFORE UPDATE OF retention_days ON ingest.communities FOR EACH ROW
WHEN (OLD.retention_days IS DISTINCT FROM NEW.retention_days
    AND current_setting('apiary.restoring', true) IS DISTINCT FROM 'on')
EXECUTE FUNCTION ingest.delay_retention();

CREATE OR REPLACE TRIGGER delay_retention BEFORE UPDATE OF retention_days ON ingest.channels FOR EACH ROW
WHEN (OLD.retention_days IS DISTINCT FROM NEW.retention_days
    AND current_setting('apiary.restoring', true) IS DISTINCT FROM 'on')
EXECUTE FUNCTION ingest.delay_retention();

-- Members and names
-- =================

-- Keeps channels.member_count.
CREATE OR REPLACE FUNCTION ingest.count_channel_members() RETURNS trigger LANGUAGE plpgsql AS $$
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

CREATE OR REPLACE TRIGGER count_added AFTER INSERT ON ingest.channel_members REFERENCING NEW TABLE AS changed
FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_channel_members();

CREATE OR REPLACE TRIGGER count_removed AFTER DELETE ON ingest.channel_members REFERENCING OLD TABLE AS changed
FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_channel_members();

-- Keeps communities.conversation_count.
CREATE OR REPLACE FUNCTION ingest.count_conversations() RETURNS trigger LANGUAGE plpgsql AS $$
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

CREATE OR REPLACE TRIGGER count_added AFTER INSERT ON ingest.channels REFERENCING NEW TABLE AS changed
FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_conversations();

CREATE OR REPLACE TRIGGER count_removed AFTER DELETE ON ingest.channels REFERENCING OLD TABLE AS changed
FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_conversations();

-- Keeps channels.widened_at, and so changes a channel's fingerprint. Narrowing the channel again does not restore
-- the fingerprint, because the new members stay. A move copies the column.
CREATE OR REPLACE FUNCTION ingest.mark_widened() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_TABLE_NAME = 'channels' THEN
        NEW.widened_at = clock_timestamp();
    ELSE
        UPDATE ingest.channels SET widened_at = clock_timestamp() WHERE community_id = NEW.id AND visibility = 'open';
    END IF;
    RETURN NEW;
END
$$;

CREATE OR REPLACE TRIGGER mark_widened BEFORE UPDATE OF visibility, closed ON ingest.channels FOR EACH ROW
WHEN (NEW.visibility = 'open' AND (OLD.visibility = 'private' OR OLD.closed AND NOT NEW.closed) AND OLD.deleted_at IS NULL
    AND current_setting('apiary.restoring', true) IS DISTINCT FROM 'on')
EXECUTE FUNCTION ingest.mark_widened();

CREATE OR REPLACE TRIGGER mark_widened AFTER UPDATE OF access ON ingest.communities FOR EACH ROW
WHEN (OLD.access <> NEW.access AND (OLD.access = 'closed' OR NEW.access = 'public')
    AND current_setting('apiary.restoring', true) IS DISTINCT FROM 'on')
EXECUTE FUNCTION ingest.mark_widened();

-- Keeps groups.member_count and groups.scim_count. A statement that both inserts and deletes members
-- would be counted twice in a first count. Only scim_members has one, and its count serves only a
-- limit.
CREATE OR REPLACE FUNCTION ingest.count_group_members() RETURNS trigger LANGUAGE plpgsql AS $$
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

CREATE OR REPLACE TRIGGER count_added AFTER INSERT ON ingest.group_members REFERENCING NEW TABLE AS changed
FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_group_members();

CREATE OR REPLACE TRIGGER count_removed AFTER DELETE ON ingest.group_members REFERENCING OLD TABLE AS changed
FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_group_members();

CREATE OR REPLACE TRIGGER count_added AFTER INSERT ON ingest.scim_members REFERENCING NEW TABLE AS changed
FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_group_members();

CREATE OR REPLACE TRIGGER count_removed AFTER DELETE ON ingest.scim_members REFERENCING OLD TABLE AS changed
FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_group_members();

-- The one row of ingest.names that applies to each key, and the person's current key. That is NULL for
-- an imported author whom nobody has claimed.
CREATE OR REPLACE VIEW ingest.applicable_names AS
SELECT n.community_id, n.pubkey, n.from_provider, n.name, n.skeleton, n.since,
    CASE WHEN i.imported THEN i.replaced_by ELSE coalesce(i.replaced_by, n.pubkey) END AS person
FROM ingest.names n
LEFT JOIN LATERAL (
    SELECT i.imported, i.replaced_by FROM ingest.archived_identities i
    WHERE i.community_id = n.community_id AND i.pubkey = n.pubkey OFFSET 0
) AS i ON true
WHERE n.from_provider = (
    EXISTS (SELECT FROM ingest.communities c WHERE c.id = n.community_id AND c.provider_names OFFSET 0)
    AND EXISTS (SELECT FROM ingest.names p
        WHERE p.community_id = n.community_id AND p.pubkey = n.pubkey AND p.from_provider OFFSET 0));

-- A name is borrowed if another person had one like it first, or has it from the provider.
CREATE OR REPLACE VIEW ingest.shown_names AS
SELECT n.community_id, n.pubkey, n.name, n.from_provider,
    coalesce(n.person <> (
        SELECT first.person FROM ingest.applicable_names first
        WHERE first.community_id = n.community_id AND first.skeleton = n.skeleton AND first.person IS NOT NULL
        ORDER BY first.from_provider DESC, first.since LIMIT 1), false) AS borrowed
FROM ingest.applicable_names n
WHERE n.name <> '';
GRANT SELECT ON ingest.shown_names TO apiary_ingest;

-- Read positions
-- ==============

-- The channel of a thread, or NULL if it has no replies. The root itself may have been deleted.
CREATE OR REPLACE FUNCTION ingest.thread_channel(community bigint, root bytea) RETURNS bigint
LANGUAGE plpgsql STABLE STRICT SET enable_seqscan = off AS $$
BEGIN
    RETURN (SELECT c.channel_id FROM ingest.reply_counts c
        WHERE c.community_id = community AND c.id = root AND c.descendants > 0);
END
$$;

-- Whether a user's position has passed a stored message. It checks no access.
CREATE OR REPLACE FUNCTION ingest.has_read(community bigint, reader bytea, message bytea) RETURNS boolean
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
CREATE OR REPLACE FUNCTION ingest.forget_thread() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$
BEGIN
    -- Adding 0 keeps the planner from scanning the community's range of the primary key.
    DELETE FROM ingest.read_positions
    WHERE root_id = OLD.id AND community_id > 0 AND community_id + 0 = OLD.community_id;
    RETURN NULL;
END
$$;

CREATE OR REPLACE TRIGGER forget_thread AFTER DELETE ON ingest.reply_counts
FOR EACH ROW EXECUTE FUNCTION ingest.forget_thread();

-- Legal holds and quotas
-- ======================

-- Keeps a deleted event during a legal hold. It is a trigger, so that no way to remove an event can
-- miss it (ADR 107).
CREATE OR REPLACE FUNCTION ingest.hold_event() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$
BEGIN
    INSERT INTO ingest.held_events (community_id, seq, committed_at, size, body)
    SELECT c.id, OLD.seq, OLD.committed_at, OLD.size, OLD.body FROM ingest.communities c
    WHERE c.id = OLD.community_id AND c.legal_hold AND c.deleting_at IS NULL
    ON CONFLICT DO NOTHING;
    RETURN NULL;
END
$$;

-- It skips lists and state, which are replaced all the time and are nobody's words.
CREATE OR REPLACE TRIGGER hold_event AFTER DELETE ON ingest.events FOR EACH ROW
WHEN (OLD.kind NOT IN (3, 30078, 30618) AND OLD.kind NOT BETWEEN 10000 AND 19999
    AND OLD.kind NOT BETWEEN 39000 AND 39009 AND current_setting('apiary.restoring', true) IS DISTINCT FROM 'on')
EXECUTE FUNCTION ingest.hold_event();

-- What an event counts toward the quota. The constant stands for its row and index entries.
CREATE OR REPLACE FUNCTION ingest.quota_bytes(size integer) RETURNS bigint LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
RETURN size::bigint + 512;

-- Subtracts the deleted rows that have been counted. It runs after the row trigger hold_event, so an
-- event that a legal hold keeps stays counted until it is released.
CREATE OR REPLACE FUNCTION ingest.uncount_events() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$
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

CREATE OR REPLACE TRIGGER uncount AFTER DELETE ON ingest.events REFERENCING OLD TABLE AS removed
FOR EACH STATEMENT EXECUTE FUNCTION ingest.uncount_events();

CREATE OR REPLACE TRIGGER uncount AFTER DELETE ON ingest.held_events REFERENCING OLD TABLE AS removed
FOR EACH STATEMENT EXECUTE FUNCTION ingest.uncount_events();

-- Credentials
-- ===========

-- The credentials that have not ended. A service looks here when it commits a request that it accepted earlier.
-- The credential of a turn that was stopped by a revocation remains until the turn's notice is posted.
CREATE OR REPLACE VIEW ingest.usable_credentials AS
SELECT t.community_id, t.id FROM ingest.credentials t
WHERE t.expires_at > now() AND (t.signed_in OR t.kind <> 'session')
    AND (t.channel_ids = '{}' OR EXISTS (
        SELECT FROM ingest.channels ch WHERE ch.community_id = t.community_id AND ch.id = ANY (t.channel_ids)))
    AND ('bot' <> ALL (t.scopes) OR t.parent IS NULL OR EXISTS (
        SELECT FROM ingest.credentials maker WHERE maker.community_id = t.community_id AND maker.id = t.parent OFFSET 0))
    AND (t.kind <> 'turn'
        OR 'open' = (SELECT state FROM ingest.turns WHERE community_id = t.community_id AND id = t.id));
GRANT SELECT ON ingest.usable_credentials TO apiary_ingest, apiary_media;

-- Returns when a session's person signed in, or NULL if that is unknown or the session has ended. Package stepup
-- calls it in each service that checks for an owner or admin.
CREATE OR REPLACE FUNCTION public.signed_in_at(community bigint, session_id text) RETURNS timestamptz
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN (SELECT CASE WHEN t.signed_in AND t.expires_at > now() THEN t.created_at - t.sign_in_age END
        FROM ingest.credentials t WHERE t.community_id = community AND t.id = session_id);
END
$$;
REVOKE ALL ON FUNCTION public.signed_in_at FROM PUBLIC;
GRANT EXECUTE ON FUNCTION public.signed_in_at TO apiary_ingest, apiary_media, apiary_workflow;

-- Backups
-- =======

-- When a session's transaction began. Postgres shows that only to the session's own role and to
-- pg_read_all_stats, so the result is NULL unless the database's owner has one of those roles.
CREATE OR REPLACE FUNCTION ingest.transaction_start(process integer) RETURNS timestamptz
LANGUAGE sql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$ SELECT xact_start FROM pg_stat_get_activity(process) $$;
REVOKE ALL ON FUNCTION ingest.transaction_start FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ingest.transaction_start TO apiary_ingest;

-- Backups and restores hold this lock in shared mode. Media deletes no objects while it is held.
CREATE OR REPLACE FUNCTION ingest.begin_backup() RETURNS void LANGUAGE sql
AS $$ SELECT pg_advisory_xact_lock_shared(hashtext('ingest.backup'), 0) $$;
REVOKE ALL ON FUNCTION ingest.begin_backup FROM PUBLIC;

-- Reports whether a backup or restore is running. If not, none starts before the transaction ends.
-- The first lock keeps concurrent callers from mistaking each other for a backup.
CREATE OR REPLACE FUNCTION ingest.backup_running() RETURNS boolean LANGUAGE sql AS $$
    SELECT pg_advisory_xact_lock(hashtext('ingest.backup'), 1);
    SELECT NOT pg_try_advisory_xact_lock(hashtext('ingest.backup'), 0);
$$;
REVOKE ALL ON FUNCTION ingest.backup_running FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ingest.backup_running TO apiary_media, apiary_ingest;

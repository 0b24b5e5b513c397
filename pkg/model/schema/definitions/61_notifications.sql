-- The functions and views that decide whom to notify of what (ADR 92).

-- Messages
-- ========

-- The messages that can still cause a notification. edit is the body of the latest edit, and profile
-- that of the author's kind 0 event. payer is the author, or its owner if it is an agent. The kinds
-- are those of api.MessageKinds, and edits. It checks no reader's access.
CREATE OR REPLACE VIEW workflow.recent_messages AS
SELECT e.community_id, e.seq, e.id, e.committed_at, e.in_thread, e.body,
    ch.id AS channel_id, ch.h, ch.name AS channel_name, ch.type = 'dm' AS in_conversation,
    (SELECT r.root_id FROM ingest.replies r WHERE r.community_id = e.community_id AND r.id = e.id) AS root_id,
    coalesce((SELECT a.owner FROM ingest.agents a
        WHERE a.community_id = e.community_id AND a.pubkey = e.pubkey AND NOT a.provisional), e.pubkey) AS payer,
    (SELECT x.body FROM ingest.event_tags t
        CROSS JOIN LATERAL (
            SELECT x.channel_id, x.body FROM workflow.live_events x
            WHERE x.community_id = t.community_id AND x.seq = t.seq OFFSET 0) AS x
        WHERE t.key = (SELECT ingest.author_key(sha256(c.index_salt || 'e'::bytea || ingest.tag_key(e.id)))
                FROM ingest.communities c WHERE c.id = e.community_id)
            AND t.community_id = e.community_id AND t.kind = 40003 AND x.channel_id = e.channel_id
        ORDER BY t.ord DESC LIMIT 1) AS edit,
    (SELECT p.body FROM ingest.addresses a
        CROSS JOIN LATERAL (
            SELECT p.body FROM workflow.live_events p
            WHERE p.community_id = a.community_id AND p.id = a.id OFFSET 0) AS p
        WHERE a.community_id = e.community_id AND a.kind = 0 AND a.pubkey = e.pubkey LIMIT 1) AS profile
FROM workflow.live_events e
CROSS JOIN LATERAL (
    SELECT ch.id, ch.h, ch.name, ch.type FROM ingest.channels ch
    WHERE ch.community_id = e.community_id AND ch.id = e.channel_id
        AND ch.type IS DISTINCT FROM 'system' OFFSET 0) AS ch -- as in access.ReachedChannel
-- Adding 0 keeps the planner from choosing the index on kind.
WHERE e.kind + 0 IN (9, 40002, 40008, 45001, 45003, 46010, 48100, 40003) AND NOT e.imported
    AND e.committed_at > now() - interval '7 days';
GRANT SELECT ON workflow.recent_messages TO apiary_workflow;

-- The name that is shown for each event's author.
CREATE OR REPLACE VIEW workflow.author_names AS
SELECT e.community_id, e.seq, n.name, n.borrowed
FROM ingest.events e
CROSS JOIN LATERAL (
    SELECT n.name, n.borrowed FROM ingest.shown_names n
    WHERE n.community_id = e.community_id AND n.pubkey = e.pubkey OFFSET 0
) AS n;
GRANT SELECT ON workflow.author_names TO apiary_workflow;

-- Whether a user can read a message's channel, and has not read the message.
CREATE OR REPLACE FUNCTION workflow.is_unread(community bigint, channel bigint, user_key bytea, message bytea)
RETURNS boolean LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN workflow.channel_role(community, channel, user_key, false) IS NOT NULL
        AND NOT ingest.has_read(community, user_key, message);
END
$$;
REVOKE ALL ON FUNCTION workflow.is_unread FROM PUBLIC;
GRANT EXECUTE ON FUNCTION workflow.is_unread TO apiary_workflow;

-- Whether a user is admitted, and still has a reminder (NIP-ER). Completing or postponing one replaces it.
CREATE OR REPLACE FUNCTION workflow.has_reminder(community bigint, user_key bytea, reminder bytea)
RETURNS boolean LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN EXISTS (
        SELECT FROM (
            SELECT * FROM workflow.live_events e WHERE e.community_id = community AND e.id = reminder OFFSET 0) AS e
        WHERE e.kind = 30300 AND e.pubkey = user_key
    ) AND workflow.community_role(community, user_key) IS NOT NULL;
END
$$;
REVOKE ALL ON FUNCTION workflow.has_reminder FROM PUBLIC;
GRANT EXECUTE ON FUNCTION workflow.has_reminder TO apiary_workflow;

-- Recipients
-- ==========

-- The subscribers who have a device or want email.
CREATE OR REPLACE VIEW workflow.reachable_subscribers AS
SELECT s.community_id, s.pubkey, s.preferences, s.keywords, s.watched,
    EXISTS (SELECT FROM ingest.community_members m
        WHERE m.community_id = s.community_id AND m.pubkey = s.pubkey OFFSET 0) AS is_member
FROM workflow.subscribers s
WHERE EXISTS (SELECT FROM workflow.devices d WHERE d.community_id = s.community_id AND d.pubkey = s.pubkey OFFSET 0)
    OR EXISTS (SELECT FROM workflow.email_addresses a
        WHERE a.community_id = s.community_id AND a.pubkey = s.pubkey AND a.subscribed OFFSET 0);
GRANT SELECT ON workflow.reachable_subscribers TO apiary_workflow;

-- The subscribers who have one of the terms, or who watch a channel whose h value is one of them. It
-- looks up each term alone, because the time to start a GIN scan is quadratic in its number of keys.
CREATE OR REPLACE FUNCTION workflow.watchers(community bigint, wanted text[])
RETURNS SETOF bytea LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET jit = off
-- It reads a GIN index, and the services' planner settings disable bitmap scans.
SET enable_bitmapscan = on AS $$
BEGIN
    RETURN QUERY
    SELECT DISTINCT s.pubkey FROM unnest(workflow.scope_terms(community, wanted)) AS q (term)
    CROSS JOIN LATERAL (
        SELECT s.pubkey FROM workflow.subscribers s
        WHERE workflow.scope_terms(s.community_id, s.terms || s.watched) @> ARRAY[q.term]
            AND (s.keywords <> '{}' OR s.watched <> '{}') OFFSET 0) AS s;
END
$$;

-- The users who follow a thread, as of the reply with the given seq: the authors of the root and of
-- the newest 1,000 replies and the users whom those mention, unless they have unfollowed it since, and
-- the users who chose to follow it or marked it unread. Mentions count in the root and the newest replies
-- up to 1 MiB.
CREATE OR REPLACE FUNCTION workflow.thread_followers(community bigint, channel bigint, root bytea, upto bigint)
RETURNS SETOF bytea LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET jit = off AS $$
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
REVOKE ALL ON FUNCTION workflow.thread_followers FROM PUBLIC;
GRANT EXECUTE ON FUNCTION workflow.thread_followers TO apiary_workflow;

-- The sessions that are still valid.
CREATE OR REPLACE VIEW workflow.sessions AS
SELECT community_id, id FROM ingest.credentials WHERE signed_in AND expires_at > now();
GRANT SELECT ON workflow.sessions TO apiary_workflow;

-- The addresses that a community's sign-in provider has verified.
CREATE OR REPLACE VIEW workflow.provider_addresses AS
SELECT community_id, pubkey, verified_email AS address FROM ingest.people WHERE verified_email <> '';
GRANT SELECT ON workflow.provider_addresses TO apiary_workflow;

-- The keys whose lease ran out in the last week without being ended, as when the provider is down.
CREATE OR REPLACE VIEW workflow.overdue_leases AS
SELECT community_id, pubkey FROM ingest.leases WHERE until BETWEEN now() - interval '7 days' AND now();
GRANT SELECT ON workflow.overdue_leases TO apiary_workflow;

-- Returns base_url, such as https://team.example/relay, with the community's primary host in place of a host
-- that the community no longer has. A host without a port matches every port.
CREATE OR REPLACE FUNCTION workflow.current_url(community bigint, base_url text)
RETURNS text LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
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
$$;
REVOKE ALL ON FUNCTION workflow.current_url FROM PUBLIC;
GRANT EXECUTE ON FUNCTION workflow.current_url TO apiary_workflow;

-- Gives a user's preferences and email address to another key of theirs, unless that has its own. Devices stay behind,
-- because they are signed in with the first key.
CREATE OR REPLACE FUNCTION workflow.move_subscriber(community bigint, old_key bytea, new_key bytea) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
BEGIN
    INSERT INTO workflow.subscribers (community_id, pubkey, base_url, preferences, keywords, watched, terms)
    SELECT community, new_key, s.base_url, s.preferences, s.keywords, s.watched, s.terms FROM workflow.subscribers s
    WHERE s.community_id = community AND s.pubkey = old_key
    ON CONFLICT DO NOTHING;
    WITH moved AS (DELETE FROM workflow.email_addresses WHERE community_id = community AND pubkey = old_key RETURNING *)
    INSERT INTO workflow.email_addresses (community_id, pubkey, address, token, subscribed, verified_at, made_by)
    SELECT community, new_key, a.address, a.token, a.subscribed, a.verified_at, a.made_by FROM moved a
    ON CONFLICT DO NOTHING;
END
$$;
REVOKE ALL ON FUNCTION workflow.move_subscriber FROM PUBLIC;
GRANT EXECUTE ON FUNCTION workflow.move_subscriber TO apiary_ingest;

-- Exports
-- =======

-- A user's notification settings, for the export of their data. It omits the secrets of devices and addresses.
CREATE OR REPLACE VIEW workflow.exported_subscribers AS
SELECT s.community_id, s.pubkey, s.preferences,
    (SELECT a.address FROM workflow.email_addresses a
        WHERE a.pubkey = s.pubkey AND a.community_id = s.community_id) AS email,
    ARRAY(SELECT d.name FROM workflow.devices d WHERE d.pubkey = s.pubkey AND d.community_id = s.community_id) AS devices
FROM workflow.subscribers s;
GRANT SELECT ON workflow.exported_subscribers TO apiary_ingest;

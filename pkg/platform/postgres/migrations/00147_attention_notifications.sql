-- Notifies of calls and of mentions that an edit adds, and not of unfollowed threads (ADR 84).

-- +goose Up

-- The kinds are those of api.MessageKinds, and edits.
CREATE OR REPLACE VIEW workflow.recent_messages AS
SELECT e.community_id, e.seq, e.id, e.committed_at, e.in_thread, e.body,
    ch.id AS channel_id, ch.h, ch.name AS channel_name, ch.type = 'dm' AS in_conversation,
    (SELECT r.root_id FROM ingest.replies r WHERE r.community_id = e.community_id AND r.id = e.id) AS root_id,
    coalesce((SELECT a.owner FROM ingest.agents a
        WHERE a.community_id = e.community_id AND a.pubkey = e.pubkey AND NOT a.provisional), e.pubkey) AS payer,
    (SELECT x.body FROM ingest.event_tags t
        CROSS JOIN LATERAL (
            SELECT * FROM workflow.live_events x WHERE x.community_id = t.community_id AND x.seq = t.seq OFFSET 0) AS x
        WHERE t.key = (SELECT ingest.author_key(sha256(c.index_salt || 'e'::bytea || ingest.tag_key(e.id)))
                FROM ingest.communities c WHERE c.id = e.community_id)
            AND t.community_id = e.community_id AND t.kind = 40003 AND x.channel_id = e.channel_id
        ORDER BY t.ord DESC LIMIT 1) AS edit,
    (SELECT p.body FROM ingest.addresses a
        CROSS JOIN LATERAL (
            SELECT * FROM workflow.live_events p WHERE p.community_id = a.community_id AND p.id = a.id OFFSET 0) AS p
        WHERE a.community_id = e.community_id AND a.kind = 0 AND a.pubkey = e.pubkey LIMIT 1) AS profile
FROM workflow.live_events e
CROSS JOIN LATERAL (
    SELECT * FROM ingest.channels ch WHERE ch.community_id = e.community_id AND ch.id = e.channel_id OFFSET 0) AS ch
-- Adding 0 keeps the planner from choosing the index on kind.
WHERE e.kind + 0 IN (9, 40002, 40008, 45001, 45003, 46010, 48100, 40003) AND NOT e.imported
    AND e.committed_at > now() - interval '7 days';

-- +goose StatementBegin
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
        CROSS JOIN LATERAL (SELECT * FROM ingest.events e WHERE e.community_id = community AND e.id = q.id OFFSET 0) AS e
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
    WHERE p.root_id = root AND p.channel_id = channel AND p.community_id > 0 AND p.rewound_at IS NOT NULL;
END
$$;
-- +goose StatementEnd

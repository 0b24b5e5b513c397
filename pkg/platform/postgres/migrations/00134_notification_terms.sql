-- Finds the recipients of a message without reading a community's other subscribers (ADR 92).

-- +goose NO TRANSACTION
-- +goose Up

-- terms has the api.KeywordTerm of each keyword. Every message has the empty term, so the keywords
-- that were saved without terms are tried for every message until their user next saves preferences.
ALTER TABLE workflow.subscribers ADD COLUMN IF NOT EXISTS terms text[] NOT NULL DEFAULT '{""}';

-- +goose StatementBegin
-- Prefixes terms with their community, because a GIN index cannot have a leading bigint column.
CREATE OR REPLACE FUNCTION workflow.scope_terms(community bigint, terms text[])
RETURNS text[] LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
RETURN ARRAY(SELECT community::text || ' ' || term FROM unnest(terms) AS term);
-- +goose StatementEnd

SET lock_timeout = 0;
DROP INDEX CONCURRENTLY IF EXISTS workflow.subscribers_terms;
-- Every search would have to read the whole pending list of fastupdate.
CREATE INDEX CONCURRENTLY subscribers_terms ON workflow.subscribers
USING gin (workflow.scope_terms(community_id, terms || watched)) WITH (fastupdate = off)
WHERE keywords <> '{}' OR watched <> '{}';
-- compatible: workflow.subscribers_watching only made a query faster
DROP INDEX CONCURRENTLY IF EXISTS workflow.subscribers_watching;
RESET lock_timeout;

-- compatible: workflow.may_notify is used only by 0.1.0, which the schema no longer supports
DROP FUNCTION IF EXISTS workflow.may_notify;

-- +goose StatementBegin
-- The subscribers who have one of the terms, or who watch a channel whose h value is one of them. It
-- looks up each term alone, because the time to start a GIN scan is quadratic in its number of keys.
CREATE OR REPLACE FUNCTION workflow.watchers(community bigint, wanted text[])
RETURNS SETOF bytea LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET jit = off AS $$
BEGIN
    RETURN QUERY
    SELECT DISTINCT s.pubkey FROM unnest(workflow.scope_terms(community, wanted)) AS q (term)
    CROSS JOIN LATERAL (
        SELECT s.pubkey FROM workflow.subscribers s
        WHERE workflow.scope_terms(s.community_id, s.terms || s.watched) @> ARRAY[q.term]
            AND (s.keywords <> '{}' OR s.watched <> '{}') OFFSET 0) AS s;
END
$$;
-- +goose StatementEnd

-- +goose StatementBegin
-- The users who follow a thread, as of the reply with the given seq: the authors of the root and of
-- the newest 1,000 replies, the users whom those mention, and the users who marked it unread. Mentions
-- count in the root and the newest replies up to 1 MiB.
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
        SELECT e.pubkey, e.tag_keys, e.body, sum(e.size) OVER (ORDER BY e.id = root DESC, e.seq DESC) AS total
        FROM (
            SELECT root UNION ALL
            (SELECT r.id FROM ingest.replies r WHERE r.community_id = community AND r.root_id = root
                ORDER BY r.created_at DESC, r.id LIMIT 1000)
        ) AS q (id)
        CROSS JOIN LATERAL (SELECT * FROM ingest.events e WHERE e.community_id = community AND e.id = q.id OFFSET 0) AS e
        WHERE e.seq < upto
    )
    SELECT t.pubkey FROM thread t
    UNION
    -- The pattern only proposes keys. The event's tag keys decide.
    SELECT p.key FROM (SELECT * FROM thread t WHERE t.total <= 1048576 OFFSET 0) AS t
    CROSS JOIN LATERAL (
        SELECT decode(m[1], 'hex') FROM regexp_matches(encode(t.body, 'hex'), p_tag, 'g') AS m) AS p (key)
    WHERE ingest.author_key(sha256(salt || 'p'::bytea || ingest.tag_key(p.key))) = ANY (t.tag_keys)
        -- eventlog.AttributionTag
        AND ingest.author_key(sha256(salt || '~'::bytea || ingest.tag_key(p.key))) <> ALL (t.tag_keys)
    UNION
    SELECT p.pubkey FROM ingest.read_positions p
    WHERE p.root_id = root AND p.channel_id = channel AND p.community_id > 0 AND p.rewound_at IS NOT NULL;
END
$$;
-- +goose StatementEnd

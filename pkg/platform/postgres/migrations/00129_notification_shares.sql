-- Keeps an open community's non-members from using up its notifications (ADR 92).

-- +goose Up

CREATE OR REPLACE VIEW workflow.reachable_subscribers AS
SELECT s.community_id, s.pubkey, s.preferences, s.keywords, s.watched,
    EXISTS (SELECT FROM ingest.community_members m
        WHERE m.community_id = s.community_id AND m.pubkey = s.pubkey OFFSET 0) AS is_member
FROM workflow.subscribers s
WHERE EXISTS (SELECT FROM workflow.devices d WHERE d.community_id = s.community_id AND d.pubkey = s.pubkey OFFSET 0)
    OR EXISTS (SELECT FROM workflow.email_addresses a
        WHERE a.community_id = s.community_id AND a.pubkey = s.pubkey AND a.subscribed OFFSET 0);

-- +goose StatementBegin
-- Now returns true instead of searching more than about 1 MiB of text. A search that exceeded the
-- statement timeout would stop the community's workflows and notifications.
CREATE OR REPLACE FUNCTION workflow.may_notify(community bigint, channels text[], mentioned bytea[], content text)
RETURNS boolean LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET jit = off AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM workflow.devices WHERE community_id = community)
        AND NOT EXISTS (SELECT FROM workflow.email_addresses WHERE community_id = community AND subscribed)
    THEN
        RETURN false;
    END IF;
    RETURN content IS NULL
        OR EXISTS (SELECT FROM (
                SELECT unnest(mentioned) UNION ALL
                SELECT m.pubkey FROM unnest(channels) AS q (h) CROSS JOIN LATERAL (
                    SELECT * FROM ingest.channels ch WHERE ch.community_id = community AND ch.h = q.h OFFSET 0) AS ch
                CROSS JOIN LATERAL (SELECT * FROM ingest.channel_members m
                    WHERE m.community_id = community AND m.channel_id = ch.id AND ch.type = 'dm' OFFSET 0) AS m
            ) AS named (pubkey)
            WHERE EXISTS (SELECT FROM workflow.reachable_subscribers s
                WHERE s.community_id = community AND s.pubkey = named.pubkey OFFSET 0))
        OR EXISTS (SELECT FROM (
                SELECT s.keywords, s.watched, sum(cardinality(s.keywords) + 1) OVER (ROWS UNBOUNDED PRECEDING) AS searches
                FROM workflow.reachable_subscribers s
                WHERE s.community_id = community AND (s.keywords <> '{}' OR s.watched <> '{}')
            ) AS s
            WHERE s.searches * (octet_length(content) + 100) > 1048576
                OR s.watched && channels OR EXISTS (SELECT FROM unnest(s.keywords) k WHERE strpos(content, k) > 0));
END
$$;
-- +goose StatementEnd

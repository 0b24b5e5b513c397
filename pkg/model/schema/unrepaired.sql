-- Returns a host of each community in which 0.3.0 has not finished completing the data of 0.1.0, or NULL.
-- $1 is a community's ID, or NULL for all. It uses no definitions, because it runs before them.
SELECT string_agg(coalesce(
    (SELECT min(h.host) FROM ingest.community_hosts h WHERE h.community_id = c.id), c.uuid::text), ', ' ORDER BY c.id)
FROM ingest.communities c
WHERE c.id = coalesce($1, c.id) AND c.deleting_at IS NULL
    AND NOT EXISTS (SELECT FROM commitlog.departures d WHERE d.community_id = c.id AND d.state = 'moved')
    AND (
        -- A profile whose name is not recorded.
        EXISTS (SELECT FROM ingest.addresses a WHERE a.community_id = c.id AND a.kind = 0
            AND NOT EXISTS (SELECT FROM ingest.names n
                WHERE n.community_id = c.id AND n.pubkey = a.pubkey AND NOT n.from_provider OFFSET 0)
            AND EXISTS (SELECT FROM ingest.events e WHERE e.community_id = c.id AND e.id = a.id OFFSET 0))
        -- An account whose name is not recorded. That is normal for a name that may be invisible, and for a
        -- replacement key until it signs in.
        OR EXISTS (SELECT FROM ingest.people p
            WHERE p.community_id = c.id AND public.whole_community(p.community_id)
                AND p.pubkey IS NOT NULL AND p.name ~ '[[:alnum:]]'
                AND NOT EXISTS (SELECT FROM ingest.names n
                    WHERE n.community_id = c.id AND n.pubkey = p.pubkey AND n.from_provider OFFSET 0)
                AND p.pubkey <> ALL (ARRAY(SELECT i.replaced_by FROM ingest.archived_identities i
                    WHERE i.community_id = c.id AND public.whole_community(i.community_id)
                        AND i.replaced_by IS NOT NULL)))
        -- An announcement none of whose buzz-channel tags has its ingest.index_key.
        OR EXISTS (SELECT FROM ingest.events e
            WHERE e.community_id = c.id AND e.kind IN (30617, 30621) AND e.ord >= 0
                AND NOT coalesce(e.tag_keys, '{}') && (
                    SELECT array_agg(('x' || left(encode(hash, 'hex'), 16))::bit(64)::bigint)
                    FROM regexp_matches(encode(e.body, 'escape'),
                            '\[\s*"buzz-channel"\s*,\s*"([\w-]{1,64})"', 'g') AS tag,
                        sha256(c.index_salt || convert_to('$' || tag[1], 'UTF8')) AS hash)))

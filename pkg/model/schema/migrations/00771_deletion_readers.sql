-- Until release 0.12.0, a deletion request (kind 5) was stored in the channel of its h tag or of its first target, or
-- else for the whole community, whoever could read its targets. Those are gone, so only the audit log can tell where
-- they were, and it does not record that for private channels. This confines a request to its author, unless it has
-- inherited the channel of its only target, or the log shows that all of its targets were where it is stored.

-- +goose Up

-- Returns what follows the action in each audit entry that has the given one, as hex. The entries are encoded as
-- apiary.audit.v1.BlockEntry, whose fields are in the order of their numbers.
-- +goose StatementBegin
CREATE FUNCTION public.audited_00771(community bigint, action text) RETURNS SETOF text LANGUAGE sql STABLE AS $$
    SELECT left(q.entry, 2000) FROM audit.blocks b
    CROSS JOIN string_to_table(encode(b.entries, 'hex'),
        '12' || lpad(to_hex(length(action)), 2, '0') || encode(convert_to(action, 'UTF8'), 'hex'))
        WITH ORDINALITY AS q (entry, n)
    WHERE b.community_id = community AND b.actions IS NOT NULL AND action = ANY (b.actions) AND q.n > 1
$$;
-- +goose StatementEnd
REVOKE ALL ON FUNCTION public.audited_00771 FROM PUBLIC;

-- +goose StatementBegin
CREATE FUNCTION public.convert_00771(community bigint) RETURNS void
LANGUAGE plpgsql SET enable_hashjoin = on SET enable_nestloop = off SET jit = off AS $$
BEGIN
    WITH requests AS MATERIALIZED (
        SELECT e.seq, e.id, e.channel_id, encode(e.body, 'escape') AS text,
            coalesce((SELECT convert_to(c.h, 'UTF8') FROM ingest.channels c
                WHERE c.community_id = community AND c.id = e.channel_id), '') AS h
        FROM ingest.events e
        WHERE e.community_id = community AND e.kind = 5 AND e.ord IS NOT NULL AND e.audience IS NULL
    ), counted AS (
        SELECT seq, id, channel_id, h, regexp_count(text, '\[\s*"e"\s*,') AS ids,
            regexp_count(text, '\[\s*"a"\s*,') AS addresses, text ~ '\[\s*"h"\s*,' AS tagged,
            -- The addressable kinds that had restricted readers.
            text ~ '\[\s*"a"\s*,\s*"(30078|30174|30175|30178|30179|30300|30350|30622):' AS restricted
        FROM requests
    ), entries AS (
        -- After the actor, the object's type and the object's ID come the channel, if any, and the request's ID.
        SELECT decode(substr(entry, 153, 2 * (length(entry) / 2 - 76)), 'hex') AS rest
        FROM public.audited_00771(community, 'event.deleted') AS entry
        WHERE entry ~ '^1a20.{64}22056576656e742a2100.{64}(32|3a20).{64}'
    ), erased AS MATERIALIZED (
        SELECT substr(rest, skipped + 3, 32) AS request, count(*) AS events,
            array_agg(DISTINCT substr(rest, 3, greatest(skipped - 2, 0))) AS channels
        FROM entries,
            LATERAL (SELECT CASE get_byte(rest, 0) WHEN 50 THEN 2 + get_byte(rest, 1) ELSE 0 END AS skipped) AS s
        GROUP BY 1
    )
    UPDATE ingest.events SET audience = '{}', channel_id = NULL
    WHERE community_id = community AND seq = ANY (ARRAY(
        SELECT r.seq FROM counted r LEFT JOIN erased ON erased.request = r.id
        WHERE (r.channel_id IS NOT NULL AND NOT r.tagged AND r.ids + r.addresses = 1
            OR erased.channels = ARRAY[r.h] AND erased.events >= r.ids + r.addresses AND NOT r.restricted
                -- Outside channels, an ID does not tell whether its event was public.
                AND (r.channel_id IS NOT NULL OR r.ids = 0)) IS NOT TRUE));
END
$$;
-- +goose StatementEnd
REVOKE ALL ON FUNCTION public.convert_00771 FROM PUBLIC;

SELECT public.convert_00771(id) FROM ingest.communities;

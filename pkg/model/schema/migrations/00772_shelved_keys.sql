-- A key that an account has left is kept in a row without an issuer. These columns say whose it is.

-- +goose Up

-- shelved_from is the ID of the account that had the key. moved_to is set if the person has moved the account to
-- another key of theirs.
ALTER TABLE ingest.people ADD COLUMN shelved_from uuid, ADD COLUMN moved_to bytea;

-- Only the audit log has recorded the earlier moves. Its actor is the new key, and a detail has the previous one in
-- hex.
-- +goose StatementBegin
CREATE FUNCTION public.convert_00772(community bigint) RETURNS void LANGUAGE sql AS $$
    WITH moves AS MATERIALIZED (
        SELECT decode(substr(entry, 5, 64), 'hex') AS key, substr(entry, 28 + 4 + nullif(
            strpos(entry, '0a0c' || encode('previous_key', 'hex') || '1240'), 0), 128) AS previous
        FROM public.audited_00771(community, 'person.relinked') AS entry WHERE entry ~ '^1a20.{64}')
    UPDATE ingest.people p SET moved_to = moves.key FROM moves
    WHERE p.community_id = community AND public.whole_community(p.community_id) AND p.issuer IS NULL
        AND encode(convert_to(encode(p.pubkey, 'hex'), 'UTF8'), 'hex') = moves.previous
$$;
-- +goose StatementEnd
REVOKE ALL ON FUNCTION public.convert_00772 FROM PUBLIC;

SELECT public.convert_00772(id) FROM ingest.communities;

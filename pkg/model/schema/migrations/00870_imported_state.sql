-- Until release 0.12.0, an import from Buzz stored the state (kind 30618) that Buzz had signed for a repository outside
-- any channel, so the whole community could read its branch names. This moves it to the repository's channel.

-- +goose Up

-- +goose StatementBegin
CREATE FUNCTION public.convert_00870(community bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM ingest.move_repository_events(community, r.name, ARRAY[source.pubkey], 0, r.channel_id)
    FROM media.repositories r, (
        SELECT DISTINCT a.pubkey FROM ingest.addresses a WHERE a.community_id = community AND a.kind = 30618
    ) AS source
    WHERE r.community_id = community AND sha256('imported from '::bytea || source.pubkey) IN ( -- as in channel.Origin
        SELECT c.created_by FROM ingest.channels c WHERE c.community_id = community);
END
$$;
-- +goose StatementEnd
REVOKE ALL ON FUNCTION public.convert_00870 FROM PUBLIC;

SELECT public.convert_00870(id) FROM ingest.communities;

-- A channel's guests could post until now, so they become members. An agent gets the lower role of a bot, and
-- therefore still does not outrank its owner.

-- +goose Up

-- +goose StatementBegin
CREATE FUNCTION public.convert_00791(community bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    UPDATE ingest.channel_members m SET role = CASE WHEN EXISTS (
        SELECT FROM ingest.agents a WHERE a.community_id = community AND a.pubkey = m.pubkey)
        THEN 'bot' ELSE 'member' END
    WHERE m.community_id = community AND public.whole_community(m.community_id) AND m.role = 'guest';

    UPDATE ingest.hidden_members m SET role = CASE WHEN EXISTS (
        SELECT FROM ingest.agents a WHERE a.community_id = community AND a.pubkey = m.pubkey)
        THEN 'bot' ELSE 'member' END
    WHERE m.community_id = community AND public.whole_community(m.community_id) AND m.role = 'guest';
END
$$;
-- +goose StatementEnd
REVOKE ALL ON FUNCTION public.convert_00791 FROM PUBLIC;

SELECT public.convert_00791(id) FROM ingest.communities WHERE deleting_at IS NULL;

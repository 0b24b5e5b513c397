-- Adds the community role guest. Package access describes the rules, and its tests also cover the
-- view and the function below.

-- +goose Up
ALTER TABLE ingest.community_members
    DROP CONSTRAINT community_members_role_check,
    ADD CONSTRAINT community_members_role_check CHECK (role IN ('owner', 'admin', 'member', 'guest'));
ALTER TABLE ingest.invites
    DROP CONSTRAINT invites_role_check,
    ADD CONSTRAINT invites_role_check CHECK (role IN ('owner', 'admin', 'member', 'guest'));

-- A guest's agents inherit no membership.
CREATE OR REPLACE VIEW ingest.effective_members AS
SELECT m.community_id, m.pubkey FROM ingest.community_members m
UNION ALL
SELECT a.community_id, a.pubkey FROM ingest.agents a
WHERE (a.until IS NULL OR a.until > now())
    AND EXISTS (SELECT FROM ingest.communities c WHERE c.id = a.community_id AND c.agents = 'admit' OFFSET 0)
    AND EXISTS (SELECT FROM ingest.community_members m
        WHERE m.community_id = a.community_id AND m.pubkey = a.owner AND m.role <> 'guest' OFFSET 0);

-- Returns a user's role in a channel: '' for a non-member who can read it, and NULL for a user who
-- cannot. With writing set, archived channels and timeouts also give NULL.
-- +goose StatementBegin
CREATE OR REPLACE FUNCTION workflow.channel_role(community bigint, channel bigint, user_key bytea, writing boolean)
RETURNS text LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN (
        SELECT coalesce(m.role, CASE WHEN ch.visibility = 'open' AND NOT EXISTS (SELECT FROM ingest.community_members
            WHERE community_id = community AND pubkey = user_key AND role = 'guest') THEN '' END)
        FROM ingest.channels ch
        JOIN ingest.communities c ON c.id = ch.community_id AND c.archived_at IS NULL
        LEFT JOIN ingest.channel_members m
            ON m.community_id = community AND m.channel_id = channel AND m.pubkey = user_key
        WHERE ch.community_id = community AND ch.id = channel
            AND (c.access <> 'closed'
                OR EXISTS (SELECT FROM ingest.effective_members WHERE community_id = community AND pubkey = user_key))
            AND NOT EXISTS (SELECT FROM ingest.effective_bans WHERE community_id = community AND pubkey = user_key)
            AND NOT (writing AND (ch.archived_at IS NOT NULL
                OR EXISTS (SELECT FROM ingest.effective_timeouts WHERE community_id = community AND pubkey = user_key))));
END
$$;
-- +goose StatementEnd

-- +goose Down
-- The view and the function behave as before once there are no guests. Guests are removed, because
-- an older server would treat them as members.
DELETE FROM ingest.channel_members m USING ingest.community_members g
WHERE g.role = 'guest' AND m.community_id = g.community_id AND m.pubkey = g.pubkey;
DELETE FROM ingest.community_members WHERE role = 'guest';
DELETE FROM ingest.invites WHERE role = 'guest';
ALTER TABLE ingest.community_members
    DROP CONSTRAINT community_members_role_check,
    ADD CONSTRAINT community_members_role_check CHECK (role IN ('owner', 'admin', 'member'));
ALTER TABLE ingest.invites
    DROP CONSTRAINT invites_role_check,
    ADD CONSTRAINT invites_role_check CHECK (role IN ('owner', 'admin', 'member'));

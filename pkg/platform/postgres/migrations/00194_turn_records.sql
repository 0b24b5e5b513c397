-- A turn records its progress, and works on one Git branch (ADRs 114 and 115).

-- +goose Up

ALTER TABLE ingest.hosted_agents
    ADD COLUMN instructions text    NOT NULL DEFAULT '',
    -- The harness's latest api.AgentHost.
    ADD COLUMN host         jsonb   NOT NULL DEFAULT '{}',
    -- Whether the latest turn that the harness finished had an error.
    ADD COLUMN failed       boolean NOT NULL DEFAULT false;

ALTER TABLE ingest.turns
    -- api.TurnProgress of all attempts, and of those before the latest. Both are cleared when the turn ends and
    -- its record becomes an event. Unlike jsonb, json can hold a NUL character of a command's output.
    ADD COLUMN progress         json    NOT NULL DEFAULT '{}',
    ADD COLUMN earlier_progress json    NOT NULL DEFAULT '{}',
    -- Whether the prompt interrupted another turn.
    ADD COLUMN corrects         boolean NOT NULL DEFAULT false,
    -- The short name of the branch that the turn may push. It is set when the turn starts.
    ADD COLUMN branch           text    NOT NULL DEFAULT '';
CREATE INDEX turns_channel ON ingest.turns (channel_id, community_id, state, created_at)
WHERE channel_id IS NOT NULL;

-- The repository in channel destination that the turn asks to push to, if any.
ALTER TABLE ingest.turn_approvals ADD COLUMN repository text NOT NULL DEFAULT '';

CREATE INDEX IF NOT EXISTS repositories_channel ON media.repositories (channel_id, community_id)
WHERE channel_id IS NOT NULL;

-- The repositories that each running turn can read. Only members read a repository, but every reader of the
-- turn's thread could join one of the turn's channels that is not closed.
CREATE VIEW media.turn_repositories AS
SELECT t.community_id, t.id AS turn, r.name, r.owner, r.head, r.channel_id, ch.h AS channel,
    t.branch, r.refs ? ('refs/heads/' || t.branch) AS has_branch, t.asker, coalesce(asker.role, '') AS asker_role,
    own.id AS thread_channel_id, own.h AS thread_channel,
    CASE WHEN own.type <> 'dm' OR t.thread <> t.prompt THEN t.thread END AS thread,
    r.channel_id = t.channel_id OR EXISTS (SELECT FROM ingest.turn_approvals a
        WHERE a.community_id = t.community_id AND a.agent = t.agent AND a.prompt = t.prompt AND a.turn = t.id
            AND a.repository = r.name AND a.destination = r.channel_id AND a.status = 'granted' OFFSET 0) AS approved
FROM ingest.turns t
CROSS JOIN LATERAL (
    SELECT unnest(c.channel_ids) AS id FROM ingest.credentials c
    WHERE c.community_id = t.community_id AND c.id = t.id AND c.expires_at > now() AND 'repos:read' = ANY (c.scopes)
) AS readable
CROSS JOIN LATERAL (
    SELECT * FROM media.repositories r
    WHERE r.channel_id = readable.id AND r.community_id = t.community_id AND r.orphaned_at IS NULL OFFSET 0) AS r
CROSS JOIN LATERAL (
    SELECT * FROM ingest.channels WHERE community_id = t.community_id AND id = r.channel_id OFFSET 0) AS ch
CROSS JOIN LATERAL (
    SELECT * FROM ingest.channels WHERE community_id = t.community_id AND id = t.channel_id OFFSET 0) AS own
LEFT JOIN LATERAL (
    SELECT m.role FROM media.repository_members m
    WHERE m.community_id = t.community_id AND m.name = r.name AND m.pubkey = t.asker OFFSET 0) AS asker ON true
WHERE ch.visibility = 'open' AND NOT ch.closed OR r.channel_id = t.channel_id AND asker.role IS NOT NULL;

GRANT SELECT ON media.turn_repositories TO apiary_media, apiary_ingest;

-- A repository outlives its announcement, which a former member can still replace or erase. Only an
-- authorized deletion request sets orphaned_at.

-- +goose Up
ALTER TABLE media.repositories
    ADD former_owners   bytea[] NOT NULL DEFAULT '{}', -- their clone URLs remain valid
    ADD repack_attempts integer NOT NULL DEFAULT 0;    -- since the last successful repack

CREATE OR REPLACE VIEW media.repository_members AS
SELECT r.community_id, r.name, m.pubkey, ch.h, ch.archived_at IS NOT NULL AS archived,
    CASE WHEN m.pubkey IN (r.owner,
        (SELECT a.owner FROM ingest.agents a WHERE a.community_id = r.community_id AND a.pubkey = r.owner))
    THEN 'owner' ELSE m.role END AS role
FROM media.repositories r
JOIN ingest.channels ch ON ch.community_id = r.community_id AND ch.id = r.channel_id
JOIN ingest.channel_members m ON m.community_id = r.community_id AND m.channel_id = r.channel_id
WHERE r.orphaned_at IS NULL;

-- +goose Down
CREATE OR REPLACE VIEW media.repository_members AS
SELECT r.community_id, r.name, m.pubkey, ch.h, ch.archived_at IS NOT NULL AS archived,
    CASE WHEN m.pubkey IN (r.owner,
        (SELECT a.owner FROM ingest.agents a WHERE a.community_id = r.community_id AND a.pubkey = r.owner))
    THEN 'owner' ELSE m.role END AS role
FROM media.repositories r
JOIN ingest.channels ch ON ch.community_id = r.community_id AND ch.id = r.channel_id
JOIN ingest.channel_members m ON m.community_id = r.community_id AND m.channel_id = r.channel_id
WHERE EXISTS (SELECT FROM ingest.event_ids e WHERE e.community_id = r.community_id AND e.id = r.announcement OFFSET 0);

ALTER TABLE media.repositories DROP former_owners, DROP repack_attempts;

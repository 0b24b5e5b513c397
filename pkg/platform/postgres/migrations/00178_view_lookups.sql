-- While a table looked small, Postgres read all of it to join one row. These views now look the row up.

-- +goose Up
CREATE OR REPLACE VIEW workflow.channel_members AS
SELECT m.community_id, m.channel_id, m.pubkey, m.role, m.added_at, (
    SELECT e.body FROM ingest.events e WHERE e.community_id = m.community_id AND e.id = (
        SELECT a.id FROM ingest.addresses a
        WHERE a.community_id = m.community_id AND a.kind = 0 AND a.pubkey = m.pubkey AND a.d = '')) AS profile
FROM ingest.channel_members m;

CREATE OR REPLACE VIEW media.repository_members AS
SELECT r.community_id, r.name, m.pubkey, ch.h, ch.archived_at IS NOT NULL AS archived, CASE
    WHEN m.role = 'guest' THEN m.role
    WHEN (SELECT g.role FROM ingest.community_members g
        WHERE g.community_id = r.community_id AND g.pubkey = m.pubkey) = 'guest' THEN 'member'
    WHEN m.pubkey = r.owner OR m.pubkey = (SELECT a.owner FROM ingest.agents a
        WHERE a.community_id = r.community_id AND a.pubkey = r.owner AND NOT a.provisional) THEN 'owner'
    ELSE m.role END AS role
FROM media.repositories r CROSS JOIN LATERAL (
    SELECT ch.id, ch.h, ch.archived_at FROM ingest.channels ch
    WHERE ch.community_id = r.community_id AND ch.id = r.channel_id OFFSET 0) AS ch
JOIN ingest.channel_members m ON m.community_id = r.community_id AND m.channel_id = ch.id
WHERE r.orphaned_at IS NULL;

-- It reads a GIN index, and the services' planner settings disable bitmap scans.
ALTER FUNCTION workflow.watchers SET enable_bitmapscan = on;

-- Until now, only the audit log knew who admitted a key. Entries that have been pruned are lost.

-- +goose Up

-- A block is an encoded apiary.audit.v1.Block. The pattern matches these consecutive fields of an entry, in hex:
-- action (tag 12), actor (1a), object_type (22) and object_id (2a). A key is packed behind a zero byte, and an
-- invite's ID is 16 characters.
WITH entries AS MATERIALIZED (
    SELECT b.community_id, a.action, decode(m[1], 'hex') AS actor, decode(m[2], 'hex') AS object
    FROM audit.blocks b
    JOIN ingest.communities c ON c.id = b.community_id AND c.deleting_at IS NULL
    JOIN (VALUES
        ('member.added', 'pubkey', '2100(.{64})'),
        ('member.role_changed', 'pubkey', '2100(.{64})'),
        ('user.allowed', 'pubkey', '2100(.{64})'),
        ('invite.created', 'invite', '10(.{32})'),
        ('invite.claimed', 'invite', '10(.{32})')
    ) AS a (action, object_type, object_id) ON a.action = ANY (b.actions)
    CROSS JOIN LATERAL regexp_matches(encode(b.entries, 'hex'),
        '12' || lpad(to_hex(length(a.action)), 2, '0') || encode(convert_to(a.action, 'UTF8'), 'hex')
            || '1a20(.{64})2206' || encode(convert_to(a.object_type, 'UTF8'), 'hex') || '2a' || a.object_id,
        'g') AS m
    WHERE b.actions IS NOT NULL
)
INSERT INTO ingest.admissions (community_id, sponsor, pubkey)
SELECT community_id, actor, object FROM entries WHERE action NOT LIKE 'invite.%' AND actor <> object
UNION
SELECT created.community_id, created.actor, claimed.actor
FROM entries created JOIN entries claimed USING (community_id, object)
WHERE created.action = 'invite.created' AND claimed.action = 'invite.claimed' AND created.actor <> claimed.actor
ON CONFLICT DO NOTHING;

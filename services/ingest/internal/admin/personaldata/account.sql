-- The account of the person in community $1 whose current key is $2. It must have no secrets. It omits what is
-- bound to a replaced key, because that can be a thief's account or address.
SELECT community.uuid::text AS community_id, json_build_object(
    'community', community.name,
    'membership', (
        SELECT json_build_object('role', role, 'since', added_at)
        FROM ingest.community_members WHERE community_id = $1 AND pubkey = $2),
    'company_account', (
        SELECT json_build_object('issuer', p.issuer, 'subject', p.subject, 'external_id', p.external_id,
            'name', p.name, 'email', p.verified_email, 'groups', p.groups, 'active', p.active,
            'key_in_escrow', p.escrowed_key IS NOT NULL, 'created_at', p.created_at, 'signed_in_at', p.signed_in_at,
            'scim_user_name', p.user_name, 'scim_attributes', p.scim_attributes)
        FROM ingest.people p WHERE p.community_id = $1 AND p.pubkey = $2),
    'channels', ARRAY(
        SELECT json_build_object('id', c.h, 'name', c.name, 'type', c.type, 'role', m.role, 'since', m.added_at)
        FROM (SELECT channel_id, role, added_at FROM ingest.channel_members WHERE community_id = $1 AND pubkey = $2
            UNION ALL
            SELECT channel_id, role, added_at FROM ingest.hidden_members WHERE community_id = $1 AND pubkey = $2) AS m
        CROSS JOIN ingest.channels_by_id($1, m.channel_id) AS c),
    'groups', ARRAY(SELECT handle FROM ingest.group_members WHERE pubkey = $2 AND community_id = $1),
    'credentials', ARRAY(
        SELECT json_build_object('kind', kind, 'name', name, 'scopes', scopes, 'created_at', created_at,
            'last_used_at', last_used_at, 'expires_at', expires_at)
        FROM ingest.credentials WHERE issuer = $2 AND community_id = $1),
    'agents', ARRAY(
        SELECT json_build_object('pubkey', encode(a.pubkey, 'hex'), 'name', h.name, 'instructions', h.instructions)
        FROM ingest.agents a LEFT JOIN ingest.hosted_agents_by_pubkey($1, a.pubkey) AS h ON true
        WHERE a.owner = $2 AND a.community_id = $1),
    'notifications', (
        SELECT json_build_object('preferences', n.preferences, 'email', n.email, 'devices', n.devices)
        FROM workflow.exported_subscribers n WHERE n.community_id = $1 AND n.pubkey = $2)
)::text AS account
FROM ingest.communities community WHERE community.id = $1

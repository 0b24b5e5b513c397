-- Whatever grants or forwards access records the session that made it (ADR 105).
--
-- made_by is NULL if a signature made the row, or if the row predates this migration. It has no foreign key, because
-- a revocation deletes the session, and a made_by that names no session is what suspends a row. A session that only
-- signs out or expires stays in ingest.credentials for as long as a row names it.

-- +goose Up

ALTER TABLE ingest.invites ADD COLUMN made_by text;
ALTER TABLE ingest.channel_invites ADD COLUMN made_by text;
ALTER TABLE workflow.definitions ADD COLUMN made_by text, ADD COLUMN name text NOT NULL DEFAULT '';
ALTER TABLE workflow.webhooks ADD COLUMN made_by text;
ALTER TABLE workflow.email_addresses ADD COLUMN made_by text;

CREATE INDEX invites_maker ON ingest.invites (created_by, community_id)
WHERE made_by IS NOT NULL AND created_by IS NOT NULL;
CREATE INDEX channel_invites_maker ON ingest.channel_invites (created_by, community_id)
WHERE made_by IS NOT NULL AND created_by IS NOT NULL;
CREATE INDEX definitions_maker ON workflow.definitions (owner, community_id)
WHERE made_by IS NOT NULL AND owner IS NOT NULL;
CREATE INDEX webhooks_maker ON workflow.webhooks (creator, community_id)
WHERE made_by IS NOT NULL AND creator IS NOT NULL;

-- Reports whether a row with the given made_by is suspended. Ingest calls it too.
-- +goose StatementBegin
CREATE FUNCTION workflow.is_revoked(community bigint, made_by text) RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN made_by IS NOT NULL
        AND NOT EXISTS (SELECT FROM ingest.credentials WHERE community_id = community AND id = made_by);
END
$$;
-- +goose StatementEnd
REVOKE ALL ON FUNCTION workflow.is_revoked FROM PUBLIC;
GRANT EXECUTE ON FUNCTION workflow.is_revoked TO apiary_workflow, apiary_ingest;

CREATE OR REPLACE VIEW workflow.live_definitions AS
SELECT d.key, d.community_id, d.id, d.channel_id, d.owner, d.version, d.trigger_type, d.enabled, d.needs_admin,
    d.secret_hash, d.signing_key, d.next_fire_at, d.created_at, ch.h,
    coalesce(workflow.channel_role(d.community_id, d.channel_id, d.owner, true), '') AS owner_role,
    d.suspended OR workflow.is_revoked(d.community_id, d.made_by) AS suspended
FROM workflow.definitions d CROSS JOIN LATERAL (
    SELECT ch.h FROM ingest.channels ch WHERE ch.community_id = d.community_id AND ch.id = d.channel_id OFFSET 0) AS ch
WHERE EXISTS (SELECT FROM ingest.events e WHERE e.community_id = d.community_id AND e.id = d.version OFFSET 0);

-- All that sessions have made. Select from it by community_id and person.
CREATE VIEW ingest.delegations (community_id, person, made_by, type, id, name, channel_id) AS
SELECT community_id, issuer, parent, kind, id, name, NULL::bigint FROM ingest.credentials WHERE parent IS NOT NULL
UNION ALL
-- An attested agent has no row of its own until it connects, so the session lists its agents.
SELECT t.community_id, t.issuer, t.id, 'agent', encode(agent, 'hex'),
    coalesce((SELECT name FROM ingest.hosted_agents WHERE community_id = t.community_id AND pubkey = agent), ''), NULL
FROM ingest.credentials t, unnest(t.agents) AS agent
WHERE NOT EXISTS (SELECT FROM ingest.revoked_agents
    WHERE community_id = t.community_id AND owner = t.issuer AND pubkey = agent OFFSET 0)
UNION ALL
SELECT community_id, created_by, made_by, 'invite', encode(substring(code_hash FOR 8), 'hex'), role, NULL
FROM ingest.invites WHERE made_by IS NOT NULL AND expires_at > now() AND coalesce(uses < max_uses, true)
UNION ALL
SELECT community_id, created_by, made_by, 'channel_invite',
    encode(substring(sha256(int8send(channel_id) || code_hash) FOR 8), 'hex'), '', channel_id
FROM ingest.channel_invites WHERE made_by IS NOT NULL AND expires_at > now()
UNION ALL
SELECT d.community_id, d.owner, d.made_by, 'workflow', d.id::text, d.name, d.channel_id
FROM workflow.definitions d WHERE d.made_by IS NOT NULL
    AND EXISTS (SELECT FROM ingest.events e WHERE e.community_id = d.community_id AND e.id = d.version OFFSET 0)
UNION ALL
SELECT community_id, creator, made_by, 'webhook', id::text, name, channel_id
FROM workflow.webhooks WHERE made_by IS NOT NULL
UNION ALL
SELECT community_id, pubkey, made_by, 'email', 'address', address, NULL
FROM workflow.email_addresses WHERE made_by IS NOT NULL;

GRANT SELECT ON ingest.delegations TO apiary_ingest;
GRANT SELECT (community_id, id, creator, made_by), UPDATE (made_by) ON workflow.webhooks TO apiary_ingest;
GRANT SELECT (community_id, pubkey, made_by), UPDATE (made_by) ON workflow.email_addresses TO apiary_ingest;

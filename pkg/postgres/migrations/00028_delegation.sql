-- Ties the access of agents and workflows to its source (ADR 72), and adds workflow secrets (ADR 73).

-- +goose Up

-- The user who added the member, or that user's owner if it is an agent. An agent whose added_by is
-- its own owner leaves the channel with that owner and never has a higher role.
ALTER TABLE ingest.channel_members ADD added_by bytea CHECK (octet_length(added_by) = 32);

-- A provisional attestation came in a header that the agent did not sign. It admits the key to a
-- closed community, but gives the owner no power over it.
ALTER TABLE ingest.agents ADD provisional boolean NOT NULL DEFAULT false;

-- Keys whose attestations by this owner are void. NIP-OA has no revocation of its own.
CREATE TABLE ingest.revoked_agents (
    community_id bigint NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    owner        bytea  NOT NULL CHECK (octet_length(owner) = 32),
    pubkey       bytea  NOT NULL CHECK (octet_length(pubkey) = 32),
    PRIMARY KEY (community_id, owner, pubkey)
);
GRANT SELECT, INSERT, DELETE ON ingest.revoked_agents TO apiary_ingest;

CREATE OR REPLACE VIEW media.repository_members AS
SELECT r.community_id, r.name, m.pubkey, ch.h, ch.archived_at IS NOT NULL AS archived,
    CASE WHEN m.pubkey IN (r.owner, (SELECT a.owner FROM ingest.agents a
        WHERE a.community_id = r.community_id AND a.pubkey = r.owner AND NOT a.provisional))
    THEN 'owner' ELSE m.role END AS role
FROM media.repositories r
JOIN ingest.channels ch ON ch.community_id = r.community_id AND ch.id = r.channel_id
JOIN ingest.channel_members m ON m.community_id = r.community_id AND m.channel_id = r.channel_id
WHERE r.orphaned_at IS NULL;

ALTER TABLE ingest.communities ADD outgoing_webhooks boolean NOT NULL DEFAULT false;
CREATE VIEW workflow.communities AS SELECT id, outgoing_webhooks FROM ingest.communities;

-- A suspended workflow was disabled by a channel admin. Saving it again does not change that.
ALTER TABLE workflow.definitions ADD suspended boolean NOT NULL DEFAULT false;

CREATE OR REPLACE VIEW workflow.live_definitions AS
SELECT d.key, d.community_id, d.id, d.channel_id, d.owner, d.version, d.trigger_type, d.enabled, d.needs_admin,
    d.secret_hash, d.signing_key, d.next_fire_at, d.created_at,
    ch.h, coalesce(workflow.channel_role(d.community_id, d.channel_id, d.owner, true), '') AS owner_role, d.suspended
FROM workflow.definitions d
JOIN ingest.channels ch ON ch.community_id = d.community_id AND ch.id = d.channel_id
WHERE EXISTS (SELECT FROM ingest.event_ids e WHERE e.community_id = d.community_id AND e.id = d.version OFFSET 0);

-- Values for outgoing webhooks. No API returns them, and each is sent only to its origin.
CREATE TABLE workflow.secrets (
    definition uuid        NOT NULL REFERENCES workflow.definitions ON DELETE CASCADE,
    name       text        NOT NULL,
    origin     text        NOT NULL, -- such as https://api.example.com
    value      bytea       NOT NULL,
    updated_at timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (definition, name)
);
GRANT SELECT, INSERT, UPDATE, DELETE ON workflow.secrets TO apiary_workflow;
GRANT SELECT ON workflow.communities TO apiary_workflow;

-- +goose Down
DROP TABLE workflow.secrets, ingest.revoked_agents;
DROP VIEW workflow.communities, workflow.live_definitions;
ALTER TABLE workflow.definitions DROP suspended;
CREATE VIEW workflow.live_definitions AS
SELECT d.*, ch.h, coalesce(workflow.channel_role(d.community_id, d.channel_id, d.owner, true), '') AS owner_role
FROM workflow.definitions d
JOIN ingest.channels ch ON ch.community_id = d.community_id AND ch.id = d.channel_id
WHERE EXISTS (SELECT FROM ingest.event_ids e WHERE e.community_id = d.community_id AND e.id = d.version OFFSET 0);
GRANT SELECT ON workflow.live_definitions TO apiary_ingest, apiary_workflow;

CREATE OR REPLACE VIEW media.repository_members AS
SELECT r.community_id, r.name, m.pubkey, ch.h, ch.archived_at IS NOT NULL AS archived,
    CASE WHEN m.pubkey IN (r.owner,
        (SELECT a.owner FROM ingest.agents a WHERE a.community_id = r.community_id AND a.pubkey = r.owner))
    THEN 'owner' ELSE m.role END AS role
FROM media.repositories r
JOIN ingest.channels ch ON ch.community_id = r.community_id AND ch.id = r.channel_id
JOIN ingest.channel_members m ON m.community_id = r.community_id AND m.channel_id = r.channel_id
WHERE r.orphaned_at IS NULL;

-- An older server would treat these as ownerships.
DELETE FROM ingest.agents WHERE provisional;
ALTER TABLE ingest.agents DROP provisional;
ALTER TABLE ingest.channel_members DROP added_by;
ALTER TABLE ingest.communities DROP outgoing_webhooks;

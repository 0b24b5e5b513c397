-- Workflows and their runs. The previous migration adds River's job tables to the same schema.
--
-- Ingest executes the workflow commands, so it saves definitions, inserts manual runs and records
-- approval decisions. The workflow service does all other writes. It reads ingest's tables only
-- through the views and functions below.

-- +goose Up

-- id is the d tag. A deleted workflow's row remains until it is pruned, so id is unique only within
-- live_definitions.
CREATE TABLE workflow.definitions (
    key          uuid        PRIMARY KEY,
    community_id bigint      NOT NULL,
    id           uuid        NOT NULL,
    channel_id   bigint      NOT NULL,
    owner        bytea       NOT NULL,
    version      bytea       NOT NULL, -- ID of the current kind 30620 event
    trigger_type text        NOT NULL,
    enabled      boolean     NOT NULL DEFAULT true,
    needs_admin  boolean     NOT NULL DEFAULT false, -- the owner must be a channel owner or admin
    secret_hash  bytea,                -- SHA-256 of the incoming webhook secret
    signing_key  bytea,                -- HMAC key for outgoing webhooks
    next_fire_at timestamptz,          -- NULL unless enabled and scheduled
    created_at   timestamptz NOT NULL DEFAULT now(),
    -- A suspended workflow was disabled by a channel admin. Saving it again does not change that.
    suspended    boolean     NOT NULL DEFAULT false
);
CREATE INDEX definitions_id ON workflow.definitions (id, community_id);
CREATE INDEX definitions_channel ON workflow.definitions (community_id, channel_id);
CREATE INDEX definitions_due ON workflow.definitions (next_fire_at) WHERE next_fire_at IS NOT NULL;

CREATE TABLE workflow.versions (
    definition uuid        NOT NULL REFERENCES workflow.definitions ON DELETE CASCADE,
    version    bytea       NOT NULL,
    source     text        NOT NULL,
    created_at timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (definition, version)
);

-- Values for outgoing webhooks. No API returns them, and each is sent only to its origin (ADR 38).
CREATE TABLE workflow.secrets (
    definition uuid        NOT NULL REFERENCES workflow.definitions ON DELETE CASCADE,
    name       text        NOT NULL,
    origin     text        NOT NULL, -- such as https://api.example.com
    value      bytea       NOT NULL,
    updated_at timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (definition, name)
);

-- id is derived from the trigger, so a redelivered trigger cannot start a second run. The documents
-- are json because jsonb cannot hold the NUL characters that messages may contain.
CREATE TABLE workflow.runs (
    id              uuid        PRIMARY KEY,
    community_id    bigint      NOT NULL,
    definition      uuid        NOT NULL,
    version         bytea       NOT NULL,
    trigger         json        NOT NULL,
    author          bytea,                          -- the user who triggered the run
    payload_hash    bytea,                          -- SHA-256 of a webhook request's body
    chain           uuid,                           -- shared by the runs that one trigger causes
    status          text        NOT NULL DEFAULT 'pending',
    revision        integer     NOT NULL DEFAULT 0, -- fences jobs; incremented by every transition
    state           json        NOT NULL DEFAULT '{}',
    outbox          json,                           -- status events that are not yet published
    triggered_at    timestamptz NOT NULL DEFAULT now(),
    created_at      timestamptz NOT NULL DEFAULT clock_timestamp(),
    started_at      timestamptz,
    step_started_at timestamptz,
    completed_at    timestamptz,
    FOREIGN KEY (definition, version) REFERENCES workflow.versions ON DELETE CASCADE
);
CREATE INDEX runs_history ON workflow.runs (definition, created_at, id);
CREATE INDEX runs_chain ON workflow.runs (chain) WHERE chain IS NOT NULL;
CREATE INDEX runs_unfinished ON workflow.runs (definition) WHERE completed_at IS NULL;
CREATE INDEX runs_pending ON workflow.runs (community_id, created_at) WHERE status = 'pending';
CREATE INDEX runs_running ON workflow.runs (community_id) WHERE status = 'running';
CREATE INDEX runs_completed ON workflow.runs (completed_at) WHERE completed_at IS NOT NULL;

-- status leaves 'pending' exactly once. The row lock orders decisions, expiry and cancellation.
CREATE TABLE workflow.approvals (
    ref        bytea       PRIMARY KEY, -- SHA-256 of token
    token      uuid        NOT NULL,
    run_id     uuid        NOT NULL REFERENCES workflow.runs ON DELETE CASCADE,
    step_id    text        NOT NULL,
    step_index integer     NOT NULL,
    approver   text        NOT NULL,
    status     text        NOT NULL DEFAULT 'pending',
    decided_by bytea,
    note       text        NOT NULL DEFAULT '',
    expires_at timestamptz NOT NULL,
    created_at timestamptz NOT NULL DEFAULT now(),
    UNIQUE (run_id, step_index)
);

-- Triggers that started no run. One row per reason keeps the table small in busy channels.
CREATE TABLE workflow.skips (
    definition uuid        NOT NULL REFERENCES workflow.definitions ON DELETE CASCADE,
    reason     text        NOT NULL,
    count      bigint      NOT NULL DEFAULT 1,
    message    bytea       NOT NULL,
    message_id text        NOT NULL,
    last_at    timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (definition, reason)
);

-- +goose StatementBegin
-- Returns a user's role in a channel: '' for a non-member who can read it, and NULL for a user who
-- cannot. With writing set, archived channels and timeouts also give NULL.
CREATE FUNCTION workflow.channel_role(community bigint, channel bigint, user_key bytea, writing boolean)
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
                OR EXISTS (SELECT FROM ingest.effective_timeouts
                    WHERE community_id = community AND pubkey = user_key))));
END
$$;
-- +goose StatementEnd

-- Reports whether a workflow has reached its limit of 10,000 unfinished runs.
CREATE FUNCTION workflow.backlog_full(definition_key uuid) RETURNS boolean LANGUAGE sql STABLE
RETURN EXISTS (SELECT FROM workflow.runs WHERE definition = definition_key AND completed_at IS NULL OFFSET 9999);

-- A workflow exists for as long as its event and its channel do. Every way of deleting either one
-- therefore stops the workflow in the same transaction.
CREATE VIEW workflow.live_definitions AS
SELECT d.key, d.community_id, d.id, d.channel_id, d.owner, d.version, d.trigger_type, d.enabled, d.needs_admin,
    d.secret_hash, d.signing_key, d.next_fire_at, d.created_at,
    ch.h, coalesce(workflow.channel_role(d.community_id, d.channel_id, d.owner, true), '') AS owner_role, d.suspended
FROM workflow.definitions d
JOIN ingest.channels ch ON ch.community_id = d.community_id AND ch.id = d.channel_id
WHERE EXISTS (SELECT FROM ingest.events e WHERE e.community_id = d.community_id AND e.id = d.version OFFSET 0);

-- profile is the body of the member's kind 0 event, or NULL.
CREATE VIEW workflow.channel_members AS
SELECT m.community_id, m.channel_id, m.pubkey, m.role, m.added_at, (
    SELECT e.body FROM ingest.addresses a
    JOIN ingest.events e ON e.community_id = a.community_id AND e.created_at = a.created_at AND e.id = a.id
    WHERE a.community_id = m.community_id AND a.kind = 0 AND a.pubkey = m.pubkey
) AS profile
FROM ingest.channel_members m;

CREATE VIEW workflow.replies AS SELECT community_id, id, root_id, parent_id FROM ingest.replies;

CREATE VIEW workflow.communities AS SELECT id, outgoing_webhooks FROM ingest.communities;

INSERT INTO commitlog.consumers (name, wants_envelopes) VALUES ('workflow', true);

-- These include River's tables.
GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA workflow TO apiary_workflow;
REVOKE INSERT, UPDATE, DELETE ON workflow.live_definitions, workflow.channel_members, workflow.replies,
    workflow.communities FROM apiary_workflow;
GRANT USAGE ON ALL SEQUENCES IN SCHEMA workflow TO apiary_workflow;
REVOKE ALL ON FUNCTION workflow.channel_role FROM PUBLIC;
GRANT EXECUTE ON FUNCTION workflow.channel_role TO apiary_workflow;

-- Incoming webhooks: URLs that post to a channel (ADR 38).

-- +goose Up

-- A webhook exists for as long as its channel does. The row remains until it is pruned. Its lock
-- serializes the webhook's messages and its revocation.
CREATE TABLE workflow.webhooks (
    id              uuid        PRIMARY KEY,
    community_id    bigint      NOT NULL,
    channel_id      bigint      NOT NULL,
    name            text        NOT NULL,
    creator         bytea       NOT NULL,
    secret_hash     bytea       NOT NULL, -- SHA-256
    created_at      timestamptz NOT NULL DEFAULT now(),
    last_event_time bigint      NOT NULL DEFAULT 0, -- the highest event_time of its deliveries
    last_delivery   bytea,                          -- the key of the latest posted delivery
    last_posted_at  timestamptz
);
CREATE INDEX webhooks_channel ON workflow.webhooks (community_id, channel_id);

-- A delivery is reserved before its message is published. Every attempt takes nonce and event_time
-- from this row, and so produces the same event ID. No row holds message text.
CREATE TABLE workflow.webhook_deliveries (
    webhook    uuid        NOT NULL REFERENCES workflow.webhooks ON DELETE CASCADE,
    key        bytea       NOT NULL, -- SHA-256 of what identifies a retry
    nonce      uuid        NOT NULL,
    event_time bigint      NOT NULL, -- the message's created_at, in Unix seconds
    posted     boolean     NOT NULL DEFAULT false,
    expires_at timestamptz NOT NULL,
    PRIMARY KEY (webhook, key)
);
CREATE INDEX webhook_deliveries_expiry ON workflow.webhook_deliveries (expires_at);

-- The latest thread of each alert group, pull request or issue.
CREATE TABLE workflow.webhook_threads (
    webhook    uuid        NOT NULL REFERENCES workflow.webhooks ON DELETE CASCADE,
    key        bytea       NOT NULL, -- SHA-256 of the sender's name for the subject
    root       bytea       NOT NULL, -- event ID
    resolved   boolean     NOT NULL,
    expires_at timestamptz NOT NULL,
    PRIMARY KEY (webhook, key)
);
CREATE INDEX webhook_threads_expiry ON workflow.webhook_threads (expires_at);

-- The channels that can have webhooks.
CREATE VIEW workflow.webhook_channels AS
SELECT community_id, id, h, archived_at IS NOT NULL AS archived FROM ingest.channels WHERE type <> 'dm';

-- A thread ends with its first message, because the channel would not show later replies.
CREATE VIEW workflow.live_webhook_threads AS
SELECT t.webhook, t.key, t.root, t.resolved FROM workflow.webhook_threads t JOIN workflow.webhooks w ON w.id = t.webhook
WHERE t.expires_at > now()
    AND EXISTS (SELECT FROM ingest.events e WHERE e.community_id = w.community_id AND e.id = t.root OFFSET 0);

GRANT SELECT, INSERT, UPDATE, DELETE ON workflow.webhooks, workflow.webhook_deliveries, workflow.webhook_threads
    TO apiary_workflow;
GRANT SELECT ON workflow.webhook_channels, workflow.live_webhook_threads TO apiary_workflow;

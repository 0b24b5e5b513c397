-- Sessions are credentials like API tokens, and every credential knows the one that made it.

-- +goose Up

ALTER TABLE ingest.communities
    ADD COLUMN session_days integer NOT NULL DEFAULT 30,
    ADD COLUMN key_export   boolean NOT NULL DEFAULT false;

-- A row that has expired stays while it has children or agents, so that a revocation still finds them.
ALTER TABLE ingest.api_tokens
    ADD COLUMN parent    text,
    -- The provider's ID for the sign-in that made this session, for back-channel logout.
    ADD COLUMN sid       text,
    -- The agents whose attestations the relay signed for this session.
    ADD COLUMN agents    bytea[] NOT NULL DEFAULT '{}',
    -- Set for a session. A restore omits it, because the session may have been revoked since the backup.
    ADD COLUMN signed_in boolean NOT NULL DEFAULT false;

-- Device authorization requests (RFC 8628) that wait for a person, or for their device to collect them.
CREATE TABLE ingest.device_logins (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    user_code    text        NOT NULL,
    device_hash  bytea       NOT NULL,
    name         text        NOT NULL,
    network      text        NOT NULL,
    -- A one-time key, to which a browser that holds the person's key encrypts it.
    recipient    bytea       NOT NULL,
    expires_at   timestamptz NOT NULL,
    -- The key that approved the request, and its session if it used one.
    approver     bytea,
    parent       text,
    sealed_key   text        NOT NULL DEFAULT '',
    PRIMARY KEY (community_id, user_code)
);
CREATE INDEX device_logins_expiry ON ingest.device_logins (expires_at);
GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.device_logins TO apiary_ingest;

-- A push device that a session registered ends with that session.
ALTER TABLE workflow.devices ADD COLUMN session text;

CREATE VIEW workflow.sessions AS
SELECT community_id, id FROM ingest.api_tokens WHERE signed_in AND expires_at > now();
GRANT SELECT ON workflow.sessions TO apiary_workflow;

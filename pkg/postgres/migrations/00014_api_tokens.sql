-- +goose Up

-- Scoped API tokens. Revoking a token deletes its row. An empty channels array means all channels.
CREATE TABLE ingest.api_tokens (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    id           text        NOT NULL,
    secret_hash  bytea       NOT NULL CHECK (octet_length(secret_hash) = 32),
    issuer       bytea       NOT NULL CHECK (octet_length(issuer) = 32),
    name         text        NOT NULL,
    scopes       text[]      NOT NULL,
    channels     text[]      NOT NULL,
    created_at   timestamptz NOT NULL DEFAULT now(),
    expires_at   timestamptz NOT NULL,
    last_used_at timestamptz,
    PRIMARY KEY (community_id, id)
);
CREATE INDEX api_tokens_issuer ON ingest.api_tokens (community_id, issuer);
CREATE INDEX api_tokens_expiry ON ingest.api_tokens (expires_at);

GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.api_tokens TO apiary_ingest;

-- +goose Down
DROP TABLE ingest.api_tokens;

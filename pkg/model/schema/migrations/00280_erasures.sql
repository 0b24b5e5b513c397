-- The operator erases a person, and a person deletes their account (ADR 178).

-- +goose Up

-- The erased keys whose copies in relay-signed events are still being searched for. seq is the position up to
-- which the community's log has been searched.
CREATE TABLE ingest.erasures (
    community_id bigint NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    pubkey       bytea  NOT NULL CHECK (octet_length(pubkey) = 32),
    seq          bigint NOT NULL DEFAULT 0,
    PRIMARY KEY (community_id, pubkey)
);
GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.erasures TO apiary_ingest;

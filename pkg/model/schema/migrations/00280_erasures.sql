-- The operator erases a person, and a person deletes their account (ADR 178).

-- +goose Up

-- The erased keys whose copies in relay-signed events are still being searched for.
CREATE TABLE ingest.erasures (
    community_id bigint NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    pubkey       bytea  NOT NULL CHECK (octet_length(pubkey) = 32),
    PRIMARY KEY (community_id, pubkey)
);
GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.erasures TO apiary_ingest;

-- An assistant's OAuth grant is an API token whose secret changes at each refresh (ADR 131).

-- +goose Up

ALTER TABLE ingest.api_tokens
    -- When the current secret ends. It is set only for a grant.
    ADD COLUMN access_until timestamptz,
    -- The hash of what redeems the grant next: the authorization code, and then the latest refresh token.
    -- A restore omits it, because the grant may have been revoked since the backup.
    ADD COLUMN renewal_hash bytea,
    -- The hash of the part that all of the grant's refresh tokens share, which identifies a reused one.
    ADD COLUMN family_hash  bytea;

-- The operator declares communities, and who owns them (ADR 162).

-- +goose Up

ALTER TABLE ingest.communities
    -- What the operator's declaration fixes, and where that declaration is kept. See package declared.
    ADD COLUMN declared    text[] NOT NULL DEFAULT '{}',
    ADD COLUMN declared_in text   NOT NULL DEFAULT '';

-- The groups and the verified addresses whose people are owners. A provider that has either can be without
-- an emergency key, and its exempt_key is then 32 zero bytes.
ALTER TABLE ingest.identity_providers
    ADD COLUMN owner_groups text[] NOT NULL DEFAULT '{}',
    ADD COLUMN owner_emails text[] NOT NULL DEFAULT '{}';

-- Whether the person is an owner only because of their claims.
ALTER TABLE ingest.people ADD COLUMN appointed boolean NOT NULL DEFAULT false;

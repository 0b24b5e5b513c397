-- Replaced keys and imported authors (ADR 107).

-- +goose Up

-- A retired key has no access, and never regains it.
ALTER TABLE ingest.archived_identities
    -- An import created the key for an author from another system.
    ADD COLUMN imported    boolean NOT NULL DEFAULT false,
    -- The person's current key. It is never retired itself.
    ADD COLUMN replaced_by bytea   CHECK (octet_length(replaced_by) = 32 AND replaced_by <> pubkey),
    -- SHA-256 of the lowercase address that can claim an imported author. A claim clears it.
    ADD COLUMN email_hash  bytea   CHECK (octet_length(email_hash) = 32);
CREATE INDEX archived_identities_email ON ingest.archived_identities (email_hash) WHERE email_hash IS NOT NULL;

-- The key that most recently proved each address, so that a later import finds it.
CREATE TABLE ingest.verified_emails (
    community_id bigint NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    email_hash   bytea  NOT NULL CHECK (octet_length(email_hash) = 32),
    pubkey       bytea  NOT NULL CHECK (octet_length(pubkey) = 32),
    PRIMARY KEY (community_id, email_hash)
);

-- Replacements that a channel has not been told about yet. They are posted with its member list.
CREATE TABLE ingest.key_notices (
    community_id bigint  NOT NULL,
    channel_id   bigint  NOT NULL,
    pubkey       bytea   NOT NULL CHECK (octet_length(pubkey) = 32),
    replacement  bytea   NOT NULL CHECK (octet_length(replacement) = 32),
    actor        bytea   NOT NULL CHECK (octet_length(actor) = 32),
    imported     boolean NOT NULL,
    PRIMARY KEY (community_id, channel_id, pubkey),
    FOREIGN KEY (community_id, channel_id) REFERENCES ingest.channels (community_id, id) ON DELETE CASCADE
);

-- The owner's key was replaced, and the new key has not attested the agent yet.
ALTER TABLE ingest.agents ADD COLUMN suspended boolean NOT NULL DEFAULT false;

CREATE OR REPLACE VIEW ingest.effective_bans AS
SELECT b.community_id, b.pubkey, false AS lapsed FROM ingest.banned_pubkeys b
WHERE b.expires_at IS NULL OR b.expires_at > now()
UNION ALL
SELECT a.community_id, a.pubkey, false FROM ingest.agents a
WHERE a.suspended OR EXISTS (SELECT FROM ingest.banned_pubkeys b
    WHERE b.community_id = a.community_id AND b.pubkey = a.owner
        AND (b.expires_at IS NULL OR b.expires_at > now()) OFFSET 0)
UNION ALL
SELECT l.community_id, l.pubkey, true FROM ingest.leases l WHERE l.until <= now()
UNION ALL
SELECT a.community_id, a.pubkey, true FROM ingest.agents a
WHERE EXISTS (SELECT FROM ingest.leases l
    WHERE l.community_id = a.community_id AND l.pubkey = a.owner AND l.until <= now() OFFSET 0)
UNION ALL
SELECT i.community_id, i.pubkey, false FROM ingest.archived_identities i
WHERE i.imported OR i.replaced_by IS NOT NULL;

GRANT UPDATE ON ingest.archived_identities TO apiary_ingest;
GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.verified_emails, ingest.key_notices TO apiary_ingest;

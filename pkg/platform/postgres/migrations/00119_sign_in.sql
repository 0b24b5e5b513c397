-- Company sign-in with OpenID Connect (ADR 89). A sealed column is encrypted under ingest's escrow
-- secret, and starts with four bytes that identify that secret.

-- +goose Up

CREATE TABLE ingest.identity_providers (
    community_id      bigint  PRIMARY KEY REFERENCES ingest.communities (id) ON DELETE CASCADE,
    issuer            text    NOT NULL,
    client_id         text    NOT NULL,
    client_secret     bytea   NOT NULL, -- sealed
    scopes            text[]  NOT NULL DEFAULT '{}',
    prompt_consent    boolean NOT NULL DEFAULT false,
    groups_claim      text    NOT NULL DEFAULT 'groups',
    -- The claim that SCIM's externalId matches.
    external_id_claim text    NOT NULL DEFAULT 'sub',
    -- The groups that give each role. Without member_groups, every account is admitted.
    member_groups     text[]  NOT NULL DEFAULT '{}',
    admin_groups      text[]  NOT NULL DEFAULT '{}',
    guest_groups      text[]  NOT NULL DEFAULT '{}',
    -- Whether every member needs a lease.
    required          boolean NOT NULL DEFAULT false,
    escrow            boolean NOT NULL DEFAULT true,
    -- An owner's key that never has a lease.
    exempt_key        bytea   NOT NULL CHECK (octet_length(exempt_key) = 32)
);

-- A person is an account at a provider. A row that was provisioned has no issuer, subject or key
-- until the first sign-in.
CREATE TABLE ingest.people (
    community_id   bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    id             uuid        NOT NULL DEFAULT gen_random_uuid(),
    issuer         text,
    subject        text        CHECK ((subject IS NULL) = (issuer IS NULL)),
    pubkey         bytea       CHECK (octet_length(pubkey) = 32),
    escrowed_key   bytea       CHECK (escrowed_key IS NULL OR pubkey IS NOT NULL), -- sealed
    active         boolean     NOT NULL DEFAULT true,
    external_id    text,
    user_name      text,
    scim_email     text        NOT NULL DEFAULT '',
    name           text        NOT NULL DEFAULT '',
    -- What the claims said at the last sign-in or renewal.
    verified_email text        NOT NULL DEFAULT '',
    groups         text[]      NOT NULL DEFAULT '{}',
    role           text        NOT NULL DEFAULT '',
    -- Increases when a session starts or ends, which voids the renewals that are in progress.
    session        bigint      NOT NULL DEFAULT 0,
    -- The provider's ID for the session, for back-channel logout.
    sid            text,
    refresh_token  bytea, -- sealed
    renew_at       timestamptz,
    signed_in_at   timestamptz,
    created_at     timestamptz NOT NULL DEFAULT now(),
    updated_at     timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, id)
);
CREATE UNIQUE INDEX people_subject ON ingest.people (subject, issuer, community_id);
CREATE UNIQUE INDEX people_pubkey ON ingest.people (pubkey, community_id);
CREATE UNIQUE INDEX people_external_id ON ingest.people (external_id, community_id);
CREATE UNIQUE INDEX people_user_name ON ingest.people (lower(user_name), community_id);
CREATE INDEX people_sid ON ingest.people (sid) WHERE sid IS NOT NULL;
CREATE INDEX people_renewal ON ingest.people (renew_at) WHERE renew_at IS NOT NULL;

-- A key with a lease has access until it ends, and so have the key's agents. Keys without a row are
-- not affected. until is -infinity once ingest has processed the end.
CREATE TABLE ingest.leases (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    pubkey       bytea       NOT NULL CHECK (octet_length(pubkey) = 32),
    until        timestamptz NOT NULL DEFAULT '-infinity',
    PRIMARY KEY (community_id, pubkey)
);
CREATE INDEX leases_until ON ingest.leases (until) WHERE until > '-infinity';

-- +goose StatementBegin
-- Where sign-in is required, a new member has no access before signing in. Agents depend on their
-- owner's lease. Only an operator adds owners, so that remains a way in when the provider is lost.
CREATE FUNCTION ingest.require_sign_in() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$
BEGIN
    INSERT INTO ingest.leases (community_id, pubkey)
    SELECT NEW.community_id, NEW.pubkey FROM ingest.identity_providers p
    WHERE p.community_id = NEW.community_id AND p.required AND p.exempt_key <> NEW.pubkey
        AND NOT EXISTS (SELECT FROM ingest.agents a
            WHERE a.community_id = NEW.community_id AND a.pubkey = NEW.pubkey AND NOT a.provisional)
    ON CONFLICT DO NOTHING;
    RETURN NULL;
END
$$;
-- +goose StatementEnd
CREATE TRIGGER require_sign_in AFTER INSERT ON ingest.community_members FOR EACH ROW
WHEN (NEW.role <> 'owner' AND current_setting('apiary.restoring', true) IS DISTINCT FROM 'on')
EXECUTE FUNCTION ingest.require_sign_in();

-- A lease that has ended denies access as a ban does. lapsed tells the two apart.
CREATE OR REPLACE VIEW ingest.effective_bans AS
SELECT b.community_id, b.pubkey, false AS lapsed FROM ingest.banned_pubkeys b
WHERE b.expires_at IS NULL OR b.expires_at > now()
UNION ALL
SELECT a.community_id, a.pubkey, false FROM ingest.agents a
WHERE EXISTS (SELECT FROM ingest.banned_pubkeys b
    WHERE b.community_id = a.community_id AND b.pubkey = a.owner
        AND (b.expires_at IS NULL OR b.expires_at > now()) OFFSET 0)
UNION ALL
SELECT l.community_id, l.pubkey, true FROM ingest.leases l WHERE l.until <= now()
UNION ALL
SELECT a.community_id, a.pubkey, true FROM ingest.agents a
WHERE EXISTS (SELECT FROM ingest.leases l
    WHERE l.community_id = a.community_id AND l.pubkey = a.owner AND l.until <= now() OFFSET 0);

GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.identity_providers, ingest.people, ingest.leases TO apiary_ingest;
GRANT SELECT ON ingest.leases TO apiary_search;

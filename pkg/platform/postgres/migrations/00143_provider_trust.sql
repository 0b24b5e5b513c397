-- The provider's settings are a trust boundary, and unclear refusals end leases (ADR 89).

-- +goose Up

-- The client that an owner may switch to once, although accounts were made through another one.
ALTER TABLE ingest.communities ADD COLUMN approved_client_id text NOT NULL DEFAULT '';

ALTER TABLE ingest.identity_providers
    -- The domains of the verified addresses that members and admins need. Empty allows any.
    ADD COLUMN domains       text[] NOT NULL DEFAULT '{}',
    -- The owner who last chose where groups come from, if that is known.
    ADD COLUMN groups_set_by bytea,
    -- The provider's answer to the latest sign-in test, sealed under its confirmation code.
    ADD COLUMN test_answer   bytea;

ALTER TABLE ingest.people
    -- The client that the account belonged to when the community last stopped using its issuer or client.
    ADD COLUMN client_id  text,
    -- The number of consecutive renewals that have failed.
    ADD COLUMN failures   integer NOT NULL DEFAULT 0,
    -- The highest role that the provider can give, after a demotion by hand.
    ADD COLUMN role_limit text    NOT NULL DEFAULT '',
    -- The key's role when it stopped being a member, until role_limit has taken it into account.
    ADD COLUMN last_role  text    NOT NULL DEFAULT '';

-- The owner whose token added the member, if that is known.
ALTER TABLE ingest.scim_members ADD COLUMN added_by bytea;
GRANT UPDATE ON ingest.scim_members TO apiary_ingest;

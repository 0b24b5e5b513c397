-- A company's policy: no vanishing, a legal hold, and names and addresses from its provider (ADR 107).

-- +goose Up

ALTER TABLE ingest.communities
    ADD COLUMN forbid_vanishing boolean NOT NULL DEFAULT false,
    ADD COLUMN legal_hold       boolean NOT NULL DEFAULT false,
    ADD COLUMN provider_names   boolean NOT NULL DEFAULT false,
    ADD COLUMN provider_email   boolean NOT NULL DEFAULT false,
    ADD COLUMN allow_takeover   boolean NOT NULL DEFAULT false,
    -- When legal_hold was last turned on or off.
    ADD COLUMN hold_changed_at  timestamptz;

-- The events that were deleted or replaced during a legal hold. Only an operator's export reads them.
CREATE TABLE ingest.held_events (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    seq          bigint      NOT NULL,
    committed_at timestamptz NOT NULL,
    deleted_at   timestamptz NOT NULL DEFAULT now(),
    size         integer     NOT NULL,
    body         bytea       NOT NULL,
    PRIMARY KEY (community_id, seq)
);

-- The name in each key's profile and, in a second row, the one that its provider gives.
CREATE TABLE ingest.names (
    community_id  bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    pubkey        bytea       NOT NULL CHECK (octet_length(pubkey) = 32),
    from_provider boolean     NOT NULL,
    name          text        NOT NULL,
    -- A hash that is equal for names that look alike. It is NULL for an empty name.
    skeleton      bytea,
    -- When the key took a name with this skeleton.
    since         timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, pubkey, from_provider)
);
CREATE INDEX names_skeleton ON ingest.names (community_id, skeleton, from_provider DESC, since)
    WHERE skeleton IS NOT NULL;

-- The one row of ingest.names that applies to each key, and the person's current key. That is NULL for
-- an imported author whom nobody has claimed.
CREATE VIEW ingest.applicable_names AS
SELECT n.community_id, n.pubkey, n.from_provider, n.name, n.skeleton, n.since,
    CASE WHEN i.imported THEN i.replaced_by ELSE coalesce(i.replaced_by, n.pubkey) END AS person
FROM ingest.names n
LEFT JOIN LATERAL (
    SELECT i.imported, i.replaced_by FROM ingest.archived_identities i
    WHERE i.community_id = n.community_id AND i.pubkey = n.pubkey OFFSET 0
) AS i ON true
WHERE n.from_provider = (
    EXISTS (SELECT FROM ingest.communities c WHERE c.id = n.community_id AND c.provider_names OFFSET 0)
    AND EXISTS (SELECT FROM ingest.names p
        WHERE p.community_id = n.community_id AND p.pubkey = n.pubkey AND p.from_provider OFFSET 0));

-- A name is borrowed if another person had one like it first, or has it from the provider.
CREATE VIEW ingest.shown_names AS
SELECT n.community_id, n.pubkey, n.name, n.from_provider,
    coalesce(n.person <> (
        SELECT first.person FROM ingest.applicable_names first
        WHERE first.community_id = n.community_id AND first.skeleton = n.skeleton AND first.person IS NOT NULL
        ORDER BY first.from_provider DESC, first.since LIMIT 1), false) AS borrowed
FROM ingest.applicable_names n
WHERE n.name <> '';

CREATE VIEW workflow.author_names AS
SELECT e.community_id, e.seq, n.name, n.borrowed
FROM ingest.events e
CROSS JOIN LATERAL (
    SELECT n.name, n.borrowed FROM ingest.shown_names n
    WHERE n.community_id = e.community_id AND n.pubkey = e.pubkey OFFSET 0
) AS n;

CREATE OR REPLACE VIEW workflow.communities AS
SELECT id, outgoing_webhooks, hide_notification_text, provider_email FROM ingest.communities;

GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.held_events, ingest.names TO apiary_ingest;
GRANT SELECT ON ingest.shown_names TO apiary_ingest;
GRANT SELECT ON workflow.author_names TO apiary_workflow;

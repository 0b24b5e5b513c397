-- Moderation (NIP-56, NIP-86) and access control. Ingest writes these tables.

-- +goose Up

-- A ban ends at expires_at, even if its row has not been deleted yet.
CREATE TABLE ingest.banned_pubkeys (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    pubkey       bytea       NOT NULL CHECK (octet_length(pubkey) = 32),
    reason       text        NOT NULL DEFAULT '',
    decided_by   bytea       NOT NULL,
    decided_at   timestamptz NOT NULL DEFAULT now(),
    expires_at   timestamptz,
    PRIMARY KEY (community_id, pubkey)
);
CREATE INDEX banned_pubkeys_expiry ON ingest.banned_pubkeys (expires_at)
    WHERE expires_at IS NOT NULL;

-- Users who can read but temporarily cannot write.
CREATE TABLE ingest.timeouts (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    pubkey       bytea       NOT NULL CHECK (octet_length(pubkey) = 32),
    reason       text        NOT NULL DEFAULT '',
    decided_by   bytea       NOT NULL CHECK (octet_length(decided_by) = 32),
    decided_at   timestamptz NOT NULL DEFAULT now(),
    expires_at   timestamptz NOT NULL,
    PRIMARY KEY (community_id, pubkey)
);
CREATE INDEX timeouts_expiry ON ingest.timeouts (expires_at);

-- Retired keys (NIP-IA). Clients hide them from pickers. Their access does not change.
CREATE TABLE ingest.archived_identities (
    community_id bigint NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    pubkey       bytea  NOT NULL CHECK (octet_length(pubkey) = 32),
    PRIMARY KEY (community_id, pubkey)
);

-- Unlike a tombstone, a ban applies regardless of the event's author.
CREATE TABLE ingest.banned_events (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    id           bytea       NOT NULL CHECK (octet_length(id) = 32),
    reason       text        NOT NULL DEFAULT '',
    decided_by   bytea       NOT NULL,
    decided_at   timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, id)
);

-- Reported events that a moderator has reviewed. A row closes all reports about its target.
CREATE TABLE ingest.decided_reports (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    target_id    bytea       NOT NULL CHECK (octet_length(target_id) = 32),
    decided_by   bytea       NOT NULL,
    decided_at   timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, target_id)
);

-- Decisions on individual reports.
CREATE TABLE ingest.report_decisions (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    report_id    bytea       NOT NULL CHECK (octet_length(report_id) = 32),
    status       text        NOT NULL CHECK (status IN ('resolved', 'dismissed', 'escalated')),
    action       text        NOT NULL,
    decided_by   bytea       NOT NULL CHECK (octet_length(decided_by) = 32),
    decided_at   timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, report_id)
);

-- If a community has any rows here, it accepts only these kinds.
CREATE TABLE ingest.allowed_kinds (
    community_id bigint  NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    kind         integer NOT NULL CHECK (kind BETWEEN 0 AND 65535),
    PRIMARY KEY (community_id, kind)
);

CREATE TABLE ingest.blocked_networks (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    network      cidr        NOT NULL,
    reason       text        NOT NULL DEFAULT '',
    decided_by   bytea       NOT NULL,
    decided_at   timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, network)
);

-- The moderation log. command_id is the requesting event, or NULL for a NIP-86 call. The target is
-- in pubkey, event_id, report_id or subject (a kind or network).
CREATE TABLE ingest.moderation_actions (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    id           bigint      NOT NULL GENERATED ALWAYS AS IDENTITY,
    action       text        NOT NULL,
    actor        bytea       NOT NULL CHECK (octet_length(actor) = 32),
    command_id   bytea       CHECK (octet_length(command_id) = 32),
    pubkey       bytea       CHECK (octet_length(pubkey) = 32),
    event_id     bytea       CHECK (octet_length(event_id) = 32),
    report_id    bytea       CHECK (octet_length(report_id) = 32),
    subject      text        NOT NULL DEFAULT '',
    reason       text        NOT NULL DEFAULT '',
    expires_at   timestamptz,
    decided_at   timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, id)
);

-- These views include the memberships, bans and timeouts that agents inherit from their owners. A
-- key can appear twice. OFFSET 0 forces the planner to look up the agent first and then its owner,
-- regardless of statistics. The tests of package access cover them.

-- A guest's agents inherit no membership.
CREATE VIEW ingest.effective_members AS
SELECT m.community_id, m.pubkey FROM ingest.community_members m
UNION ALL
SELECT a.community_id, a.pubkey FROM ingest.agents a
WHERE (a.until IS NULL OR a.until > now())
    AND EXISTS (SELECT FROM ingest.communities c WHERE c.id = a.community_id AND c.agents = 'admit' OFFSET 0)
    AND EXISTS (SELECT FROM ingest.community_members m
        WHERE m.community_id = a.community_id AND m.pubkey = a.owner AND m.role <> 'guest' OFFSET 0);

CREATE VIEW ingest.effective_bans AS
SELECT b.community_id, b.pubkey FROM ingest.banned_pubkeys b
WHERE b.expires_at IS NULL OR b.expires_at > now()
UNION ALL
SELECT a.community_id, a.pubkey FROM ingest.agents a
WHERE EXISTS (SELECT FROM ingest.banned_pubkeys b
    WHERE b.community_id = a.community_id AND b.pubkey = a.owner
        AND (b.expires_at IS NULL OR b.expires_at > now()) OFFSET 0);

CREATE VIEW ingest.effective_timeouts AS
SELECT t.community_id, t.pubkey, t.expires_at FROM ingest.timeouts t
WHERE t.expires_at > now()
UNION ALL
SELECT a.community_id, a.pubkey, t.expires_at FROM ingest.agents a
CROSS JOIN LATERAL (
    SELECT t.expires_at FROM ingest.timeouts t
    WHERE t.community_id = a.community_id AND t.pubkey = a.owner AND t.expires_at > now() OFFSET 0
) AS t;

GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.banned_pubkeys, ingest.timeouts,
    ingest.banned_events, ingest.decided_reports, ingest.report_decisions, ingest.allowed_kinds,
    ingest.blocked_networks TO apiary_ingest;
GRANT SELECT, INSERT, DELETE ON ingest.moderation_actions, ingest.archived_identities
    TO apiary_ingest;
GRANT SELECT ON ingest.effective_members, ingest.effective_bans, ingest.effective_timeouts
    TO apiary_ingest;

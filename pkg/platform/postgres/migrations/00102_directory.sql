-- Communities, channels, their members, and the credentials that give access to them. Ingest writes
-- these tables. A transaction that changes read access also increments the affected acl_version.
--
-- Some secondary indexes deliberately do not start with community_id. Without statistics, the
-- planner would otherwise choose them for primary key lookups.

-- +goose Up

CREATE TABLE ingest.communities (
    id             bigint      GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    name           text        NOT NULL DEFAULT '',
    description    text        NOT NULL DEFAULT '',
    icon           text        NOT NULL DEFAULT '',
    access         text        NOT NULL DEFAULT 'closed' CHECK (access IN ('open', 'closed', 'public')),
    acl_version    bigint      NOT NULL DEFAULT 1,
    created_at     timestamptz NOT NULL DEFAULT now(),
    -- Minimum proof of work in bits (NIP-13).
    min_pow        smallint    NOT NULL DEFAULT 0 CHECK (min_pow BETWEEN 0 AND 64),
    -- Policy for kinds that are not in the kind registry.
    unknown_kinds  text        NOT NULL DEFAULT 'allow' CHECK (unknown_kinds IN ('allow', 'registry-only')),
    -- The ID that clients and operators see.
    uuid           uuid        NOT NULL DEFAULT gen_random_uuid() UNIQUE,
    archived_at    timestamptz,
    deleting_at    timestamptz,
    -- Whether a closed community admits its members' agents.
    agents         text        NOT NULL DEFAULT 'admit' CHECK (agents IN ('admit', 'refuse')),
    -- When to sign a new member list; NULL if the list is current.
    members_due_at timestamptz,
    -- The operator's overrides of the default quotas, as integers by name. See package quota.
    quotas         jsonb       NOT NULL DEFAULT '{}',
    -- 0 keeps history forever.
    retention_days integer     NOT NULL DEFAULT 0 CHECK (retention_days >= 0),
    -- The time of the next sweep, or the end of a running sweep's lease. Changing it stops that sweep.
    retention_due_at timestamptz,
    -- When the first attempt at an unfinished retention sweep started, or NULL.
    retention_started_at timestamptz,
    -- Whether workflows may call webhooks.
    outgoing_webhooks boolean  NOT NULL DEFAULT false,
    -- The secret from which ingest.index_key derives its keys.
    index_salt     bytea       NOT NULL DEFAULT uuid_send(gen_random_uuid()),
    CONSTRAINT communities_deleting_check CHECK (deleting_at IS NULL OR archived_at IS NOT NULL)
);
CREATE INDEX communities_members_due ON ingest.communities (members_due_at)
    WHERE members_due_at IS NOT NULL;
CREATE INDEX communities_retention_due ON ingest.communities (retention_due_at)
    WHERE retention_due_at IS NOT NULL;

-- A deleted community's hosts stay reserved, with a NULL community_id, until an operator releases
-- them.
CREATE TABLE ingest.community_hosts (
    host         text    PRIMARY KEY CHECK (host = lower(host) AND host <> ''),
    community_id bigint  REFERENCES ingest.communities (id) ON DELETE SET NULL,
    is_primary   boolean NOT NULL DEFAULT false
);
CREATE INDEX community_hosts_community ON ingest.community_hosts (community_id);

-- Package access describes what each role may do.
CREATE TABLE ingest.community_members (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    pubkey       bytea       NOT NULL CHECK (octet_length(pubkey) = 32),
    role         text        NOT NULL CHECK (role IN ('owner', 'admin', 'member', 'guest')),
    added_at     timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, pubkey)
);
-- Enforces the limit on communities per owner.
CREATE INDEX community_members_owner ON ingest.community_members (pubkey) WHERE role = 'owner';

-- Deletion requests. A row outlives its community so that a repeated request returns its status.
-- One replica at a time holds the lease and purges the community's rows.
CREATE TABLE ingest.community_deletions (
    request_id   text        PRIMARY KEY CHECK (octet_length(request_id) BETWEEN 1 AND 128),
    community_id bigint      NOT NULL UNIQUE,
    uuid         uuid        NOT NULL,
    owner        bytea       NOT NULL CHECK (octet_length(owner) = 32),
    hosts        text[]      NOT NULL,
    requested_at timestamptz NOT NULL DEFAULT now(),
    lease_holder text        NOT NULL DEFAULT '',
    lease_until  timestamptz NOT NULL DEFAULT '-infinity',
    removed      bigint      NOT NULL DEFAULT 0,
    finished_at  timestamptz
);
CREATE INDEX community_deletions_open ON ingest.community_deletions (requested_at)
    WHERE finished_at IS NULL;

-- Invite codes (NIP-43), stored as hashes. A NULL max_uses means unlimited. An operator's invite has
-- 32 zero bytes in created_by.
CREATE TABLE ingest.invites (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    code_hash    bytea       NOT NULL CHECK (octet_length(code_hash) = 32),
    role         text        NOT NULL CHECK (role IN ('owner', 'admin', 'member', 'guest')),
    created_by   bytea       NOT NULL CHECK (octet_length(created_by) = 32),
    expires_at   timestamptz NOT NULL,
    max_uses     integer     CHECK (max_uses > 0),
    uses         integer     NOT NULL DEFAULT 0 CHECK (max_uses IS NULL OR uses <= max_uses),
    PRIMARY KEY (community_id, code_hash)
);
CREATE INDEX invites_expiry ON ingest.invites (expires_at);

-- Attested agents and their owners (NIP-OA). An agent's owner never changes, and ingest ensures
-- that no key is both. until is the attestation's expiry: NULL for never, and -infinity once ingest
-- has processed the expiry. An expired agent loses its inherited membership but still inherits its
-- owner's bans and timeouts.
CREATE TABLE ingest.agents (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    pubkey       bytea       NOT NULL CHECK (octet_length(pubkey) = 32),
    owner        bytea       NOT NULL CHECK (octet_length(owner) = 32 AND owner <> pubkey),
    until        timestamptz,
    -- A provisional attestation came in a header that the agent did not sign. It admits the key to a
    -- closed community, but gives the owner no power over it.
    provisional  boolean     NOT NULL DEFAULT false,
    PRIMARY KEY (community_id, pubkey)
);
CREATE INDEX agents_owner ON ingest.agents (owner) INCLUDE (community_id);
CREATE INDEX agents_until ON ingest.agents (until) WHERE until > '-infinity';

-- Keys whose attestations by this owner are void. NIP-OA has no revocation of its own.
CREATE TABLE ingest.revoked_agents (
    community_id bigint NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    owner        bytea  NOT NULL CHECK (octet_length(owner) = 32),
    pubkey       bytea  NOT NULL CHECK (octet_length(pubkey) = 32),
    PRIMARY KEY (community_id, owner, pubkey)
);

-- Each channel starts in a new range of acl_version, so the versions for an h value keep rising when
-- a new channel reuses it.
CREATE SEQUENCE ingest.channel_versions AS bigint INCREMENT BY 268435456 START WITH 268435456;

-- NIP-29 groups. h is the group ID, and id is the compact key that events refer to.
CREATE TABLE ingest.channels (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    id           bigint      GENERATED ALWAYS AS IDENTITY,
    h            text        COLLATE "C" NOT NULL CHECK (h ~ '^[A-Za-z0-9_-]{1,64}$'),
    name         text        NOT NULL DEFAULT '',
    about        text        NOT NULL DEFAULT '',
    picture      text        NOT NULL DEFAULT '',
    visibility   text        NOT NULL DEFAULT 'open' CHECK (visibility IN ('open', 'private')),
    acl_version  bigint      NOT NULL DEFAULT nextval('ingest.channel_versions'),
    created_by   bytea       NOT NULL CHECK (octet_length(created_by) = 32),
    created_at   timestamptz NOT NULL DEFAULT now(),
    archived_at  timestamptz,
    banner       text        NOT NULL DEFAULT '',
    type         text        NOT NULL DEFAULT 'stream' CHECK (type IN ('stream', 'forum', 'dm', 'workflow')),
    topic        text        NOT NULL DEFAULT '',
    purpose      text        NOT NULL DEFAULT '',
    -- A channel with a TTL is archived after that long without messages.
    ttl_seconds  integer     CHECK (ttl_seconds > 0),
    ttl_deadline timestamptz CHECK ((ttl_deadline IS NULL) = (ttl_seconds IS NULL)),
    -- Whether events must carry a NIP-29 "previous" tag.
    previous_required boolean NOT NULL DEFAULT false,
    -- NIP-29 flags: only members write, and joining needs an invite. Private channels imply both.
    restricted   boolean     NOT NULL DEFAULT false,
    closed       boolean     NOT NULL DEFAULT false,
    -- Whether the relay-signed state (kinds 39000 to 39003) is out of date.
    snapshot_due boolean     NOT NULL DEFAULT true,
    -- Identifies a DM: the SHA-256 of its participants' sorted keys.
    participants bytea       CHECK (octet_length(participants) = 32),
    -- When to sign a new member list; NULL if the list is current.
    members_due_at timestamptz,
    -- NULL follows the community, and 0 keeps history forever.
    retention_days integer   CHECK (retention_days >= 0),
    PRIMARY KEY (community_id, id),
    CONSTRAINT channels_h_key UNIQUE (h, community_id),
    CONSTRAINT channels_dm_check CHECK ((participants IS NOT NULL) = (type = 'dm'))
);
CREATE INDEX channels_snapshot_due ON ingest.channels (community_id, id) WHERE snapshot_due;
CREATE INDEX channels_ttl_deadline ON ingest.channels (ttl_deadline)
    WHERE archived_at IS NULL AND ttl_deadline IS NOT NULL;
CREATE UNIQUE INDEX channels_participants ON ingest.channels (community_id, participants)
    WHERE participants IS NOT NULL;
CREATE INDEX channels_members_due ON ingest.channels (members_due_at)
    WHERE members_due_at IS NOT NULL;
-- Enforces the channel and DM quotas. The predicate keeps other lookups from choosing it.
CREATE INDEX channels_creator ON ingest.channels (type, community_id, created_by) WHERE type IS NOT NULL;

CREATE TABLE ingest.channel_members (
    community_id bigint      NOT NULL,
    channel_id   bigint      NOT NULL,
    pubkey       bytea       NOT NULL CHECK (octet_length(pubkey) = 32),
    role         text        NOT NULL CHECK (role IN ('owner', 'admin', 'member', 'guest', 'bot')),
    added_at     timestamptz NOT NULL DEFAULT now(),
    hidden_at    timestamptz, -- when the member hid this DM
    -- The user who added the member, or that user's owner if it is an agent. An agent whose added_by is
    -- its own owner leaves the channel with that owner and never has a higher role (ADR 72).
    added_by     bytea       CHECK (octet_length(added_by) = 32),
    PRIMARY KEY (community_id, channel_id, pubkey),
    FOREIGN KEY (community_id, channel_id) REFERENCES ingest.channels (community_id, id) ON DELETE CASCADE
);
CREATE INDEX channel_members_pubkey ON ingest.channel_members (community_id, pubkey);
CREATE INDEX channel_members_hidden ON ingest.channel_members (community_id, pubkey)
    WHERE hidden_at IS NOT NULL;

-- Channel invite codes, stored as hashes.
CREATE TABLE ingest.channel_invites (
    community_id bigint      NOT NULL,
    channel_id   bigint      NOT NULL,
    code_hash    bytea       NOT NULL CHECK (octet_length(code_hash) = 32),
    created_by   bytea       NOT NULL CHECK (octet_length(created_by) = 32),
    expires_at   timestamptz NOT NULL,
    PRIMARY KEY (community_id, channel_id, code_hash),
    FOREIGN KEY (community_id, channel_id) REFERENCES ingest.channels (community_id, id) ON DELETE CASCADE
);
CREATE INDEX channel_invites_expiry ON ingest.channel_invites (expires_at);

-- Deleted channels whose events are already unreadable but have not been purged yet.
CREATE TABLE ingest.deleted_channels (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    channel_id   bigint      NOT NULL,
    deleted_at   timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, channel_id)
);
CREATE INDEX deleted_channels_time ON ingest.deleted_channels (deleted_at);

-- Scoped API tokens. Revoking a token deletes its row.
CREATE TABLE ingest.api_tokens (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    id           text        NOT NULL,
    secret_hash  bytea       NOT NULL CHECK (octet_length(secret_hash) = 32),
    issuer       bytea       NOT NULL CHECK (octet_length(issuer) = 32),
    name         text        NOT NULL,
    scopes       text[]      NOT NULL,
    created_at   timestamptz NOT NULL DEFAULT now(),
    expires_at   timestamptz NOT NULL,
    last_used_at timestamptz,
    -- Surrogate keys, because anyone can reuse a deleted channel's h value. An empty array means all
    -- channels, so the keys of deleted channels stay in it.
    channel_ids  bigint[]    NOT NULL,
    PRIMARY KEY (community_id, id)
);
CREATE INDEX api_tokens_issuer ON ingest.api_tokens (community_id, issuer);
CREATE INDEX api_tokens_expiry ON ingest.api_tokens (expires_at);

-- Used NIP-98 tokens, kept to prevent replay. Operator tokens belong to no community. request_id
-- is the HTTP request that used the token. It tells a retried call from a replay.
CREATE TABLE ingest.http_tokens (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    event_id     bytea       NOT NULL CHECK (octet_length(event_id) = 32),
    expires_at   timestamptz NOT NULL,
    request_id   text,
    PRIMARY KEY (community_id, event_id)
);
CREATE INDEX http_tokens_expiry ON ingest.http_tokens (expires_at);
CREATE TABLE ingest.operator_tokens (
    event_id   bytea       PRIMARY KEY CHECK (octet_length(event_id) = 32),
    expires_at timestamptz NOT NULL,
    request_id text
);
CREATE INDEX operator_tokens_expiry ON ingest.operator_tokens (expires_at);

-- The public half of every relay key that an ingest replica has run with.
CREATE TABLE ingest.relay_keys (
    pubkey       bytea       PRIMARY KEY CHECK (octet_length(pubkey) = 32),
    -- A stray key was configured without a rotation. A retired key never becomes current again.
    state        text        NOT NULL CHECK (state IN ('current', 'retired', 'stray')),
    -- Until when a replica may still sign with this non-current key. NULL once all of its state
    -- events have been re-signed.
    active_until timestamptz
);
CREATE UNIQUE INDEX relay_keys_current ON ingest.relay_keys (state) WHERE state = 'current';

GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.communities, ingest.community_hosts, ingest.community_members,
    ingest.community_deletions, ingest.invites, ingest.agents, ingest.channels, ingest.channel_members,
    ingest.channel_invites, ingest.deleted_channels, ingest.api_tokens, ingest.http_tokens, ingest.operator_tokens
    TO apiary_ingest;
GRANT SELECT, INSERT, DELETE ON ingest.revoked_agents TO apiary_ingest;
GRANT SELECT, INSERT, UPDATE ON ingest.relay_keys TO apiary_ingest;
GRANT USAGE ON ingest.channel_versions TO apiary_ingest;

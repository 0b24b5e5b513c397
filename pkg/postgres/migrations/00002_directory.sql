-- Communities, channels, their members and invites. Ingest writes these tables and search reads
-- them. A transaction that changes read access also increments the affected acl_version.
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
    CONSTRAINT communities_deleting_check CHECK (deleting_at IS NULL OR archived_at IS NOT NULL)
);
CREATE INDEX communities_members_due ON ingest.communities (members_due_at)
    WHERE members_due_at IS NOT NULL;

-- A deleted community's hosts stay reserved, with a NULL community_id, until an operator releases
-- them.
CREATE TABLE ingest.community_hosts (
    host         text    PRIMARY KEY CHECK (host = lower(host) AND host <> ''),
    community_id bigint  REFERENCES ingest.communities (id) ON DELETE SET NULL,
    is_primary   boolean NOT NULL DEFAULT false
);
CREATE INDEX community_hosts_community ON ingest.community_hosts (community_id);

CREATE TABLE ingest.community_members (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    pubkey       bytea       NOT NULL CHECK (octet_length(pubkey) = 32),
    role         text        NOT NULL CHECK (role IN ('owner', 'admin', 'member')),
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

-- Invite codes (NIP-43), stored as hashes. A NULL max_uses means unlimited.
CREATE TABLE ingest.invites (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    code_hash    bytea       NOT NULL CHECK (octet_length(code_hash) = 32),
    role         text        NOT NULL CHECK (role IN ('admin', 'member')),
    created_by   bytea       NOT NULL CHECK (octet_length(created_by) = 32),
    created_at   timestamptz NOT NULL DEFAULT now(),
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
    attested_at  timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, pubkey)
);
CREATE INDEX agents_owner ON ingest.agents (owner) INCLUDE (community_id);
CREATE INDEX agents_until ON ingest.agents (until) WHERE until > '-infinity';

-- Fan-out caches access by channel ID and acl_version. Each channel starts in a new version range,
-- so a channel that reuses a deleted channel's ID cannot match stale cache entries.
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

GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.communities, ingest.community_hosts,
    ingest.community_members, ingest.community_deletions, ingest.invites, ingest.agents,
    ingest.channels, ingest.channel_members, ingest.channel_invites, ingest.deleted_channels TO
    apiary_ingest;
GRANT USAGE ON ingest.channel_versions TO apiary_ingest;

-- +goose Down
DROP SEQUENCE ingest.channel_versions CASCADE;
DROP TABLE ingest.communities, ingest.community_hosts, ingest.community_members,
    ingest.community_deletions, ingest.invites, ingest.agents, ingest.channels,
    ingest.channel_members, ingest.channel_invites, ingest.deleted_channels;

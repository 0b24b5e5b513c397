-- Groups of users, for mentions, channel membership and approvals (ADR 109).

-- +goose Up

-- source says who decides the members: moderators, a value of the provider's groups claim, or SCIM.
-- Only name ever changes.
CREATE TABLE ingest.groups (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    handle       text        COLLATE "C" NOT NULL CHECK (handle ~ '^[a-z0-9][a-z0-9_-]{0,47}$'),
    name         text        NOT NULL,
    source       text        NOT NULL CHECK (source IN ('manual', 'claim', 'scim')),
    claim        text        NOT NULL DEFAULT '' CHECK ((claim <> '') = (source = 'claim')),
    created_at   timestamptz NOT NULL DEFAULT clock_timestamp(),
    PRIMARY KEY (community_id, handle)
);

CREATE TABLE ingest.group_members (
    community_id bigint      NOT NULL,
    handle       text        COLLATE "C" NOT NULL,
    pubkey       bytea       NOT NULL,
    -- The moderator who added the member, or that moderator's owner. NULL for the provider.
    added_by     bytea       CHECK (octet_length(added_by) = 32),
    added_at     timestamptz NOT NULL DEFAULT clock_timestamp(),
    PRIMARY KEY (community_id, handle, pubkey),
    FOREIGN KEY (community_id, handle) REFERENCES ingest.groups ON DELETE CASCADE,
    FOREIGN KEY (community_id, pubkey) REFERENCES ingest.community_members ON DELETE CASCADE
);
CREATE INDEX group_members_pubkey ON ingest.group_members (pubkey, community_id);

-- Links. A linked group's members are added to the channel.
CREATE TABLE ingest.group_channels (
    community_id bigint      NOT NULL,
    channel_id   bigint      NOT NULL,
    handle       text        COLLATE "C" NOT NULL,
    created_by   bytea       NOT NULL CHECK (octet_length(created_by) = 32),
    created_at   timestamptz NOT NULL DEFAULT clock_timestamp(),
    PRIMARY KEY (community_id, channel_id, handle),
    FOREIGN KEY (community_id, channel_id) REFERENCES ingest.channels (community_id, id) ON DELETE CASCADE,
    FOREIGN KEY (community_id, handle) REFERENCES ingest.groups ON DELETE CASCADE
);
CREATE INDEX group_channels_handle ON ingest.group_channels (handle, community_id);

-- The users to whom a channel's links have been applied. A user who then leaves the channel, or is
-- removed, keeps the row and so is not added again.
CREATE TABLE ingest.group_grants (
    community_id bigint NOT NULL,
    channel_id   bigint NOT NULL,
    pubkey       bytea  NOT NULL,
    PRIMARY KEY (community_id, channel_id, pubkey),
    FOREIGN KEY (community_id, channel_id) REFERENCES ingest.channels (community_id, id) ON DELETE CASCADE,
    FOREIGN KEY (community_id, pubkey) REFERENCES ingest.community_members ON DELETE CASCADE
);
CREATE INDEX group_grants_pubkey ON ingest.group_grants (pubkey, community_id);

-- The channels whose members may differ from what their links call for.
CREATE TABLE ingest.group_syncs (
    community_id bigint      NOT NULL,
    channel_id   bigint      NOT NULL,
    queued_at    timestamptz NOT NULL DEFAULT clock_timestamp(),
    PRIMARY KEY (community_id, channel_id),
    FOREIGN KEY (community_id, channel_id) REFERENCES ingest.channels (community_id, id) ON DELETE CASCADE
);

-- Whether a link added the member. Only such a membership ends with the group's.
ALTER TABLE ingest.channel_members ADD COLUMN from_group boolean NOT NULL DEFAULT false;

-- The manual groups that the end of a ban restores. See groups.Former.
ALTER TABLE ingest.banned_pubkeys ADD COLUMN former_groups jsonb NOT NULL DEFAULT '[]';

-- It does not check access, so use it together with workflow.channel_role.
CREATE VIEW workflow.group_members AS SELECT community_id, handle, pubkey, added_at FROM ingest.group_members;

GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.groups, ingest.group_members, ingest.group_channels,
    ingest.group_grants, ingest.group_syncs TO apiary_ingest;
GRANT SELECT ON ingest.group_members TO apiary_search;
GRANT SELECT ON workflow.group_members TO apiary_workflow;

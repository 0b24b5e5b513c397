-- Huddles that have started and not yet finished, and their rosters (ADR 88).

-- +goose Up

-- The channels are not foreign keys: a huddle must outlive them to eject its peers.
CREATE TABLE ingest.huddles (
    community_id bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    id           uuid        NOT NULL DEFAULT gen_random_uuid(),
    -- The backing channel, and the channel in which the huddle was started.
    channel_id   bigint      NOT NULL,
    h            text        COLLATE "C" NOT NULL,
    parent_id    bigint      NOT NULL,
    started_by   bytea       NOT NULL CHECK (octet_length(started_by) = 32),
    -- The number of joins and departures so far.
    revision     bigint      NOT NULL DEFAULT 0,
    -- The number of peer indexes used so far, which determines the next index and its epoch.
    indexes_used bigint      NOT NULL DEFAULT 0,
    -- The version of the audio protocol that the current peers use.
    protocol     smallint    NOT NULL DEFAULT 0,
    last_left    bytea       CHECK (octet_length(last_left) = 32),
    -- Whether a user has published the end (kind 48103).
    ended        boolean     NOT NULL DEFAULT false,
    -- When the huddle finishes if it is empty.
    ends_at      timestamptz NOT NULL,
    PRIMARY KEY (community_id, id),
    CONSTRAINT huddles_channel_key UNIQUE (community_id, channel_id)
);
CREATE INDEX huddles_ends_at ON ingest.huddles (ends_at);

-- One row per audio socket.
CREATE TABLE ingest.huddle_peers (
    community_id    bigint      NOT NULL,
    huddle_id       uuid        NOT NULL,
    admission       uuid        NOT NULL,
    pubkey          bytea       NOT NULL CHECK (octet_length(pubkey) = 32),
    peer_index      smallint    NOT NULL,
    epoch           smallint    NOT NULL,
    joined_revision bigint      NOT NULL,
    -- Set if the peer was ejected and its departure (kind 48102) is yet to be published.
    left_revision   bigint,
    -- The end of the lease, which the socket's gateway renews.
    expires_at      timestamptz NOT NULL,
    PRIMARY KEY (community_id, huddle_id, admission),
    FOREIGN KEY (community_id, huddle_id) REFERENCES ingest.huddles (community_id, id) ON DELETE CASCADE
);

GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.huddles, ingest.huddle_peers TO apiary_ingest;

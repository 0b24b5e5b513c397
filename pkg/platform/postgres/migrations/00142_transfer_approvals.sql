-- Transfers that wait for a second moderator (ADR 107), and access that must end with its source.

-- +goose Up

-- NULL if the role has not changed since added_at.
ALTER TABLE ingest.community_members ADD COLUMN role_changed_at timestamptz;

ALTER TABLE ingest.key_notices ADD COLUMN takeover boolean NOT NULL DEFAULT false;

-- A moderator's request to transfer a key's access. It counts toward requests with the same successor
-- and mode.
CREATE TABLE ingest.transfer_approvals (
    community_id  bigint      NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    pubkey        bytea       NOT NULL CHECK (octet_length(pubkey) = 32),
    approver      bytea       NOT NULL CHECK (octet_length(approver) = 32),
    successor     bytea       NOT NULL CHECK (octet_length(successor) = 32),
    mode          text        NOT NULL,
    recovery_code text        NOT NULL,
    approved_at   timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, pubkey, approver)
);

-- The chat of a finished huddle, whose members must still be able to read its parent.
CREATE TABLE ingest.huddle_chats (
    community_id bigint NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    channel_id   bigint NOT NULL,
    -- It is not a foreign key, so that deleting a channel does not visit all of its huddles.
    parent_id    bigint NOT NULL,
    PRIMARY KEY (community_id, channel_id),
    FOREIGN KEY (community_id, channel_id) REFERENCES ingest.channels (community_id, id) ON DELETE CASCADE
);
CREATE INDEX huddle_chats_parent ON ingest.huddle_chats (parent_id) WHERE parent_id IS NOT NULL;

-- Owning a repository adds nothing for a guest of its channel. A guest of the community is at most a member.
CREATE OR REPLACE VIEW media.repository_members AS
SELECT r.community_id, r.name, m.pubkey, ch.h, ch.archived_at IS NOT NULL AS archived,
    CASE WHEN m.role = 'guest' THEN m.role
    WHEN EXISTS (SELECT FROM ingest.community_members g
        WHERE g.community_id = r.community_id AND g.pubkey = m.pubkey AND g.role = 'guest' OFFSET 0) THEN 'member'
    WHEN m.pubkey IN (r.owner, (SELECT a.owner FROM ingest.agents a
        WHERE a.community_id = r.community_id AND a.pubkey = r.owner AND NOT a.provisional)) THEN 'owner'
    ELSE m.role END AS role
FROM media.repositories r
JOIN ingest.channels ch ON ch.community_id = r.community_id AND ch.id = r.channel_id
JOIN ingest.channel_members m ON m.community_id = r.community_id AND m.channel_id = r.channel_id
WHERE r.orphaned_at IS NULL;

GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.transfer_approvals, ingest.huddle_chats TO apiary_ingest;

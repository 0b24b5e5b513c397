-- The tables and columns that "apiary import buzz" reads, with defaults that keep the tests short. The
-- community "other" has rows that must never be imported.

CREATE FUNCTION uid(name text) RETURNS uuid LANGUAGE sql IMMUTABLE RETURN md5(name)::uuid;
CREATE DOMAIN community AS uuid DEFAULT uid('team');

CREATE TABLE _sqlx_migrations (version bigint, success boolean);
CREATE TABLE communities (id uuid, host text, icon text, archived_at timestamptz, deletion_state text DEFAULT 'active');
CREATE TABLE relay_members (community_id community, pubkey text, role text);
CREATE TABLE users (community_id community, pubkey bytea, agent_owner_pubkey bytea);
CREATE TABLE archived_identities (community_id community, pubkey text);
CREATE TABLE git_repo_names (community_id community, repo_id text, owner_pubkey text);
CREATE TABLE community_bans (
    community_id community, pubkey bytea, banned boolean DEFAULT false, ban_expires_at timestamptz, ban_reason text,
    muted_until timestamptz, mute_reason text
);
CREATE TABLE channels (
    community_id community, id uuid, name text, channel_type text, visibility text, description text, topic text,
    purpose text, archived_at timestamptz, deleted_at timestamptz, ttl_seconds integer, ttl_deadline timestamptz,
    created_by bytea DEFAULT sha256('creator'), created_at timestamptz DEFAULT '2026-01-01'
);
CREATE TABLE channel_members (
    community_id community, channel_id uuid, pubkey bytea, role text, invited_by bytea,
    joined_at timestamptz DEFAULT now(), removed_at timestamptz, hidden_at timestamptz
);
CREATE TABLE events (
    community_id community, id bytea, pubkey bytea, sig bytea, created_at timestamptz, kind integer, tags jsonb,
    content text, channel_id uuid, deleted_at timestamptz
);
CREATE TABLE relay_invites (
    community_id community, token_hash bytea, created_by text, expires_at timestamptz, use_count integer DEFAULT 0,
    max_uses integer
);
CREATE TABLE workflows (
    community_id community, id uuid, owner_pubkey bytea, channel_id uuid, definition jsonb,
    enabled boolean DEFAULT true, status text DEFAULT 'active'
);
CREATE TABLE moderation_reports (
    community_id community, id uuid DEFAULT gen_random_uuid(), reporter_pubkey bytea, target_event_id bytea,
    target_pubkey bytea, target_blob_sha256 bytea, report_type text, note text, status text DEFAULT 'open',
    created_at timestamptz DEFAULT now()
);

INSERT INTO _sqlx_migrations VALUES (32, true);
INSERT INTO communities (id, host) VALUES (uid('team'), 'team.test'), (uid('other'), 'other.test');

-- Buzz takes this setting from BUZZ_REQUIRE_RELAY_MEMBERSHIP.
CREATE SCHEMA test;
CREATE TABLE test.relay AS SELECT true AS requires_membership;

-- The messages that Buzz shows to a key.
CREATE FUNCTION readable(reader bytea) RETURNS SETOF text LANGUAGE sql AS $$
    WITH self AS (SELECT reader AS key UNION SELECT agent_owner_pubkey FROM users WHERE pubkey = reader)
    SELECT e.content FROM events e LEFT JOIN channels c ON c.id = e.channel_id
    WHERE e.community_id = uid('team') AND e.kind IN (1, 7, 9, 40003) AND e.deleted_at IS NULL AND c.deleted_at IS NULL
        AND (NOT (SELECT requires_membership FROM test.relay) OR EXISTS (SELECT FROM relay_members m, self
            WHERE m.community_id = e.community_id AND m.pubkey = encode(self.key, 'hex')))
        AND NOT EXISTS (SELECT FROM community_bans b, self
            WHERE b.pubkey = self.key AND b.banned AND coalesce(b.ban_expires_at > now(), true))
        AND (c.id IS NULL OR c.visibility = 'open' OR EXISTS (SELECT FROM channel_members m
            WHERE m.channel_id = c.id AND m.pubkey = reader AND m.removed_at IS NULL))
$$;

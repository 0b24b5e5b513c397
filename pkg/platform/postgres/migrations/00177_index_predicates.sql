-- When Postgres expects about one row, all indexes that contain community_id look equally good, and it may
-- look up a key by reading the community's whole range of another index. These rules prevent that (ADR 124):
--
--  1. An index with rivals has the predicate "<its first own column> IS NOT NULL", which any comparison
--     with that column implies. A primary key becomes such a unique index.
--  2. A key that a foreign key needs cannot have a predicate, so it starts with its own column. It is
--     created before its rivals, because the planner prefers the newest index in a tie.
--  3. An index whose columns are a subset of another's gains the missing columns, or a predicate that only
--     its own statements state.
--
-- This is one transaction, so an interruption leaves the old indexes in place.

-- +goose Up
SET LOCAL maintenance_work_mem = '256MB';

-- Always true. A statement that reads all rows of a community states it, to unlock the index for that. The
-- planner cannot derive it from a comparison with community_id.
CREATE FUNCTION public.whole_community(community_id bigint) RETURNS boolean LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN abs(community_id) IS NOT NULL;

-- True unless the deadline is NULL. A job that finds due rows in all communities states it, to unlock the
-- index on the deadline. A lookup that merely checks its row's deadline then cannot choose that index.
CREATE FUNCTION public.by_deadline(deadline timestamptz) RETURNS boolean LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN isfinite(deadline) IS NOT NULL;
CREATE FUNCTION public.by_deadline(deadline bigint) RETURNS boolean LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN ~deadline IS NOT NULL;

-- +goose StatementBegin
-- Replaces an index, or the key constraint that it implements, with an index of the same name and uniqueness.
CREATE PROCEDURE pg_temp.redefine(old regclass, definition text) LANGUAGE plpgsql AS $$
DECLARE
    name CONSTANT name := relname FROM pg_class WHERE oid = old;
    i pg_index;
BEGIN
    SELECT * INTO i FROM pg_index WHERE indexrelid = old;
    IF EXISTS (SELECT FROM pg_constraint WHERE conindid = old) THEN
        EXECUTE format('ALTER TABLE %s DROP CONSTRAINT %I', i.indrelid::regclass, name);
    ELSE
        EXECUTE format('DROP INDEX %s', old);
    END IF;
    EXECUTE format('CREATE %s INDEX %I ON %s %s',
        CASE WHEN i.indisunique THEN 'UNIQUE' END, name, i.indrelid::regclass, definition);
    IF i.indisprimary THEN
        EXECUTE format('ALTER TABLE %s REPLICA IDENTITY FULL', i.indrelid::regclass);
    END IF;
END
$$;

-- Rule 1 for a primary key of community_id and the given columns.
CREATE PROCEDURE pg_temp.restrict_key(t regclass, columns text) LANGUAGE plpgsql AS $$
BEGIN
    CALL pg_temp.redefine((t || '_pkey')::regclass, format(
        '(community_id, %s) WHERE %s IS NOT NULL OR public.whole_community(community_id)',
        columns, split_part(columns, ',', 1)));
END
$$;

-- Rule 2. A second index takes over the scans of a whole community.
CREATE PROCEDURE pg_temp.reorder_key(t regclass, columns text) LANGUAGE plpgsql AS $$
DECLARE
    name CONSTANT name := relname FROM pg_class WHERE oid = t;
    foreign_keys CONSTANT text := string_agg(
        format('ALTER TABLE %s ADD CONSTRAINT %I %s', conrelid::regclass, conname, pg_get_constraintdef(oid)), ';'
        ORDER BY oid) FROM pg_constraint WHERE confrelid = t;
BEGIN
    EXECUTE format('ALTER TABLE %s DROP CONSTRAINT %I CASCADE, ADD PRIMARY KEY (%s)', t, name || '_pkey', columns);
    EXECUTE foreign_keys;
    EXECUTE format('CREATE INDEX %I ON %s (community_id, %s) WHERE public.whole_community(community_id)',
        name || '_community', t, split_part(columns, ',', 1));
END
$$;
-- +goose StatementEnd

CALL pg_temp.redefine('ingest.events_pkey', '(community_id, seq) WHERE seq IS NOT NULL');
CALL pg_temp.redefine('ingest.events_time', '(community_id, ord) WHERE public.whole_community(community_id)');

-- Finds a kind in a channel without reading the channel's history. Chat messages, which are most events,
-- do not pay for it. A comparison with the expression cannot use events_kind.
CREATE INDEX events_channel_kind ON ingest.events (community_id, channel_id, nullif(kind, 9), ord)
WHERE channel_id IS NOT NULL AND nullif(kind, 9) IS NOT NULL;

CALL pg_temp.restrict_key('ingest.replies', 'id');
CALL pg_temp.redefine('ingest.replies_depth', '(community_id, root_id, depth, created_at) WHERE depth IS NOT NULL');
CALL pg_temp.restrict_key('ingest.attachments', 'sha256, event_id');
CALL pg_temp.redefine('ingest.attachments_event', '(event_id, community_id, sha256) WHERE event_id IS NOT NULL');

CALL pg_temp.redefine('ingest.reminders_due', '(due_at) WHERE public.by_deadline(due_at)');
CALL pg_temp.redefine('ingest.communities_retention_due', '(retention_due_at) WHERE public.by_deadline(retention_due_at)');
CALL pg_temp.redefine('workflow.definitions_due', '(next_fire_at) WHERE public.by_deadline(next_fire_at)');
CALL pg_temp.redefine('ingest.turns_age', '(created_at) WHERE public.by_deadline(created_at)');
CALL pg_temp.redefine('ingest.timeouts_expiry', '(expires_at) WHERE public.by_deadline(expires_at)');
CALL pg_temp.redefine('ingest.banned_pubkeys_expiry', '(expires_at) WHERE public.by_deadline(expires_at)');
CALL pg_temp.redefine('ingest.invites_expiry', '(expires_at) WHERE public.by_deadline(expires_at)');
CALL pg_temp.redefine('ingest.channel_invites_expiry', '(expires_at) WHERE public.by_deadline(expires_at)');
CALL pg_temp.redefine('ingest.device_logins_expiry', '(expires_at) WHERE public.by_deadline(expires_at)');
CALL pg_temp.redefine('ingest.credentials_expiry', '(expires_at) WHERE public.by_deadline(expires_at)');
CALL pg_temp.redefine('workflow.webhook_threads_expiry', '(expires_at) WHERE public.by_deadline(expires_at)');

CALL pg_temp.redefine('ingest.community_hosts_community', '(community_id, host) WHERE community_id IS NOT NULL');
CALL pg_temp.redefine('ingest.community_members_owner', $$(pubkey, community_id) WHERE role = 'owner' AND pubkey IS NOT NULL$$);
CREATE INDEX community_members_owners ON ingest.community_members (community_id, pubkey)
WHERE role = 'owner' AND community_id IS NOT NULL;
CALL pg_temp.restrict_key('ingest.archived_identities', 'pubkey');
CALL pg_temp.restrict_key('ingest.invites', 'code_hash');
CALL pg_temp.restrict_key('ingest.channel_invites', 'channel_id, code_hash');
CALL pg_temp.restrict_key('ingest.huddle_chats', 'channel_id');

CALL pg_temp.reorder_key('ingest.channels', 'id, community_id');
CALL pg_temp.redefine('ingest.channels_h_key', '(h, community_id) WHERE h IS NOT NULL');
CALL pg_temp.redefine('ingest.channels_creator',
    '(community_id, type, created_by) WHERE type IS NOT NULL AND (created_by IS NOT NULL OR public.whole_community(community_id))');
CALL pg_temp.redefine('ingest.channels_open', $$(community_id, id) WHERE visibility = 'open'$$);
CALL pg_temp.redefine('ingest.channels_participants', '(community_id, participants) WHERE participants IS NOT NULL');
CALL pg_temp.redefine('ingest.channels_snapshot_due', '(community_id, id) WHERE snapshot_due');
CALL pg_temp.restrict_key('ingest.channel_members', 'channel_id, pubkey');
CALL pg_temp.redefine('ingest.channel_members_pubkey', '(community_id, pubkey, channel_id) WHERE pubkey IS NOT NULL');
CALL pg_temp.redefine('ingest.channel_members_hidden', '(community_id, pubkey, channel_id) WHERE hidden_at IS NOT NULL');

CALL pg_temp.reorder_key('ingest.huddles', 'id, community_id');
CALL pg_temp.redefine('ingest.huddles_channel_key', '(community_id, channel_id) WHERE channel_id IS NOT NULL');

CALL pg_temp.restrict_key('ingest.agents', 'pubkey');
CALL pg_temp.redefine('ingest.agents_owner', '(owner, community_id, pubkey) WHERE owner IS NOT NULL');
CALL pg_temp.restrict_key('ingest.credentials', 'id');
CALL pg_temp.redefine('ingest.credentials_issuer', '(issuer, community_id, id) WHERE issuer IS NOT NULL');

CALL pg_temp.restrict_key('ingest.group_channels', 'channel_id, handle');
CALL pg_temp.redefine('ingest.group_channels_handle', '(handle, community_id, channel_id) WHERE handle IS NOT NULL');
CALL pg_temp.restrict_key('ingest.group_grants', 'channel_id, pubkey');
CALL pg_temp.redefine('ingest.group_grants_pubkey', '(pubkey, community_id, channel_id) WHERE pubkey IS NOT NULL');
CALL pg_temp.restrict_key('ingest.group_members', 'handle, pubkey');
CALL pg_temp.redefine('ingest.group_members_pubkey', '(pubkey, community_id, handle) WHERE pubkey IS NOT NULL');
CALL pg_temp.restrict_key('ingest.scim_members', 'handle, person');
CALL pg_temp.redefine('ingest.scim_members_person', '(person, community_id, handle) WHERE person IS NOT NULL');

CALL pg_temp.reorder_key('ingest.people', 'id, community_id');
CALL pg_temp.redefine('ingest.people_external_id', '(external_id, community_id) WHERE external_id IS NOT NULL');
CALL pg_temp.redefine('ingest.people_pubkey', '(pubkey, community_id) WHERE pubkey IS NOT NULL');
CALL pg_temp.redefine('ingest.people_subject', '(subject, issuer, community_id) WHERE subject IS NOT NULL');
CALL pg_temp.redefine('ingest.people_sid', '(sid, community_id) WHERE sid IS NOT NULL');
CALL pg_temp.redefine('ingest.people_scim_id',
    '(community_id, scim_id) WHERE user_name IS NOT NULL AND (scim_id IS NOT NULL OR public.whole_community(community_id))');

CALL pg_temp.reorder_key('ingest.turns', 'agent, community_id, prompt');
CALL pg_temp.redefine('ingest.turns_asker', '(asker, community_id, created_at) WHERE asker IS NOT NULL');
CALL pg_temp.redefine('ingest.turns_chain', '(chain, community_id) WHERE chain IS NOT NULL');
CALL pg_temp.redefine('ingest.turns_id', '(id, community_id) WHERE id IS NOT NULL');
CALL pg_temp.redefine('ingest.turns_unfinished',
    $$(community_id, agent, created_at) WHERE state <> 'ended' AND agent IS NOT NULL$$);
CALL pg_temp.redefine('ingest.turns_overdue', $$(community_id) WHERE state = 'ending' OR state = 'open' AND attempts >= 3$$);
CALL pg_temp.restrict_key('ingest.turn_approvals', 'ref');
CALL pg_temp.redefine('ingest.turn_approvals_pending', $$(community_id, ref) WHERE status = 'pending'$$);
ALTER INDEX ingest.turn_approvals_community_id_agent_prompt_turn_id_key RENAME TO turn_approvals_turn;
CALL pg_temp.redefine('ingest.turn_approvals_turn', '(community_id, agent, prompt, turn, id) WHERE agent IS NOT NULL');

CALL pg_temp.redefine('search.names_profile', '(seq, (community_id + 0)) WHERE community_id + 0 IS NOT NULL');

CALL pg_temp.redefine('audit.checkpoints_time', '(community_id, created_at) WHERE created_at IS NOT NULL');

CALL pg_temp.reorder_key('media.repositories', 'name, community_id');
CALL pg_temp.redefine('media.repositories_owner', '(owner, community_id, name) WHERE owner IS NOT NULL');
CALL pg_temp.restrict_key('media.uploads', 'sha256, pubkey');
CALL pg_temp.redefine('media.uploads_pubkey', '(pubkey, community_id, uploaded_at, sha256) WHERE uploaded_at IS NOT NULL');

CALL pg_temp.redefine('workflow.definitions_channel',
    '(community_id, channel_id) WHERE channel_id IS NOT NULL OR public.whole_community(community_id)');
CALL pg_temp.redefine('workflow.definitions_id', '(id, community_id) WHERE id IS NOT NULL');
CALL pg_temp.redefine('workflow.runs_history', '(definition, created_at, id) WHERE definition IS NOT NULL');
CALL pg_temp.redefine('workflow.webhooks_channel',
    '(community_id, channel_id) WHERE channel_id IS NOT NULL OR public.whole_community(community_id)');
CALL pg_temp.reorder_key('workflow.email_addresses', 'pubkey, community_id');
CALL pg_temp.redefine('workflow.email_addresses_token', '(token, community_id) WHERE token IS NOT NULL');
CALL pg_temp.restrict_key('workflow.devices', 'id');
CALL pg_temp.redefine('workflow.devices_user', '(pubkey, community_id, id) WHERE pubkey IS NOT NULL');

DROP PROCEDURE pg_temp.reorder_key, pg_temp.restrict_key, pg_temp.redefine;

-- These tables had no primary key before.
ALTER TABLE ingest.event_tags REPLICA IDENTITY FULL;
ALTER TABLE search.documents REPLICA IDENTITY USING INDEX documents_time;

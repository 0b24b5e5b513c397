-- Lookup functions. Each returns the row of a table or view that has a unique key, or no row (ADR 124):
--
--     SELECT e.body FROM unnest(@ids::bytea[]) AS q (id)
--     CROSS JOIN ingest.events_by_id(@community, q.id) AS e
--
-- TABLE_by_COLUMN takes the community and that column. TABLE_by_key takes the columns of the primary key,
-- in order. Only a key that is unique across communities has no community.
--
-- Postgres replaces the call with the body. OFFSET 0 then keeps it an index lookup by the whole key:
-- the planner can neither reorder the join, nor use the caller's other conditions to choose an index.
--
--   - Copy the form below. STRICT, VOLATILE, SET and SECURITY DEFINER each prevent inlining. The body is a
--     string, so that * includes the columns that later migrations add.
--   - The body runs with the privileges of the current role, which must be allowed to read every column. A
--     lookup therefore needs no grant, and gives no access.
--   - Do not call a lookup in a view. It would not have the privileges of the view's owner.

CREATE OR REPLACE FUNCTION ingest.address_tombstones_by_key(community_id bigint, kind integer, pubkey bytea, d bytea)
RETURNS SETOF ingest.address_tombstones LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.address_tombstones WHERE community_id = $1 AND kind = $2 AND pubkey = $3 AND d = $4 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.addresses_by_key(community_id bigint, kind integer, pubkey bytea, d bytea)
RETURNS SETOF ingest.addresses LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.addresses WHERE community_id = $1 AND kind = $2 AND pubkey = $3 AND d = $4 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.agents_by_pubkey(community_id bigint, pubkey bytea)
RETURNS SETOF ingest.agents LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.agents WHERE community_id = $1 AND pubkey = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.banned_events_by_id(community_id bigint, id bytea)
RETURNS SETOF ingest.banned_events LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.banned_events WHERE community_id = $1 AND id = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.banned_pubkeys_by_pubkey(community_id bigint, pubkey bytea)
RETURNS SETOF ingest.banned_pubkeys LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.banned_pubkeys WHERE community_id = $1 AND pubkey = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.channel_members_by_key(community_id bigint, channel_id bigint, pubkey bytea)
RETURNS SETOF ingest.channel_members LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.channel_members WHERE community_id = $1 AND channel_id = $2 AND pubkey = $3 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.channels_by_h(community_id bigint, h text)
RETURNS SETOF ingest.channels LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.channels WHERE community_id = $1 AND h = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.channels_by_id(community_id bigint, id bigint)
RETURNS SETOF ingest.channels LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.channels WHERE community_id = $1 AND id = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.commands_by_id(community_id bigint, id bytea)
RETURNS SETOF ingest.commands LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.commands WHERE community_id = $1 AND id = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.communities_by_id(id bigint)
RETURNS SETOF ingest.communities LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.communities WHERE id = $1 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.community_members_by_pubkey(community_id bigint, pubkey bytea)
RETURNS SETOF ingest.community_members LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.community_members WHERE community_id = $1 AND pubkey = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.credentials_by_id(community_id bigint, id text)
RETURNS SETOF ingest.credentials LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.credentials WHERE community_id = $1 AND id = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.events_by_id(community_id bigint, id bytea)
RETURNS SETOF ingest.events LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.events WHERE community_id = $1 AND id = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.events_by_seq(community_id bigint, seq bigint)
RETURNS SETOF ingest.events LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.events WHERE community_id = $1 AND seq = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.group_channels_by_key(community_id bigint, channel_id bigint, handle text)
RETURNS SETOF ingest.group_channels LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.group_channels WHERE community_id = $1 AND channel_id = $2 AND handle = $3 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.group_grants_by_key(community_id bigint, channel_id bigint, pubkey bytea)
RETURNS SETOF ingest.group_grants LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.group_grants WHERE community_id = $1 AND channel_id = $2 AND pubkey = $3 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.group_members_by_key(community_id bigint, handle text, pubkey bytea)
RETURNS SETOF ingest.group_members LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.group_members WHERE community_id = $1 AND handle = $2 AND pubkey = $3 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.groups_by_handle(community_id bigint, handle text)
RETURNS SETOF ingest.groups LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.groups WHERE community_id = $1 AND handle = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.hosted_agents_by_pubkey(community_id bigint, pubkey bytea)
RETURNS SETOF ingest.hosted_agents LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.hosted_agents WHERE community_id = $1 AND pubkey = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.huddle_chats_by_channel_id(community_id bigint, channel_id bigint)
RETURNS SETOF ingest.huddle_chats LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.huddle_chats WHERE community_id = $1 AND channel_id = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.huddles_by_channel_id(community_id bigint, channel_id bigint)
RETURNS SETOF ingest.huddles LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.huddles WHERE community_id = $1 AND channel_id = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.leases_by_pubkey(community_id bigint, pubkey bytea)
RETURNS SETOF ingest.leases LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.leases WHERE community_id = $1 AND pubkey = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.people_by_id(community_id bigint, id uuid)
RETURNS SETOF ingest.people LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.people WHERE community_id = $1 AND id = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.read_positions_by_key(
    community_id bigint, pubkey bytea, channel_id bigint, root_id bytea)
RETURNS SETOF ingest.read_positions LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.read_positions
    WHERE community_id = $1 AND pubkey = $2 AND channel_id = $3 AND root_id = $4 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.replies_by_id(community_id bigint, id bytea)
RETURNS SETOF ingest.replies LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.replies WHERE community_id = $1 AND id = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.reply_counts_by_id(community_id bigint, id bytea)
RETURNS SETOF ingest.reply_counts LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.reply_counts WHERE community_id = $1 AND id = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.report_decisions_by_report_id(community_id bigint, report_id bytea)
RETURNS SETOF ingest.report_decisions LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.report_decisions WHERE community_id = $1 AND report_id = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.revoked_agents_by_key(community_id bigint, owner bytea, pubkey bytea)
RETURNS SETOF ingest.revoked_agents LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.revoked_agents WHERE community_id = $1 AND owner = $2 AND pubkey = $3 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.scim_members_by_key(community_id bigint, handle text, person uuid)
RETURNS SETOF ingest.scim_members LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.scim_members WHERE community_id = $1 AND handle = $2 AND person = $3 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.tombstones_by_key(community_id bigint, id bytea, pubkey bytea)
RETURNS SETOF ingest.tombstones LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.tombstones WHERE community_id = $1 AND id = $2 AND pubkey = $3 OFFSET 0';

CREATE OR REPLACE FUNCTION ingest.turns_by_key(community_id bigint, agent bytea, prompt bytea)
RETURNS SETOF ingest.turns LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM ingest.turns WHERE community_id = $1 AND agent = $2 AND prompt = $3 OFFSET 0';

CREATE OR REPLACE FUNCTION workflow.definitions_by_key(key uuid)
RETURNS SETOF workflow.definitions LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM workflow.definitions WHERE key = $1 OFFSET 0';

CREATE OR REPLACE FUNCTION workflow.live_definitions_by_key(key uuid)
RETURNS SETOF workflow.live_definitions LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM workflow.live_definitions WHERE key = $1 OFFSET 0';

CREATE OR REPLACE FUNCTION workflow.reachable_subscribers_by_pubkey(community_id bigint, pubkey bytea)
RETURNS SETOF workflow.reachable_subscribers LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM workflow.reachable_subscribers WHERE community_id = $1 AND pubkey = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION workflow.recent_messages_by_id(community_id bigint, id bytea)
RETURNS SETOF workflow.recent_messages LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM workflow.recent_messages WHERE community_id = $1 AND id = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION workflow.recent_messages_by_seq(community_id bigint, seq bigint)
RETURNS SETOF workflow.recent_messages LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM workflow.recent_messages WHERE community_id = $1 AND seq = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION workflow.runs_by_id(id uuid)
RETURNS SETOF workflow.runs LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM workflow.runs WHERE id = $1 OFFSET 0';

CREATE OR REPLACE FUNCTION workflow.subscribers_by_pubkey(community_id bigint, pubkey bytea)
RETURNS SETOF workflow.subscribers LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM workflow.subscribers WHERE community_id = $1 AND pubkey = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION workflow.versions_by_key(definition uuid, version bytea)
RETURNS SETOF workflow.versions LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM workflow.versions WHERE definition = $1 AND version = $2 OFFSET 0';

CREATE OR REPLACE FUNCTION workflow.webhook_channels_by_id(community_id bigint, id bigint)
RETURNS SETOF workflow.webhook_channels LANGUAGE sql STABLE PARALLEL SAFE
AS 'SELECT * FROM workflow.webhook_channels WHERE community_id = $1 AND id = $2 OFFSET 0';

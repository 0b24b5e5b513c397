package channel

import (
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// A deleted channel's members wait in ingest.hidden_members, which no access rule reads (ADR 205). Whatever ends
// or moves a key's memberships in all channels must do the same there.

const memberColumns = `community_id, channel_id, pubkey, role, added_at, added_by, from_group`

// sqlHideMembers also ends the channel's invites. An owner who has outlasted their group no longer depends on it.
var sqlHideMembers = stmt.Exec2[tenant.ID, int64](`
WITH codes AS (DELETE FROM ingest.channel_invites WHERE community_id = $1 AND channel_id = $2),
invites AS (`+withdrawFromInvites("$1", "SELECT $2::bigint")+`),
members AS (DELETE FROM ingest.channel_members WHERE community_id = $1 AND channel_id = $2 RETURNING *)
INSERT INTO ingest.hidden_members (`+memberColumns+`)
SELECT community_id, channel_id, pubkey, role, added_at, added_by,
    from_group AND EXISTS (SELECT FROM ingest.group_grants_by_key($1, $2, m.pubkey))
FROM members m`, stmt.Uses("channel_invites_pkey", "channel_members_pkey"), stmt.ScansCommunity("invites"))

// sqlShowMembers omits those who have left the group that added them, and the agents that they brought. It asks the
// groups themselves, because the job that follows them can be behind.
var sqlShowMembers = stmt.Exec2[tenant.ID, int64](`
WITH members AS (DELETE FROM ingest.hidden_members WHERE community_id = $1 AND channel_id = $2 RETURNING *),
departed AS MATERIALIZED (
    SELECT m.pubkey FROM members m WHERE m.from_group AND NOT EXISTS (
        SELECT FROM ingest.group_channels l
        CROSS JOIN ingest.group_members_by_key($1, l.handle, m.pubkey) AS g
        CROSS JOIN ingest.group_grants_by_key($1, $2, m.pubkey) AS granted
        WHERE l.community_id = $1 AND l.channel_id = $2 OFFSET 0))
INSERT INTO ingest.channel_members (`+memberColumns+`)
SELECT `+memberColumns+` FROM members m
WHERE m.pubkey NOT IN (SELECT pubkey FROM departed) AND NOT EXISTS (
    SELECT FROM ingest.agents_by_pubkey($1, m.pubkey) AS a
    WHERE a.owner = m.added_by AND a.owner IN (SELECT pubkey FROM departed))`,
	stmt.Uses("hidden_members_pkey", "group_channels_pkey"))

// hiddenAgents selects the rows of the agents that the users in an array have brought.
func hiddenAgents(owners string) string {
	return `SELECT unnest(ARRAY(SELECT ctid FROM ingest.hidden_members
        WHERE community_id = $1 AND pubkey = a.pubkey AND added_by = a.owner))
    FROM ingest.agents a WHERE a.owner = ANY (` + owners + `) AND a.community_id = $1`
}

// sqlLeaveHidden removes users $2, and the agents that they or users $3 brought.
var sqlLeaveHidden = stmt.Exec3[tenant.ID, [][]byte, [][]byte](`
DELETE FROM ingest.hidden_members WHERE ctid = ANY (ARRAY(
    SELECT unnest(ARRAY(SELECT ctid FROM ingest.hidden_members WHERE community_id = $1 AND pubkey = q.pubkey))
    FROM unnest($2::bytea[]) AS q (pubkey)
    UNION ALL `+hiddenAgents("$2::bytea[] || $3::bytea[]")+`))`, stmt.Uses("agents_owner", "hidden_members_pubkey"))

type moveHiddenArgs struct {
	Community tenant.ID
	Old, New  nostr.PubKey
	RoleOrder []Role
}

// sqlMoveHidden is like sqlMergeMembers and sqlMoveMembers.
var sqlMoveHidden = stmt.Exec[moveHiddenArgs](`
WITH moved AS (DELETE FROM ingest.hidden_members WHERE community_id = @community AND pubkey = @old RETURNING *)
INSERT INTO ingest.hidden_members AS m (`+memberColumns+`)
SELECT community_id, channel_id, @new, role, added_at, added_by, from_group FROM moved
ON CONFLICT (community_id, channel_id, pubkey) WHERE channel_id IS NOT NULL DO UPDATE SET role = excluded.role
WHERE array_position(@role_order::text[], excluded.role) > array_position(@role_order::text[], m.role)`,
	stmt.Uses("hidden_members_pubkey"))

var sqlMoveHiddenAgents = stmt.Exec3[tenant.ID, nostr.PubKey, nostr.PubKey](`
UPDATE ingest.hidden_members SET added_by = $3
WHERE ctid = ANY (ARRAY(`+hiddenAgents("ARRAY[$2::bytea]")+` AND NOT a.provisional))`,
	stmt.Uses("agents_owner", "hidden_members_pubkey"))

package channel

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// This file and roster_hidden.go are the only writers of channel membership, whatever the cause (ADR 109).
// They authorize nobody. This one keeps these rules, without reading a channel's other members:
//
//   - An agent leaves with the owner who brought it, and never outranks that owner.
//   - Only managers have invites, so that none becomes valid again after a later promotion.
//   - Removing someone else ends the channel's invites, because that person may know their codes.
//   - A change raises the channel's ACL version, and makes its member list due if the list shows it.

// position orders member m in a list. See ingest.list_position.
const position = `ingest.list_position(m.role, m.added_at, m.pubkey)`

// membersOf returns the FROM and WHERE clauses that read a channel's members m by position.
func membersOf(channel string) string {
	return `FROM ingest.channel_members m WHERE m.community_id + 0 = @community AND m.channel_id + 0 = ` + channel
}

// ownersOf is like membersOf for the owners.
func ownersOf(channel string) string { return membersOf(channel) + ` AND ` + position + ` < '\x01'` }

type putMembersArgs struct {
	Community     tenant.ID
	Channels      []int64
	Keys, AddedBy [][]byte
	Roles         []string
	FromGroup     []bool
	Overwrite     bool
}

type changedRow struct {
	ChannelID int64
	PubKey    nostr.PubKey
	Role      Role
	Position  []byte
}

// sqlPutMembers adds members. If @overwrite is true, it also changes existing ones. For each change, it returns
// the lower of the old and the new position.
var sqlPutMembers = stmt.Query[putMembersArgs, changedRow](`
WITH stored AS (
    INSERT INTO ingest.channel_members AS m (community_id, channel_id, pubkey, role, added_by, from_group)
    SELECT @community, q.* FROM unnest(@channels::bigint[], @keys::bytea[], @roles::text[], @added_by::bytea[],
        @from_group::boolean[]) AS q
    ON CONFLICT (community_id, channel_id, pubkey) WHERE channel_id IS NOT NULL DO UPDATE SET role = excluded.role,
    added_by = excluded.added_by
    WHERE @overwrite::boolean
    RETURNING m.channel_id, m.pubkey, m.role, `+position+` AS position
), invites AS (
    DELETE FROM ingest.channel_invites WHERE ctid = ANY (ARRAY(
        SELECT unnest(ARRAY(SELECT ctid FROM ingest.channel_invites WHERE community_id = @community
            AND channel_id = q.id))
        FROM (SELECT DISTINCT channel_id FROM stored) AS q (id)))
        AND community_id IS NOT DISTINCT FROM @community
        AND (channel_id, created_by) IN (SELECT channel_id, pubkey FROM stored WHERE role NOT IN ('owner', 'admin'))
)
SELECT s.channel_id, s.pubkey, s.role, least(s.position, (SELECT `+position+` FROM ingest.channel_members m
    WHERE m.community_id = @community AND m.channel_id = s.channel_id AND m.pubkey = s.pubkey)) AS position
FROM stored s`, stmt.Uses("channel_invites_pkey"))

type broughtRow struct {
	Owner  int
	PubKey nostr.PubKey
	Role   Role
}

// sqlBroughtAgents returns the agents that users $3 brought into channels $2, with the owner's index in
// those arrays.
var sqlBroughtAgents = stmt.Query3[tenant.ID, []int64, [][]byte, broughtRow](`
SELECT q.n - 1 AS owner, a.pubkey, m.role FROM unnest($2::bigint[], $3::bytea[])
    WITH ORDINALITY AS q (channel_id, owner, n)
CROSS JOIN LATERAL (SELECT pubkey FROM ingest.agents WHERE owner = q.owner AND community_id = $1 OFFSET 0) AS a
CROSS JOIN ingest.channel_members_by_key($1, q.channel_id, a.pubkey) AS m
WHERE m.added_by = q.owner
ORDER BY q.n, a.pubkey`, stmt.Uses("agents_owner"))

type deleteMembersArgs struct {
	Community tenant.ID
	Channels  []int64
	Keys      [][]byte
	Actor     nostr.PubKey
}

var sqlDeleteMembers = stmt.Query[deleteMembersArgs, changedRow](`
WITH deleted AS (
    DELETE FROM ingest.channel_members m WHERE m.ctid = ANY (ARRAY(
        SELECT (SELECT o.ctid FROM ingest.channel_members o
            WHERE o.community_id = @community AND o.channel_id = q.channel_id AND o.pubkey = q.pubkey)
        FROM unnest(@channels::bigint[], @keys::bytea[]) AS q (channel_id, pubkey)))
    RETURNING m.channel_id, m.pubkey, m.role, `+position+` AS position
), expelled AS (
    SELECT d.channel_id FROM deleted d
    WHERE d.pubkey <> @actor AND NOT `+access.Owns("@community", "@actor", "d.pubkey")+`
), codes AS (
    DELETE FROM ingest.channel_invites WHERE ctid = ANY (ARRAY(
        SELECT unnest(ARRAY(SELECT ctid FROM ingest.channel_invites WHERE community_id = @community
            AND channel_id = q.id))
        FROM (SELECT DISTINCT channel_id FROM deleted) AS q (id)))
        AND ((channel_id, created_by) IN (SELECT channel_id, pubkey FROM deleted) OR channel_id IN (TABLE expelled))
), invites AS (`+withdrawFromInvites("@community", "TABLE expelled")+`)
SELECT * FROM deleted ORDER BY channel_id, pubkey`, stmt.Uses("channel_invites_pkey"), stmt.ScansCommunity("invites"))

type recordChangesArgs struct {
	Community       tenant.ID
	Channels        []int64
	Lowest          [][]byte
	Named           []uint64
	MemberListDelay float64
}

type recordChangesRow struct {
	ID         int64
	H          string
	ACLVersion uint64
}

// For each of channels @channels, @lowest holds the lowest changed position, and @named an ACL version
// that needs no increment. Only the first change sets the due time, so that later ones are signed with
// it.
var sqlRecordChanges = stmt.Query[recordChangesArgs, recordChangesRow](`
UPDATE ingest.channels
SET acl_version = acl_version + (acl_version <> (@named::bigint[])[array_position(@channels::bigint[], id)])::integer,
    members_due_at = CASE WHEN last_listed < (@lowest::bytea[])[array_position(@channels::bigint[], id)]
        THEN members_due_at
        ELSE coalesce(members_due_at, now() + make_interval(secs => @member_list_delay)) END
WHERE community_id = @community AND id = ANY (@channels)
RETURNING id, h, acl_version`)

type mergeMembersArgs struct {
	Community tenant.ID
	Old       nostr.PubKey
	New       nostr.PubKey
	RoleOrder []Role
	Channels  []int64
}

// sqlMergeMembers deletes the invites of key @old in channels @channels. Where both keys are members,
// removes key @old and gives key @new the role that is later in @role_order.
var sqlMergeMembers = stmt.Exec[mergeMembersArgs](`
WITH invites AS (
    DELETE FROM ingest.channel_invites WHERE ctid = ANY (ARRAY(
        SELECT unnest(ARRAY(SELECT ctid FROM ingest.channel_invites WHERE community_id = @community
            AND channel_id = q.id))
        FROM unnest(@channels::bigint[]) AS q (id)))
        AND created_by = @old
), merged AS (
    DELETE FROM ingest.channel_members m WHERE m.community_id = @community AND m.pubkey = @old
        AND `+access.InChannel("@community", "m.channel_id", "@new")+`
    RETURNING m.channel_id, m.role
)
UPDATE ingest.channel_members m SET role = merged.role FROM merged
WHERE m.community_id = @community AND m.channel_id = merged.channel_id AND m.pubkey = @new
    AND array_position(@role_order::text[], merged.role) > array_position(@role_order::text[], m.role)`,
	stmt.Uses("channel_invites_pkey", "channel_members_pubkey"))

var sqlMoveMembers = stmt.Exec3[tenant.ID, nostr.PubKey, nostr.PubKey](`
UPDATE ingest.channel_members SET pubkey = $3, hidden_at = NULL WHERE community_id = $1 AND pubkey = $2`,
	stmt.Uses("channel_members_pubkey"))

var sqlMoveBroughtAgents = stmt.Exec3[tenant.ID, nostr.PubKey, nostr.PubKey](`
UPDATE ingest.channel_members SET added_by = $3
WHERE added_by = $2 AND ctid = ANY (ARRAY(
    SELECT unnest(ARRAY(SELECT ctid FROM ingest.channel_members WHERE community_id = $1 AND pubkey = a.pubkey))
    FROM ingest.agents a WHERE a.owner = $2 AND a.community_id = $1 AND NOT a.provisional))`,
	stmt.Uses("agents_owner", "channel_members_pubkey"))

var sqlDetachChannelOwner = stmt.Exec3[tenant.ID, nostr.PubKey, nostr.PubKey](`
UPDATE ingest.channel_members m SET added_by = NULL
WHERE m.community_id = $1 AND m.pubkey = $2 AND m.role = 'owner' AND m.added_by = $3
    AND NOT EXISTS (SELECT FROM ingest.channel_members o
        WHERE o.community_id = $1 AND o.channel_id = m.channel_id AND o.pubkey = $3 AND o.role = 'owner')`,
	stmt.Uses("channel_members_pubkey"))

// Member is a membership to store.
type Member struct {
	Key  nostr.PubKey
	Role Role
	// AddedBy is the key of the user who answers for the member, or nil. If it is the member's owner, that
	// owner has brought the member.
	AddedBy []byte
	// Group is the handle of the group that gives the membership, if any, and Actor is the hex key of the
	// user who caused that. The membership then ends with the group's.
	Group, Actor string
}

// Add adds those of members who are not in ch yet, and returns their keys. cause is for the audit log.
// Call Announce and Notify to tell the channel and the new members.
func Add(ctx context.Context, tx *txn.Tx, ch *Channel, cause string, members ...Member) ([]nostr.PubKey, error) {
	changes, err := putMembers(ctx, tx, ch.seats(members...), false)
	if err != nil {
		return nil, err
	}
	added := keysOf(changes)
	for _, m := range members {
		if slices.Contains(added, m.Key) {
			auditMember(tx, ch.H, m, cause)
		}
	}
	return added, ch.record(ctx, tx, changes)
}

// Set adds distinct members or changes their roles, and demotes the agents that would outrank them. cause
// is for the audit log. It is empty if the caller audits the members' own changes.
func Set(ctx context.Context, tx *txn.Tx, ch *Channel, cause string, members ...Member) error {
	var managers []nostr.PubKey
	for _, m := range members {
		if m.Role.Manages() {
			managers = append(managers, m.Key)
		}
	}
	if err := tx.RejectBots(ctx, "a bot cannot be a channel's owner or admin", managers...); err != nil {
		return err
	}
	seats := ch.seats(members...)
	changes, err := putMembers(ctx, tx, seats, true)
	if err != nil {
		return err
	}
	roles := map[nostr.PubKey]Role{}
	for _, m := range members {
		roles[m.Key] = m.Role
		if cause != "" {
			auditMember(tx, ch.H, m, cause)
		}
	}
	agents, err := broughtAgents(ctx, tx, seats) // after the change, because members can include agents
	if err != nil {
		return err
	}
	var outranking []seat
	for _, agent := range agents {
		if ceiling := roles[nostr.PubKey(agent.AddedBy)]; agent.Role.outranks(ceiling) {
			agent.Role = ceiling
			outranking = append(outranking, agent)
			auditMember(tx, ch.H, agent.Member, "owner")
		}
	}
	demoted, err := putMembers(ctx, tx, outranking, true)
	if err != nil {
		return err
	}
	return ch.record(ctx, tx, append(changes, demoted...))
}

// Remove removes users from ch, with the agents that they brought, and returns the keys of all who left.
// cause is as for Set.
func Remove(ctx context.Context, tx *txn.Tx, ch *Channel, cause string, keys ...nostr.PubKey) ([]nostr.PubKey, error) {
	seats := make([]seat, len(keys))
	for i, key := range keys {
		seats[i] = seat{ch.ID, Member{Key: key}}
	}
	changes, err := deleteMembers(ctx, tx, seats)
	if err != nil {
		return nil, err
	}
	for _, c := range changes {
		if cause != "" || !slices.Contains(keys, c.Key) {
			tx.Audit(audit.ChannelMemberRemoved, audit.User(c.Key).In(ch.H).With("cause", cmp.Or(cause, "owner")))
		}
	}
	return keysOf(changes), ch.record(ctx, tx, changes)
}

// AdoptAgent must be called when a key becomes an agent. Where the key owns a channel and its new
// owner does not, it stays independent. Otherwise, removing the owner would remove a channel owner,
// and possibly the last one. It requires the community lock.
func AdoptAgent(ctx context.Context, tx *txn.Tx, agent, owner nostr.PubKey) error {
	return tx.Run(ctx, "detach channel owner", sqlDetachChannelOwner(tx.Community, agent, owner))
}

// seat is a member of the channel with the given database key.
type seat struct {
	channel int64
	Member
}

func (ch *Channel) seats(members ...Member) []seat {
	seats := make([]seat, len(members))
	for i, m := range members {
		seats[i] = seat{ch.ID, m}
	}
	return seats
}

// changedMember is a membership that has begun, changed or ended. An empty position precedes all others.
type changedMember struct {
	seat
	position []byte
}

func keysOf(changes []changedMember) []nostr.PubKey {
	keys := make([]nostr.PubKey, len(changes))
	for i, c := range changes {
		keys[i] = c.Key
	}
	return keys
}

func auditMember(tx *txn.Tx, h string, m Member, cause string) {
	object := audit.User(m.Key).In(h).With("role", string(m.Role)).With("cause", cause)
	if m.Group != "" {
		object = object.With("group", m.Group).With("by", m.Actor)
	}
	tx.Audit(audit.ChannelMemberSet, object)
}

func seatColumns(seats []seat) (channels []int64, keys [][]byte) {
	for _, s := range seats {
		channels = append(channels, s.channel)
		keys = append(keys, s.Key[:])
	}
	return channels, keys
}

// putMembers stores distinct seats. Unless overwrite is set, it skips existing members. The caller must pass
// the result to recordChanges, unless this transaction has created the channel.
func putMembers(ctx context.Context, tx *txn.Tx, seats []seat, overwrite bool) ([]changedMember, error) {
	if len(seats) == 0 {
		return nil, nil
	}
	channels, keys := seatColumns(seats)
	var roles []string
	var addedBy [][]byte
	var fromGroup []bool
	for _, s := range seats {
		roles = append(roles, string(s.Role))
		addedBy = append(addedBy, s.AddedBy)
		fromGroup = append(fromGroup, s.Group != "")
	}
	return collectChanges(ctx, tx, sqlPutMembers(putMembersArgs{
		Community: tx.Community, Channels: channels, Keys: keys, Roles: roles, AddedBy: addedBy,
		FromGroup: fromGroup, Overwrite: overwrite,
	}))
}

// deleteMembers deletes seats, and those of the agents that their holders brought. The caller must pass the
// result to recordChanges.
func deleteMembers(ctx context.Context, tx *txn.Tx, seats []seat) ([]changedMember, error) {
	if len(seats) == 0 {
		return nil, nil
	}
	agents, err := broughtAgents(ctx, tx, seats)
	if err != nil {
		return nil, err
	}
	channels, keys := seatColumns(slices.Concat(seats, agents))
	return collectChanges(ctx, tx, sqlDeleteMembers(deleteMembersArgs{
		Community: tx.Community, Channels: channels, Keys: keys, Actor: tx.Actor,
	}))
}

func collectChanges(ctx context.Context, tx *txn.Tx, rows *stmt.Rows[changedRow]) ([]changedMember, error) {
	var changes []changedMember
	err := rows.Each(ctx, tx.Conn, func(row changedRow) error {
		member := Member{Key: row.PubKey, Role: row.Role}
		changes = append(changes, changedMember{seat{row.ChannelID, member}, row.Position})
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("change channel members: %w", err)
	}
	return changes, nil
}

func broughtAgents(ctx context.Context, tx *txn.Tx, owners []seat) ([]seat, error) {
	channels, keys := seatColumns(owners)
	var agents []seat
	err := sqlBroughtAgents(tx.Community, channels, keys).Each(ctx, tx.Conn, func(row broughtRow) error {
		agent := Member{Key: row.PubKey, Role: row.Role, AddedBy: keys[row.Owner]}
		agents = append(agents, seat{channels[row.Owner], agent})
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read brought agents: %w", err)
	}
	return agents, nil
}

// moveMember gives k.New the place of k.Old, in all of its channels. Those must be among channels.
func moveMember(ctx context.Context, tx *txn.Tx, k command.Replacement, channels []int64) error {
	b := &pgx.Batch{}
	sqlMergeMembers(mergeMembersArgs{
		Community: tx.Community, Old: k.Old, New: k.New, RoleOrder: roleOrder, Channels: channels,
	}).Queue(b)
	sqlMoveMembers(tx.Community, k.Old, k.New).Queue(b)
	sqlMoveHidden(moveHiddenArgs{Community: tx.Community, Old: k.Old, New: k.New, RoleOrder: roleOrder}).Queue(b)
	if !k.Takeover { // the agents then leave with their owner
		sqlMoveHiddenAgents(tx.Community, k.Old, k.New).Queue(b)
		sqlMoveBroughtAgents(tx.Community, k.Old, k.New).Queue(b)
	}
	if err := tx.Conn.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("move channel memberships: %w", err)
	}
	var changes []changedMember
	for _, id := range channels {
		for _, key := range []nostr.PubKey{k.Old, k.New} {
			changes = append(changes, changedMember{seat: seat{id, Member{Key: key}}})
		}
	}
	_, err := recordChanges(ctx, tx, changes)
	return err
}

// record calls recordChanges, and keeps ch up to date. ch must come from Load.
func (ch *Channel) record(ctx context.Context, tx *txn.Tx, changes []changedMember) error {
	_, err := recordChanges(ctx, tx, changes)
	ch.aclVersion = tx.State.Channels[policy.ChannelKey{Community: tx.Community, H: ch.H}].ACLVersion
	return err
}

// recordChanges raises the ACL version of each affected channel, which makes fanout recheck the access of
// the changed keys. Successive changes in a Tx share a version. It makes the member lists due that show a
// change, and returns the channels' IDs by database key.
func recordChanges(ctx context.Context, tx *txn.Tx, changes []changedMember) (map[int64]string, error) {
	affected := map[int64]string{}
	if len(changes) == 0 {
		return affected, nil
	}
	var channels []int64
	var lowest [][]byte
	var named []uint64
	keys := map[int64][]nostr.PubKey{}
	for _, c := range changes {
		keys[c.channel] = append(keys[c.channel], c.Key)
		switch i := slices.Index(channels, c.channel); {
		case i < 0:
			channels = append(channels, c.channel)
			lowest = append(lowest, c.position)
			named = append(named, tx.NamedVersion(c.channel))
		case bytes.Compare(c.position, lowest[i]) < 0:
			lowest[i] = c.position
		}
	}
	bumped := &tx.Effects.Access.Channels
	args := recordChangesArgs{
		Community: tx.Community, Channels: channels, Lowest: lowest, Named: named,
		MemberListDelay: policy.MemberListDelay.Seconds(),
	}
	key := policy.ChannelKey{Community: tx.Community}
	if err := sqlRecordChanges(args).Each(ctx, tx.Conn, func(row recordChangesRow) error {
		key.H = row.H
		affected[row.ID] = key.H
		tx.NameKeys(row.ID, row.ACLVersion, keys[row.ID]...)
		if !slices.Contains(*bumped, row.ID) {
			*bumped = append(*bumped, row.ID)
		}
		if state, ok := tx.State.Channels[key]; ok && state.ID == row.ID {
			state.ACLVersion = row.ACLVersion
			tx.State.Channels[key] = state
		}
		return nil
	}); err != nil {
		return nil, fmt.Errorf("record member changes: %w", err)
	}
	return affected, nil
}

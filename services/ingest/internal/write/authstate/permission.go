package authstate

import (
	"cmp"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// communityColumns are the fields of communityRow, for a row c of ingest.communities.
const communityColumns = `(SELECT ` + postgres.Epoch + `) AS epoch,
    (SELECT h.version FROM commitlog.heads h WHERE h.community_id = c.id) AS version, c.acl_version, c.index_salt,
    c.access = 'closed' AS closed, c.access = 'public' AS public, c.min_pow,
    c.unknown_kinds = 'registry-only' AS registry_only, c.archived_at IS NOT NULL AS archived,
    c.deleting_at IS NOT NULL AS deleting,
    ingest.forbids_vanishing(c.forbid_vanishing, c.access) OR c.legal_hold AS forbids_vanishing,
    coalesce((SELECT u.is_full FROM ingest.event_usage u WHERE u.community_id = c.id), false) AS is_full`

var sqlCommunity = stmt.Query1[tenant.ID, communityRow](`
SELECT ` + communityColumns + ` FROM ingest.communities c WHERE c.id = $1`)

type permissionsArgs struct {
	Communities []tenant.ID
	Channels    []string
	PubKeys     [][]byte
	Kinds       []int32
}

// sqlPermissions returns a permissionRow for each key whose community exists. Membership matters only in a
// closed community, and one with an empty allow-list accepts every kind.
var sqlPermissions = stmt.Query[permissionsArgs, *permissionRow](`
SELECT q.n, `+communityColumns+`,
    (SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint) AS read_at,
    EXISTS (SELECT FROM ingest.allowed_kinds k WHERE k.community_id = c.id OFFSET 0)
        AND NOT EXISTS (SELECT FROM ingest.allowed_kinds k WHERE k.community_id = c.id AND k.kind = q.kind OFFSET 0)
        AS kind_disallowed,
    `+access.Guest("c.id", "q.pubkey")+` AS guest,
    c.access = 'closed' AND `+access.Member("c.id", "q.pubkey")+` AS member,
    `+access.LockedOut("c.id", "q.pubkey")+` AS locked_out,
    `+access.Lapsed("c.id", "q.pubkey")+` AS lapsed,
    `+access.Retired("c.id", "q.pubkey")+` AS retired,
    coalesce(ceil(extract(epoch FROM `+access.TimedOutUntil("c.id", "q.pubkey")+`))::bigint, 0) AS timed_out_until,
    coalesce(`+access.VanishedUntil("c.id", "q.pubkey")+`, -1) AS vanished_until,
    `+access.OwnerOf("c.id", "q.pubkey")+` AS owner,
    coalesce((extract(epoch FROM least(
        (SELECT a.until FROM ingest.agents a
            WHERE a.community_id = c.id AND a.pubkey = q.pubkey AND nullif(a.until, 'infinity') > now()),
        nullif(`+access.LeasedUntil("c.id", "q.pubkey")+`, '-infinity'))) * 1000000)::bigint, 0) AS valid_until,
    coalesce(ch.id, 0) AS channel_id, coalesce(ch.acl_version, 0) AS channel_acl_version,
    coalesce(ch.visibility = 'private', false) AS private, coalesce(ch.restricted, false) AS restricted,
    ch.archived_at IS NOT NULL AS channel_archived, coalesce(ch.previous_required, false) AS previous_required,
    ch.type IS NOT DISTINCT FROM '`+access.SystemType+`' AS system,
    ch.participants IS NOT NULL AND EXISTS (SELECT FROM ingest.channel_members m
        WHERE m.community_id + 0 = c.id AND m.channel_id + 0 = ch.id AND num_nulls(m.hidden_at) = 0 OFFSET 0) AS hidden,
    coalesce(ch.announcement, false) AS announcement,
    CASE WHEN ch.id IS NULL THEN '' ELSE `+access.StoredChannelRole("c.id", "ch.id", "q.pubkey")+` END AS channel_role
FROM unnest(@communities::bigint[], @channels::text[], @pubkeys::bytea[], @kinds::integer[])
    WITH ORDINALITY AS q (community_id, h, pubkey, kind, n)
CROSS JOIN ingest.communities_by_id(q.community_id) AS c
LEFT JOIN ingest.channels_by_h(c.id, q.h) AS ch ON true`, stmt.ScansCommunity("allowed_kinds"),
	stmt.Uses("channel_members_order"))

// permissionKey identifies a user's permission: the facts that decide whether the user may write events
// of one kind to one channel, or to the global topic.
type permissionKey struct {
	policy.ChannelMemberKey
	kind nostr.Kind
}

// permissionKeys returns the permissions that ve's authorization depends on.
func permissionKeys(ve *policy.ValidatedEvent) []permissionKey {
	users := ve.Parties()
	if ve.AgentLink != nil {
		users = append(slices.Clip(users), ve.AgentLink.Agent)
	}
	channel := policy.ChannelKey{Community: ve.Community, H: cmp.Or(ve.Channel, ve.NamedChannel)}
	keys := make([]permissionKey, len(users))
	for i, user := range users {
		keys[i] = permissionKey{policy.ChannelMemberKey{ChannelKey: channel, PubKey: user}, ve.Event.Kind}
	}
	return keys
}

// stamp identifies the state of a community. Permissions with the current stamp are up to date.
type stamp struct{ Epoch, Version int64 }

type communityRow struct {
	stamp
	ACLVersion                                       uint64
	IndexSalt                                        []byte
	MinPow                                           int
	Closed, Public, RegistryOnly, Archived, Deleting bool
	ForbidsVanishing, IsFull                         bool
}

func (r *communityRow) apply(community tenant.ID, st *policy.State) {
	st.Epoch = r.Epoch
	st.Communities[community] = policy.Community{
		Closed: r.Closed, Public: r.Public, MinPow: r.MinPow, RegistryOnly: r.RegistryOnly, Archived: r.Archived,
		Deleting: r.Deleting, ACLVersion: r.ACLVersion, Version: r.Version, Salt: commitlog.Salt(r.IndexSalt),
		ForbidsVanishing: r.ForbidsVanishing, Full: r.IsFull,
	}
}

type permissionRow struct {
	communityRow
	N              int
	ReadAt         int64 // Unix microseconds
	KindDisallowed bool

	Guest, Member, LockedOut bool
	Lapsed                   bool
	Retired                  bool
	TimedOutUntil            int64 // Unix seconds, or 0
	VanishedUntil            int64 // Unix seconds, or -1
	Owner                    []byte
	ValidUntil               int64 // when an attestation or lease ends, in Unix microseconds, or 0

	ChannelID                                                            int64 // 0 if the channel does not exist
	ChannelACLVersion                                                    uint64
	Private, Restricted, ChannelArchived, PreviousRequired, Announcement bool
	ChannelRole                                                          string
	System, Hidden                                                       bool
}

// apply adds the permission of key, which is one of ve's permissionKeys, to st.
func (r *permissionRow) apply(key permissionKey, ve *policy.ValidatedEvent, st *policy.State) {
	r.communityRow.apply(key.Community, st)
	user := policy.MemberKey{Community: key.Community, PubKey: key.PubKey}
	st.Members[user] = r.Member
	if r.KindDisallowed {
		st.DisallowedKinds[policy.KindKey{Community: key.Community, Kind: key.kind}] = true
	}
	if r.Guest {
		st.Guests[user] = true
	}
	if r.LockedOut {
		st.LockedOut[user] = true
	}
	if r.Lapsed {
		st.Lapsed[user] = true
	}
	if r.Retired {
		st.Retired[user] = true
	}
	if r.TimedOutUntil > 0 {
		st.TimedOut[user] = r.TimedOutUntil
	}
	if r.Owner != nil {
		st.Owners[user] = nostr.PubKey(r.Owner)
	}
	if ve.Vanish == nil && key.PubKey == ve.Event.PubKey && ve.Event.CreatedAt <= r.VanishedUntil {
		st.Vanished[ve.Key()] = true
	}
	if r.ChannelID == 0 {
		return
	}
	st.Channels[key.ChannelKey] = policy.Channel{
		ID: r.ChannelID, Private: r.Private, Restricted: r.Restricted, Archived: r.ChannelArchived,
		Announcement: r.Announcement, PreviousRequired: r.PreviousRequired, ACLVersion: r.ChannelACLVersion,
		System: r.System, MaybeHidden: r.Hidden,
	}
	if r.ChannelRole != "" {
		st.ChannelRoles[key.ChannelMemberKey] = r.ChannelRole
	}
}

// queuePermissions loads the events' permissions with one statement, so that they match the stamp
// that is read with them.
func queuePermissions(b *pgx.Batch, st *policy.State, validated []*policy.ValidatedEvent, cache *Cache) {
	var keys []permissionKey
	var communities []tenant.ID
	var channels []string
	var pubkeys [][]byte
	var kinds []int32
	dependents := map[permissionKey][]*policy.ValidatedEvent{}
	for _, c := range validated {
		for _, key := range permissionKeys(c) {
			if dependents[key] == nil {
				keys = append(keys, key)
				communities = append(communities, key.Community)
				channels = append(channels, key.H)
				pubkeys = append(pubkeys, bytesOf(key.PubKey))
				kinds = append(kinds, int32(key.kind))
			}
			dependents[key] = append(dependents[key], c)
		}
	}
	sqlPermissions(permissionsArgs{
		Communities: communities, Channels: channels, PubKeys: pubkeys, Kinds: kinds,
	}).QueueEach(b, func(row *permissionRow) error {
		key := keys[row.N-1]
		for _, c := range dependents[key] {
			row.apply(key, c, st)
		}
		st.ReadAt = row.ReadAt
		if first := dependents[key][0]; Plain(first) || first.IsEphemeral() {
			cache.add(key, row)
		}
		return nil
	})
}

package store

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// Topic is a snapshot of one topic's access state. It covers only the keys being checked.
type Topic struct {
	// Community holds the community's settings.
	Community access.Community
	// CommunityVersion is the community's ACL version.
	CommunityVersion uint64
	// Epoch is the postgres.Epoch under which the versions were read.
	Epoch int64
	// Users holds the facts about each key.
	Users map[nostr.PubKey]access.User
	// Lapsed holds the keys that are locked out only because a lease has ended.
	Lapsed [][]byte
	// Agents lists the keys that are agents. It is set only for the global topic.
	Agents []Agent
	// Channel is nil if the topic is global or the channel does not exist.
	Channel *TopicChannel
	// Checked has the state for each ChannelCheck, in order. An entry is nil if the channel does not exist.
	Checked []*TopicChannel
	// Standby is true if the snapshot came from a Postgres standby, which may lag.
	Standby bool
	// Time is when expirations were evaluated, in Unix microseconds on the database clock.
	Time int64
	// Expiries lists the keys that have a ban, lease or attestation expiring after Time.
	Expiries []Expiry
}

// Expiry is the next time a key's access may change, in Unix microseconds.
type Expiry struct {
	Key nostr.PubKey
	At  int64
}

// Agent is a NIP-OA agent key and its owner.
type Agent struct {
	Key, Owner nostr.PubKey
	// Provisional is true if the agent has not signed the attestation.
	Provisional bool
}

// TopicChannel is the access state of one channel.
type TopicChannel struct {
	// ID is the surrogate key.
	ID int64
	// Private is true if the channel requires membership.
	Private bool
	// Version is the channel's ACL version.
	Version uint64
	// Members holds the keys that are members.
	Members map[nostr.PubKey]bool
}

// ChannelCheck asks for the access state of one key in a further channel.
type ChannelCheck struct {
	// Channel must be a valid channel ID, or empty.
	Channel string
	// Key must be one of the keys being checked.
	Key nostr.PubKey
}

// Reads reports whether key can read ch, which is nil if the channel does not exist.
func (t *Topic) Reads(ch *TopicChannel, key nostr.PubKey) bool {
	return ch != nil && t.Users[key].Reads(t.Community, access.Channel{Private: ch.Private, Member: ch.Members[key]})
}

// Allowed reports whether each key can read channel h, or the global topic if h is empty.
func (t *Topic) Allowed(h string, keys []nostr.PubKey) []bool {
	allowed := make([]bool, len(keys))
	for i, k := range keys {
		if h == "" {
			allowed[i] = t.Users[k].Admitted(t.Community)
		} else {
			allowed[i] = t.Reads(t.Channel, k)
		}
	}
	return allowed
}

// CanModerate reports whether each key is a moderator.
func (t *Topic) CanModerate(keys []nostr.PubKey) []bool {
	result := make([]bool, len(keys))
	for i, k := range keys {
		result[i] = t.Users[k].Moderates(t.Community)
	}
	return result
}

// ValidUntil returns, for each key, when the results of Allowed and CanModerate expire, or 0 if
// they last until the next ACL change.
func (t *Topic) ValidUntil(keys []nostr.PubKey) []int64 {
	expiries := make(map[nostr.PubKey]int64, len(t.Expiries))
	for _, e := range t.Expiries {
		expiries[e.Key] = e.At
	}
	until := make([]int64, len(keys))
	for i, k := range keys {
		until[i] = expiries[k]
	}
	return until
}

// MinState is the oldest state that is acceptable for an access check.
type MinState struct {
	// Community and Channel are ACL versions.
	Community, Channel uint64
	// Time is in Unix microseconds on the database clock.
	Time int64
}

// Behind reports whether t is older than want, in which case the caller should wait and retry.
//
// Versions are compared only on a standby. A primary has every committed version, so a lower one
// there means that the channel was deleted. Time is always compared, because the clock of a standby
// or a newly promoted primary may be behind.
func (t *Topic) Behind(want MinState) bool {
	if t.Time < want.Time {
		return true
	}
	if !t.Standby {
		return false
	}
	have := uint64(0)
	if t.Channel != nil {
		have = t.Channel.Version
	}
	return t.CommunityVersion < want.Community || have < want.Channel
}

type topicAccessArgs struct {
	Community tenant.ID
	H         string
	Keys      [][]byte
	// CheckedChannels and CheckedKeys are parallel.
	CheckedChannels []string
	CheckedKeys     [][]byte
}

type topicAccessRow struct {
	Standby          bool
	Time             int64
	Active           bool
	Closed           bool
	Public           bool
	CommunityVersion uint64
	Roles            []string
	Members          []bool
	LockedOut        []bool
	Lapsed           [][]byte
	Agents           [][]byte
	ChannelID        int64
	Private          bool
	Version          uint64
	ChannelMembers   []bool
	Checked          [][]byte
	Expiries         [][]byte
	Epoch            int64
}

// sqlTopicAccess reads the access state of a community and a channel for some keys. It is one statement
// so that it sees one snapshot. It reports now(), which the views also use for expiration, and each
// key's earliest future expiry.
var sqlTopicAccess = stmt.Query[topicAccessArgs, topicAccessRow](`
SELECT pg_catalog.pg_is_in_recovery() AS standby, (extract(epoch FROM now()) * 1000000)::bigint AS time,
    c.id IS NOT NULL AND c.archived_at IS NULL AS active, coalesce(c.access = 'closed', false) AS closed,
    coalesce(c.access = 'public', false) AS public, coalesce(c.acl_version, 0) AS community_version,
    ARRAY(SELECT ` + access.StoredRole("c.id", "q.key") + ` FROM unnest(@keys::bytea[]) AS q (key)) AS roles,
    ARRAY(SELECT coalesce(c.access = 'closed', false) AND ` + access.Member("c.id", "q.key") + `
        FROM unnest(@keys::bytea[]) AS q (key)) AS members,
    ARRAY(SELECT ` + access.LockedOut("c.id", "q.key") + ` FROM unnest(@keys::bytea[]) AS q (key)) AS locked_out,
    ARRAY(SELECT q.key FROM unnest(@keys::bytea[]) AS q (key) WHERE ` + access.Lapsed("c.id", "q.key") + `) AS lapsed,
    ARRAY(SELECT a.pubkey || a.owner || boolsend(a.provisional)
        FROM unnest(@keys::bytea[]) AS wanted (key)
        CROSS JOIN ingest.agents_by_pubkey(c.id, wanted.key) AS a WHERE @h = '') AS agents,
    coalesce(ch.id, 0) AS channel_id, coalesce(ch.visibility = 'private', false) AS private, coalesce(ch.acl_version,
        0) AS version,
    ARRAY(SELECT ch.id IS NOT NULL AND ` + access.InChannel("c.id", "ch.id", "q.key") + `
        FROM unnest(@keys::bytea[]) AS q (key)) AS channel_members,
    ARRAY(SELECT (
            SELECT int8send(other.id) || int8send(other.acl_version) || boolsend(other.visibility = 'private')
                || boolsend(` + access.InChannel("c.id", "other.id", "q.key") + `)
            FROM ingest.channels_by_h(c.id, q.h) AS other)
        FROM unnest(@checked_channels::text[], @checked_keys::bytea[]) AS q (h, key)) AS checked,
    ARRAY(SELECT e.pubkey || int8send((extract(epoch FROM min(e.at)) * 1000000)::bigint)
        FROM (
            SELECT a.pubkey, a.until FROM unnest(@keys::bytea[]) AS wanted (key)
            CROSS JOIN ingest.agents_by_pubkey(c.id, wanted.key) AS a
            UNION ALL
            SELECT b.pubkey, b.expires_at FROM unnest(@keys::bytea[]) AS wanted (key)
            CROSS JOIN ingest.banned_pubkeys_by_pubkey(c.id, wanted.key) AS b
            UNION ALL
            SELECT a.pubkey, b.expires_at FROM unnest(@keys::bytea[]) AS wanted (key)
            CROSS JOIN ingest.agents_by_pubkey(c.id, wanted.key) AS a
            CROSS JOIN ingest.banned_pubkeys_by_pubkey(c.id, a.owner) AS b
            UNION ALL
            SELECT q.key, ` + access.LeasedUntil("c.id", "q.key") + ` FROM unnest(@keys::bytea[]) AS q (key)
        ) AS e (pubkey, at)
        WHERE e.at > now() GROUP BY e.pubkey) AS expiries,
    ` + postgres.Epoch + ` AS epoch
FROM (SELECT) AS one
LEFT JOIN ingest.communities c ON c.id = @community
LEFT JOIN ingest.channels ch ON ch.community_id = c.id AND ch.h = @h`)

// TopicAccess returns the access state of channel h for the given keys. An empty h selects the
// global topic.
func (s *Store) TopicAccess(
	ctx context.Context, community tenant.ID, h string, keys []nostr.PubKey, checks ...ChannelCheck,
) (Topic, error) {
	args := topicAccessArgs{Community: community, H: h, Keys: nostr.ByteSlices(keys)}
	for _, check := range checks {
		args.CheckedChannels = append(args.CheckedChannels, check.Channel)
		args.CheckedKeys = append(args.CheckedKeys, check.Key[:])
	}
	var t Topic
	err := s.read(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		t = Topic{Users: make(map[nostr.PubKey]access.User, len(keys))}
		ch := TopicChannel{Members: map[nostr.PubKey]bool{}}
		row, err := sqlTopicAccess(args).One(ctx, conn)
		t.Standby = row.Standby
		t.Time = row.Time
		t.Community.Active = row.Active
		t.Community.Closed = row.Closed
		t.Community.Public = row.Public
		t.CommunityVersion = row.CommunityVersion
		t.Lapsed = row.Lapsed
		ch.ID = row.ChannelID
		ch.Private = row.Private
		ch.Version = row.Version
		t.Epoch = row.Epoch
		if err != nil {
			return fmt.Errorf("read topic access: %w", err)
		}
		for i, k := range keys {
			if k.IsZero() { // rows that name the zero key grant nothing
				t.Users[k] = access.User{Anonymous: true}
				continue
			}
			t.Users[k] = access.User{Role: access.Role(row.Roles[i]), Member: row.Members[i], LockedOut: row.LockedOut[i]}
			ch.Members[k] = row.ChannelMembers[i]
		}
		for _, a := range row.Agents { // 32-byte agent key, 32-byte owner key, 1-byte provisional flag
			t.Agents = append(t.Agents, Agent{Key: nostr.PubKey(a[:32]), Owner: nostr.PubKey(a[32:64]), Provisional: a[64] != 0})
		}
		for _, e := range row.Expiries { // 32-byte key, 8-byte time
			t.Expiries = append(t.Expiries, Expiry{Key: nostr.PubKey(e[:32]), At: int64(binary.BigEndian.Uint64(e[32:]))})
		}
		if ch.ID != 0 {
			t.Channel = &ch
		}
		for i, packed := range row.Checked {
			t.Checked = append(t.Checked, unpackChannel(packed, checks[i].Key))
		}
		return nil
	})
	return t, err
}

// unpackChannel decodes an 8-byte surrogate key, an 8-byte version, and one byte each for whether the
// channel is private and whether key is a member. It returns nil for NULL.
func unpackChannel(packed []byte, key nostr.PubKey) *TopicChannel {
	if packed == nil {
		return nil
	}
	return &TopicChannel{
		ID: int64(binary.BigEndian.Uint64(packed)), Version: binary.BigEndian.Uint64(packed[8:]), Private: packed[16] != 0,
		Members: map[nostr.PubKey]bool{key: packed[17] != 0 && !key.IsZero()},
	}
}

type peerRow struct {
	Guest nostr.PubKey
	Peer  []byte
}

// sqlSharedChannels selects the pairs of a guest in $2 and a key in $3 that share a channel.
var sqlSharedChannels = stmt.Query3[tenant.ID, []nostr.PubKey, []nostr.PubKey, peerRow](`
SELECT g.key AS guest, p.key AS peer FROM unnest($2::bytea[]) AS g (key) CROSS JOIN unnest($3::bytea[]) AS p (key)
WHERE ` + access.SharesChannel("$1", "g.key", "p.key"))

// Peers returns, for each guest, the candidates that share a channel with it.
func (s *Store) Peers(
	ctx context.Context, community tenant.ID, guests, candidates []nostr.PubKey,
) (peers map[nostr.PubKey][][]byte, err error) {
	if len(guests) == 0 || len(candidates) == 0 {
		return nil, nil
	}
	err = s.read(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		peers = map[nostr.PubKey][][]byte{}
		err := sqlSharedChannels(community, guests, candidates).Each(ctx, conn, func(row peerRow) error {
			peers[row.Guest] = append(peers[row.Guest], row.Peer)
			return nil
		})
		if err != nil {
			return fmt.Errorf("find the peers of guests: %w", err)
		}
		return nil
	})
	return peers, err
}

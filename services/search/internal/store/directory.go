package store

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/search/internal/access"
)

// Community is a community and its hosts.
type Community struct {
	// ID is the surrogate key.
	ID tenant.ID
	// Name, Description and Icon are shown to clients (NIP-11).
	Name, Description, Icon string
	// Closed is true when only members may read and write.
	Closed bool
	// Public is true when public data needs no authentication.
	Public bool
	// Version is the ACL version.
	Version uint64
	// Hosts lists the primary host, then the aliases in alphabetical order.
	Hosts []string
	// MinPoW is the minimum NIP-13 difficulty of an event, in bits.
	MinPoW uint32
	// Quotas holds the overrides of the default quotas.
	Quotas map[string]int64
	// RetentionDays is how long history is kept. 0 is forever.
	RetentionDays int32
	// BlockedNetworks lists up to 1,024 blocked CIDR prefixes, most recent first.
	BlockedNetworks []string
	// Owner is the key of the owner who joined first, if any.
	Owner []byte
	// UUID is the public identifier.
	UUID string
	// Archived is true if the community is archived.
	Archived bool
	// Standby is true if the row came from a Postgres standby, which may lag.
	Standby bool
}

const maxBlockedNetworks = 1024

// communityByHost selects the community for the first registered host in $1. A deleted community's
// host stays registered without a community, so it does not fall through to later hosts.
//
// Index: community_hosts_pkey, communities_pkey, community_hosts_community, blocked_networks_pkey,
// community_members_pkey.
const communityByHost = `
SELECT c.id, c.name, c.description, c.icon, c.access = 'closed', c.access = 'public', c.acl_version,
    ARRAY(SELECT a.host FROM ingest.community_hosts a WHERE a.community_id = c.id ORDER BY a.is_primary DESC, a.host),
    c.min_pow, c.quotas, c.retention_days,
    ARRAY(SELECT b.network::text FROM ingest.blocked_networks b WHERE b.community_id = c.id
        ORDER BY b.decided_at DESC, b.network LIMIT $2),
    (SELECT m.pubkey FROM ingest.community_members m WHERE m.community_id = c.id AND m.role = 'owner'
        ORDER BY m.added_at, m.pubkey LIMIT 1),
    c.uuid::text, c.archived_at IS NOT NULL, pg_catalog.pg_is_in_recovery()
FROM (
    SELECT h.community_id FROM unnest($1::text[]) WITH ORDINALITY AS w (host, rank)
    JOIN ingest.community_hosts h ON h.host = w.host
    ORDER BY w.rank LIMIT 1
) AS h
JOIN ingest.communities c ON c.id = h.community_id`

// CommunityByHost returns the community for the first registered host and reports whether it found
// one. hosts must be normalized and in order of preference.
func (s *Store) CommunityByHost(ctx context.Context, hosts []string) (Community, bool, error) {
	var c Community
	found := false
	err := s.read(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		c = Community{}
		err := conn.QueryRow(ctx, communityByHost, hosts, maxBlockedNetworks).
			Scan(&c.ID, &c.Name, &c.Description, &c.Icon, &c.Closed, &c.Public, &c.Version, &c.Hosts, &c.MinPoW,
				&c.Quotas, &c.RetentionDays, &c.BlockedNetworks, &c.Owner,
				&c.UUID, &c.Archived, &c.Standby)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("find community by host: %w", err)
		}
		found = true
		return nil
	})
	return c, found, err
}

// topicAccess reads the access state of community $1 and channel $2 for keys $3. It is one
// statement so that it sees one snapshot. It reports now(), which the views also use for
// expiration, and each key's earliest future expiry.
//
// Index: communities_pkey, channels_h_key, community_members_pkey, channel_members_pkey,
// banned_pubkeys_pkey, agents_pkey.
const topicAccess = `
SELECT pg_catalog.pg_is_in_recovery(), (extract(epoch FROM now()) * 1000000)::bigint,
    c.id IS NOT NULL AND c.archived_at IS NULL, coalesce(c.access <> 'closed', false),
    coalesce(c.access = 'public', false), coalesce(c.acl_version, 0),
    ARRAY(SELECT q.key FROM unnest($3::bytea[]) AS q (key)
        WHERE c.access = 'closed' AND EXISTS (SELECT FROM ingest.effective_members m
            WHERE m.community_id = c.id AND m.pubkey = q.key OFFSET 0)),
    ARRAY(SELECT q.key FROM unnest($3::bytea[]) AS q (key)
        WHERE EXISTS (SELECT FROM ingest.effective_bans b WHERE b.community_id = c.id AND b.pubkey = q.key OFFSET 0)),
    ARRAY(SELECT q.key FROM unnest($3::bytea[]) AS q (key)
        WHERE EXISTS (SELECT FROM ingest.community_members m
            WHERE m.community_id = c.id AND m.role IN ('owner', 'admin') AND m.pubkey = q.key OFFSET 0)),
    ARRAY(SELECT a.pubkey || a.owner FROM ingest.agents a
        WHERE $2 = '' AND a.community_id = c.id AND a.pubkey = ANY ($3::bytea[])),
    ch.id IS NOT NULL, coalesce(ch.visibility = 'open', false), coalesce(ch.acl_version, 0),
    ARRAY(SELECT q.key FROM unnest($3::bytea[]) AS q (key)
        WHERE ch.visibility <> 'open' AND EXISTS (SELECT FROM ingest.channel_members m
            WHERE m.community_id = c.id AND m.channel_id = ch.id AND m.pubkey = q.key OFFSET 0)),
    ARRAY(SELECT e.pubkey || int8send((extract(epoch FROM min(e.at)) * 1000000)::bigint)
        FROM (
            SELECT a.pubkey, a.until FROM ingest.agents a WHERE a.community_id = c.id AND a.pubkey = ANY ($3::bytea[])
            UNION ALL
            SELECT b.pubkey, b.expires_at FROM ingest.banned_pubkeys b
            WHERE b.community_id = c.id AND b.pubkey = ANY ($3::bytea[])
            UNION ALL
            SELECT a.pubkey, b.expires_at FROM ingest.agents a
            CROSS JOIN LATERAL (SELECT o.expires_at FROM ingest.banned_pubkeys o
                WHERE o.community_id = c.id AND o.pubkey = a.owner OFFSET 0) AS b
            WHERE a.community_id = c.id AND a.pubkey = ANY ($3::bytea[])
        ) AS e (pubkey, at)
        WHERE e.at > now() GROUP BY e.pubkey),
    ` + postgres.HistoryID + `
FROM (SELECT) AS one
LEFT JOIN ingest.communities c ON c.id = $1
LEFT JOIN ingest.channels ch ON ch.community_id = c.id AND ch.h = $2`

// TopicAccess returns the access state of channel h for the given keys. An empty h selects the
// global topic.
func (s *Store) TopicAccess(
	ctx context.Context, community tenant.ID, h string, keys []nostr.PubKey,
) (access.Topic, error) {
	list := make([][]byte, len(keys))
	for i := range keys {
		list[i] = keys[i][:]
	}
	var t access.Topic
	err := s.read(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		t = access.Topic{}
		var ch access.Channel
		var hasChannel bool
		var members, banned, moderators, agents, channelMembers, expiries [][]byte
		err := conn.QueryRow(ctx, topicAccess, int64(community), h, list).Scan(&t.Standby, &t.Time, &t.Exists, &t.Open,
			&t.Public, &t.CommunityVersion, &members, &banned, &moderators, &agents, &hasChannel, &ch.Open, &ch.Version,
			&channelMembers, &expiries, &t.History)
		if err != nil {
			return fmt.Errorf("read topic access: %w", err)
		}
		t.Members = pubkeys(members)
		t.Banned = pubkeys(banned)
		t.Moderators = pubkeys(moderators)
		for _, a := range agents { // 32-byte agent key, 32-byte owner key
			t.Agents = append(t.Agents, access.Agent{Key: nostr.PubKey(a[:32]), Owner: nostr.PubKey(a[32:])})
		}
		for _, e := range expiries { // 32-byte key, 8-byte time
			t.Expiries = append(t.Expiries, access.Expiry{Key: nostr.PubKey(e[:32]), At: int64(binary.BigEndian.Uint64(e[32:]))})
		}
		if hasChannel {
			ch.Members = pubkeys(channelMembers)
			t.Channel = &ch
		}
		return nil
	})
	return t, err
}

// pubkeys converts keys read from the database. The schema guarantees their length.
func pubkeys(list [][]byte) []nostr.PubKey {
	keys := make([]nostr.PubKey, len(list))
	for i, b := range list {
		copy(keys[i][:], b)
	}
	return keys
}

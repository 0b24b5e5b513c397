package txn

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

var sqlBumpACL = stmt.Query1[tenant.ID, uint64](`
UPDATE ingest.communities SET acl_version = acl_version + 1 WHERE id = $1 RETURNING acl_version`)

var sqlAgentsOf = stmt.Query2[tenant.ID, [][]byte, [][]byte](`
SELECT ARRAY(SELECT a.pubkey FROM unnest($2::bytea[]) AS q (key) CROSS JOIN LATERAL (
    SELECT a.pubkey FROM ingest.agents a WHERE a.owner = q.key AND a.community_id = $1 OFFSET 0) AS a)`,
	stmt.Uses("agents_owner"))

// maxNamedKeys is the number of keys beyond which a change counts as one of everybody's access.
const maxNamedKeys = 1024

// AccessChange records where a Tx may have taken away a right to read or write.
type AccessChange struct {
	// Community is true if any channel may be affected.
	Community bool
	// Channels holds the database keys of the affected channels.
	Channels []int64
	// Privatized is true if the Tx has made its channel private.
	Privatized bool
	// Guests holds the keys that have become guests, and so no longer see every open channel.
	Guests [][]byte

	// bumped is the version that BumpACL made, or 0. It concerns keys, or all keys if everybody is set.
	bumped    uint64
	keys      []nostr.PubKey
	everybody bool
	// named holds the changes from NameKeys.
	named []*busv1.AccessChange
}

// BumpACL increments the community's ACL version, at most once per Tx. Later events carry the new
// version, which makes fanout recheck access before delivering them.
//
// Without keys, it rechecks everybody. Otherwise it rechecks the keys of all calls in the Tx and their
// agents, so those must be the only ones whose access the Tx changes.
func (tx *Tx) BumpACL(ctx context.Context, keys ...nostr.PubKey) error {
	change := &tx.Effects.Access
	change.Community = true
	change.everybody = change.everybody || len(keys) == 0
	change.keys = append(change.keys, keys...)
	if change.bumped != 0 {
		return nil
	}
	err := sqlBumpACL(tx.Community).Scan(ctx, tx.Conn, &change.bumped)
	if errors.Is(err, pgx.ErrNoRows) {
		return ErrNoCommunity
	}
	if err != nil {
		return fmt.Errorf("bump ACL version: %w", err)
	}
	c := tx.State.Communities[tx.Community]
	c.ACLVersion = change.bumped
	tx.State.Communities[tx.Community] = c
	return nil
}

// NameKeys states that a channel's ACL version differs from the version before it only in the
// membership of keys, so that fanout rechecks no others. The caller must have just incremented the
// version, unless it is the NamedVersion, and must list agents too. Without the call, fanout rechecks
// everybody.
func (tx *Tx) NameKeys(channel int64, version uint64, keys ...nostr.PubKey) {
	change := &tx.Effects.Access
	named := &busv1.AccessChange{ChannelId: channel, AclVersion: version, Pubkeys: nostr.ByteSlices(keys)}
	// Fanout believes the first announcement of a version, so there must be only one.
	i := slices.IndexFunc(change.named, func(c *busv1.AccessChange) bool {
		return c.GetChannelId() == channel && c.GetAclVersion() == version
	})
	if i >= 0 {
		named.Pubkeys = slices.Concat(change.named[i].GetPubkeys(), named.GetPubkeys())
		change.named = slices.Delete(change.named, i, i+1)
	}
	if n := len(named.GetPubkeys()); n > 0 && n <= maxNamedKeys {
		change.named = append(change.named, named)
	}
}

// NamedVersion returns a channel's latest ACL version that the Tx has named keys for, or 0.
func (tx *Tx) NamedVersion(channel int64) uint64 {
	for _, c := range slices.Backward(tx.Effects.Access.named) {
		if c.GetChannelId() == channel {
			return c.GetAclVersion()
		}
	}
	return 0
}

// NamedChanges returns the ACL versions of the Tx that concern only some keys. Package events calls it
// after the last write, and sets their epoch.
func (tx *Tx) NamedChanges(ctx context.Context) ([]*busv1.AccessChange, error) {
	change := &tx.Effects.Access
	if change.bumped == 0 || change.everybody || len(change.keys) > maxNamedKeys {
		return change.named, nil
	}
	keys := nostr.ByteSlices(change.keys)
	var agents [][]byte
	if err := sqlAgentsOf(tx.Community, keys).Scan(ctx, tx.Conn, &agents); err != nil {
		return nil, fmt.Errorf("list affected agents: %w", err)
	}
	if len(keys)+len(agents) > maxNamedKeys {
		return change.named, nil
	}
	return append(change.named, &busv1.AccessChange{AclVersion: change.bumped, Pubkeys: slices.Concat(keys, agents)}), nil
}

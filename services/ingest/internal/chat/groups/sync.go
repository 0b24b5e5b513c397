package groups

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const (
	// syncPage is the number of users that one transaction removes from a channel, and separately of the members
	// of linked groups that it considers adding. The community's other writes wait for that transaction.
	syncPage = 500
	// maxQueuedKeys is the maximum number of users who are queued in a channel. Beyond it, all are compared.
	maxQueuedKeys = syncPage
	// settleTime is how long a request keeps adding members and announcing changes before it leaves that to Sweep.
	settleTime = 3 * time.Second
)

// Joins the links l of channel @channel_id with the memberships m of user q that they call for. @private is whether the
// channel is private. A moderator cannot enter a private channel by joining a group that is linked to it.
const fromEntitled = `FROM ingest.group_channels l
    CROSS JOIN ingest.group_members_by_key(@community, l.handle, q.pubkey) AS m
    WHERE l.community_id = @community AND l.channel_id = @channel_id
        AND NOT (@private AND m.added_by IS NOT DISTINCT FROM m.pubkey AND m.added_at > l.created_at)`

// Is true if the links of channel @channel_id have been applied to user q.
const isGranted = `EXISTS (SELECT FROM ingest.group_grants_by_key(@community, @channel_id, q.pubkey))`

// Adds to a queued row s. More than @max_queued_keys users stand for everybody.
const mergeQueued = `ON CONFLICT (community_id, channel_id) DO UPDATE SET pubkeys = CASE
    WHEN cardinality(s.pubkeys) + cardinality(excluded.pubkeys) <= @max_queued_keys
        THEN s.pubkeys || excluded.pubkeys END, removing = s.removing OR excluded.removing`

// sqlQueuedCommunities skips communities that are being deleted.
var sqlQueuedCommunities = stmt.Query1[int, tenant.ID](`
SELECT s.community_id FROM ingest.group_syncs s
WHERE EXISTS (SELECT FROM ingest.communities_by_id(s.community_id) AS c WHERE c.deleting_at IS NULL)
GROUP BY s.community_id ORDER BY min(s.queued_at) LIMIT $1`, stmt.Scans("group_syncs"))

type backlog struct{ Queued, Removing bool }

var sqlBacklog = stmt.Query1[tenant.ID, backlog](`
SELECT count(*) > 0 AS queued, bool_or(removing) IS TRUE AS removing FROM ingest.group_syncs WHERE community_id = $1`,
	stmt.ScansCommunity("group_syncs"))

// work is what remains to be done in a channel.
type work struct {
	H string
	// PubKeys are the users to compare with the links. nil stands for everybody: first, all who must leave are
	// removed, and then a pass over the linked groups begins.
	PubKeys [][]byte
	// LastKey is the position of that pass. It is empty at its start, and nil if there is none.
	LastKey []byte
	Tally   string
	// Removing is true while some of those users may still have to leave.
	Removing bool
}

// sqlDequeue takes the channel that has waited longest.
var sqlDequeue = stmt.Query1[tenant.ID, work](`
DELETE FROM ingest.group_syncs s
WHERE s.community_id = $1
    AND s.channel_id = (SELECT channel_id FROM ingest.group_syncs WHERE community_id = $1 ORDER BY queued_at LIMIT 1)
RETURNING (SELECT ch.h FROM ingest.channels ch WHERE ch.community_id = $1 AND ch.id = s.channel_id) AS h, s.pubkeys,
    s.last_key, coalesce(s.tally::text, '{}') AS tally, s.removing`, stmt.ScansCommunity("group_syncs"))

type requeueArgs struct {
	Community tenant.ID
	ChannelID int64
	Keys      [][]byte
	LastKey   []byte
	Tally     string
	Removing  bool
}

var sqlRequeue = stmt.Exec[requeueArgs](`
INSERT INTO ingest.group_syncs (community_id, channel_id, pubkeys, last_key, tally, removing)
VALUES (@community, @channel_id, @keys, @last_key, @tally::text::jsonb, @removing)`)

type linkedKeysArgs struct {
	Community tenant.ID
	ChannelID int64
	LastKey   []byte
	Limit     int
}

// sqlLinkedKeys returns the next @limit members of the linked groups, in the order of their keys. Comparing the key
// alone would unlock the index that has the members of all groups.
var sqlLinkedKeys = stmt.Query[linkedKeysArgs, []byte](`
SELECT DISTINCT m.pubkey FROM ingest.group_channels l CROSS JOIN LATERAL (
    SELECT pubkey FROM ingest.group_members
    WHERE community_id = @community AND (handle, pubkey) > (l.handle, @last_key::bytea) AND handle <= l.handle
    ORDER BY handle, pubkey LIMIT @limit
) AS m
WHERE l.community_id = @community AND l.channel_id = @channel_id
ORDER BY 1 LIMIT @limit`, stmt.Uses("group_channels_pkey", "group_members_pkey"))

type grantArgs struct {
	Community tenant.ID
	ChannelID int64
	Private   bool
	Keys      [][]byte
}

// grant is a user to whom a link has been applied.
type grant struct {
	PubKey nostr.PubKey
	Handle string
	// Actor is the user who caused it, or nil for the provider. Owner then answers for the provider, and Claim is the
	// provider's groups claim.
	Actor, Owner []byte
	Source       api.GroupSource
	Claim        string
}

// sqlGrant applies the links to users @keys. A banned user waits for Resume.
var sqlGrant = stmt.Query[grantArgs, grant](`
WITH fresh AS (
    SELECT q.pubkey, cause.handle, cause.actor
    FROM (SELECT DISTINCT unnest(@keys::bytea[]) ORDER BY 1 OFFSET 0) AS q (pubkey)
    CROSS JOIN LATERAL (
        SELECT m.handle, CASE WHEN m.added_at > l.created_at THEN m.added_by ELSE l.created_by END AS actor
        `+fromEntitled+` ORDER BY m.handle LIMIT 1
    ) AS cause
    WHERE NOT `+isGranted+` AND NOT `+access.HasBan("@community", "q.pubkey")+`
), granted AS (
    INSERT INTO ingest.group_grants (community_id, channel_id, pubkey) SELECT @community, @channel_id, pubkey FROM fresh
)
SELECT f.pubkey, f.handle, f.actor, g.source, coalesce(i.groups_claim, '') AS claim, CASE
    WHEN f.actor IS NOT NULL THEN NULL
    WHEN g.source = 'claim' THEN i.groups_set_by
    ELSE (SELECT s.added_by FROM ingest.scim_members_by_key(@community, f.handle, person.id) AS s) END AS owner
FROM fresh f
CROSS JOIN LATERAL (
    SELECT source FROM ingest.groups WHERE community_id = @community AND handle = f.handle OFFSET 0) AS g
LEFT JOIN LATERAL (
    SELECT id FROM ingest.people WHERE community_id = @community AND pubkey = f.pubkey AND f.actor IS NULL OFFSET 0
) AS person ON true
LEFT JOIN ingest.identity_providers i ON i.community_id = @community`, stmt.Uses("group_channels_pkey"))

// Settle updates a community's queued channels. It returns nil only if everybody has left who must. It starts
// nothing else after settleTime, and leaves the rest to Sweep, as it does after an error.
func (s *Store) Settle(ctx context.Context, community tenant.ID) error {
	deadline := time.Now().Add(settleTime)
	for {
		var b backlog
		err := s.DB.Precheck(ctx, community, nostr.PubKey{}, func(r txn.Reader) error {
			return sqlBacklog(community).Scan(ctx, r.Conn, &b)
		})
		switch {
		case err != nil:
		case !b.Queued:
			return nil
		case b.Removing:
			_, err = s.DB.Modify(ctx, community, nostr.PubKey{}, func(tx *txn.Tx) error {
				_, err := removeNext(ctx, tx)
				return err
			})
		case time.Now().Before(deadline):
			err = s.syncNext(ctx, community)
		default:
			s.Wake()
			return nil
		}
		if err != nil {
			s.Wake()
			return err
		}
	}
}

// Sweep updates one page of one queued channel in each of up to limit communities. It returns the
// number of communities, so 0 means that no work remains.
func (s *Store) Sweep(ctx context.Context, limit int) (int, error) {
	communities, err := sqlQueuedCommunities(limit).All(ctx, s.DB.Pool)
	for _, community := range communities {
		err = errors.Join(err, s.syncNext(ctx, community))
	}
	return len(communities), err
}

// syncNext updates one page of the community's next queued channel, if there is one.
func (s *Store) syncNext(ctx context.Context, community tenant.ID) error {
	var p *page
	_, err := s.DB.Modify(ctx, community, nostr.PubKey{}, func(tx *txn.Tx) error {
		w, err := sqlDequeue(community).One(ctx, tx.Conn)
		if err != nil {
			return err
		}
		if p, err = openPage(ctx, tx, w); err != nil {
			return err
		}
		return p.apply(ctx)
	})
	switch {
	case errors.Is(err, pgx.ErrNoRows), errors.Is(err, txn.ErrNoCommunity):
		return nil
	case err != nil:
		return fmt.Errorf("apply groups to channel: %w", err)
	}
	s.Observe(ctx, p.announced.Joined.Count, p.announced.Left.Count)
	return nil
}

// page is one transaction's part of the work in a channel.
type page struct {
	work
	tx        *txn.Tx
	ch        *channel.Channel
	tally     tally
	joined    []nostr.PubKey
	announced channel.Change
}

// apply removes members before it adds any, and queues what remains. Queued users are served by the next page, so
// that their removal never waits for a pass.
func (p *page) apply(ctx context.Context) error {
	// A pass that starts again is announced as it stands, or repeated changes could postpone that forever.
	restarted := p.PubKeys == nil && p.LastKey != nil
	if restarted {
		p.LastKey = nil
	}
	ended, err := p.leave(ctx, p.PubKeys, syncPage)
	more := ended == syncPage
	p.Removing = more
	if err == nil && !more {
		more, err = p.join(ctx)
	}
	if err != nil {
		return err
	}
	p.ch.Members += len(p.joined)
	if !more || restarted || p.tally.isFull() {
		p.announced = p.tally.Change
		if err := p.tally.announce(ctx, p.tx, p.ch); err != nil {
			return err
		}
	}
	if err := channel.Notify(ctx, p.tx, p.ch, p.joined, nil); err != nil || !more {
		return err
	}
	return p.requeue(ctx)
}

// join adds those of the queued users, and of the pass's next ones, whom the links call for. It adds nobody to an
// archived channel, where nobody would notice. Unarchiving queues the channel again.
func (p *page) join(ctx context.Context) (more bool, err error) {
	if p.ch.Archived {
		return false, nil
	}
	tx := p.tx
	keys, err := p.takeKeys(ctx)
	if err != nil {
		return false, err
	}
	args := grantArgs{Community: tx.Community, ChannelID: p.ch.ID, Private: p.ch.Private, Keys: keys}
	grants, err := sqlGrant(args).All(ctx, tx.Conn)
	if err != nil {
		return false, err
	}
	members := make([]channel.Member, len(grants))
	for i, g := range grants {
		members[i] = channel.Member{
			Key: g.PubKey, Role: p.ch.JoinRole(), Group: g.Handle, Actor: hex.EncodeToString(g.Actor),
		}
	}
	p.joined, err = channel.Add(ctx, tx, p.ch, "group", members...)
	for _, g := range grants {
		if slices.Contains(p.joined, g.PubKey) {
			p.tally.addJoined(g)
		}
	}
	return p.LastKey != nil, err
}

// takeKeys empties the queued users, and returns them with the next users of the pass, if there is one.
func (p *page) takeKeys(ctx context.Context) ([][]byte, error) {
	keys := p.PubKeys
	if keys == nil {
		p.LastKey = []byte{}
	}
	p.PubKeys = [][]byte{}
	if p.LastKey == nil {
		return keys, nil
	}
	args := linkedKeysArgs{Community: p.tx.Community, ChannelID: p.ch.ID, LastKey: p.LastKey, Limit: syncPage}
	next, err := sqlLinkedKeys(args).All(ctx, p.tx.Conn)
	p.LastKey = nil
	if len(next) == syncPage {
		p.LastKey = next[syncPage-1]
	}
	return append(keys, next...), err
}

package groups

import (
	"context"
	"encoding/hex"
	"encoding/json"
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
	// settleTime is how long a request keeps updating channels before it leaves the rest to Sweep.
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
        THEN s.pubkeys || excluded.pubkeys END`

// sqlQueuedCommunities skips communities that are being deleted.
var sqlQueuedCommunities = stmt.Query1[int, tenant.ID](`
SELECT s.community_id FROM ingest.group_syncs s
WHERE EXISTS (SELECT FROM ingest.communities_by_id(s.community_id) AS c WHERE c.deleting_at IS NULL)
GROUP BY s.community_id ORDER BY min(s.queued_at) LIMIT $1`, stmt.Scans("group_syncs"))

var sqlIsQueued = stmt.Query1[tenant.ID, bool](`
SELECT EXISTS (SELECT FROM ingest.group_syncs WHERE community_id = $1)`, stmt.ScansCommunity("group_syncs"))

// work is what remains to be done in a channel.
type work struct {
	H string
	// PubKeys are the users to compare with the links. nil stands for everybody: first, all who must leave are
	// removed, and then a pass over the linked groups begins.
	PubKeys [][]byte
	// LastKey is the position of that pass. It is empty at its start, and nil if there is none.
	LastKey []byte
	Tally   string
}

// sqlDequeue takes the channel that has waited longest.
var sqlDequeue = stmt.Query1[tenant.ID, work](`
DELETE FROM ingest.group_syncs s
WHERE s.community_id = $1
    AND s.channel_id = (SELECT channel_id FROM ingest.group_syncs WHERE community_id = $1 ORDER BY queued_at LIMIT 1)
RETURNING (SELECT ch.h FROM ingest.channels ch WHERE ch.community_id = $1 AND ch.id = s.channel_id) AS h, s.pubkeys,
    s.last_key, coalesce(s.tally::text, '{}') AS tally`, stmt.ScansCommunity("group_syncs"))

type requeueArgs struct {
	Community tenant.ID
	ChannelID int64
	Keys      [][]byte
	LastKey   []byte
	Tally     string
}

var sqlRequeue = stmt.Exec[requeueArgs](`
INSERT INTO ingest.group_syncs (community_id, channel_id, pubkeys, last_key, tally)
VALUES (@community, @channel_id, @keys, @last_key, @tally::text::jsonb)`)

type endGrantsArgs struct {
	grantArgs
	Limit int
}

// Among users @keys, or everybody if that is NULL, deletes up to @limit grants that no link calls for.
var sqlEndGrants = stmt.Query[endGrantsArgs, nostr.PubKey](`
DELETE FROM ingest.group_grants WHERE community_id = @community AND channel_id = @channel_id AND pubkey = ANY (ARRAY(
    SELECT q.pubkey FROM (
        SELECT DISTINCT q.pubkey FROM unnest(@keys::bytea[]) AS q (pubkey) WHERE `+isGranted+`
        UNION ALL SELECT pubkey FROM ingest.group_grants WHERE community_id = @community AND channel_id = @channel_id
            AND @keys IS NULL
    ) AS q
    WHERE NOT EXISTS (SELECT `+fromEntitled+`)
    LIMIT @limit))
RETURNING pubkey`, stmt.Uses("group_channels_pkey", "group_grants_pkey"))

// sqlLeaving returns those of users $3 whom a link added. An owner stays unless another one does.
var sqlLeaving = stmt.Query3[tenant.ID, int64, []nostr.PubKey, nostr.PubKey](`
SELECT m.pubkey FROM unnest($3::bytea[]) AS q (pubkey)
CROSS JOIN ingest.channel_members_by_key($1, $2, q.pubkey) AS m
WHERE m.from_group AND (m.role <> 'owner' OR EXISTS (SELECT FROM ingest.channel_members o
    WHERE o.community_id + 0 = $1 AND o.channel_id + 0 = $2
        AND ingest.list_position(o.role, o.added_at, o.pubkey) < '\x01' AND NOT (o.from_group AND o.pubkey = ANY ($3))
        AND NOT EXISTS (SELECT FROM ingest.agents_by_pubkey($1, o.pubkey) AS a
            WHERE a.owner = o.added_by AND a.owner = ANY ($3))))`, stmt.Uses("channel_members_order"))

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

// Settle updates a community's queued channels. It serves them round-robin, so a large addition does not delay
// a removal. After settleTime, or after an error, it leaves the rest to Sweep.
func (s *Store) Settle(ctx context.Context, community tenant.ID) error {
	deadline := time.Now().Add(settleTime)
	for {
		var queued bool
		err := s.DB.Precheck(ctx, community, nostr.PubKey{}, func(r txn.Reader) error {
			return sqlIsQueued(community).Scan(ctx, r.Conn, &queued)
		})
		if err == nil && !queued {
			return nil
		}
		if err == nil {
			err = s.syncNext(ctx, community)
		}
		if err != nil || time.Now().After(deadline) {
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
	var p page
	_, err := s.DB.Modify(ctx, community, nostr.PubKey{}, func(tx *txn.Tx) (err error) {
		p = page{tx: tx}
		if err := sqlDequeue(community).Scan(ctx, tx.Conn, &p.work); err != nil {
			return err
		}
		if err := json.Unmarshal([]byte(p.Tally), &p.tally); err != nil {
			return fmt.Errorf("decode tally: %w", err)
		}
		if p.ch, err = channel.Load(ctx, tx, p.H, nostr.PubKey{}); err != nil {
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
	s.Observe(ctx, len(p.joined), len(p.left))
	return nil
}

// page is one transaction's part of the work in a channel.
type page struct {
	work
	tx           *txn.Tx
	ch           *channel.Channel
	tally        tally
	joined, left []nostr.PubKey
}

// apply removes members before it adds any, and queues what remains. Queued users are served by the next page, so
// that their removal never waits for a pass.
func (p *page) apply(ctx context.Context) error {
	// A pass that starts again is announced as it stands, or repeated changes could postpone that forever.
	restarted := p.PubKeys == nil && p.LastKey != nil
	if restarted {
		p.LastKey = nil
	}
	more, err := p.leave(ctx)
	if err == nil && !more {
		more, err = p.join(ctx)
	}
	if err != nil {
		return err
	}
	p.ch.Members += len(p.joined) - len(p.left)
	if !more || restarted || p.tally.isFull() {
		if err := p.tally.announce(ctx, p.tx, p.ch); err != nil {
			return err
		}
	}
	if err := channel.Notify(ctx, p.tx, p.ch, p.joined, p.left); err != nil || !more {
		return err
	}
	text, err := json.Marshal(p.tally)
	if err != nil {
		return fmt.Errorf("encode tally: %w", err)
	}
	return p.tx.Run(ctx, "queue channel", sqlRequeue(requeueArgs{
		Community: p.tx.Community, ChannelID: p.ch.ID, Keys: p.PubKeys, LastKey: p.LastKey, Tally: string(text),
	}))
}

// leave ends up to syncPage of the memberships that the channel's links no longer call for.
func (p *page) leave(ctx context.Context) (more bool, err error) {
	tx := p.tx
	args := grantArgs{Community: tx.Community, ChannelID: p.ch.ID, Private: p.ch.Private, Keys: p.PubKeys}
	ended, err := sqlEndGrants(endGrantsArgs{grantArgs: args, Limit: syncPage}).All(ctx, tx.Conn)
	if err != nil || len(ended) == 0 {
		return false, err
	}
	leaving, err := sqlLeaving(tx.Community, p.ch.ID, ended).All(ctx, tx.Conn)
	if err != nil {
		return false, err
	}
	p.left, err = channel.Remove(ctx, tx, p.ch, "group", leaving...)
	p.tally.Left.Add(p.left...)
	return len(ended) == syncPage, err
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

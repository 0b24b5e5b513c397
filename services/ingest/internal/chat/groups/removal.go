package groups

import (
	"context"
	"encoding/json"
	"fmt"
	"math"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// A removal deletes the memberships before it is acknowledged, so no reader of them needs to know about groups. It
// signs nothing, which takes most of a change's time. Notices, member lists and notifications follow in Store.Sweep.

const (
	// removalPage is the number of memberships after which a transaction leaves a removal to the next one.
	removalPage = 2000
	// removalChannels is the number of channels that such a transaction considers.
	removalChannels = 25
)

const selectWork = `SELECT ch.h, s.pubkeys, s.last_key, coalesce(s.tally::text, '{}') AS tally, s.removing `

var sqlRemovals = stmt.Query2[tenant.ID, int, work](selectWork+`
FROM ingest.group_syncs s CROSS JOIN ingest.channels_by_id($1, s.channel_id) AS ch
WHERE s.community_id = $1 AND s.removing ORDER BY s.queued_at LIMIT $2`, stmt.ScansCommunity("group_syncs"))

// sqlLinkedWork returns the work of the queued channels that group $2 is linked to.
var sqlLinkedWork = stmt.Query2[tenant.ID, string, work](selectWork+`
FROM ingest.group_channels l CROSS JOIN ingest.channels_by_id($1, l.channel_id) AS ch
CROSS JOIN LATERAL (
    SELECT * FROM ingest.group_syncs WHERE community_id = $1 AND channel_id = l.channel_id OFFSET 0) AS s
WHERE l.handle = $2 AND l.community_id = $1`, stmt.Uses("group_channels_handle"))

var sqlChannelWork = stmt.Query2[tenant.ID, string, work](selectWork + `
FROM ingest.channels_by_h($1, $2) AS ch CROSS JOIN LATERAL (
    SELECT * FROM ingest.group_syncs WHERE community_id = $1 AND channel_id = ch.id OFFSET 0) AS s`)

type saveRemovalArgs struct {
	Community tenant.ID
	ChannelID int64
	Tally     string
	Removing  bool
}

var sqlSaveRemoval = stmt.Exec[saveRemovalArgs](`
UPDATE ingest.group_syncs SET tally = @tally::text::jsonb, removing = @removing
WHERE community_id = @community AND channel_id = @channel_id`)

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

// removeNext continues the removals that have waited longest, and reports whether there were any.
func removeNext(ctx context.Context, tx *txn.Tx) (bool, error) {
	queued, err := sqlRemovals(tx.Community, removalChannels).All(ctx, tx.Conn)
	if err != nil {
		return false, fmt.Errorf("find removals: %w", err)
	}
	room := removalPage
	for i := 0; i < len(queued) && room > 0; i++ {
		p, err := openPage(ctx, tx, queued[i])
		if err != nil {
			return false, err
		}
		ended, err := p.leave(ctx, p.PubKeys, room)
		if err != nil {
			return false, err
		}
		p.Removing = ended == room
		room -= ended
		if err := p.saveRemoval(ctx); err != nil {
			return false, err
		}
	}
	return len(queued) > 0, nil
}

// finishRemovals completes all removals in tx, however large. That suits only a community that serves nobody yet.
func finishRemovals(ctx context.Context, tx *txn.Tx) error {
	for {
		if found, err := removeNext(ctx, tx); err != nil || !found {
			return err
		}
	}
}

// removeNow takes the users keys, or else everybody, out of the queued channels whose links no longer call for them.
func removeNow(ctx context.Context, tx *txn.Tx, channels *stmt.Rows[work], keys [][]byte) error {
	queued, err := channels.All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("find queued channels: %w", err)
	}
	// The link removes them. As their own act, a removal at a sign-in would keep the invite codes that they know.
	actor := tx.Actor
	tx.Actor = nostr.PubKey{}
	defer func() { tx.Actor = actor }()
	for _, w := range queued {
		p, err := openPage(ctx, tx, w)
		if err != nil {
			return err
		}
		if _, err := p.leave(ctx, keys, math.MaxInt32); err != nil {
			return err
		}
		if err := p.saveRemoval(ctx); err != nil {
			return err
		}
	}
	return nil
}

// removeSelfAdded removes the moderators who have entered a channel through a group while it was open. See
// fromEntitled.
func removeSelfAdded(ctx context.Context, tx *txn.Tx) error {
	if !tx.Effects.Access.Privatized {
		return nil
	}
	return removeNow(ctx, tx, sqlChannelWork(tx.Community, tx.Channel), nil)
}

func openPage(ctx context.Context, tx *txn.Tx, w work) (p *page, err error) {
	p = &page{work: w, tx: tx}
	if err := json.Unmarshal([]byte(w.Tally), &p.tally); err != nil {
		return nil, fmt.Errorf("decode tally: %w", err)
	}
	p.ch, err = channel.Load(ctx, tx, w.H, nostr.PubKey{})
	return p, err
}

// saveRemoval stores the progress of a removal. The channel keeps its place in the queue.
func (p *page) saveRemoval(ctx context.Context) error {
	text, err := json.Marshal(p.tally)
	if err != nil {
		return fmt.Errorf("encode tally: %w", err)
	}
	return p.tx.Run(ctx, "save removal", sqlSaveRemoval(saveRemovalArgs{
		Community: p.tx.Community, ChannelID: p.ch.ID, Tally: string(text), Removing: p.Removing,
	}))
}

// requeue stores what remains to be done in a channel that was taken from the queue.
func (p *page) requeue(ctx context.Context) error {
	text, err := json.Marshal(p.tally)
	if err != nil {
		return fmt.Errorf("encode tally: %w", err)
	}
	return p.tx.Run(ctx, "queue channel", sqlRequeue(requeueArgs{
		Community: p.tx.Community, ChannelID: p.ch.ID, Keys: p.PubKeys, LastKey: p.LastKey, Tally: string(text),
		Removing: p.Removing,
	}))
}

// leave ends up to limit of the grants that the channel's links no longer call for, with their memberships, and
// returns their number. It considers only keys, unless that is nil.
func (p *page) leave(ctx context.Context, keys [][]byte, limit int) (int, error) {
	tx := p.tx
	args := grantArgs{Community: tx.Community, ChannelID: p.ch.ID, Private: p.ch.Private, Keys: keys}
	ended, err := sqlEndGrants(endGrantsArgs{grantArgs: args, Limit: limit}).All(ctx, tx.Conn)
	if err != nil || len(ended) == 0 {
		return 0, err
	}
	leaving, err := sqlLeaving(tx.Community, p.ch.ID, ended).All(ctx, tx.Conn)
	if err != nil {
		return 0, err
	}
	left, err := channel.Remove(ctx, tx, p.ch, "group", leaving...)
	if err != nil {
		return 0, err
	}
	p.ch.Members -= len(left)
	p.tally.Left.Add(left...)
	return len(ended), channel.NotifyLater(ctx, tx, p.ch, nil, left)
}

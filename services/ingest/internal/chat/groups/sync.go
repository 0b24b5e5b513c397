package groups

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const (
	// syncPage is the maximum number of users that one transaction adds to a channel, and separately
	// of those that it removes.
	syncPage = 50
	// maxQueuedKeys is the maximum number of users who are queued in a channel. Beyond it, all are compared.
	maxQueuedKeys = 1000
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

type dequeueRow struct {
	H       string
	PubKeys [][]byte
}

// sqlDequeue takes the channel that has waited longest.
var sqlDequeue = stmt.Query1[tenant.ID, dequeueRow](`
DELETE FROM ingest.group_syncs s
WHERE s.community_id = $1
    AND s.channel_id = (SELECT channel_id FROM ingest.group_syncs WHERE community_id = $1 ORDER BY queued_at LIMIT 1)
RETURNING (SELECT ch.h FROM ingest.channels ch WHERE ch.community_id = $1 AND ch.id = s.channel_id) AS h, s.pubkeys`,
	stmt.ScansCommunity("group_syncs"))

// Among users @keys, or everybody if that is NULL, deletes up to @limit grants that no link calls for.
var sqlEndGrants = stmt.Query[grantArgs, nostr.PubKey](`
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

type grantArgs struct {
	Community tenant.ID
	ChannelID int64
	Private   bool
	Limit     int
	Keys      [][]byte
}

type grantRow struct {
	PubKey nostr.PubKey
	Handle string
	Actor  []byte
}

// sqlGrant applies the links to up to @limit more of users @keys, or of everybody if that is NULL.
// Returns for each the group and whoever caused it. A banned user waits for Resume.
var sqlGrant = stmt.Query[grantArgs, grantRow](`
WITH fresh AS (
    SELECT q.pubkey, cause.handle, cause.actor FROM (
        SELECT unnest(@keys::bytea[])
        UNION SELECT m.pubkey FROM ingest.group_channels l
        CROSS JOIN LATERAL (
            SELECT * FROM ingest.group_members m WHERE m.community_id = @community AND m.handle = l.handle OFFSET 0)
                AS m
        WHERE l.community_id = @community AND l.channel_id = @channel_id AND @keys IS NULL
        ORDER BY 1 OFFSET 0
    ) AS q (pubkey)
    CROSS JOIN LATERAL (
        SELECT m.handle, CASE WHEN m.added_at > l.created_at THEN m.added_by ELSE l.created_by END AS actor
        `+fromEntitled+` ORDER BY m.handle LIMIT 1
    ) AS cause
    WHERE NOT `+isGranted+` AND NOT `+access.HasBan("@community", "q.pubkey")+`
    LIMIT @limit
), granted AS (
    INSERT INTO ingest.group_grants (community_id, channel_id, pubkey) SELECT @community, @channel_id, pubkey FROM fresh
)
SELECT pubkey, handle, actor FROM fresh`, stmt.Uses("group_channels_pkey", "group_members_pkey"))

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
	var added, removed int
	_, err := s.DB.Modify(ctx, community, nostr.PubKey{}, func(tx *txn.Tx) error {
		var row dequeueRow
		if err := sqlDequeue(community).Scan(ctx, tx.Conn, &row); err != nil {
			return err
		}
		ch, err := channel.Load(ctx, tx, row.H, nostr.PubKey{})
		if err != nil {
			return err
		}
		left, moreLeave, err := leave(ctx, tx, ch, row.PubKeys)
		if err != nil {
			return err
		}
		joined, moreJoin, err := join(ctx, tx, ch, row.PubKeys)
		if err != nil {
			return err
		}
		added = len(joined)
		removed = len(left)
		if err := announce(ctx, tx, ch, joined, left); err != nil || !moreLeave && !moreJoin {
			return err
		}
		return tx.Run(ctx, "queue channel", sqlQueueChannel(queueChannelArgs{
			Community: community, ChannelID: ch.ID, Keys: row.PubKeys, MaxQueuedKeys: maxQueuedKeys,
		}))
	})
	switch {
	case errors.Is(err, pgx.ErrNoRows), errors.Is(err, txn.ErrNoCommunity):
		return nil
	case err != nil:
		return fmt.Errorf("apply groups to channel: %w", err)
	}
	s.Observe(ctx, added, removed)
	return nil
}

// announce publishes a page of changes. A private channel also gets an ordinary message about its
// new members, because not every client shows system messages.
func announce(
	ctx context.Context, tx *txn.Tx, ch *channel.Channel, joined []channel.Member, left []nostr.PubKey,
) error {
	if len(joined)+len(left) == 0 {
		return nil
	}
	if ch.Private && len(joined) > 0 {
		notice, err := describe(ctx, tx, joined)
		if err != nil {
			return err
		}
		tx.Emit(txn.Draft{
			Kind: nostr.KindChat, Channel: ch.H, Content: notice,
			Tags: nostr.Tags{{"h", ch.H}, {kind.NoticeTag, "member_joined"}},
		})
	}
	return channel.Announce(ctx, tx, ch, joined, left)
}

// describe returns one sentence for each group and actor. NIP-27 links without p tags notify nobody.
func describe(ctx context.Context, tx *txn.Tx, joined []channel.Member) (string, error) {
	var causes []string
	names := map[string][]string{}
	for _, c := range joined {
		by, err := addedBy(ctx, tx, c.Group, c.Key, c.Actor)
		if err != nil {
			return "", err
		}
		cause := "the group @" + c.Group + ", " + by + "."
		if names[cause] == nil {
			causes = append(causes, cause)
		}
		names[cause] = append(names[cause], profileLink(c.Key))
	}
	var lines []string
	for _, cause := range causes {
		lines = append(lines, strings.Join(names[cause], ", ")+" joined through "+cause)
	}
	return strings.Join(lines, "\n"), nil
}

func profileLink(key nostr.PubKey) string {
	npub, _ := nip19.Ref{Type: nip19.PubKey, PubKey: key}.Encode() // a key always fits
	return "nostr:" + npub
}

// leave ends one page of the memberships that the channel's links no longer call for. It considers the
// users with the given keys, or everybody if keys is nil.
func leave(
	ctx context.Context, tx *txn.Tx, ch *channel.Channel, keys [][]byte,
) (left []nostr.PubKey, more bool, err error) {
	args := grantArgs{Community: tx.Community, ChannelID: ch.ID, Private: ch.Private, Limit: syncPage, Keys: keys}
	ended, err := sqlEndGrants(args).All(ctx, tx.Conn)
	if err != nil || len(ended) == 0 {
		return nil, false, err
	}
	leaving, err := sqlLeaving(tx.Community, ch.ID, ended).All(ctx, tx.Conn)
	if err != nil {
		return nil, false, err
	}
	left, err = channel.Remove(ctx, tx, ch, "group", leaving...)
	return left, len(ended) == syncPage, err
}

// join is like leave for the members that the links call for. It adds nobody to an archived channel, where
// nobody would notice. Unarchiving queues the channel again.
func join(
	ctx context.Context, tx *txn.Tx, ch *channel.Channel, keys [][]byte,
) (joined []channel.Member, more bool, err error) {
	if ch.Archived {
		return nil, false, nil
	}
	args := grantArgs{Community: tx.Community, ChannelID: ch.ID, Private: ch.Private, Limit: syncPage, Keys: keys}
	if err := sqlGrant(args).Each(ctx, tx.Conn, func(row grantRow) error { // also reports the query's error
		joined = append(joined, channel.Member{
			Key: row.PubKey, Role: channel.RoleMember, Group: row.Handle, Actor: hex.EncodeToString(row.Actor),
		})
		return nil
	}); err != nil {
		return nil, false, err
	}
	more = len(joined) == syncPage
	added, err := channel.Add(ctx, tx, ch, "group", joined...)
	return slices.DeleteFunc(joined, func(m channel.Member) bool { return !slices.Contains(added, m.Key) }), more, err
}

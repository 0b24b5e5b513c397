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

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// syncPage is the maximum number of users that one transaction adds to a channel, and separately
	// of those that it removes.
	syncPage = 50
	// settleTime is how long a request keeps updating channels before it leaves the rest to Sweep.
	settleTime = 3 * time.Second
)

const (
	// Joins the links l of channel $2 with the members m that they call for. $3 is whether the channel
	// is private. A moderator cannot enter a private channel by joining a group that is linked to it.
	// Indexes: group_channels_pkey, group_members_pkey.
	fromEntitled = `FROM ingest.group_channels l JOIN ingest.group_members m ON m.community_id = $1 AND m.handle = l.handle
    WHERE l.community_id = $1 AND l.channel_id = $2
        AND NOT ($3 AND m.added_by IS NOT DISTINCT FROM m.pubkey AND m.added_at > l.created_at)`

	// Skips communities that are being deleted. Indexes: group_syncs_pkey, communities_pkey.
	sqlQueuedCommunities = `
SELECT s.community_id FROM ingest.group_syncs s
WHERE EXISTS (SELECT FROM ingest.communities c WHERE c.id = s.community_id AND c.deleting_at IS NULL OFFSET 0)
GROUP BY s.community_id ORDER BY min(s.queued_at) LIMIT $1`

	// Index: group_syncs_pkey.
	sqlIsQueued = `SELECT EXISTS (SELECT FROM ingest.group_syncs WHERE community_id = $1)`

	// Takes the channel that has waited longest. Indexes: group_syncs_pkey, channels_pkey.
	sqlDequeue = `
DELETE FROM ingest.group_syncs s
WHERE s.community_id = $1
    AND s.channel_id = (SELECT channel_id FROM ingest.group_syncs WHERE community_id = $1 ORDER BY queued_at LIMIT 1)
RETURNING (SELECT ch.h FROM ingest.channels ch WHERE ch.community_id = $1 AND ch.id = s.channel_id)`

	// Deletes up to $4 grants that no link calls for. Index: group_grants_pkey.
	sqlEndGrants = `
DELETE FROM ingest.group_grants WHERE community_id = $1 AND channel_id = $2 AND pubkey = ANY (ARRAY(
    SELECT g.pubkey FROM ingest.group_grants g
    WHERE g.community_id = $1 AND g.channel_id = $2
        AND NOT EXISTS (SELECT ` + fromEntitled + ` AND m.pubkey = g.pubkey OFFSET 0)
    LIMIT $4))
RETURNING pubkey`

	// Removes those of users $3 whom a link added, with their invites and the agents that they brought.
	// An owner stays unless another one does. Indexes: channel_members_pkey, agents_owner, channel_invites_pkey.
	sqlLeave = `
WITH brought AS (
    SELECT a.pubkey, a.owner FROM ingest.agents a
    WHERE a.owner = ANY ($3::bytea[]) AND a.community_id = $1 AND EXISTS (SELECT FROM ingest.channel_members m
        WHERE m.community_id = $1 AND m.channel_id = $2 AND m.pubkey = a.pubkey AND m.added_by = a.owner OFFSET 0)
), leaving AS (
    SELECT m.pubkey FROM ingest.channel_members m
    WHERE m.community_id = $1 AND m.channel_id = $2 AND m.pubkey = ANY ($3) AND m.from_group
        AND (m.role <> 'owner' OR EXISTS (SELECT FROM ingest.channel_members o
            WHERE o.community_id = $1 AND o.channel_id = $2 AND o.role = 'owner'
                AND NOT (o.from_group AND o.pubkey = ANY ($3)) AND o.pubkey NOT IN (SELECT pubkey FROM brought)))
), deleted AS (
    DELETE FROM ingest.channel_members WHERE community_id = $1 AND channel_id = $2 AND pubkey = ANY (ARRAY(
        SELECT pubkey FROM leaving
        UNION ALL SELECT pubkey FROM brought WHERE owner IN (SELECT pubkey FROM leaving)))
    RETURNING pubkey
), invites AS (
    DELETE FROM ingest.channel_invites
    WHERE community_id = $1 AND channel_id = $2 AND created_by IN (SELECT pubkey FROM deleted)
)
SELECT pubkey FROM deleted`

	// Applies the links to up to $4 more users. Returns for each the group, whoever caused it, and
	// whether the user is new to the channel. Indexes: group_grants_pkey, channel_members_pkey.
	sqlGrant = `
WITH fresh AS (
    SELECT DISTINCT ON (m.pubkey) m.pubkey, m.handle,
        CASE WHEN m.added_at > l.created_at THEN m.added_by ELSE l.created_by END AS actor
    ` + fromEntitled + `
        AND NOT EXISTS (SELECT FROM ingest.group_grants g
            WHERE g.community_id = $1 AND g.channel_id = $2 AND g.pubkey = m.pubkey OFFSET 0)
    ORDER BY m.pubkey, m.handle LIMIT $4
), granted AS (
    INSERT INTO ingest.group_grants (community_id, channel_id, pubkey) SELECT $1, $2, pubkey FROM fresh
), added AS (
    INSERT INTO ingest.channel_members (community_id, channel_id, pubkey, role, from_group)
    SELECT $1, $2, pubkey, 'member', true FROM fresh
    ON CONFLICT DO NOTHING
    RETURNING pubkey
)
SELECT f.pubkey, f.handle, f.actor, f.pubkey IN (SELECT pubkey FROM added) FROM fresh f`
)

// Settle updates a community's queued channels. They take turns, so a large addition does not delay
// a removal. After settleTime, or after an error, it leaves the rest to Sweep.
func (s *Store) Settle(ctx context.Context, community int64) error {
	deadline := time.Now().Add(settleTime)
	for {
		var queued bool
		err := s.DB.Precheck(ctx, community, nostr.PubKey{}, func(r txn.Reader) error {
			return r.Conn.QueryRow(ctx, sqlIsQueued, community).Scan(&queued)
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
	communities, err := s.DB.QueryIDs(ctx, sqlQueuedCommunities, limit)
	for _, community := range communities {
		err = errors.Join(err, s.syncNext(ctx, community))
	}
	return len(communities), err
}

// syncNext updates one page of the community's next queued channel, if there is one.
func (s *Store) syncNext(ctx context.Context, community int64) error {
	var added, removed int
	_, err := s.DB.Modify(ctx, community, nostr.PubKey{}, func(tx *txn.Tx) error {
		var h string
		if err := tx.Conn.QueryRow(ctx, sqlDequeue, community).Scan(&h); err != nil {
			return err
		}
		ch, err := channel.Load(ctx, tx, h, nostr.PubKey{})
		if err != nil {
			return err
		}
		left, moreLeave, err := leave(ctx, tx, ch)
		if err != nil {
			return err
		}
		joined, moreJoin, err := join(ctx, tx, ch, channel.MaxMembers-ch.Members+len(left))
		if err != nil {
			return err
		}
		added = len(joined)
		removed = len(left)
		if err := announce(ctx, tx, ch, joined, left); err != nil || !moreLeave && !moreJoin {
			return err
		}
		return tx.Exec(ctx, "queue channel", sqlQueueChannel, community, ch.ID)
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
func announce(ctx context.Context, tx *txn.Tx, ch *channel.Channel, joined, left []channel.Change) error {
	if len(joined)+len(left) == 0 {
		return nil
	}
	if ch.Private && len(joined) > 0 {
		tx.Emit(txn.Draft{
			Kind: nostr.KindChat, Channel: ch.H, Content: describe(joined),
			Tags: nostr.Tags{{"h", ch.H}, {kind.NoticeTag, "member_joined"}},
		})
	}
	return channel.Announce(ctx, tx, ch, slices.Concat(joined, left))
}

// describe returns one sentence for each group and actor. NIP-27 links without p tags notify nobody.
func describe(joined []channel.Change) string {
	var causes []string
	names := map[string][]string{}
	for _, c := range joined {
		cause := "the group @" + c.Group + ", added by the identity provider."
		if actor, err := nostr.ParsePubKey(c.Actor); err == nil {
			cause = "the group @" + c.Group + ", added by " + profileLink(actor) + "."
		}
		if names[cause] == nil {
			causes = append(causes, cause)
		}
		names[cause] = append(names[cause], profileLink(c.Key))
	}
	var lines []string
	for _, cause := range causes {
		lines = append(lines, strings.Join(names[cause], ", ")+" joined through "+cause)
	}
	return strings.Join(lines, "\n")
}

func profileLink(key nostr.PubKey) string {
	npub, _ := nip19.Ref{Type: nip19.PubKey, PubKey: key}.Encode() // a key always fits
	return "nostr:" + npub
}

// leave ends one page of the memberships that the channel's links no longer call for.
func leave(ctx context.Context, tx *txn.Tx, ch *channel.Channel) (changes []channel.Change, more bool, err error) {
	ended, err := queryKeys(ctx, tx.Reader, sqlEndGrants, tx.Community, ch.ID, ch.Private, syncPage)
	if err != nil || len(ended) == 0 {
		return nil, false, err
	}
	keys, err := queryKeys(ctx, tx.Reader, sqlLeave, tx.Community, ch.ID, keyBytes(ended))
	for _, key := range keys {
		changes = append(changes, channel.Change{Key: key})
		tx.Audit(audit.ChannelMemberRemoved, audit.User(key).In(ch.H).With("cause", "group"))
	}
	return changes, len(ended) == syncPage, err
}

// join adds one page of the members that the channel's links call for, up to room. It adds nobody to
// an archived channel, where nobody would notice.
func join(
	ctx context.Context, tx *txn.Tx, ch *channel.Channel, room int,
) (changes []channel.Change, more bool, err error) {
	limit := min(room, syncPage)
	if ch.Archived || limit <= 0 {
		return nil, false, nil
	}
	var key, actor []byte
	var handle string
	var isNew bool
	rows, _ := tx.Conn.Query(ctx, sqlGrant, tx.Community, ch.ID, ch.Private, limit) // ForEachRow returns the error
	tag, err := pgx.ForEachRow(rows, []any{&key, &handle, &actor, &isNew}, func() error {
		if isNew {
			c := channel.Change{Key: nostr.PubKey(key), Group: handle, Actor: hex.EncodeToString(actor)}
			changes = append(changes, c)
			tx.Audit(audit.ChannelMemberSet, audit.User(c.Key).In(ch.H).
				With("role", string(channel.RoleMember)).With("cause", "group").With("group", handle).With("by", c.Actor))
		}
		return nil
	})
	return changes, tag.RowsAffected() == int64(limit), err
}

package channel

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// sqlHasContent reports whether a channel has anything other than commands, system messages, state
// events and huddle guidelines. Its repositories and the chats of its own huddles count,
// because they would be erased with it.
var sqlHasContent = stmt.Query2[tenant.ID, int64, bool](`
SELECT EXISTS (SELECT FROM ingest.events WHERE community_id = $1 AND channel_id = $2
    AND kind NOT IN (40099, 48106) AND kind NOT BETWEEN 9000 AND 9022 AND kind NOT BETWEEN 39000 AND 39009)
    OR EXISTS (SELECT FROM media.repositories WHERE channel_id = $2 AND community_id = $1)
    OR `+hasChats,
	stmt.Uses("events_channel", "repositories_channel", "huddle_chats_order"), stmt.ScansCommunity("huddles"))

// sqlIsShared ignores bots, which an app may add before it starts a huddle.
var sqlIsShared = stmt.Query3[tenant.ID, int64, nostr.PubKey, bool](`
SELECT EXISTS (SELECT FROM ingest.channel_members
    WHERE community_id = $1 AND channel_id = $2 AND pubkey IS DISTINCT FROM $3 AND role IS DISTINCT FROM 'bot')`,
	stmt.Uses("channel_members_pkey"))

// InUse reports whether ch has content, or people other than tx.Actor. Such a channel must not back a huddle,
// because it would then lose members and be deleted together with the huddle's parent.
func InUse(ctx context.Context, tx *txn.Tx, ch *Channel) (bool, error) {
	used, err := sqlIsShared(tx.Community, ch.ID, tx.Actor).One(ctx, tx.Conn)
	if err == nil && !used {
		used, err = sqlHasContent(tx.Community, ch.ID).One(ctx, tx.Conn)
	}
	if err != nil {
		return false, fmt.Errorf("check whether the channel is in use: %w", err)
	}
	return used, nil
}

// Enter makes tx.Actor a member of h, the backing channel of a huddle. The caller has authorized it.
func Enter(ctx context.Context, tx *txn.Tx, h string) error {
	tx.Channel = h
	ch, err := loadForMember(ctx, tx, tx.Actor)
	if err != nil || ch.ActorRole != "" {
		return err
	}
	tx.Audit(audit.ChannelJoined, audit.User(tx.Actor).In(h).With("cause", "huddle"))
	if err := Set(ctx, tx, ch, "", ch.targetAs(RoleMember)); err != nil {
		return err
	}
	return announceMembers(ctx, tx, ch)
}

// Retire archives h, the backing channel of a finished huddle. It deletes the channel instead if nobody
// has written in it, because archived channels count toward the quotas.
func Retire(ctx context.Context, tx *txn.Tx, h string) error {
	ch, err := Load(ctx, tx, h, nostr.PubKey{})
	if err != nil {
		return err
	}
	var hasContent bool
	switch err := sqlHasContent(tx.Community, ch.ID).Scan(ctx, tx.Conn, &hasContent); {
	case err != nil:
		return fmt.Errorf("check channel for content: %w", err)
	case !hasContent:
		tx.Audit(audit.ChannelDeleted, audit.Channel(h).With("cause", "huddle"))
		if err := destroy(ctx, tx, ch); err != nil {
			return err
		}
		return dropChannel(ctx, tx, ch.ID)
	case ch.Archived:
		return nil
	}
	return archive(ctx, tx, ch, "huddle")
}

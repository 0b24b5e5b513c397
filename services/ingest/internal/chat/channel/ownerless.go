package channel

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// isOwnerless omits the chats of huddles, whose readers follow from their parent channels.
var isOwnerless = access.Ownerless("$1", "ch") + ` AND ch.deleted_at IS NULL
    AND NOT EXISTS (SELECT FROM ingest.huddle_chats_by_channel_id($1, ch.id))`

var sqlListOwnerless = stmt.Query3[tenant.ID, string, int, api.OwnerlessChannel](`
SELECT ch.h AS id, ch.name, ch.visibility = 'private' AS private FROM (
    SELECT * FROM ingest.channels WHERE community_id = $1 AND participants IS NULL OFFSET 0) AS ch
WHERE ch.h > $2 AND `+isOwnerless+`
ORDER BY ch.h LIMIT $3`, stmt.Uses("channel_members_order", "channels_named"))

var sqlIsOwnerless = stmt.Query2[tenant.ID, int64, bool](`
SELECT `+isOwnerless+` FROM ingest.channels_by_id($1, $2) AS ch`, stmt.Uses("channel_members_order"))

var sqlMayOwn = stmt.Query2[tenant.ID, nostr.PubKey, bool](`
SELECT ` + access.MayManage("$1", "$2") + ` AND ` + access.Member("$1", "$2"))

var (
	errNoChannel = fault.New(fault.NotFound, "no channel has this ID")
	errOwned     = fault.New(fault.Restricted, "the channel has an owner with access, or is a conversation or a huddle")
	errMayNotOwn = fault.New(fault.Invalid,
		"the new owner must be a member of the community, and not a guest, an agent or banned").
		WithCode(errcode.TargetNotPerson)
)

// ListOwnerless returns up to limit channels that have no owner with access, in the order of their IDs. It starts
// after the given ID, and needs no lock.
func ListOwnerless(ctx context.Context, r txn.Reader, after string, limit int) ([]api.OwnerlessChannel, error) {
	list, err := sqlListOwnerless(r.Community, after, limit).All(ctx, r.Conn)
	if err != nil {
		return nil, fmt.Errorf("list ownerless channels: %w", err)
	}
	return list, nil
}

// AppointOwner makes key an owner of channel h, which must have none with access, and tells the channel. The
// caller must be the operator. A refusal is a *fault.Error.
func AppointOwner(ctx context.Context, tx *txn.Tx, h string, key nostr.PubKey) error {
	ch, err := loadOwnerless(ctx, tx, h)
	if err != nil {
		return err
	}
	switch mayOwn, err := sqlMayOwn(tx.Community, key).One(ctx, tx.Conn); {
	case err != nil:
		return fmt.Errorf("check new owner: %w", err)
	case !mayOwn:
		return errMayNotOwn
	}
	if err := Set(ctx, tx, ch, "operator", Member{Key: key, Role: RoleOwner}); err != nil {
		return err
	}
	npub, _ := nip19.Ref{Type: nip19.PubKey, PubKey: key}.Encode() // a key always encodes
	// Every client shows an ordinary message, and the tag keeps the new owner from deleting it.
	tx.Emit(txn.Draft{
		Kind: nostr.KindChat, Channel: h, Tags: nostr.Tags{{"h", h}, {kind.NoticeTag, "owner_appointed"}},
		Content: "The relay's operator made nostr:" + npub + " an owner of this channel, which had none with access.",
	})
	notify(tx, ch, nostr.KindMemberAdded, key)
	return emitSnapshot(ctx, tx, ch, membersPart)
}

// DeleteOwnerless deletes channel h as its owner could, if it has none with access. The caller must be the
// operator. A refusal is a *fault.Error.
func DeleteOwnerless(ctx context.Context, tx *txn.Tx, h string) error {
	ch, err := loadOwnerless(ctx, tx, h)
	if err != nil {
		return err
	}
	tx.Audit(audit.ChannelDeleted, audit.Channel(h).With("cause", "operator"))
	return destroy(ctx, tx, ch)
}

func loadOwnerless(ctx context.Context, tx *txn.Tx, h string) (*Channel, error) {
	ch, err := Load(ctx, tx, h, nostr.PubKey{})
	switch {
	case err != nil:
		return nil, err
	case !ch.Exists, ch.Deleted:
		return nil, errNoChannel
	}
	switch ownerless, err := sqlIsOwnerless(tx.Community, ch.ID).One(ctx, tx.Conn); {
	case err != nil:
		return nil, fmt.Errorf("read channel's owners: %w", err)
	case !ownerless:
		return nil, errOwned
	}
	return ch, nil
}

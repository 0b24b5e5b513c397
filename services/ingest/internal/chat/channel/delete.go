package channel

import (
	"cmp"
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlHideChannel = stmt.Exec3[tenant.ID, int64, []byte](`
UPDATE ingest.channels
SET deleted_at = now(), deleted_by = $3, was_open = visibility = 'open', was_archived = archived_at IS NOT NULL,
    visibility = 'private', archived_at = coalesce(archived_at, now())
WHERE community_id = $1 AND id = $2 AND deleted_at IS NULL`)

var sqlShowChannel = stmt.Query2[tenant.ID, string, int64](`
UPDATE ingest.channels
SET deleted_at = NULL, deleted_by = NULL, was_open = NULL, was_archived = NULL,
    visibility = CASE WHEN was_open THEN 'open' ELSE 'private' END,
    archived_at = CASE WHEN was_archived THEN archived_at END,
    ttl_deadline = now() + make_interval(secs => ttl_seconds), snapshot_due = snapshot_due OR deleted_by IS NULL
WHERE community_id = $1 AND h = $2 AND num_nulls(deleted_at) = 0 RETURNING id`)

// sqlExpireDeletion removes the command that deleted a channel, which clients and imports would still obey.
var sqlExpireDeletion = stmt.Exec2[tenant.ID, int64](`
UPDATE ingest.events SET expires_at = `+access.EraseNow+`
WHERE community_id = $1 AND channel_id = $2 AND nullif(kind, 9) = 9008`,
	stmt.Uses("events_channel_kind"))

// sqlDropChannel leaves the channel's events to Store.SweepDeleted. If $3 is true, they are due at once,
// and the row is events.ErasedByTrash.
var sqlDropChannel = stmt.Exec3[tenant.ID, int64, bool](`
WITH deleted AS (
    DELETE FROM ingest.channels WHERE community_id = $1 AND id = $2
)
INSERT INTO ingest.deleted_channels (community_id, channel_id, deleted_at)
VALUES ($1, $2, CASE WHEN $3 THEN 'epoch' ELSE now() END)`)

// Delete is the payload of kind 9008. The channel becomes unreadable immediately, and keeps its ID until
// package trash restores or erases it.
type Delete struct {
	// openName is the name of the deleted channel if it was open. Admins can no longer look it up.
	openName string
}

var deleteHandler = command.Handler[*Delete]{
	Kind:    nostr.KindDeleteChannel,
	Rules:   policy.CommandRules{EmitBytes: policy.MaxEmitBytes},
	Parse:   func(*policy.ValidatedEvent) (*Delete, policy.Verdict) { return &Delete{}, policy.Verdict{} },
	Execute: deleteChannel,
	Action:  audit.ChannelDeleted,
	Object:  func(tx *txn.Tx, d *Delete) audit.Object { return audit.Channel(tx.Channel).With("name", d.openName) },
}

// Authorize checks that the actor, or one of the actor's agents, owns the channel.
func (*Delete) Authorize(ch *Channel) policy.Verdict {
	if v := ch.CheckVisible(); !v.Accepted() {
		return v
	}
	if ch.actingRole() != RoleOwner && !ch.OwnsOwner {
		return policy.Invalid("only owner can delete group").WithCode(errcode.ChannelOwnerRequired)
	}
	return policy.Verdict{}
}

func deleteChannel(ctx context.Context, tx *txn.Tx, d *Delete) (policy.Verdict, error) {
	ch, err := Load(ctx, tx, tx.Channel, tx.Actor)
	if err != nil {
		return policy.Verdict{}, err
	}
	if v, err := ch.permit(ctx, tx, stepup.None, d.Authorize); err != nil || !v.Accepted() {
		return v, err
	}
	used, err := InUse(ctx, tx, ch)
	if err == nil && used { // only the operator can restore it
		err = tx.CheckSignIn(ctx, stepup.None)
	}
	if err != nil {
		return policy.Verdict{}, err
	}
	d.openName = ch.Name
	if ch.Private {
		d.openName = ""
	}
	return policy.Verdict{}, destroy(ctx, tx, ch)
}

// destroy hides a channel and tells its members.
func destroy(ctx context.Context, tx *txn.Tx, ch *Channel) error {
	if err := notifyMembers(ctx, tx, ch, nostr.KindMemberRemoved); err != nil {
		return err
	}
	if err := hide(ctx, tx, ch, tx.Actor[:]); err != nil {
		return err
	}
	return syncChats(ctx, tx, allChatsOf(ch), nil)
}

func hide(ctx context.Context, tx *txn.Tx, ch *Channel, deletedBy []byte) error {
	// Fanout must not deliver this transaction's events based on access that it cached earlier.
	if err := bumpACL(ctx, tx, ch); err != nil {
		return err
	}
	if err := tx.Run(ctx, "hide members", sqlHideMembers(tx.Community, ch.ID)); err != nil {
		return err
	}
	return tx.Run(ctx, "hide channel", sqlHideChannel(tx.Community, ch.ID, deletedBy))
}

// Restore brings back the deleted channel h with those of its members who have not left meanwhile, and returns it.
// It returns pgx.ErrNoRows if there is no such channel. It requires the community lock.
func Restore(ctx context.Context, tx *txn.Tx, h string) (*Channel, error) {
	ch, err := show(ctx, tx, h)
	if err != nil {
		return nil, err
	}
	if err := syncChats(ctx, tx, allChatsOf(ch), nil); err != nil {
		return nil, err
	}
	if err := notifyMembers(ctx, tx, ch, nostr.KindMemberAdded); err != nil {
		return nil, err
	}
	if err := refreshPins(ctx, tx, ch); err != nil {
		return nil, err
	}
	return ch, emitSnapshot(ctx, tx, ch, allParts)
}

func show(ctx context.Context, tx *txn.Tx, h string) (*Channel, error) {
	id, err := sqlShowChannel(tx.Community, h).One(ctx, tx.Conn)
	if err != nil {
		return nil, fmt.Errorf("restore channel: %w", err)
	}
	b := &pgx.Batch{}
	sqlShowMembers(tx.Community, id).Queue(b)
	sqlExpireDeletion(tx.Community, id).Queue(b)
	sqlQueueGroupSync(tx.Community, id).Queue(b)
	if err := tx.Conn.SendBatch(ctx, b).Close(); err != nil {
		return nil, fmt.Errorf("restore members: %w", err)
	}
	ch, err := Load(ctx, tx, h, tx.Actor)
	if err != nil {
		return nil, err
	}
	return ch, bumpACL(ctx, tx, ch)
}

// OnErase is called with the database key of each erased channel, in the same transaction.
type OnErase func(ctx context.Context, tx *txn.Tx, id int64) error

// Erase frees the ID of the deleted channel h, and leaves its events to Store.SweepDeleted. Its huddles' chats
// follow. It returns pgx.ErrNoRows if there is no such channel. It requires the community lock.
func Erase(ctx context.Context, tx *txn.Tx, h string, erased OnErase) error {
	ch, err := Read(ctx, tx.Reader, h)
	if err != nil || !ch.Deleted {
		return cmp.Or(err, pgx.ErrNoRows)
	}
	if err := erase(ctx, tx, ch, erased); err != nil {
		return err
	}
	return syncChats(ctx, tx, allChatsOf(ch), erased)
}

func erase(ctx context.Context, tx *txn.Tx, ch *Channel, erased OnErase) error {
	if err := tx.Run(ctx, "erase channel", sqlDropChannel(tx.Community, ch.ID, true)); err != nil {
		return err
	}
	return erased(ctx, tx, ch.ID)
}

// dropChannel deletes a channel for good.
func dropChannel(ctx context.Context, tx *txn.Tx, id int64) error {
	return tx.Run(ctx, "delete channel", sqlDropChannel(tx.Community, id, false))
}

package channel

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlDeleteChannel = stmt.Exec2[tenant.ID, int64](`
WITH deleted AS (
    DELETE FROM ingest.channels WHERE community_id = $1 AND id = $2
)
INSERT INTO ingest.deleted_channels (community_id, channel_id) VALUES ($1, $2)`)

// Delete is the payload of kind 9008. The channel's events become unreadable immediately, and
// Store.SweepDeleted removes them later.
type Delete struct{}

var deleteHandler = command.Handler[*Delete]{
	Kind:    nostr.KindDeleteChannel,
	Rules:   policy.CommandRules{EmitBytes: policy.MaxEmitBytes},
	Parse:   func(*policy.ValidatedEvent) (*Delete, policy.Verdict) { return &Delete{}, policy.Verdict{} },
	Execute: deleteChannel,
	Action:  audit.ChannelDeleted,
	Object:  func(tx *txn.Tx, _ *Delete) audit.Object { return audit.Channel(tx.Channel) },
}

// Authorize checks that the actor, or one of the actor's agents, owns the channel.
func (*Delete) Authorize(ch *Channel) policy.Verdict {
	if v := ch.CheckVisible(); !v.Accepted() {
		return v
	}
	if ch.ActingRole() != RoleOwner && !ch.OwnsOwner {
		return policy.Invalid("only owner can delete group").WithCode(errcode.ChannelOwnerRequired)
	}
	return policy.Verdict{}
}

func deleteChannel(ctx context.Context, tx *txn.Tx, d *Delete) (policy.Verdict, error) {
	ch, err := Load(ctx, tx, tx.Channel, tx.Actor)
	if err != nil {
		return policy.Verdict{}, err
	}
	if v := d.Authorize(ch); !v.Accepted() {
		return v, nil
	}
	return policy.Verdict{}, destroy(ctx, tx, ch)
}

// destroy deletes a channel and tells its members.
func destroy(ctx context.Context, tx *txn.Tx, ch *Channel) error {
	// Fanout must not deliver this transaction's events based on access that it cached earlier.
	if err := bumpACL(ctx, tx, ch); err != nil {
		return err
	}
	if err := notifyMembers(ctx, tx, ch, nostr.KindMemberRemoved); err != nil {
		return err
	}
	return dropChannel(ctx, tx, ch.ID)
}

func dropChannel(ctx context.Context, tx *txn.Tx, id int64) error {
	return tx.Run(ctx, "delete channel", sqlDeleteChannel(tx.Community, id))
}

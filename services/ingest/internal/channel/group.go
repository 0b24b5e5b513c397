package channel

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// Change is a membership that package groups has stored, or has deleted if Group is empty. Actor is
// the hex key of the user who caused it, if any.
type Change struct {
	Key          nostr.PubKey
	Group, Actor string
}

// Announce bumps the ACL version and emits the new member list and up to maxNotified of changes.
func Announce(ctx context.Context, tx *txn.Tx, ch *Channel, changes []Change) error {
	for _, c := range changes[:min(len(changes), maxNotified)] {
		if c.Group == "" {
			EmitNotice(tx, ch, notice{Type: "member_left", Actor: c.Key.String(), Target: c.Key.String()})
			notify(tx, ch, nostr.KindMemberRemoved, c.Key)
			continue
		}
		EmitNotice(tx, ch, notice{Type: "member_joined", Actor: c.Actor, Target: c.Key.String(), Group: c.Group})
		notify(tx, ch, nostr.KindMemberAdded, c.Key)
	}
	if err := bumpACL(ctx, tx, ch); err != nil {
		return err
	}
	return emitSnapshot(ctx, tx, ch, membersPart)
}

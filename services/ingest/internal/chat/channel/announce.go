package channel

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Announce tells ch, and the users themselves, about up to MaxNotified of the members whom Add has added
// and the users whom Remove has removed. It also emits the member list, if that is short.
func Announce(ctx context.Context, tx *txn.Tx, ch *Channel, joined []Member, left []nostr.PubKey) error {
	joined = joined[:min(len(joined), MaxNotified)]
	for _, m := range joined {
		EmitNotice(tx, ch, notice{Type: "member_joined", Actor: m.Actor, Target: m.Key.String(), Group: m.Group})
		notify(tx, ch, nostr.KindMemberAdded, m.Key)
	}
	for _, key := range left[:min(len(left), MaxNotified-len(joined))] {
		EmitNotice(tx, ch, notice{Type: "member_left", Actor: key.String(), Target: key.String()})
		notify(tx, ch, nostr.KindMemberRemoved, key)
	}
	return emitSnapshot(ctx, tx, ch, membersPart)
}

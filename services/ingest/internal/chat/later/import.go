package later

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nipsl"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Import schedules the message of a stored instruction that another relay has accepted. Like any other, the message is
// authorized when it is due. Import returns a *txn.RejectedError if the instruction has no valid message.
func Import(ctx context.Context, tx *txn.Tx, ev *nostr.Event, channel int64) error {
	in, err := nipsl.Parse(ev)
	if err == nil {
		_, err = verifiedMessage(in, ev)
	}
	if err != nil {
		return &txn.RejectedError{Verdict: policy.Invalid(err.Error())}
	}
	return tx.Run(ctx, "schedule message", sqlPut(putArgs{
		address:    address{Community: tx.Community, PubKey: ev.PubKey, D: postgres.TagKey(in.ID)},
		Generation: in.Generation, ChannelID: channel, ReleaseAt: in.NotBefore,
	}))
}

package fleet

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

// sender is user.publish or user.post.
type sender func(ctx context.Context, op string, due time.Time, event *nostr.Event) error

// say sends a message with the text of the scenario's corpus, and remembers it for edits and deletions.
func (u *user) say(
	ctx context.Context, send sender, op string, due time.Time, message *nostr.Event, random *rand.Rand,
) error {
	if u.run.Corpus.Mode == scenario.CorpusZipf {
		message.Content = u.run.Compose("", u.Role, random)
	}
	err := send(ctx, op, due, message)
	if err == nil {
		u.lastSent.Store(message)
	}
	return err
}

// startRevising schedules edits and deletions of the user's latest message. Each takes the message while it runs, so
// that no edit arrives after the deletion.
func (u *user) startRevising(ctx context.Context, send sender, edits, deletes float64) {
	u.poisson(ctx, "edit", edits, func(due time.Time, random *rand.Rand) error {
		message := u.lastSent.Swap(nil)
		if message == nil {
			return nil
		}
		defer u.lastSent.CompareAndSwap(nil, message)
		edit, _ := sdk.Edit(message, u.run.Compose("edited", u.Role, random)) // the message has a channel
		return send(ctx, "edit", due, edit)
	})
	u.poisson(ctx, "delete", deletes, func(due time.Time, _ *rand.Rand) error {
		message := u.lastSent.Swap(nil)
		if message == nil {
			return nil
		}
		u.run.ledger.excuse(message.ID)
		return send(ctx, "delete", due, sdk.Delete(message, message.PubKey, ""))
	})
}

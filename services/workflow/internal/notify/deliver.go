package notify

import (
	"context"
	"time"

	"github.com/riverqueue/river"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
)

// subject is what a notification is about.
type subject struct {
	Message nostr.ID `json:"message"`
	// DueAt is when Message came due, if it is a reminder.
	DueAt time.Time `json:"due_at,omitzero"`
}

// deliver queues a push for each of a recipient's devices, and an item of their digest.
func (r *router) deliver(ctx context.Context, about subject, to *recipient, key budget) {
	user := nostr.PubKey(to.PubKey)
	pair := limit.QuotaOwner{Community: r.community, Person: key.quotaOwner, Via: string(user[:])}
	if r.pairs.Charge(pair, max(len(to.Devices), 1), time.Now()) != nil {
		r.count(ctx, "any", outcomeLimited)
		return
	}
	delay := r.budgets.spend(key, time.Now())
	for _, device := range to.Devices {
		r.insert(pushArgs{r.community, user, device, about, to.Reasons, !to.IsMember}, key.priority(), delay)
	}
	// A copy of every message in a channel would make the digest useless.
	if why := to.Reasons &^ watchesChannel; why != 0 && to.HasAddress && r.mailer != nil {
		r.items.users = append(r.items.users, to.PubKey)
		r.items.messages = append(r.items.messages, about.Message[:])
		r.items.reasons = append(r.items.reasons, why)
		r.insert(digestArgs{r.community, user, about.Message}, bulkPriority, delay+emailDelay)
	}
}

func (r *router) insert(args river.JobArgs, priority int, delay time.Duration) {
	opts := &river.InsertOpts{Queue: Queue, Priority: priority}
	if delay > 0 {
		opts.ScheduledAt = time.Now().Add(delay)
	}
	r.inserts = append(r.inserts, river.InsertManyParams{Args: args, InsertOpts: opts})
}

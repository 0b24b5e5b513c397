package fleet

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// Prefixes that set operations apart from those of the people who are connected.
const (
	// DisplacedPrefix marks a human's operations from [Fleet.Displace] until the human has recovered.
	DisplacedPrefix = "displaced_"
	// VisitorPrefix marks the operations of [Fleet.Visit].
	VisitorPrefix = "visitor_"
)

// OpRecovery measures the time from a storm until a client has loaded its data again.
const OpRecovery = "storm_recovery"

// visitTime is how long a visitor stays after its start. Leaving at once would tell the relay that the start
// is over, which a real client does not do.
const visitTime = 3 * time.Second

// Displace announces that the selected humans are about to lose their connections, and returns their
// number. The fleet measures the recovery of each one.
func (r *Fleet) Displace(selected func(nostr.PubKey) bool) (n int) {
	for _, h := range r.humans {
		if selected(h.device.Config.PubKey()) {
			h.displaced.Store(true)
			n++
		}
	}
	return n
}

// AddTyping makes the humans together send perSecond more typing indicators, until stop is called.
func (r *Fleet) AddTyping(ctx context.Context, perSecond float64) (stop func()) {
	perHour := perSecond * time.Hour.Seconds() / float64(len(r.humans))
	adding, stop := context.WithCancel(ctx)
	for _, h := range r.humans {
		h.whileOnline(adding, "added typing", perHour, func(due time.Time, random *rand.Rand) error {
			return h.sendTyping(ctx, due, random) // an indicator that is under way outlasts stop
		})
	}
	return stop
}

// Settle waits until every human has loaded their data and none is displaced. It fails if no further human
// gets there for the given time, so a slow machine only makes it take longer.
func (r *Fleet) Settle(ctx context.Context, maxStall time.Duration) error {
	fewest := r.unsettled()
	for progress := time.Now(); fewest > 0; {
		if !lifecycle.Sleep(ctx, expiryInterval) || time.Since(progress) > maxStall {
			return fmt.Errorf("%d users have not loaded their data: %w", fewest, cmp.Or(ctx.Err(), errTimeout))
		}
		if n := r.unsettled(); n < fewest {
			fewest = n
			progress = time.Now()
		}
	}
	return nil
}

func (r *Fleet) unsettled() (n int) {
	for _, h := range r.humans {
		if !h.started.Load() || h.displaced.Load() {
			n++
		}
	}
	return n
}

// Visit starts the desktop app of a new person, who leaves soon afterward. It retries the login until ctx
// is done. It returns nil as soon as the app has loaded, unless one of the app's reads has failed. Visit is
// safe for concurrent use, but not with Stop.
//
//nolint:contextcheck // the visitor stays after the call returns
func (r *Fleet) Visit(ctx context.Context) error {
	h := newHuman(newUser(r, r.Visitor(int(r.visitors.Add(1)))))
	h.opPrefix = VisitorPrefix
	start := h.expectLoad()
	present, leave := context.WithCancelCause(r.running)
	//nolint:contextcheck // the visitor outlives the call
	r.spawn(func() {
		defer h.device.Close()
		h.startDesktop(present)
		h.stayConnected(present, time.Now(), func(ctx context.Context, s *socket) { h.session(ctx, s) })
	})
	select {
	case err := <-start:
		time.AfterFunc(visitTime, func() { leave(errAbandoned) })
		return err
	case <-ctx.Done():
		leave(errAbandoned)
		return ctx.Err()
	}
}

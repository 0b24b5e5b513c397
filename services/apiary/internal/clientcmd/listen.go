package clientcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v5"
	lru "github.com/hashicorp/golang-lru/v2"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

const (
	// overlap is how far before the newest seen event a resubscription starts. Relays accept this much
	// clock skew, so a missed event can be older than one already received.
	overlap = 15 * time.Minute
	// dedupSize is the number of events tracked to suppress duplicates from the overlap.
	dedupSize = 16_384
	// relayLimit is the relay's default limit per filter. A result this large may be truncated.
	relayLimit = 500
	// dueMargin allows for clock skew when deciding whether a reminder is due.
	dueMargin = 5 * time.Second

	pingInterval = 30 * time.Second
	pingTimeout  = 15 * time.Second
)

// Listen prints up to history stored events and then live events until ctx is done, when it returns
// nil. After a disconnect or a temporary CLOSED it resubscribes and prints the events it missed. It
// returns an error if the relay rejects it permanently or output fails.
//
// Each event is printed once, except that a reminder is printed again when it is due.
func Listen(ctx context.Context, cfg client.Config, filter nostr.Filter, history int, out Output) error {
	seen, err := lru.New[dedupKey, struct{}](dedupSize)
	if err != nil {
		return err
	}
	cfg.OnNotice = func(message string) {
		// The relay also sends a revocation as CLOSED, which Listen returns as its error.
		if !strings.HasPrefix(message, "blocked:") && !strings.HasPrefix(message, "restricted:") {
			fmt.Fprintf(out.Stderr, "notice: %s\n", command.Printable(message))
		}
	}
	l := &listener{
		cfg: cfg, filter: filter, history: history, out: out,
		backoff: newBackoff(), seen: seen, newest: time.Now().Unix(),
	}
	err = retry(ctx, l.backoff, out.Stderr, func() error { return &opError{"listen", cfg, l.runConnection(ctx)} })
	if ctx.Err() != nil {
		return nil //nolint:nilerr // the user interrupted the command
	}
	return err
}

// listener holds the state that survives reconnects.
type listener struct {
	cfg     client.Config
	filter  nostr.Filter
	history int
	out     Output

	backoff  backoff.BackOff
	seen     *lru.Cache[dedupKey, struct{}]
	newest   int64 // latest created_at seen, initially the start time
	resuming bool  // an earlier subscription reached EOSE
}

// runConnection listens on one connection until it fails. It always returns an error.
func (l *listener) runConnection(ctx context.Context) error {
	relay, err := dial(ctx, l.cfg)
	if err != nil {
		return err
	}
	defer relay.Close()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return keepAlive(ctx, relay) })
	group.Go(func() error {
		for {
			err := l.runSubscription(ctx, relay)
			if !isTemporaryRejection(err) {
				return err
			}
			fmt.Fprintf(l.out.Stderr, "subscription closed: %s; resubscribing\n", command.Printable(err.Error()))
			select {
			case <-time.After(minBackoff):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	})
	return group.Wait()
}

// keepAlive pings the relay periodically to detect a half-open connection.
func keepAlive(ctx context.Context, relay socket) error {
	for {
		select {
		case <-time.After(pingInterval):
		case <-ctx.Done():
			return ctx.Err()
		}
		pingCtx, cancel := context.WithTimeout(ctx, pingTimeout)
		err := relay.Ping(pingCtx)
		cancel()
		if err != nil {
			return err
		}
	}
}

func (l *listener) runSubscription(ctx context.Context, relay socket) error {
	sub, err := relay.Subscribe(ctx, l.filters()...)
	if err != nil {
		return err
	}
	defer sub.Close(ctx)
	l.backoff.Reset()
	if err := l.printStored(sub.Stored); err != nil {
		return err
	}
	for {
		event, err := sub.Next(ctx)
		if err != nil {
			return err
		}
		if l.record(event.Event) {
			if err := l.out.print(event, time.Now()); err != nil {
				return backoff.Permanent(err)
			}
		}
	}
}

// filters returns the filters for the next REQ. The first REQ also covers the overlap, so that a
// resubscription does not mistake those events for missed ones.
func (l *listener) filters() []nostr.Filter {
	recent := l.filter
	recent.Since = new(l.newest - int64(overlap/time.Second))
	if l.resuming || l.history == 0 {
		return []nostr.Filter{recent}
	}
	history := l.filter
	history.Limit = &l.history
	return []nostr.Filter{history, recent}
}

// printStored prints the requested history on the first subscription, and all unseen events on
// later ones.
func (l *listener) printStored(events []client.Event) error {
	events = slices.DeleteFunc(events, func(e client.Event) bool { return !l.record(e.Event) })
	sortChronologically(events)
	if l.resuming {
		fmt.Fprintln(l.out.Stderr, "listening again")
		if len(events) >= relayLimit {
			fmt.Fprintln(l.out.Stderr, `some missed events may not be shown; use "apiary client query" to see more`)
		}
	} else {
		fmt.Fprintf(l.out.Stderr, "listening on %s\n", location(l.cfg))
		events = events[max(0, len(events)-l.history):]
		l.resuming = true
	}
	for _, event := range events {
		if err := l.out.print(event, time.Now()); err != nil {
			return backoff.Permanent(err)
		}
	}
	return nil
}

// record marks an event as seen. It reports whether the event is new and matches the filter.
func (l *listener) record(event *nostr.Event) bool {
	if !matches(&l.filter, event) {
		return false
	}
	l.newest = max(l.newest, event.CreatedAt)
	seen, _ := l.seen.ContainsOrAdd(dedupKeyOf(event, time.Now()), struct{}{})
	return !seen
}

// dedupKey identifies a delivery. The relay delivers a reminder (NIP-ER) twice: when it is
// published and when it is due.
type dedupKey struct {
	id  nostr.ID
	due bool
}

func dedupKeyOf(event *nostr.Event, now time.Time) dedupKey {
	key := dedupKey{id: event.ID}
	if event.Kind == nostr.KindReminder {
		at, ok, err := event.NotBefore()
		key.due = err == nil && ok && at <= now.Add(dueMargin).Unix()
	}
	return key
}

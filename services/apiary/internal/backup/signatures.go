package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
)

// signatureBatch is the number of events that one CPU verifies together.
const signatureBatch = 64

const sqlStoredEvents = `
SELECT seq, body, id, pubkey, kind, created_at FROM ingest.events
WHERE community_id = $1 AND public.whole_community(community_id)
UNION ALL SELECT seq, body, NULL, NULL, 0, 0 FROM ingest.held_events WHERE community_id = $1`

// storedEvent is a row of sqlStoredEvents. An event that a legal hold keeps has only seq and body.
type storedEvent struct {
	seq, kind, createdAt int64
	body, id, pubkey     []byte
}

// decode also compares the columns, because queries trust them in place of the signed body.
func (e *storedEvent) decode() (*nostr.Event, error) {
	raw, err := commitlog.Unpack(e.body)
	if err != nil {
		return nil, err
	}
	ev, err := wire.DecodeEvent(raw, wire.Limits{})
	if err != nil || e.id == nil {
		return ev, err
	}
	if !bytes.Equal(e.id, ev.ID[:]) || !bytes.Equal(e.pubkey, ev.PubKey[:]) || e.kind != int64(ev.Kind) ||
		e.createdAt != ev.CreatedAt {
		return nil, errors.New("the event does not match its row")
	}
	return ev, nil
}

// findForgeries returns an error for each event that is not what its author signed.
func findForgeries(batch []storedEvent) (found []error) {
	var events []*nostr.Event
	for _, row := range batch {
		ev, err := row.decode()
		if err != nil {
			found = append(found, fmt.Errorf("seq %d: %w", row.seq, err))
			continue
		}
		events = append(events, ev)
	}
	for i, err := range nostr.VerifyEach(events) {
		if err != nil {
			found = append(found, fmt.Errorf("%s: %w", events[i].ID, err))
		}
	}
	return found
}

// verifyEvents checks the signature of every event, on all CPUs. The relay stores no unsigned event,
// and each event names its own key, so neither an import nor a key rotation fails the check.
func (s *restore) verifyEvents(ctx context.Context, c Community) error {
	var workers errgroup.Group
	workers.SetLimit(runtime.GOMAXPROCS(0))
	var forged atomic.Int64
	check := func(batch []storedEvent) {
		workers.Go(func() error {
			found := findForgeries(batch)
			forged.Add(int64(len(found)))
			return cmp.Or(found...)
		})
	}
	var e storedEvent
	var batch []storedEvent
	rows, _ := s.tx.Query(ctx, sqlStoredEvents, c.ID) // ForEachRow reports the error
	_, err := pgx.ForEachRow(rows, []any{&e.seq, &e.body, &e.id, &e.pubkey, &e.kind, &e.createdAt}, func() error {
		batch = append(batch, e)
		if len(batch) == signatureBatch {
			check(batch)
			batch = nil
		}
		return nil
	})
	check(batch)
	example := workers.Wait()
	switch {
	case err != nil:
		return fmt.Errorf("read events: %w", err)
	case example != nil:
		return s.damaged(fmt.Errorf("%s has forged or corrupt events (%d), such as %w", c.Hosts[0], forged.Load(), example))
	}
	return nil
}

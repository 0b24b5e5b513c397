package presence

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

const (
	// maxDepartures limits the departure queue. Overflow is dropped, which does not affect queries.
	maxDepartures = 1 << 16
	// departurePage is the number of departures that share one read of ACL versions.
	departurePage = 256
	// publishTimeout limits the publication of one page.
	publishTimeout    = 10 * time.Second
	publishRetryDelay = time.Second
)

// queueDepartureLocked queues a departure for publication. s.mu must be held.
func (s *Service) queueDepartureLocked(d departure) {
	if s.Key == nil || len(s.departures) >= maxDepartures {
		return
	}
	s.departures = append(s.departures, d)
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// publishLoop publishes departures until ctx is done.
func (s *Service) publishLoop(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		}
		for page := s.nextPage(); len(page) > 0; page = s.nextPage() {
			if err := s.publish(ctx, page); err != nil {
				if ctx.Err() != nil {
					return
				}
				s.Log.LogAttrs(ctx, slog.LevelWarn, "failed to publish offline events, retrying", slog.Int("keys", len(page)),
					slog.Any("error", err))
				lifecycle.Sleep(ctx, publishRetryDelay)
				continue
			}
			s.mu.Lock()
			s.departures = s.departures[len(page):]
			s.mu.Unlock()
		}
	}
}

// nextPage returns the head of the departure queue without removing it.
func (s *Service) nextPage() []departure {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.departures) == 0 {
		s.departures = nil // release the backing array
	}
	return s.departures[:min(len(s.departures), departurePage)]
}

// departureTime returns created_at for a user's offline event. It strictly increases per user,
// because two departures in the same second would have the same event ID, which clients would drop.
func (s *Service) departureTime(k userKey) int64 {
	at := s.Now().Unix()
	if last, ok := s.lastDeparture[k]; ok {
		at = max(at, last+1)
	}
	s.lastDeparture[k] = at
	return at
}

// prune removes past times from lastDeparture, and clears it if it is still too large.
func (s *Service) prune() {
	now := s.Now().Unix()
	maps.DeleteFunc(s.lastDeparture, func(_ userKey, at int64) bool { return at < now })
	if len(s.lastDeparture) >= maxDepartures {
		clear(s.lastDeparture)
	}
}

// publish publishes offline events. It is safe to retry, because each is claimed first.
func (s *Service) publish(ctx context.Context, page []departure) error {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	s.prune()
	validated := make([]*policy.ValidatedEvent, 0, len(page))
	departed := make([]departure, 0, len(page))
	for _, d := range page {
		s.mu.Lock()
		status, _ := s.registry.status(d.userKey)
		s.mu.Unlock()
		if isOnline(status) {
			continue // the user has reconnected
		}
		ev, err := s.sign(d.userKey, offline, s.departureTime(d.userKey))
		if err != nil {
			return err
		}
		ve := &policy.ValidatedEvent{Event: ev}
		ve.Community = d.community
		ve.Raw = ev.AppendJSON(nil)
		validated = append(validated, ve)
		departed = append(departed, d)
	}
	if len(departed) == 0 {
		return nil
	}
	state, err := s.Store.ReadState(ctx, validated)
	if err != nil {
		return err
	}
	for i, c := range validated {
		community, ok := state.Communities[c.Community]
		if !ok || community.Archived {
			continue // there are no subscribers
		}
		h := events.NewHeader(c, state, policy.Channel{})
		h.Subject = departed[i].pubkey[:]
		payload, err := proto.Marshal(&busv1.EnvelopeBatch{Envelopes: []*commonv1.Envelope{{Header: h, Raw: c.Raw}}})
		if err != nil {
			return fmt.Errorf("encode departure: %w", err)
		}
		if err := s.publishOnce(ctx, departed[i], payload); err != nil {
			return err
		}
	}
	return nil
}

// publishOnce publishes a departure unless another replica has claimed it. Every replica sees every
// departure.
func (s *Service) publishOnce(ctx context.Context, d departure, payload []byte) error {
	claim, err := s.Bus.UpdateKey(ctx, subject.BucketPresence, subject.DepartureKey(d.epoch, d.revision), nil, 0)
	if err == nil {
		_, err = claim.Wait(ctx)
	}
	switch {
	case errors.Is(err, bus.ErrRevision):
		return nil
	case err != nil:
		return fmt.Errorf("claim departure: %w", err)
	}
	return s.Bus.Notify(ctx, subject.Ephemeral(d.community), payload)
}

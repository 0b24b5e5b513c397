package agents

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// signalCount is the number of signals that agents share. Two agents with one signal only cause each other a
// needless query.
const signalCount = 4096

// sqlClaimable returns the agents that have a turn to claim, in all communities.
var sqlClaimable = stmt.Query0[nostr.PubKey](`
SELECT DISTINCT agent FROM ingest.turns t WHERE t.state = 'open' AND NOT `+isLeased("t.id"),
	stmt.Scans("turns"))

// sqlLongestWait returns the age of the oldest prompt that has never been claimed, in all communities. It leaves
// out an agent whose harness is off, such as one on a closed laptop. A harness that is full claims nothing, so it
// counts as on while it holds a lease.
var sqlLongestWait = stmt.Query0[time.Duration](`
WITH unfinished AS MATERIALIZED (
    SELECT community_id, agent, min(created_at) FILTER (WHERE attempts = 0) AS oldest,
        bool_or(`+isLeased("t.id")+`) AS working
    FROM ingest.turns t WHERE t.state = 'open' AND agent IS NOT NULL GROUP BY community_id, agent)
SELECT coalesce(now() - min(oldest), '0') FROM unfinished u
WHERE working OR (SELECT `+isOnline+` FROM ingest.hosted_agents a
    WHERE a.community_id = u.community_id AND a.pubkey = u.agent)`,
	stmt.Scans("turns"))

// LongestWait returns how long the oldest prompt has waited for a harness that is running, or 0 if none waits.
func (s *Server) LongestWait(ctx context.Context) (wait time.Duration, err error) {
	if err := sqlLongestWait().Scan(ctx, s.DB.Pool, &wait); err != nil {
		return 0, fmt.Errorf("read the wait of prompts: %w", err)
	}
	return wait, nil
}

// signals wakes the requests that wait on this replica. The zero value is ready for use.
type signals struct {
	// Each channel is closed and dropped to wake those who have loaded it.
	channels [signalCount]atomic.Pointer[chan struct{}]
	waiting  atomic.Int64
}

func (s *signals) of(agent nostr.PubKey) *atomic.Pointer[chan struct{}] {
	return &s.channels[(int(agent[0])<<8|int(agent[1]))%signalCount]
}

// next returns a channel that the next call of wake closes.
func (s *signals) next(agent nostr.PubKey) <-chan struct{} {
	for {
		if current := s.of(agent).Load(); current != nil {
			return *current
		}
		s.of(agent).CompareAndSwap(nil, new(make(chan struct{})))
	}
}

func (s *signals) wake(agent nostr.PubKey) {
	if current := s.of(agent).Swap(nil); current != nil {
		close(*current)
	}
}

// notify wakes an agent's requests, and Work, after tx has committed.
func (s *Server) notify(tx *txn.Tx, agent nostr.PubKey) {
	tx.Effects.Committed = append(tx.Effects.Committed, s.Due.Fire, func() { s.signals.wake(agent) })
}

// WakeClaims wakes the harnesses whose turn was queued on another replica, or has lost its lease. It takes
// one query for all of them, and none if no request waits.
func (s *Server) WakeClaims(ctx context.Context) error {
	if s.signals.waiting.Load() == 0 {
		return nil
	}
	return sqlClaimable().Each(ctx, s.DB.Pool, func(agent nostr.PubKey) error {
		s.signals.wake(agent)
		return nil
	})
}

// await calls try until it is done or fails, for up to api.MaxTurnWait. It calls it again when the agent is
// woken, and when poll, which may be nil, delivers.
func (s *Server) await(
	ctx context.Context, agent nostr.PubKey, poll <-chan time.Time, try func() (done bool, err error),
) error {
	s.signals.waiting.Add(1)
	defer s.signals.waiting.Add(-1)
	timeout := time.After(api.MaxTurnWait)
	for {
		woken := s.signals.next(agent)
		if done, err := try(); done || err != nil {
			return err
		}
		select {
		case <-woken:
		case <-poll:
		case <-timeout:
			return nil
		case <-s.Draining:
			return fault.New(fault.Overloaded, "shutting down, try again")
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

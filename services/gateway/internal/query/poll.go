package query

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

const (
	// pollInterval is the time between a community's batches of polls, unless a batch fills up. All gateways
	// start theirs at the same time, which lets search and ingest answer them together.
	pollInterval = 500 * time.Millisecond
	// maxBatchPolls is the maximum number of polls in a batch. It has up to maxPresenceKeys keys.
	maxBatchPolls = 256
)

// IsPoll reports whether filters ask only for the presence of specific users.
func IsPoll(filters []nostr.Filter) bool {
	return len(filters) > 0 && !slices.ContainsFunc(filters, func(f nostr.Filter) bool { return !isPresenceFilter(&f) })
}

// Poll is like Stored for a caller with one key, and filters for which IsPoll is true. It waits for up to half
// a second to share one access check and one call to ingest with the community's other polls. Both start after
// the poll has arrived, so the result is as current as that of Stored. A batch is charged to nobody, so a person
// has one poll in batches at a time, and pays for further ones (P13).
func (e *Executor) Poll(ctx context.Context, c Caller, filters []nostr.Filter, emit EmitFunc) error {
	plan, err := e.Plan(c.Principal, filters)
	if err != nil || len(plan.presenceKeys) == 0 {
		return err
	}
	metrics.SkipRead(ctx) // as in emitPresence
	reader := c.Principal.GetPubkeys()[0]
	b, i := e.joinBatch(c, reader, plan.presenceKeys) //nolint:contextcheck // a batch outlives any one caller
	if b == nil {
		return e.emitPresence(ctx, c, plan, emit)
	}
	select {
	case <-b.done:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if allowed := b.checked.GetAllowed(); b.err != nil || i >= len(allowed) || !allowed[i] {
		return b.err
	}
	isReader := func(g *searchv1.Guest) bool { return bytes.Equal(g.GetPubkey(), reader) }
	if slices.ContainsFunc(b.checked.GetGuests(), isReader) {
		return e.emitPresence(ctx, c, plan, emit) // each guest sees other people
	}
	c.noteAccess(ctx, true)
	var statuses []*ingestv1.PresenceStatus
	for _, key := range plan.presenceKeys {
		if s := b.statuses[nostr.PubKey(key)]; s != nil {
			statuses = append(statuses, s)
		}
	}
	return plan.emitStatuses(statuses, emit)
}

// pollQueue holds the next batch of each community whose last one started within pollInterval.
type pollQueue struct {
	mu   sync.Mutex
	next map[tenant.ID]*pollBatch
	// polling has the people in the batches that have not ended.
	polling map[limit.QuotaOwner]bool
}

// pollBatch is guarded by pollQueue.mu until it starts, and is read-only once done is closed.
type pollBatch struct {
	readers [][]byte
	people  []limit.QuotaOwner
	// statuses has an entry for each requested key. It stays nil for a user who is offline.
	statuses map[nostr.PubKey]*ingestv1.PresenceStatus
	checked  *searchv1.CheckAccessResponse
	err      error
	done     chan struct{}
}

func newPollBatch() *pollBatch {
	return &pollBatch{statuses: map[nostr.PubKey]*ingestv1.PresenceStatus{}, done: make(chan struct{})}
}

// joinBatch adds a poll to a batch, and returns its index among the readers. The first poll after a quiet
// interval starts at once. b is nil if the person is in a batch already.
func (e *Executor) joinBatch(c Caller, reader []byte, keys [][]byte) (b *pollBatch, index int) {
	community := c.Community
	person := limit.QuotaOwner{Community: community, Person: c.Person}
	q := &e.polls
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.polling[person] {
		return nil, 0
	}
	q.polling[person] = true
	b, busy := q.next[community]
	if busy && (len(b.readers) == maxBatchPolls || len(b.statuses)+len(keys) > maxPresenceKeys) {
		go e.runBatch(community, b)
		b = nil
	}
	if b == nil {
		b = newPollBatch()
		q.next[community] = b
	}
	index = len(b.readers)
	b.readers = append(b.readers, reader)
	b.people = append(b.people, person)
	for _, key := range keys {
		b.statuses[nostr.PubKey(key)] = nil
	}
	if !busy {
		e.advanceLocked(community)
	}
	return b, index
}

// advanceLocked starts a community's next batch and schedules the one after it. If the batch is empty, it
// forgets the community.
func (e *Executor) advanceLocked(community tenant.ID) {
	q := &e.polls
	b := q.next[community]
	if len(b.readers) == 0 {
		delete(q.next, community)
		return
	}
	go e.runBatch(community, b)
	q.next[community] = newPollBatch()
	time.AfterFunc(lifecycle.UntilTick(pollInterval), func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		e.advanceLocked(community)
	})
}

func (e *Executor) runBatch(community tenant.ID, b *pollBatch) {
	defer close(b.done)
	//nolint:forbidigo // a batch outlives any one caller
	ctx, cancel := context.WithTimeoutCause(context.Background(), e.cfg.RPCTimeout, fault.New(fault.Timeout, ""))
	defer cancel()
	b.err = e.fetchBatch(tenant.With(ctx, community), community, b)
	e.polls.mu.Lock()
	defer e.polls.mu.Unlock()
	for _, person := range b.people {
		delete(e.polls.polling, person)
	}
}

func (e *Executor) fetchBatch(ctx context.Context, community tenant.ID, b *pollBatch) error {
	slot, err := e.slots.Acquire(ctx, limit.QuotaOwner{Community: community}, 1)
	if err != nil {
		return err
	}
	defer slot.Release()
	b.checked, err = e.Search.CheckAccess(ctx,
		&searchv1.CheckAccessRequest{Community: int64(community), Pubkeys: b.readers})
	if err != nil {
		return rpcError(ctx, err)
	}
	keys := make([][]byte, 0, len(b.statuses))
	for key := range b.statuses {
		keys = append(keys, key[:])
	}
	statuses, err := e.getPresence(ctx, community, keys)
	for _, s := range statuses {
		b.statuses[nostr.PubKey(s.GetPubkey())] = s
	}
	return err
}

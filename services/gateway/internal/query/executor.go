// Package query validates Nostr filters and runs reads against the search service, for both
// WebSocket and HTTP clients. It also adds the relay's signed summaries and bounds to pages of
// channels and threads.
//
// All reads share one pool of query slots, of which one person may hold a part. When the pool is
// exhausted, reads wait in a fair queue, by [Caller.QuotaOwner].
package query

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

// Config holds the limits of an Executor.
type Config struct {
	// MaxChannels is the maximum number of #h values across the filters of a request.
	MaxChannels int
	// MaxLiveChannels replaces MaxChannels for subscriptions that request no stored events.
	MaxLiveChannels int
	// MaxLimit and DefaultLimit apply to a filter's limit field.
	MaxLimit, DefaultLimit int
	// MaxQueries is the number of query slots.
	MaxQueries int
	// RPCTimeout limits each unary RPC and each wait for the next message of a stream.
	RPCTimeout time.Duration
	// QueryTimeout limits an entire query, including the wait for a slot.
	QueryTimeout time.Duration
}

// Deps holds the dependencies of an Executor. All are required.
type Deps struct {
	Metrics  *metrics.Metrics
	Search   searchv1.SearchServiceClient
	Replicas *rpc.Peers // of search
	Presence ingestv1.PresenceServiceClient
	Overlays ingestv1.OverlayServiceClient

	Timelines searchv1.TimelineServiceClient
	// ObserveWait receives each wait for search or for the pool of slots, without any wait for a person's share
	// of the pool. It must not block.
	ObserveWait rpc.WaitObserver
}

// Caller identifies the client that a query runs for.
type Caller struct {
	Community tenant.ID
	// Closed is true if the community admits only members and their agents.
	Closed bool
	// Network is the client's IP prefix, from ratelimit.Client.Network.
	Network   netip.Prefix
	Principal *commonv1.Principal
	// Person is the key that the query is charged to. It is zero for an anonymous client.
	Person nostr.PubKey
}

// QuotaOwner returns who the caller's work is charged to.
func (c Caller) QuotaOwner() limit.QuotaOwner {
	return limit.QuotaOwner{Community: c.Community, Person: c.Person, Network: c.Network, FreeKeys: !c.Closed}
}

// minPersonSlots is the least that a person's quarter of the slots amounts to.
const minPersonSlots = 4

// perReader is a person in one community. The anonymous clients of an IP address count as one person, so
// that a flood of theirs waits for its own share, which is not a sign of overload.
var perReader = limit.Scope{Name: limit.PerPerson.Name, Key: func(p limit.QuotaOwner) (limit.QuotaOwner, bool) {
	if p.Person.IsZero() {
		return limit.PerAddress.Key(p)
	}
	return limit.PerPerson.Key(p)
}}

// EmitFunc receives the JSON of one event and may retain it. An error stops the query and is
// returned to the caller.
type EmitFunc func(raw []byte) error

// Executor runs queries. It is safe for concurrent use.
type Executor struct {
	cfg Config
	Deps

	slots *limit.Shares
	// searches limits the slots that full-text searches hold.
	searches *limit.Shares
	polls    pollQueue
	// stalledUntil is the time given to the latest call of NoteStall.
	stalledUntil atomic.Pointer[time.Time]
}

// New returns an Executor.
func New(cfg Config, deps Deps) *Executor {
	slots := limit.NewShares(deps.Metrics.Meter(), "gateway.queries", limit.Capped(
		limit.Cap{Per: perReader, Max: int64(max(cfg.MaxQueries/4, minPersonSlots))},
		limit.Cap{Per: limit.Total, Max: int64(cfg.MaxQueries)},
	))
	searchSlots := int64(max(cfg.MaxQueries/4, 2))
	searches := limit.NewShares(deps.Metrics.Meter(), "gateway.searches", limit.Capped(
		limit.Cap{Per: perReader, Max: searchSlots / 2},
		limit.Cap{Per: limit.Total, Max: searchSlots},
	))
	e := &Executor{
		cfg: cfg, Deps: deps, slots: slots, searches: searches,
		polls: pollQueue{next: map[tenant.ID]*pollBatch{}, polling: map[limit.QuotaOwner]bool{}},
	}
	slots.ObserveWait = e.observeSlotWait
	return e
}

// NoteStall says that a slow client may hold a slot idle until the given time. The waits for a slot that begin
// before that time are not reported, because the backends may have capacity to spare.
func (e *Executor) NoteStall(until time.Time) { e.stalledUntil.Store(&until) }

func (e *Executor) observeSlotWait(ctx context.Context, wait time.Duration) {
	start := time.Now().Add(-wait)
	if until := e.stalledUntil.Load(); until == nil || start.After(*until) {
		e.ObserveWait(ctx, start, wait)
	}
}

// Validate returns the error that Plan would return for filters.
func (e *Executor) Validate(p *commonv1.Principal, filters []nostr.Filter) error {
	_, err := e.Plan(p, filters)
	return err
}

// Stored emits the presence and stored events that a REQ with filters would get before EOSE.
func (e *Executor) Stored(ctx context.Context, c Caller, filters []nostr.Filter, emit EmitFunc) error {
	plan, err := e.Plan(c.Principal, filters)
	if err != nil {
		return err
	}
	_, err = e.Run(ctx, c, plan, nil, emit)
	return err
}

// Result describes the stored events that Run emitted.
type Result struct {
	// Position is where live delivery or the next page of a resume continues. It is nil if the plan
	// has neither stored nor live events.
	Position *commonv1.Position
	// More is true if a resume has not reached the end of the log.
	More bool
	// Events is the number of stored events.
	Events int
	// Readable lists the channels of a subscription that the caller can read.
	Readable []string
	// Hint says whether a subscription's stored events are complete.
	Hint wire.Hint
	// Status is set after Plan.AskForStatus, if the caller can read the channel. A resume has none.
	Status *api.ChannelStatus
}

var hints = map[searchv1.Completeness]wire.Hint{
	searchv1.Completeness_COMPLETENESS_FINISHED: wire.HintFinish,
	searchv1.Completeness_COMPLETENESS_MORE:     wire.HintMore,
}

// Run is like Stored for an existing plan.
//
// If after is not nil, Run instead emits the next page, which may be empty, of the stored events that
// a subscription at that position would have received live. It then ignores limits and emits no
// presence. It fails with fault.NotFound if the log does not know the position's epoch.
func (e *Executor) Run(
	ctx context.Context, c Caller, plan *Plan, after *commonv1.Position, emit EmitFunc,
) (Result, error) {
	if plan.graph != nil {
		return Result{}, e.emitGraph(ctx, c, plan.graph, emit)
	}
	req := &searchv1.QueryRequest{After: after, WantStatus: plan.wantStatus && after == nil}
	if after == nil {
		if err := e.emitPresence(ctx, c, plan, emit); err != nil || !plan.stored && !plan.subscription {
			return Result{}, err
		}
	}
	switch {
	case after != nil:
		req.Filters = plan.filters
	case plan.stored:
		req.Filters = plan.filters
		req.Paging = plan.paging
		req.WantCompleteness = plan.subscription && len(plan.presenceFilters) == 0
	}
	if plan.subscription {
		req.Channels = slices.DeleteFunc(slices.Clone(plan.Topics), func(channel string) bool { return channel == "" })
	}
	events := 0
	first, err := e.stream(ctx, c, req, func(raw []byte) error {
		events++
		return emit(raw)
	})
	return Result{
		Position: first.GetPosition(), More: after != nil && first.GetTruncated(), Events: events,
		Readable: first.GetReadableChannels(), Hint: hints[first.GetCompleteness()],
		Status: channelStatus(first.GetStatus()),
	}, err
}

// StoredPage emits one page of the stored events that match f.
func (e *Executor) StoredPage(
	ctx context.Context, c Caller, f nostr.Filter, paging *searchv1.Paging, emit EmitFunc,
) error {
	plan, err := e.Plan(c.Principal, []nostr.Filter{f})
	if err != nil || !plan.stored {
		return err
	}
	_, err = e.stream(ctx, c, &searchv1.QueryRequest{Filters: plan.filters, Paging: []*searchv1.Paging{paging}}, emit)
	return err
}

// stream runs a query while holding a slot. It sets the community and principal of req from c,
// and returns the first response.
func (e *Executor) stream(
	ctx context.Context, c Caller, req *searchv1.QueryRequest, emit EmitFunc,
) (first *searchv1.QueryResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, e.cfg.QueryTimeout)
	defer cancel()
	share, err := e.acquireSearch(ctx, c, req.GetFilters()...)
	if err != nil {
		return nil, err
	}
	defer share.Release()
	slot, err := e.slots.Acquire(ctx, c.QuotaOwner(), 1)
	if err != nil {
		return nil, err
	}
	defer slot.Release()
	// The watchdog runs only while waiting for search, not while emit waits for the client.
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	watchdog := time.AfterFunc(e.cfg.RPCTimeout, func() { abort(fault.New(fault.Timeout, "")) })
	defer watchdog.Stop()

	req.Community = int64(c.Community)
	req.Principal = c.Principal
	err = e.callQuery(ctx, req, func(resp *searchv1.QueryResponse) error {
		watchdog.Stop()
		if first == nil {
			first = resp
			c.noteAccess(ctx, resp.GetAdmitted())
		}
		if err := e.emitResponse(ctx, req, resp, emit); err != nil {
			return err
		}
		watchdog.Reset(e.cfg.RPCTimeout)
		return nil
	})
	if err != nil {
		return nil, rpcError(ctx, err)
	}
	return first, nil
}

// callQuery passes each response to consume, and returns consume's error, if any. Until the first response,
// failures are retried on other replicas. The caller must cancel ctx afterward, which releases the stream.
func (e *Executor) callQuery(
	ctx context.Context, req *searchv1.QueryRequest, consume func(*searchv1.QueryResponse) error,
) error {
	var stream searchv1.SearchService_QueryClient
	var resp *searchv1.QueryResponse
	err := e.Replicas.Retry(ctx, func(replica rpc.Peer) (err error) {
		sent := time.Now()
		if stream, err = searchv1.NewSearchServiceClient(replica.Conn).Query(ctx, req); err != nil {
			return streamError(ctx, err)
		}
		if work := rpc.ReportedWork(stream); work > 0 {
			e.ObserveWait(ctx, sent, replica.Waits.Wait(sent, work))
		}
		resp, err = stream.Recv()
		return streamError(ctx, err)
	})
	for err == nil && resp != nil {
		if err := consume(resp); err != nil {
			return err
		}
		resp, err = stream.Recv()
		err = streamError(ctx, err)
	}
	return err
}

// streamError returns nil for the regular end of a stream. Closing the connection to a replica reports a
// cancellation, which becomes a retryable error unless the caller has canceled.
func streamError(ctx context.Context, err error) error {
	switch {
	case err == nil || errors.Is(err, io.EOF):
		return nil
	case ctx.Err() == nil && fault.ReasonOf(err) == fault.Canceled:
		return fault.Wrap(fault.Overloaded, "", err)
	}
	return err
}

// Count returns the number of matching presence and stored events. hll holds the HyperLogLog
// registers if NIP-45 defines them for the request, and is nil otherwise.
func (e *Executor) Count(ctx context.Context, c Caller, filters []nostr.Filter) (n uint64, hll []byte, err error) {
	plan, err := e.Plan(c.Principal, filters)
	if err != nil {
		return 0, nil, err
	}
	return e.RunCount(ctx, c, plan)
}

// RunCount is like Count for an existing plan.
func (e *Executor) RunCount(ctx context.Context, c Caller, plan *Plan) (n uint64, hll []byte, err error) {
	if plan.graph != nil {
		return 0, nil, fault.New(fault.Unsupported, "_graph cannot be used in a count")
	}
	if plan.paging != nil {
		return 0, nil, fault.New(fault.Unsupported, "before_id cannot be used in a count")
	}
	err = e.emitPresence(ctx, c, plan, func([]byte) error {
		n++
		return nil
	})
	if err != nil || len(plan.filters) == 0 {
		return n, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, e.cfg.QueryTimeout)
	defer cancel()
	share, err := e.acquireSearch(ctx, c, plan.filters...)
	if err != nil {
		return 0, nil, err
	}
	defer share.Release()
	slot, err := e.slots.Acquire(ctx, c.QuotaOwner(), 1)
	if err != nil {
		return 0, nil, err
	}
	defer slot.Release()
	ctx, cancelRPC := context.WithTimeout(ctx, e.cfg.RPCTimeout)
	defer cancelRPC()
	resp, err := e.Search.Count(ctx, &searchv1.CountRequest{
		Community: int64(c.Community), Principal: c.Principal, Filters: plan.filters,
	})
	// The client derives the register offset from its filter, so it must have sent exactly one.
	if len(plan.filters) == 1 && len(plan.presenceFilters) == 0 && !plan.dropped {
		hll = resp.GetHll()
	}
	return n + resp.GetCount(), hll, err
}

// rpcError returns the context's cause if ctx is done, because gRPC reports only a generic
// cancellation. Otherwise it returns err.
func rpcError(ctx context.Context, err error) error {
	return cmp.Or(context.Cause(ctx), err)
}

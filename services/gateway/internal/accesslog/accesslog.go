// Package accesslog reports authentication results and rate limiting to the audit service.
//
// Clients can cause these at no cost, so the gateway counts them in memory and reports a bounded
// number of records per interval. A crash loses the counts that have not been reported.
package accesslog

import (
	"context"
	"crypto/rand"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	auditv1 "github.com/apiary-relay/apiary/proto/gen/apiary/audit/v1"
)

const (
	// maxRejected and maxAccepted limit the clients that get their own record, per group and interval.
	// All further clients share one record.
	maxRejected = 5
	maxAccepted = 2000
	// maxRecords is the same limit across all groups.
	maxRecords = 50_000
	// batchSize is the maximum number of records per RPC.
	batchSize  = 1000
	rpcTimeout = 20 * time.Second
	// shutdownTimeout limits the final report.
	shutdownTimeout = time.Second
)

var outcomes = map[fault.Reason]auditv1.Outcome{
	fault.Accepted:     auditv1.Outcome_OUTCOME_SUCCEEDED,
	fault.AuthRequired: auditv1.Outcome_OUTCOME_FAILED,
	fault.Restricted:   auditv1.Outcome_OUTCOME_DENIED,
	fault.Blocked:      auditv1.Outcome_OUTCOME_DENIED,
	fault.RateLimited:  auditv1.Outcome_OUTCOME_RATE_LIMITED,
}

type group struct {
	community tenant.ID
	outcome   auditv1.Outcome
	transport string
}

// source is a client within a group. At most one of actor and network is set, so that the log does
// not link users to IP addresses.
type source struct {
	group
	actor   nostr.PubKey
	network netip.Prefix
}

// Recorder aggregates and reports requests. It is safe for concurrent use. A nil Recorder discards
// them.
type Recorder struct {
	client auditv1.AuditServiceClient
	log    *slog.Logger
	unsent []*auditv1.AccessRecord // owned by Run

	mu      sync.Mutex
	records map[source]*auditv1.AccessRecord
	sizes   map[group]int
}

// New returns a Recorder that reports to client while Run is running.
func New(client auditv1.AuditServiceClient, log *slog.Logger) *Recorder {
	return &Recorder{client: client, log: log, records: map[source]*auditv1.AccessRecord{}, sizes: map[group]int{}}
}

// WebSocket counts an AUTH message or a rate-limited frame. actor is zero unless its signature was
// verified. Reasons unrelated to access, such as an outage, are ignored.
func (r *Recorder) WebSocket(community tenant.ID, actor nostr.PubKey, ip netip.Addr, reason fault.Reason) {
	r.count(group{community, outcomes[reason], "websocket"}, actor, ip)
}

// HTTP counts a request that ended with err, which may be nil. Errors unrelated to access are
// ignored. So are a session's successful requests, because its start was recorded.
func (r *Recorder) HTTP(caller httpapi.Caller, err error) {
	if err == nil && caller.Session != "" {
		return
	}
	r.count(group{caller.Community, outcomes[fault.ReasonOf(err)], "http"}, caller.PubKey, caller.IP)
}

func (r *Recorder) count(g group, actor nostr.PubKey, ip netip.Addr) {
	if r == nil || g.outcome == auditv1.Outcome_OUTCOME_UNSPECIFIED {
		return
	}
	src := source{group: g, actor: actor}
	limit := maxRejected
	if actor.IsZero() {
		src.network, _ = ip.Prefix(min(ip.BitLen(), 64)) // an IPv6 client controls a whole /64
	}
	if g.outcome == auditv1.Outcome_OUTCOME_SUCCEEDED {
		limit = maxAccepted
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.records[src] == nil && (r.sizes[g] >= limit || len(r.records) >= maxRecords) {
		src = source{group: g}
	}
	if r.records[src] == nil {
		r.records[src] = src.newRecord()
		r.sizes[g]++
	}
	r.records[src].Count++
}

func (s source) newRecord() *auditv1.AccessRecord {
	record := &auditv1.AccessRecord{
		Id: rand.Text(), Community: int64(s.community), Outcome: s.outcome, Transport: s.transport, Time: timestamppb.Now(),
	}
	if !s.actor.IsZero() {
		record.Actor = s.actor[:]
	} else if s.network.IsValid() {
		record.Network = s.network.String()
	}
	return record
}

// Run reports once per interval, and a final time when ctx is done.
func (r *Recorder) Run(ctx context.Context, interval time.Duration) {
	if r == nil {
		return
	}
	for lifecycle.Sleep(ctx, interval) {
		r.flush(ctx)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	r.flush(ctx)
}

// flush ends the current interval and reports it. While the previous report cannot be delivered,
// the interval stays open instead, so an outage loses no counts and needs no queue.
func (r *Recorder) flush(ctx context.Context) {
	if !r.send(ctx) {
		return
	}
	r.mu.Lock()
	records := r.records
	r.records = map[source]*auditv1.AccessRecord{}
	r.sizes = map[group]int{}
	r.mu.Unlock()
	r.unsent = slices.SortedFunc(maps.Values(records), func(a, b *auditv1.AccessRecord) int {
		return a.GetTime().AsTime().Compare(b.GetTime().AsTime())
	})
	r.send(ctx)
}

// send reports whether it delivered all unsent records.
func (r *Recorder) send(ctx context.Context) bool {
	for batch := range slices.Chunk(r.unsent, batchSize) {
		rpcCtx, cancel := context.WithTimeout(ctx, rpcTimeout)
		_, err := r.client.RecordAccess(rpcCtx, &auditv1.RecordAccessRequest{Records: batch})
		cancel()
		if err != nil {
			r.log.LogAttrs(ctx, slog.LevelWarn, "failed to send access records to audit", slog.Any(telemetry.KeyError, err))
			return false
		}
		r.unsent = r.unsent[len(batch):]
	}
	r.unsent = nil
	return true
}

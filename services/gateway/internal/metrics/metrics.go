// Package metrics defines the gateway's metrics. Label values come from fixed sets, and their
// attribute sets are precomputed to keep allocations off hot paths.
package metrics

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

// Metrics records the metrics of one gateway. It is safe for concurrent use.
type Metrics struct {
	meter metric.Meter

	connections    metric.Int64UpDownCounter
	upgrades       metric.Int64Counter
	closes         metric.Int64Counter
	framesIn       metric.Int64Counter
	framesOut      *atomicCounter
	bytesOut       *atomicCounter
	flushes        *atomicCounter
	drops          metric.Int64Counter
	oks            metric.Int64Counter
	reads          metric.Int64Counter
	eventTime      metric.Float64Histogram
	reqTime        metric.Float64Histogram
	countTime      metric.Float64Histogram
	deliveryTime   metric.Float64Histogram
	subs           metric.Int64UpDownCounter
	lagged         metric.Int64Counter
	liveDeliveries *atomicCounter
	fanoutEvents   *atomicCounter
	cursors        metric.Int64Counter
	tokens         metric.Int64Counter
	resumes        metric.Int64Counter
	retries        metric.Int64Counter
	links          metric.Int64UpDownCounter
	ipRejections   metric.Int64Counter
	httpRequests   metric.Int64Counter
	toolCalls      metric.Int64Counter

	frameLabels map[wire.Label]metric.AddOption
	okReasons   map[fault.Reason]metric.AddOption
	results     map[result]metric.AddOption
	outcomes    map[string]metric.AddOption
}

// seconds are the bucket bounds of the latency histograms.
var seconds = metric.WithExplicitBucketBoundaries(
	0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30)

// Values of the outcome label.
const (
	OutcomeAccepted     = "accepted"
	OutcomeFull         = "connection_limit"
	OutcomeIPLimit      = "ip_limit"
	OutcomeDraining     = "draining"
	OutcomeUnknownHost  = "unknown_host"
	OutcomeUnavailable  = "unavailable"
	OutcomeHandshake    = "bad_handshake"
	OutcomePeer         = "client_closed"
	OutcomeSlow         = "slow_client"
	OutcomeStuck        = "write_stalled"
	OutcomeNoPong       = "no_pong"
	OutcomeAuth         = "unauthenticated"
	OutcomePolicy       = "policy"
	OutcomeTooBig       = "message_too_big"
	OutcomeRestart      = "restart"
	OutcomeQueueFull    = "queue_full"
	OutcomeReplicaLost  = "replica_lost"
	OutcomeOverloaded   = "overloaded"
	OutcomeRebalanced   = "rebalanced"
	OutcomePositionLost = "position_lost"
	OutcomeBlocked      = "blocked"
	OutcomeInvalid      = "invalid"
	OutcomePanic        = "panic"
)

var outcomes = []string{
	OutcomeAccepted, OutcomeFull, OutcomeDraining, OutcomeUnknownHost, OutcomeUnavailable, OutcomeHandshake,
	OutcomePeer, OutcomeSlow, OutcomeStuck, OutcomeNoPong, OutcomeAuth, OutcomePolicy, OutcomeTooBig,
	OutcomeRestart, OutcomeQueueFull, OutcomeReplicaLost, OutcomeOverloaded,
	OutcomeRebalanced, OutcomePositionLost, OutcomeBlocked, OutcomeInvalid, OutcomePanic, OutcomeIPLimit,
}

// New registers the gateway's instruments with m.
func New(m metric.Meter) (*Metrics, error) {
	b := builder{meter: m}
	x := &Metrics{
		meter: m,

		connections:  b.gauge("apiary_gateway_connections", "Open WebSocket connections."),
		upgrades:     b.counter("apiary_gateway_upgrades_total", "WebSocket upgrade requests, by outcome."),
		closes:       b.counter("apiary_gateway_closed_connections_total", "Closed WebSocket connections, by cause."),
		framesIn:     b.counter("apiary_gateway_received_frames_total", "Messages from clients, by Nostr label."),
		framesOut:    b.atomicCounter("apiary_gateway_sent_frames_total", "WebSocket frames sent to clients."),
		bytesOut:     b.atomicCounter("apiary_gateway_sent_bytes_total", "WebSocket bytes sent to clients."),
		flushes:      b.atomicCounter("apiary_gateway_flushes_total", "Batched writes to client sockets."),
		drops:        b.counter("apiary_gateway_dropped_events_total", "Live events dropped, by the limit reached."),
		oks:          b.counter("apiary_gateway_event_results_total", "Results of writes, by source and reason."),
		reads:        b.counter("apiary_gateway_reads_total", "Reads by clients, by outcome: accepted or unavailable."),
		eventTime:    b.seconds("apiary_gateway_event_duration_seconds", "Time from a write to its result."),
		reqTime:      b.seconds("apiary_gateway_req_duration_seconds", "Time of a read over HTTP, or from a REQ to EOSE."),
		countTime:    b.seconds("apiary_gateway_count_duration_seconds", "Time from a COUNT to its reply."),
		subs:         b.gauge("apiary_gateway_subscriptions", "Open subscriptions."),
		lagged:       b.counter("apiary_gateway_lagged_subscriptions_total", "Subscriptions closed as lagged, by cause."),
		fanoutEvents: b.atomicCounter("apiary_gateway_fanout_events_total", "Events received from fanout replicas."),
		liveDeliveries: b.atomicCounter("apiary_gateway_live_deliveries_total",
			"Live events delivered, once per subscription."),
		deliveryTime: b.seconds("apiary_gateway_commit_to_delivery_seconds",
			"Time from a live event's commit, by the database clock, until the gateway has it."),
		resumes:      b.counter("apiary_gateway_fanout_resumes_total", "Subscriptions resumed on fanout, by cause."),
		cursors:      b.counter("apiary_gateway_cursors_total", "Cursors presented by clients, by outcome."),
		tokens:       b.counter("apiary_gateway_api_token_checks_total", "API token checks, by reason."),
		retries:      b.counter("apiary_gateway_submit_retries_total", "Events resubmitted to ingest."),
		links:        b.gauge("apiary_gateway_fanout_streams", "Open streams to fanout replicas."),
		ipRejections: b.counter("apiary_gateway_ip_rejections_total", "Requests and connections over a per-IP limit."),
		httpRequests: b.counter("apiary_gateway_http_requests_total", "HTTP API requests, by outcome."),
		toolCalls:    b.counter("apiary_gateway_tool_calls_total", "MCP tool calls, by tool and whether they failed."),

		frameLabels: make(map[wire.Label]metric.AddOption),
		okReasons:   make(map[fault.Reason]metric.AddOption),
		results:     make(map[result]metric.AddOption),
		outcomes:    make(map[string]metric.AddOption),
	}
	for l := wire.LabelUnknown; l <= wire.LabelAuth; l++ {
		x.frameLabels[l] = set(attribute.String("label", l.String()))
	}
	for _, o := range outcomes {
		x.outcomes[o] = set(attribute.String("outcome", o))
	}
	for r := range commonv1.Reason_name {
		reason := attribute.String("reason", fault.Label(fault.Reason(r)))
		x.okReasons[fault.Reason(r)] = set(reason)
		for _, source := range sources {
			x.results[result{source, fault.Reason(r)}] = set(attribute.String("source", string(source)), reason)
		}
	}
	return x, errors.Join(b.errs...)
}

// labelsFor returns the attribute set for k. An unknown key, such as a reason from a newer ingest,
// gets the empty set because a nil option would panic.
func labelsFor[K comparable](labels map[K]metric.AddOption, k K) metric.AddOption {
	if l, ok := labels[k]; ok {
		return l
	}
	return set()
}

func set(kv ...attribute.KeyValue) metric.AddOption {
	return metric.WithAttributeSet(attribute.NewSet(kv...))
}

// Meter returns the meter that was given to New, for the pools of package limit.
func (x *Metrics) Meter() metric.Meter { return x.meter }

// Init exports the series that autoscalers, alerts and dashboards need before the first client connects.
func (x *Metrics) Init(ctx context.Context) {
	x.connections.Add(ctx, 0)
	x.subs.Add(ctx, 0)
	x.ipRejections.Add(ctx, 0)
	x.upgrades.Add(ctx, 0, x.outcomes[OutcomeUnavailable])
	x.reads.Add(ctx, 0, x.outcomes[OutcomeUnavailable])
	x.lagged.Add(ctx, 0, x.outcomes[OutcomePositionLost])
	for _, source := range sources { // a rate misses the failures that a series starts with
		for _, r := range []fault.Reason{fault.Overloaded, fault.Timeout, fault.InternalFault} {
			x.oks.Add(ctx, 0, x.results[result{source, r}])
		}
	}
}

// Connected adjusts the number of open connections by n.
func (x *Metrics) Connected(ctx context.Context, n int64) { x.connections.Add(ctx, n) }

// Upgrade counts an upgrade request.
func (x *Metrics) Upgrade(ctx context.Context, outcome string) {
	x.upgrades.Add(ctx, 1, labelsFor(x.outcomes, outcome))
}

// IPRejected counts a request or connection that exceeded a per-IP limit.
func (x *Metrics) IPRejected(ctx context.Context) { x.ipRejections.Add(ctx, 1) }

// Closed counts a closed connection.
func (x *Metrics) Closed(ctx context.Context, outcome string) {
	x.closes.Add(ctx, 1, labelsFor(x.outcomes, outcome))
}

// FrameIn counts a received message. Malformed messages use wire.LabelUnknown.
func (x *Metrics) FrameIn(ctx context.Context, label wire.Label) {
	if label > wire.LabelAuth {
		label = wire.LabelUnknown
	}
	x.framesIn.Add(ctx, 1, labelsFor(x.frameLabels, label))
}

// Flushed counts one vectored write.
func (x *Metrics) Flushed(frames, bytes int) {
	x.flushes.Add(1)
	x.framesOut.Add(int64(frames))
	x.bytesOut.Add(int64(bytes))
}

// Dropped counts n live events that were dropped because a queue was full.
func (x *Metrics) Dropped(ctx context.Context, outcome string, n int64) {
	x.drops.Add(ctx, n, labelsFor(x.outcomes, outcome))
}

type skipKey struct{}

// BeginRead starts a client's read, which the availability SLO counts once, after all retries. end takes the
// HTTP status of the result.
func (x *Metrics) BeginRead(ctx context.Context) (_ context.Context, end func(status int)) {
	skipped := new(atomic.Bool)
	return context.WithValue(ctx, skipKey{}, skipped), func(status int) {
		switch {
		case skipped.Load() || ctx.Err() != nil:
		case status >= http.StatusInternalServerError && status != http.StatusNotImplemented:
			x.reads.Add(ctx, 1, x.outcomes[OutcomeUnavailable])
		default:
			x.reads.Add(ctx, 1, x.outcomes[OutcomeAccepted])
		}
	}
}

// SkipRead leaves the read that ctx belongs to, if any, out of the availability SLO.
func SkipRead(ctx context.Context) {
	if skipped, ok := ctx.Value(skipKey{}).(*atomic.Bool); ok {
		skipped.Store(true)
	}
}

// IsSkipped reports whether SkipRead was called for the read that ctx belongs to.
func IsSkipped(ctx context.Context) bool {
	skipped, ok := ctx.Value(skipKey{}).(*atomic.Bool)
	return ok && skipped.Load()
}

// Req records the time of a read over HTTP, or from a REQ to EOSE or CLOSED.
func (x *Metrics) Req(ctx context.Context, seconds float64) { x.reqTime.Record(ctx, seconds) }

// Count records the time from a COUNT to its reply.
func (x *Metrics) Count(ctx context.Context, seconds float64) { x.countTime.Record(ctx, seconds) }

// Subscribed adjusts the number of open subscriptions by n.
func (x *Metrics) Subscribed(ctx context.Context, n int64) { x.subs.Add(ctx, n) }

// Lagged counts a subscription that was closed because it missed events.
func (x *Metrics) Lagged(ctx context.Context, outcome string) {
	x.lagged.Add(ctx, 1, labelsFor(x.outcomes, outcome))
}

// Delivery counts events received from fanout and the resulting deliveries to subscriptions.
func (x *Metrics) Delivery(events, deliveries int64) {
	x.fanoutEvents.Add(events)
	x.liveDeliveries.Add(deliveries)
}

// DeliveryLatency records the time from a live event's commit until the gateway had it.
func (x *Metrics) DeliveryLatency(ctx context.Context, seconds float64) {
	x.deliveryTime.Record(ctx, seconds)
}

// CursorPresented counts a REQ that continues from a cursor.
func (x *Metrics) CursorPresented(ctx context.Context, valid bool) {
	outcome := OutcomeInvalid
	if valid {
		outcome = OutcomeAccepted
	}
	x.cursors.Add(ctx, 1, labelsFor(x.outcomes, outcome))
}

// TokenChecked counts a request with an API token.
func (x *Metrics) TokenChecked(ctx context.Context, r fault.Reason) {
	x.tokens.Add(ctx, 1, labelsFor(x.okReasons, r))
}

// ToolCalled counts a call of an MCP tool that ended with err.
func (x *Metrics) ToolCalled(ctx context.Context, tool string, err error) {
	x.toolCalls.Add(ctx, 1, set(attribute.String("tool", tool), attribute.Bool("failed", err != nil)))
}

// Resumed counts n subscriptions that were registered with a fanout replica again.
func (x *Metrics) Resumed(ctx context.Context, outcome string, n int64) {
	x.resumes.Add(ctx, n, labelsFor(x.outcomes, outcome))
}

// Retried counts n events that were resubmitted to ingest.
func (x *Metrics) Retried(ctx context.Context, n int64) { x.retries.Add(ctx, n) }

// Linked adjusts the number of open fanout streams by n.
func (x *Metrics) Linked(ctx context.Context, n int64) { x.links.Add(ctx, n) }

// HTTPRequest counts an HTTP API request that ended with err, which is nil on success.
func (x *Metrics) HTTPRequest(ctx context.Context, err error) {
	x.HTTPResponse(ctx, fault.ReasonOf(err))
}

// HTTPResponse is HTTPRequest for a request that another service has answered.
func (x *Metrics) HTTPResponse(ctx context.Context, r fault.Reason) {
	var outcome string
	switch r {
	case fault.Accepted:
		outcome = OutcomeAccepted
	case fault.AuthRequired:
		outcome = OutcomeAuth
	case fault.Restricted, fault.Blocked, fault.RateLimited:
		outcome = OutcomePolicy
	case fault.Overloaded, fault.Timeout, fault.InternalFault, fault.Conflict:
		outcome = OutcomeUnavailable
	case fault.Canceled:
		outcome = OutcomePeer
	default:
		outcome = OutcomeInvalid
	}
	x.httpRequests.Add(ctx, 1, labelsFor(x.outcomes, outcome))
}

// builder creates instruments and collects their errors.
type builder struct {
	meter metric.Meter
	errs  []error
}

func (b *builder) counter(name, desc string) metric.Int64Counter {
	c, err := b.meter.Int64Counter(name, metric.WithDescription(desc))
	b.collect(name, err)
	return c
}

// atomicCounter is an unlabeled counter for hot paths. It avoids the span and series lookups of an
// OpenTelemetry counter.
type atomicCounter struct{ atomic.Int64 }

func (b *builder) atomicCounter(name, desc string) *atomicCounter {
	t := new(atomicCounter)
	_, err := b.meter.Int64ObservableCounter(name, metric.WithDescription(desc),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(t.Load())
			return nil
		}))
	b.collect(name, err)
	return t
}

func (b *builder) gauge(name, desc string) metric.Int64UpDownCounter {
	c, err := b.meter.Int64UpDownCounter(name, metric.WithDescription(desc))
	b.collect(name, err)
	return c
}

func (b *builder) seconds(name, desc string) metric.Float64Histogram {
	h, err := b.meter.Float64Histogram(name, metric.WithDescription(desc), metric.WithUnit("s"), seconds)
	b.collect(name, err)
	return h
}

func (b *builder) collect(name string, err error) {
	if err != nil {
		b.errs = append(b.errs, fmt.Errorf("create instrument %s: %w", name, err))
	}
}

package protocol

import (
	"log/slog"
	"net/http"
	"runtime"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/semaphore"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/accesslog"
	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
	"github.com/apiary-relay/apiary/services/gateway/internal/cursor"
	"github.com/apiary-relay/apiary/services/gateway/internal/live"
	"github.com/apiary-relay/apiary/services/gateway/internal/loginqueue"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/overload"
	"github.com/apiary-relay/apiary/services/gateway/internal/presence"
	"github.com/apiary-relay/apiary/services/gateway/internal/query"
	"github.com/apiary-relay/apiary/services/gateway/internal/submit"
)

// Config holds the limits and timeouts of sockets.
type Config struct {
	// Wire limits incoming frames.
	Wire wire.Limits
	// AuthTimeout is the time allowed to authenticate. Zero disables it.
	AuthTimeout time.Duration
	// AuthWindow is the maximum clock skew of an AUTH event.
	AuthWindow time.Duration
	// MaxClockSkew is how far from the current time ingest accepts an event's date. Zero means no limit.
	MaxClockSkew time.Duration
	// MaxKeys is the maximum number of authenticated keys per connection.
	MaxKeys int
	// MaxSubs is the maximum number of subscriptions per connection. Zero means unlimited.
	MaxSubs int
	// MaxSubValues limits the total query.Plan.Cost of a connection's subscriptions. Zero means
	// unlimited.
	MaxSubValues int64
	// MaxPendingEvents is the maximum number of EVENTs awaiting a verdict, per connection.
	MaxPendingEvents int
	// MaxCounts is the maximum number of pending COUNTs per connection.
	MaxCounts int
	// Workers is the number of REQs and COUNTs processed concurrently per connection.
	Workers int
	// MaxQueriesPerConn is the maximum number of query slots that one connection holds or waits for.
	MaxQueriesPerConn int64
	// HistoryBytes is the size of the process-wide overflow buffer for query results that clients have
	// not read yet.
	HistoryBytes int64
	// AttachTimeout limits how long a REQ waits for fanout.
	AttachTimeout time.Duration
	// RPCTimeout limits unary RPCs.
	RPCTimeout time.Duration
	// QueryTimeout limits sending a subscription's history, including time spent waiting for the
	// client.
	QueryTimeout time.Duration
}

// Deps holds the dependencies of a Server. All are required.
type Deps struct {
	Log         *slog.Logger
	Metrics     *metrics.Metrics
	Tracer      trace.Tracer
	AccessLog   *accesslog.Recorder
	LoginQueue  *loginqueue.Queue
	Overload    *overload.Detector
	Authz       *authz.Authorizer
	Revocations *authz.RevocationLog
	Queries     *query.Executor
	Publisher   *submit.Publisher
	Live        *live.Live
	Cursors     *cursor.Issuer
	Roster      *presence.Roster
	Reads       ingestv1.ReadServiceClient
	// Ingest creates invites for NIP-43 requests.
	Ingest http.RoundTripper
	// Revalidate schedules a new access check for a socket. It must not block.
	Revalidate func(*Socket)
}

// Server starts sockets and holds the resources they share.
type Server struct {
	cfg Config
	Deps

	lastID    atomic.Uint64
	attaching *limit.Shares       // see attachSlots
	overflow  *semaphore.Weighted // bytes; see historySender
	negCache  *semaphore.Weighted // see negCacheItems
	decoding  *limit.Shares       // see acquireDecodeSlot
}

// NewServer returns a Server. It starts no goroutines.
func NewServer(cfg Config, deps Deps) *Server {
	meter := deps.Metrics.Meter()
	return &Server{
		cfg:       cfg,
		Deps:      deps,
		attaching: limit.NewShares(meter, "gateway.large-filters", limit.FairQueue(attachSlots)),
		overflow:  semaphore.NewWeighted(cfg.HistoryBytes),
		negCache:  semaphore.NewWeighted(negCacheItems),
		decoding:  limit.NewShares(meter, "gateway.large-frames", limit.FairQueue(max(runtime.GOMAXPROCS(0)/2, 1))),
	}
}

// largeFrameBytes is the size above which decoding a frame requires a slot.
const largeFrameBytes = 16 << 10

// acquireDecodeSlot restricts the decoding of large frames to half of the CPUs, so that they cannot
// delay small ones. It fails only if the connection closes.
func (s *Socket) acquireDecodeSlot(size int) (release func(), err error) {
	if size <= largeFrameBytes {
		return func() {}, nil
	}
	slot, err := s.srv.decoding.Acquire(s.ctx, s.caller(s.Principal()).QuotaOwner(), 1)
	if err != nil {
		return nil, err
	}
	return slot.Release, nil
}

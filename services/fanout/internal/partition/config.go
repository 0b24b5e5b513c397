package partition

import (
	"context"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/limit"
	"github.com/apiary-relay/apiary/services/fanout/internal/access"
)

// Config holds a partition's limits and timeouts. All fields must be positive.
type Config struct {
	// Partitions is the cluster's number of partitions.
	Partitions uint32
	// IdleGrace is how long to keep consuming after the last subscription is removed.
	IdleGrace time.Duration
	// WatermarkInterval is the time between watermarks. IdleGrace and OpenTimeout are checked at the
	// same interval.
	WatermarkInterval time.Duration
	// OpenTimeout is how long a subscription waits for the streams to be reachable.
	OpenTimeout time.Duration
	// DedupEvents is the number of event IDs kept for deduplication.
	DedupEvents int
	// AccessTimeout is the timeout for one access check.
	AccessTimeout time.Duration
	// AccessRetryTimeout is how long an event may wait for access checks, including retries.
	AccessRetryTimeout time.Duration
	// ReplayBufferItems and ReplayBufferSize limit the live deliveries buffered during one replay.
	ReplayBufferItems int
	ReplayBufferSize  int
	// ReplayTimeout is the timeout for one replay, including the wait for a slot.
	ReplayTimeout time.Duration
}

// Bus is the subset of *bus.Bus that a partition uses.
type Bus interface {
	StreamState(ctx context.Context, stream string) (bus.State, error)
	RenewEphemeralEpoch(ctx context.Context, epoch uint64) bool
	ConsumeOrdered(ctx context.Context, stream, subject string, startSeq uint64,
		handle func(context.Context, bus.Msg) error, opts ...bus.OrderedOption) error
	Replay(ctx context.Context, stream, subject string, from, to uint64, handle func(context.Context, bus.Msg) error,
		opts ...bus.OrderedOption) error
}

// Deps holds a partition's dependencies. All fields are required.
type Deps struct {
	Log     *slog.Logger
	Tracer  trace.Tracer
	Bus     Bus
	Access  access.Checker
	Journal Journal
	// Metrics are shared by the partitions of a node.
	Metrics *Metrics
	// ReplaySlots and ClientReplaySlots are semaphores that limit the node's concurrent replays for
	// failovers and for clients' cursors, respectively.
	ReplaySlots, ClientReplaySlots *limit.FairSemaphore
}

package outbox

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
)

// sweepPage is the number of rows locked per transaction. A row can be about 1 MiB.
const sweepPage = 32

// sweepTimeout limits one page and must be below the pool's idle-in-transaction timeout.
// publishTimeout is shorter, to leave time for marking the acknowledged rows.
const (
	sweepTimeout   = 8 * time.Second
	publishTimeout = 6 * time.Second
)

// Outbox provides unpublished rows. *Store implements it.
type Outbox interface {
	Sweep(ctx context.Context, age time.Duration, after int64, limit int,
		publish func([]*Row) Published) (int, error)
	Backlog(ctx context.Context) (rows int64, oldest time.Duration, err error)
}

// SweeperConfig configures a Sweeper.
type SweeperConfig struct {
	// Age is the age at which a row is overdue. It should exceed the Publisher's normal latency.
	Age time.Duration
	// Interval is the polling interval.
	Interval time.Duration
}

// Sweeper publishes overdue rows: those that a Publisher deferred, and those whose replica crashed
// after the commit. Every replica runs one, and row locks divide the work.
//
// Each pass scans the outbox in ID order. A row that fails is retried on the next pass. If a whole
// page fails, the pass pauses until the next poll and resumes after that page, so failing rows
// cannot block later ones.
type Sweeper struct {
	cfg    SweeperConfig
	outbox Outbox
	stream *Stream
	log    *slog.Logger

	// Owned by the Run goroutine.
	after  int64 // highest ID attempted in this pass
	failed int64 // rows that failed in this pass

	stuck  atomic.Int64 // rows that failed in the last complete pass
	rows   atomic.Int64 // backlog size at the last poll
	oldest atomic.Int64 // backlog age at the last poll, in nanoseconds
}

// NewSweeper returns a Sweeper.
func NewSweeper(cfg SweeperConfig, outbox Outbox, stream *Stream, log *slog.Logger) *Sweeper {
	return &Sweeper{cfg: cfg, outbox: outbox, stream: stream, log: log}
}

// Backlog returns the result of Store.Backlog at the last poll.
func (s *Sweeper) Backlog() (rows int64, oldest time.Duration) {
	return s.rows.Load(), time.Duration(s.oldest.Load())
}

// Stuck returns the number of rows that failed in this replica's last complete pass.
func (s *Sweeper) Stuck() int64 { return s.stuck.Load() }

// Run sweeps until ctx is done. It implements lifecycle.Service.
func (s *Sweeper) Run(ctx context.Context, ready func()) error {
	ready()
	for lifecycle.Sleep(ctx, s.cfg.Interval) {
		s.updateBacklog(ctx)
		for s.stream.bus.Connected() && s.sweep(ctx) {
		}
	}
	return nil
}

func (s *Sweeper) updateBacklog(ctx context.Context) {
	opCtx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	rows, oldest, err := s.outbox.Backlog(opCtx)
	if err != nil {
		s.warn(ctx, "failed to read outbox backlog", err)
		return
	}
	s.rows.Store(rows)
	s.oldest.Store(int64(oldest))
}

// sweep publishes the next page and reports whether to continue without waiting.
func (s *Sweeper) sweep(ctx context.Context) bool {
	opCtx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	epoch, err := s.stream.Sync(opCtx)
	if err != nil {
		s.warn(ctx, "outbox sweep failed", err)
		return false
	}
	published := 0
	found, err := s.outbox.Sweep(opCtx, s.cfg.Age, s.after, sweepPage, func(rows []*Row) Published {
		s.after = rows[len(rows)-1].ID
		receipts := s.publish(opCtx, rows)
		if state, err := s.stream.streamState(opCtx); err != nil || state.Epoch != epoch {
			receipts = nil // the messages may be in a lost epoch
		}
		published = len(receipts)
		s.failed += int64(len(rows) - published)
		return Published{Epoch: epoch, Receipts: receipts}
	})
	if errors.Is(err, ErrEpochMismatch) {
		s.stream.invalidate()
	}
	if err != nil {
		s.warn(ctx, "outbox sweep failed", err)
		return false
	}
	if published > 0 {
		s.log.LogAttrs(ctx, slog.LevelInfo, "published overdue outbox rows", slog.Int("rows", published))
	}
	if found < sweepPage {
		s.stuck.Store(s.failed)
		s.after = 0
		s.failed = 0
		return false
	}
	return published > 0
}

// publish sends the rows in order and returns those that were acknowledged.
func (s *Sweeper) publish(ctx context.Context, rows []*Row) []Receipt {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	futures := make([][]*bus.Future, len(rows))
	errs := make([]error, len(rows))
	for i, row := range rows {
		futures[i], errs[i] = publish(ctx, s.stream.bus, row)
	}
	var published []Receipt
	for i, row := range rows {
		var sequences []uint64
		if errs[i] == nil {
			sequences, errs[i] = wait(ctx, futures[i])
		}
		if errs[i] != nil {
			s.log.LogAttrs(ctx, slog.LevelWarn, "failed to publish overdue outbox row", slog.Int64("row", row.ID),
				slog.Int("bytes", row.Size()), slog.Any("error", errs[i]))
			continue
		}
		published = append(published, Receipt{Row: row, Sequences: sequences})
	}
	return published
}

func (s *Sweeper) warn(ctx context.Context, msg string, err error) {
	if ctx.Err() == nil {
		//nolint:sloglint // callers pass constant messages
		s.log.LogAttrs(ctx, slog.LevelWarn, msg, slog.Any("error", err))
	}
}

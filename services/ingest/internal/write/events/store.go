// Package events stores events. It commits client batches, executes the commands in them, signs the
// events that the relay emits, and appends everything to the log in the same transaction. It
// also runs the transactions of RPCs and background jobs. Package txn describes the locking rules.
package events

import (
	"cmp"
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/authstate"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const (
	// defaultMaxEraseBytes bounds the time for which a deletion holds the community lock, because it
	// must read every event that it erases.
	defaultMaxEraseBytes = 64 << 20
	// NonBatchPoolDivisor limits RPCs and background jobs to a quarter of the pool. They hold a
	// connection while they wait for locks, and must not starve batches.
	NonBatchPoolDivisor = 4
)

// Config configures a Store. Commands is required.
type Config struct {
	// Commands must be the registry that parsed the events.
	Commands *command.Registry
	// Key is the relay's signing key. Without one, nothing is emitted and commands that need it are
	// rejected.
	Key *nostr.SecretKey
	// MaxEraseBytes limits the total size of the events that one deletion targets by ID and,
	// separately, by address. The default is 64 MiB.
	MaxEraseBytes int64
	// DailyBytes is what one person can store in a day. The default is 1 GiB.
	DailyBytes int
	// Publish receives what each transaction added to the logs, after its commit. It must not block.
	Publish func(context.Context, Published)
	// OnRevoke is called for each revocation after its commit. It must not block.
	OnRevoke func(context.Context, txn.Revocation)
	// OnRoster is called for each changed huddle roster after its commit. Later commits wait for it.
	OnRoster func(context.Context, *busv1.HuddleRoster)
	// OnHistoryChange is called after a commit that may have left work for AnnounceChanges. It must not block.
	OnHistoryChange func()
	// Meter may be nil.
	Meter metric.Meter
}

// Store writes events. It is safe for concurrent use and starts no goroutines.
type Store struct {
	txn.DB
	cfg     Config
	cache   *authstate.Cache
	budgets *budgets
	slots   *limit.Shares // connections available to non-batch work
	// modifying queues a community's calls to Modify, so that they do not each hold a slot while they
	// wait for its lock.
	modifying *limit.Shares
}

// New returns a Store that uses pool.
func New(pool *pgxpool.Pool, cfg Config) *Store {
	cfg.MaxEraseBytes = cmp.Or(cfg.MaxEraseBytes, defaultMaxEraseBytes)
	if cfg.OnHistoryChange == nil {
		cfg.OnHistoryChange = func() {}
	}
	slots := max(int(pool.Config().MaxConns)/NonBatchPoolDivisor, 1)
	return &Store{
		DB: txn.DB{Pool: pool}, cfg: cfg, cache: authstate.NewCache(), budgets: newBudgets(cfg.DailyBytes),
		slots: limit.NewShares(cfg.Meter, "ingest.connections", limit.FairQueue(slots)),
		modifying: limit.NewShares(cfg.Meter, "ingest.community-locks",
			limit.Capped(limit.Cap{Per: limit.PerCommunity, Max: 1})),
	}
}

// CanSign reports whether the relay has a signing key.
func (s *Store) CanSign() bool { return s.cfg.Key != nil }

// ReadState returns the state needed to authorize ephemeral events. If their permissions are cached and
// current, it takes one statement. It takes no locks, so it can miss a concurrent change.
func (s *Store) ReadState(ctx context.Context, validated []*policy.ValidatedEvent) (*policy.State, error) {
	if cached := s.cache.Load(validated); len(cached.Missing) == 0 {
		if current, err := cached.Validate(ctx, s.Pool); err != nil || current {
			return &cached.State, err
		}
	}
	return s.readPermissions(ctx, validated)
}

// readPermissions reads the events' permissions with one statement and no lock, and caches them.
func (s *Store) readPermissions(ctx context.Context, validated []*policy.ValidatedEvent) (*policy.State, error) {
	st := &policy.State{}
	b := &pgx.Batch{}
	authstate.QueuePermissions(b, st, validated, s.cache)
	if err := s.Pool.SendBatch(ctx, b).Close(); err != nil {
		return nil, fmt.Errorf("read access state: %w", err)
	}
	return st, nil
}

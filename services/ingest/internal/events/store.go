// Package events stores events. It commits client batches, executes the commands in them, signs the
// events that the relay emits, and appends everything to the commit log in the same transaction. It
// also runs the transactions of RPCs and background jobs. Package txn describes the locking rules.
package events

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/semaphore"

	"github.com/apiary-relay/apiary/pkg/limit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/authstate"
	"github.com/apiary-relay/apiary/services/ingest/internal/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/outbox"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// defaultMaxEraseBytes bounds the time for which a deletion holds the community lock, because it
	// must read every event that it erases.
	defaultMaxEraseBytes = 64 << 20
	// nonBatchPoolDivisor limits RPCs and background jobs to a quarter of the pool. They hold a
	// connection while they wait for locks, and must not starve batches.
	nonBatchPoolDivisor = 4
)

// Config configures a Store. Partitions and Commands are required.
type Config struct {
	// Partitions is the cluster's partition count.
	Partitions uint32
	// Commands must be the registry that parsed the candidates.
	Commands *command.Registry
	// Key is the relay's signing key. Without one, nothing is emitted and commands that need it are
	// rejected.
	Key *nostr.SecretKey
	// MaxMessageBytes returns the current size limit of a bus message. A transaction that would exceed
	// it fails with a *txn.RejectedError. The default is no limit.
	MaxMessageBytes func() int
	// MaxEraseBytes limits the total size of the events that one deletion targets by ID and,
	// separately, by address. The default is 64 MiB.
	MaxEraseBytes int64
	// Publish receives the outbox rows of Transact and Remind. It must not block. If nil, the outbox
	// sweeper publishes them.
	Publish func(context.Context, *outbox.Row)
	// OnRevoke is called for each revocation after its commit. It must not block.
	OnRevoke func(context.Context, txn.Revocation)
}

// Store writes events. It is safe for concurrent use and starts no goroutines.
type Store struct {
	txn.DB
	cfg   Config
	slots *semaphore.Weighted // connections available to non-batch work
	// modifying queues a community's calls to Modify, so that they do not each hold a slot while they
	// wait for its lock.
	modifying *limit.KeyedSemaphore[int64]
}

// New returns a Store that uses pool.
func New(pool *pgxpool.Pool, cfg Config) *Store {
	if cfg.MaxMessageBytes == nil {
		cfg.MaxMessageBytes = func() int { return math.MaxInt }
	}
	cfg.MaxEraseBytes = cmp.Or(cfg.MaxEraseBytes, defaultMaxEraseBytes)
	slots := max(int64(pool.Config().MaxConns)/nonBatchPoolDivisor, 1)
	return &Store{
		DB: txn.DB{Pool: pool}, cfg: cfg, slots: semaphore.NewWeighted(slots), modifying: limit.NewKeyedSemaphore[int64](1),
	}
}

// CanSign reports whether the relay has a signing key.
func (s *Store) CanSign() bool { return s.cfg.Key != nil }

// ReadState loads the state needed to authorize ephemeral events. It reads one snapshot in one
// round trip and takes no locks, so it can miss a concurrent change.
func (s *Store) ReadState(ctx context.Context, candidates []*policy.Candidate) (*policy.State, error) {
	st := &policy.State{}
	b := &pgx.Batch{}
	b.Queue(txn.BeginReadOnly)
	authstate.QueueEphemeral(b, st, candidates)
	b.Queue(sqlClock).QueryRow(func(row pgx.Row) error { return row.Scan(&st.ReadAt) })
	b.Queue(txn.Commit)
	err := s.WithConn(ctx, func(conn *pgx.Conn) error { return conn.SendBatch(ctx, b).Close() })
	if err != nil {
		return nil, fmt.Errorf("read access state: %w", err)
	}
	return st, nil
}

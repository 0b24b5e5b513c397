package store

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
)

// Snapshot is a read-only transaction, for statements that depend on the results of earlier ones. It is
// not safe for concurrent use.
//
// BEGIN and COMMIT travel with the first and the last statement where they can, which saves two round trips.
type Snapshot struct {
	store     *Store
	conn      *pgx.Conn
	onReplica bool
}

// InSnapshot is like [Store.Read], but all of fn's statements see the same data and access rules.
func (s *Store) InSnapshot(ctx context.Context, fn func(context.Context, Snapshot) error) error {
	return s.Read(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		onReplica := inTransaction(conn) // see readFunc
		if err := fn(ctx, Snapshot{s, conn, onReplica}); err != nil || !inTransaction(conn) {
			recoverConn(ctx, conn)
			return err
		}
		_, err := sqlCommit().Exec(ctx, conn)
		return err
	})
}

// Send runs the statements that queue adds, in one round trip.
func (s Snapshot) Send(ctx context.Context, queue func(*pgx.Batch)) error {
	b := s.newBatch()
	queue(b)
	return s.conn.SendBatch(ctx, b).Close()
}

// End is like Send, and also ends the transaction. It must be the last use of s.
func (s Snapshot) End(ctx context.Context, queue func(*pgx.Batch)) error {
	return s.Send(ctx, func(b *pgx.Batch) {
		queue(b)
		sqlCommit().Queue(b)
	})
}

// Budget returns [Store.Budget].
func (s Snapshot) Budget() int64 { return s.store.Budget }

// newBatch returns a batch whose statements run within the transaction.
func (s Snapshot) newBatch() *pgx.Batch {
	b := &pgx.Batch{}
	if !inTransaction(s.conn) {
		sqlBegin().Queue(b)
	}
	return b
}

// Query is like [Store.Query].
func (s Snapshot) Query(
	ctx context.Context, r access.Reader, channels []string, plans []plan.Plan, observe Observer,
) (Start, [][]Event, error) {
	return query(ctx, s.runBatch, reading{reader: r, channels: channels, plans: plans, observe: observe})
}

// runBatch is like [Store.runBatch]. It takes no slot for slow work, because it holds a connection already.
func (s Snapshot) runBatch(ctx context.Context, r reading) (head, error) {
	return s.walk(ctx, r, s.Budget())
}

func inTransaction(conn *pgx.Conn) bool { return conn.PgConn().TxStatus() != 'I' }

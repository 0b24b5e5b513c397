package events

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/services/ingest/internal/authstate"
	"github.com/apiary-relay/apiary/services/ingest/internal/outbox"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// Returns the transaction ID, the cluster's system identifier, the start time and the current
	// time. The first three identify the transaction even if Postgres reuses its ID after a crash. The
	// system identifier is cheap to read, and can change when the pool reconnects.
	sqlTransaction = `
SELECT pg_current_xact_id()::text::bigint, (SELECT system_identifier FROM pg_control_system()),
    (extract(epoch FROM transaction_timestamp()) * 1000000)::bigint,
        (extract(epoch FROM clock_timestamp()) * 1000000)::bigint`

	// Returns the current time in Unix microseconds.
	sqlClock = `SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint`
)

// Result is the outcome of a committed batch.
type Result struct {
	// Verdicts has one element per candidate, in the same order.
	Verdicts []policy.Verdict
	// Row is the outbox row for the caller to publish, or nil if there is nothing to publish.
	Row *outbox.Row
	// CleanupPending is true if a vanish request left events for SweepVanished.
	CleanupPending bool
	// Skipped holds the communities whose candidates TryCommit did not process.
	Skipped map[int64]bool
}

// entry tracks one event through a transaction.
type entry struct {
	*policy.Candidate
	verdict policy.Verdict
	channel policy.Channel

	precheck   policy.Verdict // result of a command's pre-lock check
	replay     policy.Verdict // replaces verdict in the response to a duplicate command
	mustCommit bool           // an executed command or emitted event, which can no longer be rejected

	reserved       bool          // this transaction inserted the event's ID or address row
	erase          []storedEvent // the events that it replaces or deletes
	cleanupPending bool          // a vanish request covers more than erase
	withheld       bool          // a deletion that is applied but neither stored nor published
	dueAt          int64         // for a republished reminder, its due time in Unix seconds
}

// transaction is one attempt to commit. It is confined to one goroutine and one connection.
type transaction struct {
	cfg     *Config
	entries []*entry // the batch, followed by emitted events
	state   policy.State

	xid          uint64
	database     uint64 // the cluster's system identifier
	begunAt      int64  // Unix microseconds, by the database clock
	authorizedAt int64  // the last clock reading before the commit, in Unix microseconds

	noWait      bool                        // skip communities whose advisory locks are unavailable
	skipped     map[int64]bool              // those communities
	locked      map[int64]bool              // advisory locks taken; set with noWait or if an entry inherits its channel
	winners     []*entry                    // entries that replace a stored version
	threads     map[policy.EventKey]*thread // changed threads by root; empty without a relay key
	due         []*entry                    // stored reminders to republish
	revocations []txn.Revocation
	log         outbox.Entry
	row         *outbox.Row // set after the commit
}

// Commit stores a batch in one transaction. Ordinary events take three round trips in total: lock
// and read, reserve, and write. Commands add their own.
//
// The candidates must be independent of each other:
//
//   - No two share an ID or an address, and none targets another.
//   - A deletion is its author's only event in the batch.
//   - A command or vanish request is the only event in the scope that it locks exclusively.
//   - Either all are imported or none is.
//
// After an error, either nothing or everything was stored, and the batch can safely be retried. A
// *txn.RejectedError is caused by one of the candidates.
func (s *Store) Commit(ctx context.Context, batch []*policy.Candidate) (Result, error) {
	return s.commit(ctx, batch, false)
}

// TryCommit is like Commit but does not wait for advisory locks. If one is unavailable, it skips
// all candidates of that community. The batch must not contain commands, deletions or vanish
// requests, which need exclusive locks.
func (s *Store) TryCommit(ctx context.Context, batch []*policy.Candidate) (Result, error) {
	return s.commit(ctx, batch, true)
}

func (s *Store) commit(ctx context.Context, batch []*policy.Candidate, noWait bool) (Result, error) {
	var t *transaction
	err := s.Retry(ctx, func(conn *pgx.Conn) error {
		t = s.newTransaction(batch)
		t.noWait = noWait
		return t.run(ctx, conn)
	})
	if err != nil {
		return Result{}, fmt.Errorf("commit batch of %d: %w", len(batch), err)
	}
	t.announceRevocations(ctx)
	result := Result{Verdicts: make([]policy.Verdict, len(batch)), Row: t.row, Skipped: t.skipped}
	for i, e := range t.entries[:len(batch)] {
		result.Verdicts[i] = cmp.Or(e.replay, e.verdict)
		result.CleanupPending = result.CleanupPending || e.cleanupPending
	}
	return result, nil
}

func (s *Store) newTransaction(batch []*policy.Candidate) *transaction {
	t := &transaction{cfg: &s.cfg, skipped: map[int64]bool{}, entries: make([]*entry, len(batch))}
	for i, c := range batch {
		t.entries[i] = &entry{Candidate: c}
		t.log.Imported = c.Import != nil
	}
	return t
}

// run executes the phases of Commit. If all entries are rejected, it leaves the transaction open
// for the caller to roll back.
func (t *transaction) run(ctx context.Context, conn *pgx.Conn) error {
	if err := t.precheck(ctx, conn); err != nil {
		return err
	}
	if err := t.authorize(ctx, conn); err != nil {
		return err
	}
	if err := t.execute(ctx, conn); err != nil {
		return err
	}
	if len(t.accepted()) == 0 {
		return t.confirmDuplicates(ctx, conn)
	}
	if err := t.reserve(ctx, conn); err != nil {
		return err
	}
	if err := t.executeDeletions(ctx, conn); err != nil {
		return err
	}
	if len(t.accepted()) == 0 {
		return t.confirmDuplicates(ctx, conn)
	}
	return t.write(ctx, conn)
}

// confirmDuplicates ends a transaction that stores nothing. Duplicates are acknowledged, so it
// waits until their originals are replicated. The rollback comes first to release the locks. Both
// steps are one request, which a pooler cannot split across servers.
func (t *transaction) confirmDuplicates(ctx context.Context, conn *pgx.Conn) error {
	if !slices.ContainsFunc(t.entries, func(e *entry) bool { return e.verdict.Reason == fault.Duplicate }) {
		return nil
	}
	if _, err := conn.Exec(ctx, `ROLLBACK; `+postgres.ReplicationBarrier); err != nil {
		return fmt.Errorf("wait for synchronous replication: %w", err)
	}
	return nil
}

// accepted returns the entries that have not been rejected so far.
func (t *transaction) accepted() []*entry {
	list := make([]*entry, 0, len(t.entries))
	for _, e := range t.entries {
		if e.verdict.Accepted() {
			list = append(list, e)
		}
	}
	return list
}

// begin queues BEGIN, the locks, and the query for the transaction's identity.
func (t *transaction) begin(b *pgx.Batch, locks txn.Locks) {
	b.Queue(txn.Begin)
	t.queueLocks(b, locks)
	b.Queue(sqlTransaction).QueryRow(func(row pgx.Row) error {
		var xid, database int64
		err := row.Scan(&xid, &database, &t.begunAt, &t.authorizedAt)
		t.xid = uint64(xid)
		t.database = uint64(database)
		return err
	})
}

// authorize begins the transaction, takes its locks, loads the state and sets each entry's verdict.
// Under READ COMMITTED, each query takes its snapshot after the locks are granted.
func (t *transaction) authorize(ctx context.Context, conn *pgx.Conn) error {
	locks := txn.Locks{}
	candidates := make([]*policy.Candidate, len(t.entries))
	for i, e := range t.entries {
		candidates[i] = e.Candidate
		e.addLocks(locks)
	}
	b := &pgx.Batch{}
	t.begin(b, locks)
	authstate.Queue(b, &t.state, candidates)
	if err := conn.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("read state: %w", err)
	}
	if err := t.resolveTargets(); err != nil {
		return err
	}
	for _, e := range t.entries {
		if t.skipped[e.Community] {
			e.verdict = policy.Overloaded
			continue
		}
		e.verdict = policy.Authorize(e.Candidate, &t.state)
		e.channel = t.state.Channels[e.ChannelKey()]
	}
	return nil
}

func (e *entry) addLocks(locks txn.Locks) {
	locks.Shared(txn.CommunityLock(e.Community))
	if e.Channel != "" {
		locks.Shared(txn.ChannelLock(e.ChannelKey()))
	}
	if !e.precheck.Accepted() {
		return
	}
	if e.Deletion != nil || e.LocksCommunity() {
		locks.Exclusive(txn.CommunityLock(e.Community))
	}
	if key, ok := e.ExclusiveLock(); ok {
		locks.Exclusive(txn.ChannelLock(key))
	}
	if key, ok := e.QuotaLock(); ok {
		locks.Exclusive(txn.ChannelLock(key))
	}
	// A command cannot be undone, so it must be sure to win its address before it executes. The
	// channel lock is not enough, because versions can have different h tags.
	if at, ok := e.Addressed(); ok && e.Command != nil {
		locks.Exclusive(txn.AddressLock(e.Community, e.Event.PubKey, at))
	}
}

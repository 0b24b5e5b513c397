package events

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/authstate"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// lockHeads starts a statement that takes the locks of communities $1, and returns those that it locked.
const lockHeads = `
SELECT (extract(epoch FROM now()) * 1000000)::bigint AS begun_at, ARRAY(
    SELECT community_id FROM commitlog.heads WHERE community_id = ANY ($1) ORDER BY community_id FOR NO KEY UPDATE`

type lockRow struct {
	BegunAt int64
	Locked  []tenant.ID
}

var (
	sqlLock    = stmt.Query1[[]tenant.ID, lockRow](lockHeads + `) AS locked`)
	sqlTryLock = stmt.Query1[[]tenant.ID, lockRow](lockHeads + ` SKIP LOCKED) AS locked`)

	sqlBarrier         = stmt.Exec0(postgres.ReplicationBarrier)
	sqlRollbackBarrier = stmt.Exec0(`ROLLBACK; ` + postgres.ReplicationBarrier)
)

// Result is the outcome of a committed batch.
type Result struct {
	// Verdicts has one element per event, in the same order.
	Verdicts []policy.Verdict
	// Published is what the batch passed to Config.Publish.
	Published Published
	// CleanupPending is true if a vanish request left events for SweepVanished.
	CleanupPending bool
	// Skipped holds the communities whose events were not processed, and have no verdicts.
	Skipped map[tenant.ID]bool
}

// entry tracks one event through a transaction.
type entry struct {
	*policy.ValidatedEvent
	verdict policy.Verdict
	channel policy.Channel
	readers [][]byte // as in commitlog.Event

	replay     policy.Verdict // replaces verdict in the response to a duplicate command
	mustCommit bool           // an executed command or emitted event, which can no longer be rejected

	erase          []storedEvent // the events that it replaces or deletes
	targets        []target      // of a deletion
	cleanupPending bool          // SweepVanished must finish this vanish request
	withheld       bool          // a deletion that is applied but neither stored nor published
	seq            int64         // its position in the log, once it has been appended
	dueAt          int64         // for a republished reminder, its due time in Unix seconds

	payers []policy.MemberKey // the people whose budgets it uses
}

// transaction is one attempt to commit. It is confined to one goroutine and one connection.
type transaction struct {
	cfg     *Config
	cache   *authstate.Cache
	budgets *budgets
	claimed map[policy.MemberKey]int // the bytes that the accepted entries need of each budget
	entries []*entry                 // the batch, followed by emitted events
	state   policy.State
	begunAt int64 // Unix microseconds, by the database clock

	imported    bool
	noWait      bool                        // skip communities whose locks are unavailable
	skipped     map[tenant.ID]bool          // those communities
	threads     map[policy.EventKey]*thread // changed threads by root; empty without a relay key
	due         []*entry                    // stored reminders to republish
	notices     []*entry                    // of changed histories
	records     []*busv1.AuditRecord
	revocations []txn.Revocation
	changes     map[tenant.ID][]*busv1.AccessChange // by community
	rosters     []*busv1.HuddleRoster
	committed   []func()
	published   Published // set after the commit
}

// Commit stores a batch in one transaction. Ordinary events take two round trips in total: lock and
// read, then write. Commands, replies and replacements add their own.
//
// The events must be independent of each other:
//
//   - No two share an ID or an address, and none targets another.
//   - A deletion is its author's only event in the batch.
//   - A command or vanish request is the only event in the scope that it changes.
//   - Either all are imported or none is.
//
// After an error, either nothing or everything was stored, and the batch can safely be retried. A
// *txn.RejectedError is caused by one of the events.
func (s *Store) Commit(ctx context.Context, batch []*policy.ValidatedEvent) (Result, error) {
	return s.commit(ctx, batch, false)
}

// TryCommit is like Commit but skips a community whose lock another transaction holds.
func (s *Store) TryCommit(ctx context.Context, batch []*policy.ValidatedEvent) (Result, error) {
	return s.commit(ctx, batch, true)
}

func (s *Store) commit(ctx context.Context, batch []*policy.ValidatedEvent, noWait bool) (Result, error) {
	var t *transaction
	err := s.Retry(ctx, func(conn *pgx.Conn) error {
		t = s.newTransaction(batch)
		t.noWait = noWait
		return t.run(ctx, conn)
	})
	if err != nil {
		return Result{}, fmt.Errorf("commit batch of %d: %w", len(batch), err)
	}
	t.announce(ctx)
	return t.result(len(batch)), nil
}

// CommitCached is like TryCommit, but holds no lock while it waits for the network. It takes one
// statement, and one more if a permission is not cached yet. It stores a community's events only if
// all are authstate.Plain, new, and accepted on cached permissions that are still current. It skips every
// other community, so it never rejects.
func (s *Store) CommitCached(ctx context.Context, batch []*policy.ValidatedEvent) (Result, error) {
	cached, err := s.loadCached(ctx, batch)
	if err != nil {
		return Result{}, err
	}
	t := s.newTransaction(batch)
	t.state = cached.State
	t.skipped = cached.Missing
	for _, e := range t.entries {
		e.channel = t.state.Channels[e.ChannelKey()]
		if !t.skipped[e.Community] && (!authstate.Plain(e.ValidatedEvent) || e.mayUnhide() || !t.decide(e).Accepted()) {
			t.skipped[e.Community] = true
		}
	}
	accepted := slices.DeleteFunc(slices.Clone(t.entries), func(e *entry) bool { return t.skipped[e.Community] })
	if len(accepted) == 0 {
		return t.result(len(batch)), nil
	}
	b := &pgx.Batch{}
	a := t.queueAppend(b, accepted, nil, &commitlog.Cached{Epoch: cached.Epoch, ValidUntil: cached.ValidUntil})
	if err := s.Pool.SendBatch(ctx, b).Close(); err != nil {
		return Result{}, fmt.Errorf("append batch of %d: %w", len(batch), err)
	}
	for _, l := range a.Logs {
		if !l.Appended {
			t.skipped[l.Community] = true
		}
	}
	t.collect(a, accepted)
	t.announce(ctx)
	return t.result(len(batch)), nil
}

// loadCached returns the cached state of a batch. It first reads the permissions of the communities that
// lack one and have only plain events. For example, a person's first message in a channel lacks one.
func (s *Store) loadCached(ctx context.Context, batch []*policy.ValidatedEvent) (*authstate.Cached, error) {
	cached := s.cache.Load(batch)
	wanted := maps.Clone(cached.Missing)
	for _, c := range batch {
		if !authstate.Plain(c) {
			delete(wanted, c.Community)
		}
	}
	if len(wanted) == 0 {
		return cached, nil
	}
	uncached := slices.DeleteFunc(slices.Clone(batch),
		func(ve *policy.ValidatedEvent) bool { return !wanted[ve.Community] })
	if _, err := s.readPermissions(ctx, uncached); err != nil {
		return nil, err
	}
	return s.cache.Load(batch), nil
}

func (s *Store) newTransaction(batch []*policy.ValidatedEvent) *transaction {
	t := &transaction{
		cfg: &s.cfg, cache: s.cache, budgets: s.budgets, claimed: map[policy.MemberKey]int{},
		skipped: map[tenant.ID]bool{}, entries: make([]*entry, len(batch)),
	}
	for i, c := range batch {
		t.entries[i] = &entry{ValidatedEvent: c}
		t.imported = c.Import != nil
	}
	return t
}

// result describes the first n entries.
func (t *transaction) result(n int) Result {
	result := Result{Verdicts: make([]policy.Verdict, n), Published: t.published, Skipped: t.skipped}
	for i, e := range t.entries[:n] {
		result.Verdicts[i] = cmp.Or(e.replay, e.verdict)
		result.CleanupPending = result.CleanupPending || e.cleanupPending
	}
	return result
}

// run executes the phases of Commit. If all entries are rejected, it leaves the transaction open
// for the caller to roll back.
func (t *transaction) run(ctx context.Context, conn *pgx.Conn) error {
	if err := t.authorize(ctx, conn); err != nil {
		return err
	}
	if err := t.execute(ctx, conn); err != nil {
		return err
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
	if _, err := sqlRollbackBarrier().Exec(ctx, conn); err != nil {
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

// authorize begins the transaction, takes its locks, loads the state and sets each entry's verdict.
// Under READ COMMITTED, each query takes its snapshot after the locks are granted.
func (t *transaction) authorize(ctx context.Context, conn *pgx.Conn) error {
	validated := make([]*policy.ValidatedEvent, len(t.entries))
	communities := make([]tenant.ID, len(t.entries))
	for i, e := range t.entries {
		validated[i] = e.ValidatedEvent
		communities[i] = e.Community
	}
	slices.Sort(communities)
	lock := sqlLock
	if t.noWait {
		lock = sqlTryLock
	}
	var locked []tenant.ID
	b := &pgx.Batch{}
	txn.Begin().Queue(b)
	lock(slices.Compact(communities)).QueueEach(b, func(row lockRow) error {
		t.begunAt = row.BegunAt
		locked = row.Locked
		return nil
	})
	authstate.Queue(b, &t.state, validated, t.cache)
	if err := conn.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("read state: %w", err)
	}
	for _, e := range t.entries {
		_, exists := t.state.Communities[e.Community]
		if _, held := slices.BinarySearch(locked, e.Community); exists && !held {
			if !t.noWait {
				return txn.ErrConflict // the community was created after the locks were taken
			}
			t.skipped[e.Community] = true
			e.verdict = policy.Overloaded
			continue
		}
		if len(e.Targets()) > 0 || e.InheritsChannel() {
			e.ValidatedEvent = policy.ResolveTargets(e.ValidatedEvent, &t.state)
		}
		e.verdict = t.decide(e)
		e.channel = t.state.Channels[e.ChannelKey()]
	}
	return nil
}

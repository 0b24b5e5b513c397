package retention

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const (
	// Lease is how long a sweep can stand still before another replica takes over.
	Lease = time.Hour
	// renewalInterval is how often a sweep renews its lease.
	renewalInterval = time.Minute
	// Interval is the time between two sweeps of a community. sqlFinish repeats it.
	Interval = 24 * time.Hour
)

// sweepable is true for a row of ingest.communities whose retention is not paused.
const sweepable = `archived_at IS NULL AND NOT legal_hold`

type leaseRow struct {
	ID             tenant.ID
	RetentionDueAt time.Time
}

// sqlLease goes by the confirmed time, so that a wrong clock cannot skip the delay after a change of policy.
var sqlLease = stmt.Query1[time.Duration, leaseRow](`
UPDATE ingest.communities SET retention_due_at = public.confirmed_now() + $1::interval,
    retention_started_at = coalesce(retention_started_at, public.confirmed_now())
WHERE id = (SELECT id FROM ingest.communities WHERE public.by_deadline(retention_due_at)
    AND retention_due_at <= (SELECT public.confirmed_now()) AND `+sweepable+`
    ORDER BY retention_due_at LIMIT 1 FOR NO KEY UPDATE SKIP LOCKED)
RETURNING id, retention_due_at`, stmt.Uses("communities_retention_due"))

var sqlRenew = stmt.Query3[tenant.ID, time.Time, time.Duration, time.Time](`
UPDATE ingest.communities SET retention_due_at = public.confirmed_now() + $3::interval
WHERE id = $1 AND retention_due_at = $2 AND ` + sweepable + ` RETURNING retention_due_at`)

// errLeaseLost stops a sweep whose policy has changed or is paused, or that another replica has taken over.
var errLeaseLost = errors.New("the sweep has lost its lease")

// Both deletions check lease $2 under the community lock, so a policy change applies immediately.
var sqlExpiredEvents = stmt.Query3[tenant.ID, time.Time, [][]byte, events.Row](`
SELECT $1::bigint AS community_id, e.body FROM unnest($3::bytea[]) AS q (id)
CROSS JOIN ingest.events_by_id($1, q.id) AS e
WHERE EXISTS (SELECT FROM ingest.communities WHERE id = $1 AND retention_due_at = $2 AND ` + sweepable + `)`)

type expireFilesArgs struct {
	Community tenant.ID
	Lease     time.Time
	Keys      [][]byte
	Times     []int64
}

var sqlExpireFiles = stmt.Query[expireFilesArgs, int64](`
SELECT count(*) FILTER (WHERE media.expire_blob(@community, hash, at))
FROM unnest(@keys::bytea[], @times::bigint[]) AS q (hash, at)
WHERE EXISTS (SELECT FROM ingest.communities WHERE id = @community AND retention_due_at = @lease
    AND ` + sweepable + `)`)

var sqlFinish = stmt.Exec3[tenant.ID, time.Time, bool](`
UPDATE ingest.communities SET retention_due_at = CASE WHEN $3 THEN public.confirmed_now() + interval '1 day' END,
    retention_started_at = NULL
WHERE id = $1 AND retention_due_at = $2`)

var sqlLag = stmt.Query0[time.Duration](`
SELECT greatest(public.confirmed_now() - min(least(retention_started_at, retention_due_at)), '0')
FROM ingest.communities
WHERE public.by_deadline(retention_due_at) AND `+sweepable, stmt.Uses("communities_retention_due"))

// Deleted counts what a sweep deleted.
type Deleted struct{ Events, Files int64 }

// Sweep is one application of a community's policy.
type Sweep struct {
	*Server
	*findings

	community tenant.ID
	lease     time.Time
	renewedAt time.Time
	repeats   bool // the policy has a period, even if that has not started
	Deleted   Deleted
}

// Sweep applies the policy of one community that is due, and reports whether there was one. The
// counts are also valid after an error.
func (s *Server) Sweep(ctx context.Context) (_ Deleted, found bool, err error) {
	w, err := s.Begin(ctx)
	if errors.Is(err, pgx.ErrNoRows) {
		return Deleted{}, false, nil
	}
	if errors.Is(err, errLeaseLost) {
		return Deleted{}, true, nil
	}
	if err != nil {
		return Deleted{}, false, fmt.Errorf("start retention sweep: %w", err)
	}
	if err = w.Run(ctx); err != nil {
		err = fmt.Errorf("apply retention to community %d: %w", w.community, err)
	}
	if s.Log != nil {
		ctx = tenant.With(ctx, w.community)
		clock.LogSweep(ctx, s.Log, telemetry.LevelNotice, "events past their retention period", int(w.Deleted.Events))
		clock.LogSweep(ctx, s.Log, telemetry.LevelNotice, "files past their retention period", int(w.Deleted.Files))
	}
	return w.Deleted, true, err
}

// Lag returns how long the oldest unfinished sweep has been waiting, running or failing.
func (s *Server) Lag(ctx context.Context) (lag time.Duration, err error) {
	if err := sqlLag().Scan(ctx, s.DB.Pool, &lag); err != nil {
		return 0, fmt.Errorf("read retention lag: %w", err)
	}
	return lag, nil
}

// Begin leases a community that is due, and finds the expired files. It returns pgx.ErrNoRows if none is due.
func (s *Server) Begin(ctx context.Context) (*Sweep, error) {
	w := &Sweep{Server: s}
	var row leaseRow
	if err := sqlLease(Lease).Scan(ctx, s.DB.Pool, &row); err != nil {
		return nil, err
	}
	w.community = row.ID
	w.lease = row.RetentionDueAt
	p, err := readPolicy(ctx, s.DB.Pool, row.ID, "")
	if err == nil {
		w.repeats = p.latestCutoff() != never
		p.postpone()
		w.findings, err = s.survey(ctx, p, false, w.paced)
	}
	return w, err
}

// ExpiredFiles returns the number of files that Begin has found to be expired.
func (w *Sweep) ExpiredFiles() int { return len(w.files) }

// Run deletes what has expired, unless the policy or a file's use has changed since Begin.
func (w *Sweep) Run(ctx context.Context) error {
	if err := w.deleteExpired(ctx); err != nil && !errors.Is(err, errLeaseLost) {
		return err
	}
	_, err := w.DB.Modify(ctx, w.community, nostr.PubKey{}, func(tx *txn.Tx) error {
		if w.Deleted != (Deleted{}) {
			tx.Audit(audit.HistoryExpired, audit.Community().
				With("events", strconv.FormatInt(w.Deleted.Events, 10)).With("files", strconv.FormatInt(w.Deleted.Files, 10)))
		}
		_, err := sqlFinish(w.community, w.lease, w.repeats).Exec(ctx, tx.Conn)
		return err
	})
	return err
}

func (w *Sweep) deleteExpired(ctx context.Context) error {
	// Files go first. After a crash, the next survey needs the events that refer to them.
	for page := range slices.Chunk(slices.Collect(maps.Keys(w.files)), events.ErasePage) {
		if err := w.paced(ctx, func() error { return w.deleteFiles(ctx, page) }); err != nil {
			return err
		}
	}
	return w.deleteEvents(ctx)
}

// deleteFiles holds the community lock, so that no message can attach a file in the meantime.
func (w *Sweep) deleteFiles(ctx context.Context, page []blossom.Hash) error {
	var n int64
	_, err := w.DB.Modify(ctx, w.community, nostr.PubKey{}, func(tx *txn.Tx) error {
		if err := w.refresh(ctx, tx.Conn); err != nil {
			return err
		}
		var keys [][]byte
		var times []int64
		for _, hash := range page {
			if f := w.files[hash]; f != nil {
				keys = append(keys, hash[:])
				times = append(times, f.uploadedAt)
			}
		}
		return sqlExpireFiles(expireFilesArgs{
			Community: w.community, Lease: w.lease, Keys: keys, Times: times,
		}).Scan(ctx, tx.Conn, &n)
	})
	if err == nil {
		w.Deleted.Files += n
	}
	return err
}

func (w *Sweep) deleteEvents(ctx context.Context) error {
	e := scanFrom(w.latestCutoff())
	for more := !w.counted || w.events > 0; more; {
		var ids [][]byte
		if err := w.paced(ctx, func() (err error) {
			more, err = w.scanPage(ctx, w.policy, e, false, func() {
				if w.expires(e) {
					ids = append(ids, e.id)
				}
			})
			return err
		}); err != nil {
			return err
		}
		for page := range slices.Chunk(ids, events.ErasePage) {
			if err := w.paced(ctx, func() error {
				n, err := w.DB.EraseSelected(ctx, w.community, sqlExpiredEvents(w.community, w.lease, page))
				w.Deleted.Events += int64(n)
				return err
			}); err != nil {
				return err
			}
		}
	}
	return nil
}

// paced is a pageRunner that renews the lease, so that a long sweep need not start again, and that pauses after
// the page. It returns errLeaseLost without calling page if the sweep must stop.
func (w *Sweep) paced(ctx context.Context, page func() error) error {
	if time.Since(w.renewedAt) >= renewalInterval {
		switch err := sqlRenew(w.community, w.lease, Lease).Scan(ctx, w.DB.Pool, &w.lease); {
		case errors.Is(err, pgx.ErrNoRows):
			return errLeaseLost
		case err != nil:
			return fmt.Errorf("renew lease: %w", err)
		}
		w.renewedAt = time.Now()
	}
	defer lifecycle.Pace(ctx, time.Now())
	return page()
}

package store

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/config"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/pkg/postgres/local"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/search/internal/fixture"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
)

func openPool(t *testing.T, url, role string, standby bool) *pgxpool.Pool {
	t.Helper()
	cfg := pgtest.Config(t)
	cfg.URL, cfg.Role = config.NewSecret(url), role
	pool, err := postgres.NewPool(t.Context(), cfg, postgres.PoolOptions{Standby: standby})
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	return pool
}

// replicated is a Store with a streaming standby and a private channel that the reader belongs to.
type replicated struct {
	store    *Store
	primary  *pgxpool.Pool
	reader   access.Reader
	fallback error // why the last query ran on the primary
}

func (r *replicated) connect(primary, standby *pgxpool.Pool, wait time.Duration) {
	r.store = New(primary, time.Minute, time.Minute)
	r.store.UseReplica(&Replica{
		Pool: standby, MaxWait: wait, Observe: func(_ context.Context, err error) { r.fallback = err },
	})
}

// insert stores a message whose created_at is the ID of tx, and returns that ID.
func (r *replicated) insert(ctx context.Context, tx pgx.Tx) (xid int64, err error) {
	if err := tx.QueryRow(ctx, `SELECT pg_current_xact_id()::text::bigint`).Scan(&xid); err != nil {
		return 0, err
	}
	e := &nostr.Event{Kind: nostr.KindChat, CreatedAt: xid, Tags: nostr.Tags{{"h", "team"}}}
	e.ID = e.ComputeID()
	return xid, tx.SendBatch(ctx, fixture.Batch(r.reader.Community, e)).Close()
}

func (r *replicated) publish(ctx context.Context) (xid int64, err error) {
	err = pgx.BeginFunc(ctx, r.primary, func(tx pgx.Tx) error {
		xid, err = r.insert(ctx, tx)
		return err
	})
	return xid, err
}

// history returns the transaction IDs of the readable messages.
func (r *replicated) history(t *testing.T) (snap Snapshot, xids []int64) {
	t.Helper()
	p, _ := plan.Rows(&nostr.Filter{}, r.reader, 1000, 1<<20)
	snap, results, err := r.store.Query(t.Context(), []plan.Plan{p}, func(*plan.Plan, time.Duration, int) {})
	require.NoError(t, err)
	for _, e := range results[0] {
		xids = append(xids, e.CreatedAt)
	}
	return snap, xids
}

// checkSnapshots verifies that, under concurrent writes, the standby returns all earlier commits
// and a snapshot that describes exactly the events that it returned.
func (r *replicated) checkSnapshots(t *testing.T) {
	t.Helper()
	slow, err := r.primary.Begin(t.Context())
	require.NoError(t, err)
	defer slow.Rollback(t.Context())
	_, err = r.insert(t.Context(), slow)
	require.NoError(t, err)
	var writers errgroup.Group
	results := map[*Snapshot][]int64{}
	for range 40 {
		xid, err := r.publish(t.Context())
		require.NoError(t, err)
		for range 4 {
			writers.Go(func() error {
				_, err := r.publish(t.Context())
				return err
			})
		}
		snap, xids := r.history(t)
		require.NoError(t, r.fallback)
		require.Contains(t, xids, xid)
		results[&snap] = xids
	}
	require.NoError(t, writers.Wait())
	require.NoError(t, slow.Commit(t.Context()))
	_, all := r.history(t)
	for snap, xids := range results {
		require.Equal(t, xids, slices.DeleteFunc(slices.Clone(all), func(xid int64) bool {
			x := uint64(xid)
			return x >= snap.Xmin && (x >= snap.Xmax || slices.Contains(snap.InProgress, x))
		}), fmt.Sprint(*snap))
	}
}

func TestReplica_IsFreshOrBypassed(t *testing.T) {
	t.Parallel()
	pgtest.Isolate(t)
	r := &replicated{primary: pgtest.New(t)}
	db := fixture.New(t.Context(), r.primary)
	r.reader = access.Reader{Community: db.Community(t, "open"), Keys: []nostr.PubKey{{1}}}
	db.Channel(t, r.reader.Community, "team", "private", r.reader.Keys...)
	url := pgtest.StartServer(t, local.Config{PrimaryURL: pgtest.URL(t)})
	otherURL := pgtest.StartServer(t, local.Config{PrimaryURL: pgtest.URL(t)})
	primary, standby := pgtest.NewAs(t, "apiary_search"), openPool(t, url, "apiary_search", true)
	r.connect(primary, standby, time.Minute)
	r.checkSnapshots(t)

	// After a failover, a standby of the old primary can be ahead by position but miss a revocation.
	promoted := fixture.New(t.Context(), openPool(t, otherURL, "", true))
	promoted.Exec(t, `SELECT pg_promote()`)
	promoted.Exec(t, `DELETE FROM ingest.channel_members`)
	db.Exec(t, `SELECT pg_switch_wal()`)
	r.connect(openPool(t, otherURL, "apiary_search", false), standby, time.Minute)
	_, xids := r.history(t)
	require.Empty(t, xids)
	require.ErrorIs(t, r.fallback, errReplicaDiverged)

	r.connect(primary, openPool(t, "postgres:///apiary?host="+t.TempDir(), "", true), time.Minute)
	r.store.replica.Cooldown = time.Hour
	for range 2 {
		_, xids = r.history(t)
		require.NotEmpty(t, xids, "an unreachable standby must not fail queries")
	}
	require.ErrorIs(t, r.fallback, ErrReplicaBypassed)

	fixture.New(t.Context(), openPool(t, url, "", true)).Exec(t, `SELECT pg_wal_replay_pause()`)
	db.Exec(t, `DELETE FROM ingest.channel_members`)
	r.connect(primary, standby, time.Minute)
	r.store.replica.MaxWait = 10 * time.Millisecond
	_, xids = r.history(t)
	require.Empty(t, xids, "a lagging standby must not serve a removed member")
	require.ErrorIs(t, r.fallback, errReplicaBehind)
}

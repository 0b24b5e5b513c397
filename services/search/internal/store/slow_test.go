package store

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/search/internal/fixture"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
)

// More searches than the pool has connections are stuck, and a colleague's query still runs.
func TestHits_LeaveConnectionsForOtherReads(t *testing.T) {
	t.Parallel()
	admin := pgtest.New(t)
	s := New(pgtest.NewAs(t, "apiary_search"), time.Minute, time.Minute, nil)
	r := access.Reader{Community: fixture.New(t.Context(), admin).Community(t, "open"), Now: fixture.End}
	ignore := func(*plan.Plan, time.Duration, int) {}
	tx, err := admin.Begin(t.Context())
	require.NoError(t, err)
	var searches sync.WaitGroup
	defer searches.Wait()
	defer tx.Rollback(context.WithoutCancel(t.Context()))
	_, err = tx.Exec(t.Context(), `LOCK search.documents`)
	require.NoError(t, err)
	for range s.pool.Config().MaxConns {
		searches.Go(func() {
			p, _ := plan.Hits(&nostr.Filter{Search: "bees"}, r, plan.Page{}, 1, plan.Step{})
			_, _ = s.Hits(t.Context(), p, ignore) // may reach the lock timeout
		})
	}
	stuck := func() (n int) {
		require.NoError(t, tx.QueryRow(t.Context(),
			`SELECT count(*) FROM pg_locks WHERE relation = 'search.documents'::regclass AND NOT granted
				AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`).Scan(&n))
		return n
	}
	require.Eventually(t, func() bool { return stuck() > 0 }, time.Minute, time.Millisecond)
	p, _ := plan.Rows(&nostr.Filter{}, r, 1, 1<<20)
	_, _, err = s.Query(t.Context(), r, nil, []plan.Plan{p}, ignore)
	require.NoError(t, err)
	require.LessOrEqual(t, stuck(), max(int(s.pool.Config().MaxConns)/slowShare, 1))
}

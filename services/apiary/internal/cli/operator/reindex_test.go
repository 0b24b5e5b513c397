package operator

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

// After a restore, "no results" would otherwise look like lost messages.
func TestReindex_IsReportedToMembersAndTheOperator(t *testing.T) {
	t.Parallel()
	r := newRelay(t)
	r.exec(`INSERT INTO ingest.communities (name, access) VALUES ('Restored', 'open');
INSERT INTO ingest.community_hosts VALUES ('localhost', 1, true);
SELECT search.request_rebuild(1)`)
	// Search skips a rebuild whose row is locked.
	lock, err := pgtest.New(t).Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = lock.Rollback(t.Context()) }()
	_, err = lock.Exec(t.Context(), `SELECT FROM search.rebuilds FOR UPDATE`)
	require.NoError(t, err)
	r.start()
	member := sdk.New(sdk.Config{URL: "ws://" + r.gateway, Key: nostrtest.Key("alice")})
	defer member.Close()
	awaitReindexing := func(want bool) {
		require.EventuallyWithT(t, func(ct *assert.CollectT) {
			found, err := member.Search(t.Context(), "bees", 1)
			require.NoError(ct, err)
			require.Equal(ct, want, found.Reindexing)
		}, 30*time.Second, 100*time.Millisecond)
	}

	awaitReindexing(true)
	require.EventuallyWithT(t, func(ct *assert.CollectT) {
		out, _ := run(t.Context(), &r.doctor) // the test server's settings are errors
		require.Contains(ct, out, "WARNING search-index: the search index of localhost is being rebuilt")
	}, 30*time.Second, time.Millisecond)

	require.NoError(t, lock.Rollback(t.Context()))
	awaitReindexing(false)
	out, _ := run(t.Context(), &r.doctor)
	require.NotContains(t, out, "search-index")
}

package ingest_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/diagnose"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestPublish_LockedCommunityDoesNotStallOthers(t *testing.T) {
	h := newHarness(t)
	r := h.start("one")
	locked := h.createCommunity(r, "locked.example", open)
	other := h.createCommunity(r, "other.example", open)
	tx, err := pgtest.New(t).Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = tx.Rollback(t.Context()) }()
	_, err = tx.Exec(t.Context(), `SELECT FROM commitlog.heads WHERE community_id = $1 FOR UPDATE`, locked)
	require.NoError(t, err)

	putMember := func(host string) error { return r.putMember(t.Context(), host, "bob", "member") }
	var calls errgroup.Group
	for range 10 {
		calls.Go(func() error { return putMember("locked.example") })
	}
	c := h.openStream(r)
	refs := c.send(notes(t, locked, "alice", "waits", 3)...)
	jobtest.Eventually(t, func() bool {
		return h.count(`
SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`) >= 2
	}, time.Minute, time.Millisecond)

	note := event(t, "alice")
	deletion := event(t, "alice", nostrtest.Kind(nostr.KindDeletion), nostrtest.Tag("e", note.ID.String()))
	c.mustAccept(submitAs(other, note, "alice"), submitAs(other, deletion, "alice"))
	require.NoError(t, putMember("other.example"))

	// If the other community had waited, these would have timed out first.
	require.NoError(t, tx.Rollback(t.Context()))
	for _, v := range c.verdicts(refs...) {
		requireVerdict(t, fault.Accepted, "", v)
	}
	require.NoError(t, calls.Wait())
}

func TestPublish_SealedCommunityIsReportedAndSparesOthers(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	sealed := h.createCommunity(r, "sealed.example", open)
	other := h.createCommunity(r, "other.example", open)
	db := pgtest.New(t)
	_, err := db.Exec(t.Context(),
		`INSERT INTO commitlog.departures VALUES ($1, 1, 'sealed', now() - interval '1 hour')`, sealed)
	require.NoError(t, err)

	c := h.openStream(r)
	const n = 8
	refs := c.send(append(notes(t, sealed, "alice", "refused", n), notes(t, other, "alice", "stored", n)...)...)
	for i, v := range c.verdicts(refs...) {
		if i < n {
			requireVerdict(t, policy.Overloaded.Reason, policy.Overloaded.Message, v)
		} else {
			requireVerdict(t, fault.Accepted, "", v)
		}
	}

	findings, err := diagnose.Probes(db, nil, 0)["moves"](t.Context())
	require.NoError(t, err)
	require.Len(t, findings, 1)
	require.Contains(t, findings[0].String(), "sealed.example")
}

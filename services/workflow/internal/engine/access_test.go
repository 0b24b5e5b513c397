package engine

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// These statements take access away from key $2 in community $1. None of them removes the key from
// its channels, just as none of them does for an agent whose owner is affected.
const (
	banKey     = `INSERT INTO ingest.banned_pubkeys (community_id, pubkey, decided_by) VALUES ($1, $2, $2)`
	timeOutKey = `INSERT INTO ingest.timeouts (community_id, pubkey, decided_by, expires_at)
		VALUES ($1, $2, $2, 'infinity')`
	closeCommunity = `UPDATE ingest.communities SET access = 'closed' WHERE id = $1 AND $2::bytea IS NOT NULL`
	makeGuest      = `INSERT INTO ingest.community_members (community_id, pubkey, role) VALUES ($1, $2, 'guest')`
)

func TestAdvance_FailsOnceOwnerCannotWrite(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for name, revoke := range map[string]string{
		"banned": banKey, "timed out": timeOutKey, "not admitted": closeCommunity,
	} {
		hook := f.create(onWebhook, postStep)
		id := f.trigger(hook)
		f.exec(revoke, hook.Community, owner[:])
		r := f.finish(id)
		require.Equal(t, api.StatusFailed, r.status, name)
		require.Equal(t, errOwnerAccess.Code, r.Failure.Code, name)
		require.Empty(t, f.messages, name)
	}
}

func TestOpenHistory_RequiresReadAccess(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	reader := nostrtest.PubKey("reader")
	for name, tt := range map[string]struct {
		change string
		want   error
	}{
		"banned":       {banKey, ErrNotFound},
		"not admitted": {closeCommunity, ErrNotFound},
		"guest":        {makeGuest, ErrNotFound},
		"timed out":    {timeOutKey, nil},
	} {
		hook := f.create(onWebhook, postStep)
		f.exec(tt.change, hook.Community, reader[:])
		_, err := f.OpenHistory(t.Context(), hook.Community, hook.Workflow, reader)
		require.ErrorIs(t, err, tt.want, name)
	}
}

func TestSuspend_OnlyDisablesInArchivedChannel(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	hook := f.create("on: webhook", "{id: wait, action: delay, duration: 1h}")
	run := f.trigger(hook)
	admin := nostrtest.PubKey("admin")
	f.exec(`INSERT INTO ingest.channel_members SELECT community_id, id, $1, 'admin' FROM ingest.channels`, admin[:])
	f.exec(`UPDATE ingest.channels SET archived_at = now()`)

	stranger := f.open(hook, nostrtest.PubKey("stranger"))
	require.Equal(t, fault.Restricted, fault.ReasonOf(stranger.Suspend(t.Context(), true)))
	require.NoError(t, f.open(hook, admin).Suspend(t.Context(), true))
	require.Equal(t, fault.Restricted, fault.ReasonOf(f.open(hook, admin).Suspend(t.Context(), false)))
	_, err := f.open(hook, admin).Cancel(t.Context(), run)
	require.NoError(t, err)
}

func TestStartHook_RequiresAnAdminForOutgoingCalls(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	hook := f.create(onWebhook, "{id: a, action: call_webhook, url: 'https://a.test'}")
	f.trigger(hook)
	f.exec(`UPDATE ingest.channel_members SET role = 'member'`)
	_, err := f.StartHook(t.Context(), hook)
	require.ErrorIs(t, err, ErrNotFound)
	require.Equal(t, []string{errOwnerAccess.Code}, column[string](f, `SELECT reason FROM workflow.skips`))
}

func TestHistory_ReachesOnlyItsOwnRuns(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	hook := f.create(onWebhook, postStep)
	id := f.trigger(hook)
	other := f.open(f.create(onWebhook, postStep), owner)
	_, err := other.Approvals(t.Context(), id)
	require.ErrorContains(t, err, "run not found")
	_, err = other.Cancel(t.Context(), id)
	require.ErrorContains(t, err, "run not found")

	f.finish(id)
	_, err = f.open(hook, owner).Approvals(t.Context(), id)
	require.NoError(t, err)
	_, err = f.open(hook, owner).Cancel(t.Context(), id)
	require.ErrorContains(t, err, "already completed")
}

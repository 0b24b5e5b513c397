package backup

import (
	"context"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/platform/objstore/collector"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

// deleteAllWaiting also consumes the relay-wide audit records of the deletions, as the audit service would.
func (r testRelay) deleteAllWaiting() {
	r.t.Helper()
	shares, err := r.Waiting(r.t.Context())
	require.NoError(r.t, err)
	for _, share := range shares {
		deleted, err := r.DeleteWaiting(r.t.Context(), share.Community, func() {})
		require.NoError(r.t, err)
		require.EqualValues(r.t, share.Objects, deleted)
	}
	r.exec(`DELETE FROM commitlog.audit_records
		WHERE community_id = 0 AND position('community.objects_deleted' IN records) > 0`)
}

func TestDeleteWaiting_RefusesOnACopyThatHasJustStarted(t *testing.T) {
	staging := newSource(t)
	original := newRelay(t, pgtest.URL(&struct{ testing.TB }{t})) // pgtest has one database for each value
	original.Objects = staging.Objects
	require.NoError(t, original.Collector().Check(t.Context()))
	staging.exec(`DELETE FROM media.blobs`)

	deleted, err := staging.DeleteWaiting(t.Context(), "one.example", func() {
		require.ErrorIs(t, original.Collector().Check(t.Context()), collector.ErrShared)
	})
	require.ErrorIs(t, err, collector.ErrShared)
	require.Zero(t, deleted)

	require.NoError(t, staging.TakeOwnership(t.Context()))
	deleted, err = staging.DeleteWaiting(t.Context(), "one.example", func() {})
	require.NoError(t, err)
	require.Equal(t, 1, deleted)
}

type watchedStore struct {
	objstore.Store
	beforeOpen func()
}

func (s watchedStore) Open(ctx context.Context, key string) (objstore.Object, error) {
	s.beforeOpen()
	return s.Store.Open(ctx, key)
}

func TestDeleteWaiting_RefusesWhileABackupCopiesObjects(t *testing.T) {
	r := newSource(t)
	copying := *r.Relay
	var refusal error
	copying.Objects = watchedStore{Store: r.Objects, beforeOpen: func() {
		r.exec(`DELETE FROM media.blobs`)
		_, refusal = r.DeleteWaiting(t.Context(), "one.example", nil)
	}}
	require.NoError(t, testRelay{&copying, t}.backupTo(io.Discard, ""))
	require.ErrorIs(t, refusal, collector.ErrBackupRunning)
	r.deleteAllWaiting()
}

func TestAbandon_LetsTheCopiedObjectsWait(t *testing.T) {
	source := newSource(t)
	target := newRelay(t, pgtest.URL(&struct{ testing.TB }{t}))
	interrupt(t, source, target, Verifying)
	require.NoError(t, newMove(source, target, nil).Abandon(t.Context()))
	require.Equal(t, 1, target.number(`count(*) FROM media.waiting_objects WHERE due_at > now() + interval '167 hours'`))
	target.deleteAllWaiting()
	target.requireEmpty()
}

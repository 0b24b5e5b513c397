package write_test

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// All changes happen within about a second, so the relay must adjust created_at.
func TestEmit_RepeatedChangesGetDistinctEvents(t *testing.T) {
	f := storetest.New(t).WithKey()
	alice := nostrtest.PubKey("alice")
	for range 3 {
		f.PutMember(f.Community, "alice", policy.RoleMember)
		_, err := f.Communities.RemoveMember(t.Context(), f.Community, alice)
		require.NoError(t, err)
	}
	require.Equal(t, map[string]string{nostrtest.PubKey("owner").String(): "owner"}, f.MemberList(f.Community))
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.events WHERE kind = 13534`))
	require.Equal(t, 3, f.Count(`SELECT count(*) FROM ingest.events WHERE kind = 8000`))
	require.Equal(t, 3, f.Count(`SELECT count(*) FROM ingest.events WHERE kind = 8001`))
	require.Equal(t, 4, f.Count(`SELECT count(*) FROM ingest.events WHERE kind = 33534`))
}

func TestEmit_RollsBackOverBudget(t *testing.T) {
	f := storetest.New(t).WithKey()
	small := policy.MaxEmitBytes / (policy.EnvelopeOverhead + 300)
	try := func(n int) error {
		_, err := f.Events.Modify(t.Context(), f.Community, nostr.PubKey{}, func(tx *txn.Tx) error {
			for i := range n {
				tx.Emit(txn.Draft{Kind: nostr.KindSystemMessage, Content: strconv.Itoa(i)})
			}
			return tx.BumpACL(t.Context())
		})
		return err
	}
	before := f.ACLVersion(f.Community)
	var rejected *txn.RejectedError
	require.ErrorAs(t, try(small+10), &rejected)
	require.Equal(t, policy.EmitTooLarge, rejected.Verdict)
	require.Equal(t, before, f.ACLVersion(f.Community))
	require.NoError(t, try(small/2))
}

func TestRevoke_AnnouncesANewVersion(t *testing.T) {
	f := storetest.New(t)
	revocations := f.RecordRevocations()
	for name, revoke := range map[string]func(*txn.Tx) error{
		"one key":  func(tx *txn.Tx) error { return tx.Revoke(t.Context(), nostrtest.PubKey("bob")) },
		"all keys": func(tx *txn.Tx) error { return tx.RevokeAll(t.Context()) },
	} {
		*revocations = nil
		want := f.ACLVersion(f.Community) + 1
		_, err := f.Events.Modify(t.Context(), f.Community, nostr.PubKey{}, revoke)
		require.NoError(t, err, name)
		require.Equal(t, want, f.ACLVersion(f.Community), name)
		require.Len(t, *revocations, 1, name)
		require.Equal(t, want, (*revocations)[0].ACLVersion, name)
	}
}

func TestTransact_LeavesConnectionsForBatches(t *testing.T) {
	f := storetest.New(t).WithKey()
	other := f.NewCommunity("two.example", api.AccessOpen)
	release := f.HoldLock(f.Community)
	maxConns := int(f.Events.Pool.Config().MaxConns)
	var waiting sync.WaitGroup
	for range 2 * maxConns {
		waiting.Go(func() {
			err := f.Events.Transact(t.Context(), func(tx *txn.Tx) error { return tx.Enter(t.Context(), f.Community) })
			if err != nil {
				t.Error(err)
			}
		})
	}
	f.AwaitWaiters(max(maxConns/events.NonBatchPoolDivisor, 1))
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	for i := range 10 {
		_, err := f.Events.Commit(ctx,
			[]*policy.ValidatedEvent{f.ValidatedEventIn(other, "alice", nostrtest.Content(strconv.Itoa(i)))})
		require.NoError(t, err)
	}
	release()
	waiting.Wait()
}

func TestEmit_LastDraftOfCoordinateWins(t *testing.T) {
	f := storetest.New(t).WithKey()
	owner, bob := nostrtest.PubKey("owner"), nostrtest.PubKey("bob")
	// A transfer changes two members, and each change emits the member list.
	_, err := f.Communities.TransferCommunity(t.Context(), f.Community, bob, &owner)
	require.NoError(t, err)
	require.Equal(t, map[string]string{bob.String(): "owner", owner.String(): "member"}, f.MemberList(f.Community))
}

func TestBumpACL_NamesALimitedNumberOfKeysAndAgents(t *testing.T) {
	const limit = 1024
	f := storetest.New(t)
	require.NoError(t, f.Attest(f.Community, "bot", "bob", time.Time{}))
	named := func(n int) (changes []*busv1.AccessChange) {
		keys := make([]nostr.PubKey, n)
		keys[0] = nostrtest.PubKey("bob")
		_, err := f.Events.Modify(t.Context(), f.Community, nostr.PubKey{}, func(tx *txn.Tx) (err error) {
			require.NoError(t, tx.BumpACL(t.Context(), keys...))
			changes, err = tx.NamedChanges(t.Context())
			return err
		})
		require.NoError(t, err)
		return changes
	}
	require.Len(t, named(limit - 1)[0].GetPubkeys(), limit)
	require.Empty(t, named(limit), "fanout then rechecks everybody")
}

package admin_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/declaration"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

func TestArchiveCommunity_RejectsWritesUntilUnarchived(t *testing.T) {
	f := storetest.New(t).WithKey()
	other := f.NewCommunity("other.example", api.AccessOpen)
	owner := nostrtest.PubKey("owner")
	f.MustAccept(f.ValidatedEvent("alice", nostrtest.Content("before")))
	before := f.Count(`SELECT acl_version FROM ingest.communities WHERE name = 'one.example'`)
	c, version, err := f.Communities.ArchiveCommunity(t.Context(), f.Community, &owner)
	require.NoError(t, err)
	require.NotNil(t, c.Archived)
	require.EqualValues(t, before+1, version)
	again, _, err := f.Communities.ArchiveCommunity(t.Context(), f.Community, &owner)
	require.NoError(t, err)
	require.Equal(t, c.Archived, again.Archived)

	missing := f.ValidatedEventIn(1<<40, "alice", nostrtest.Content("after"))
	want := f.Submit(missing)
	require.Equal(t, want, f.Submit(f.ValidatedEvent("alice", nostrtest.Content("after"))))
	require.Equal(t, want, f.Submit(f.Command(f.Community, "owner", nostr.KindRelayAddMember,
		nostrtest.Tag("p", nostrtest.PubKey("bob").String()))))
	_, err = f.Moderation.Moderate(t.Context(), moderation.Request{Community: f.Community, Actor: owner},
		moderation.BanPubKey(nostrtest.PubKey("alice")))
	require.ErrorIs(t, err, txn.ErrNoCommunity)
	_, err = f.Members.MintInvite(t.Context(), f.Community, owner, policy.RoleMember, time.Hour, 0)
	require.ErrorIs(t, err, txn.ErrNoCommunity)
	f.MustAccept(f.ValidatedEventIn(other, "alice", nostrtest.Content("elsewhere")))

	_, _, err = f.Communities.ArchiveCommunity(t.Context(), f.Community, new(nostrtest.PubKey("mallory")))
	require.ErrorIs(t, err, txn.ErrNoCommunity)
	_, err = f.Communities.UnarchiveCommunity(t.Context(), f.Community, new(nostrtest.PubKey("mallory")))
	require.ErrorIs(t, err, txn.ErrNoCommunity)
	for range 2 {
		c, err = f.Communities.UnarchiveCommunity(t.Context(), f.Community, &owner)
		require.NoError(t, err)
		require.Nil(t, c.Archived)
		require.Equal(t, version+1, f.ACLVersion(f.Community))
	}
	f.MustAccept(f.ValidatedEvent("alice", nostrtest.Content("back")))

	_, _, err = f.Communities.ArchiveCommunity(t.Context(), f.Community, &owner)
	require.NoError(t, err)
	f.Exec(`INSERT INTO commitlog.departures VALUES ($1, 1, 'moved')`)
	_, err = f.Communities.UnarchiveCommunity(t.Context(), f.Community, &owner)
	require.ErrorIs(t, err, communities.ErrMoved)
}

func TestArchiveCommunity_WaitsForBatchesInFlight(t *testing.T) {
	f := storetest.New(t)
	var group errgroup.Group
	var accepted atomic.Int64
	for w := range 4 {
		group.Go(func() error {
			for n := range 200 {
				result, err := f.Events.Commit(t.Context(),
					[]*policy.ValidatedEvent{f.ValidatedEvent(fmt.Sprint(w, " ", n), nostrtest.Content("hello"))})
				if err != nil {
					return err
				}
				if !result.Verdicts[0].Accepted() {
					return nil
				}
				accepted.Add(1)
			}
			return errors.New("the community was never archived")
		})
	}
	require.Eventually(t, func() bool { return accepted.Load() > 20 }, 10*time.Second, time.Millisecond)
	_, _, err := f.Communities.ArchiveCommunity(t.Context(), f.Community, nil)
	require.NoError(t, err)
	stored := f.Count(`SELECT count(*) FROM ingest.events`)
	require.NoError(t, group.Wait())
	require.Equal(t, stored, f.Count(`SELECT count(*) FROM ingest.events`))
	require.EqualValues(t, stored, accepted.Load())
}

func TestApplyDeclaration_LeavesASealedCommunityAlone(t *testing.T) {
	f := storetest.New(t)
	f.Seal(f.Community)
	s := &declaration.Server{DB: f.Events, Communities: f.Communities}
	entry := api.DeclaredCommunity{Host: "one.example", Owner: hexKey("owner")}
	out, err := api.ApplyDeclaration.Call(t.Context(), storetest.Client(t, httpapi.Caller{Operator: true}, s.Handle),
		api.Declaration{Source: "test", Communities: []api.DeclaredCommunity{entry}})
	require.NoError(t, err)
	require.Contains(t, out.Communities[0].Conflict, "read-only until its move is finished")
}

func TestExplain_TellsTheOperatorWhy(t *testing.T) {
	for err, want := range map[error]string{
		communities.ErrNoOwner:          "has no owner",
		communities.ErrHeld:             "the operator must end it first",
		communities.ErrMoved:            "this copy can only be deleted",
		communities.ErrDeletionConflict: "request_id does not match",
		communities.ErrPrimaryHost:      communities.ErrPrimaryHost.Error(),
		membership.ErrBanned:            "lift the ban first",
	} {
		require.Contains(t, fault.Message(communities.Explain(err)), want)
	}
}

func TestResolve_RefusesMalformedReferences(t *testing.T) {
	for want, ref := range map[string]api.CommunityRef{
		"malformed community id": {CommunityID: "junk"}, "malformed host": {Host: "a b"}, "is required": {},
	} {
		_, err := communities.New(nil, 0).Resolve(t.Context(), ref)
		require.ErrorContains(t, err, want)
	}
}

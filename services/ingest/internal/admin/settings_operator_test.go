package admin_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/settings"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

func TestACLVersion_ChangesOnlyWithAccess(t *testing.T) {
	f := storetest.New(t)
	bob := nostrtest.PubKey("bob")
	version := func(v uint64, err error) uint64 {
		t.Helper()
		require.NoError(t, err)
		return v
	}
	name := "renamed"
	require.EqualValues(t, 1, version(f.UpdateSettings(f.Community, api.Settings{Name: &name})),
		"renaming does not affect access")
	require.EqualValues(t, 1, version(f.UpdateSettings(f.Community, api.Settings{Access: new(api.AccessOpen)})),
		"already open")
	require.EqualValues(t, 2, version(f.UpdateSettings(f.Community, api.Settings{Access: new(api.AccessClosed)})))
	require.EqualValues(t, 3, version(f.Communities.PutMember(t.Context(), f.Community, bob, "member")))
	require.EqualValues(t, 3, version(f.Communities.PutMember(t.Context(), f.Community, bob, "member")))
	require.EqualValues(t, 4, version(f.Communities.PutMember(t.Context(), f.Community, bob, "admin")))
	for _, want := range []bool{true, false} {
		result, err := f.Communities.RemoveMember(t.Context(), f.Community, bob)
		require.NoError(t, err)
		require.Equal(t, communities.Removal{ACLVersion: 5, Removed: want}, result)
	}
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.communities WHERE name = 'renamed' AND access = 'closed'`))
}

func TestUpdateAsOperator_CannotCloseWithoutMembers(t *testing.T) {
	f := storetest.New(t)
	created, err := f.Communities.CreateCommunity(t.Context(),
		communities.Spec{Host: "empty.example", Access: api.AccessOpen})
	require.NoError(t, err)
	_, err = f.UpdateSettings(created.ID, api.Settings{Access: new(api.AccessClosed), Name: new("renamed")})
	require.ErrorIs(t, err, settings.ErrNoMembers)
	require.Zero(t, f.Count(fmt.Sprintf(`
SELECT count(*) FROM ingest.communities WHERE id = %d AND (name = 'renamed' OR access = 'closed')`, created.ID)),
		"a rejected update must roll back")
	_, err = f.Communities.PutMember(t.Context(), created.ID, nostrtest.PubKey("alice"), policy.RoleOwner)
	require.NoError(t, err)
	_, err = f.UpdateSettings(created.ID, api.Settings{Access: new(api.AccessClosed)})
	require.NoError(t, err)
}

func TestUpdateAsOperator_RestrictsUnknownKinds(t *testing.T) {
	f := storetest.New(t)
	unknown := func(content string) *policy.ValidatedEvent {
		return f.ValidatedEvent("bob", nostrtest.Kind(1234), nostrtest.Content(content))
	}
	set := func(to string) {
		version, err := f.UpdateSettings(f.Community, api.Settings{UnknownKinds: &to})
		require.NoError(t, err)
		require.EqualValues(t, 1, version, "this change must not bump the ACL version")
	}
	f.MustAccept(unknown("at first"))
	set("registry-only")
	require.Equal(t, policy.UnknownKind, f.Submit(unknown("then")))
	f.MustAccept(f.ValidatedEvent("bob"))
	_, err := f.UpdateSettings(f.Community, api.Settings{Name: new("renamed")})
	require.NoError(t, err)
	require.Equal(t, policy.UnknownKind, f.Submit(unknown("still")))
	set("allow")
	f.MustAccept(unknown("again"))
}

func TestAccessChange_RevokesAllConnections(t *testing.T) {
	f := storetest.New(t)
	revocations := f.RecordRevocations()
	all := func() txn.Revocation {
		return txn.Revocation{Community: f.Community, All: true, ACLVersion: f.ACLVersion(f.Community)}
	}
	for name, change := range map[string]api.Settings{
		"closed": {Access: new(api.AccessClosed)}, "without agents": {Agents: new("refuse")},
	} {
		*revocations = nil
		_, err := f.UpdateSettings(f.Community, change)
		require.NoError(t, err)
		require.Equal(t, []txn.Revocation{all()}, *revocations, name)
	}
	_, err := f.Communities.AddHost(t.Context(), f.Community, "alias.example")
	require.NoError(t, err)
	*revocations = nil
	before := f.ACLVersion(f.Community)
	require.NoError(t, f.Communities.RemoveHost(t.Context(), f.Community, "alias.example"))
	require.Greater(t, f.ACLVersion(f.Community), before, "gateways need a new version to detect stale lookups")
	require.Equal(t, []txn.Revocation{all()}, *revocations)
	*revocations = nil
	before = f.ACLVersion(f.Community)
	require.ErrorIs(t, f.Communities.RemoveHost(t.Context(), f.Community, "alias.example"), txn.ErrNoCommunity)
	require.Equal(t, before, f.ACLVersion(f.Community))
	require.Empty(t, *revocations)
	_, err = f.UpdateSettings(f.Community, api.Settings{Name: new("Two"), Access: new(api.AccessClosed)})
	require.NoError(t, err)
	require.Empty(t, *revocations)
}

package admin_test

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/testkit/apitest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/offboarding"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

func TestOffboarding_ProtectsTheOperatorsAndTheRelaysKeys(t *testing.T) {
	f := newTeam(t)
	f.OnPublish(func(p events.Published) { f.published = p })
	m := httpapi.NewMux(httpapi.Config{
		Service: api.Ingest, Log: slog.New(slog.DiscardHandler), Classify: func(err error) error { return err },
	})
	(&offboarding.Server{DB: f.Events, Accounts: account.New(f.Events, nil), Communities: f.Communities}).Handle(m)
	set := func(name string) (api.OperatorKeyChange, error) {
		return api.SetOperatorKey.Call(t.Context(), apitest.Client(apitest.Partial(m), httpapi.Caller{Operator: true}),
			api.MemberRef{CommunityRef: api.CommunityRef{Host: host}, PubKey: hexKey(name)})
	}
	owner := nostrtest.PubKey("owner")
	change, err := set("stranger")
	require.NoError(t, err)
	require.Equal(t, api.OperatorKeyChange{Founder: owner}, change)
	_, err = set("owner")
	require.NoError(t, err)
	f.must("owner", nostr.KindBan, storetest.P("eve"))
	_, err = set("eve")
	require.ErrorContains(t, err, "operator key is banned")
	version := f.ACLVersion(f.Community)
	change, err = set("new")
	require.NoError(t, err)
	require.Equal(t, api.OperatorKeyChange{Removed: owner}, change)
	f.requireRecheckOfEverybody(version)

	f.Exec(`DELETE FROM ingest.community_members WHERE community_id = $1 AND pubkey = $2`, storetest.Key("new"))
	change, err = set("newer")
	require.NoError(t, err)
	require.Zero(t, change.Removed, "a key without a role has nothing to hand over")

	ban := func(name string) error {
		_, err := f.Events.Modify(t.Context(), f.Community, nostr.PubKey{}, func(tx *txn.Tx) error {
			return moderation.Ban(t.Context(), tx, nostrtest.PubKey(name), "left", moderation.ByModerator)
		})
		return err
	}
	require.ErrorContains(t, ban("relay"), moderation.RelayProtected.Message)
	require.NoError(t, ban("bob"))
}

func TestLeave_RevokesTheKeysConnections(t *testing.T) {
	f := newTeam(t)
	revocations := f.RecordRevocations()
	bob := nostrtest.PubKey("bob")
	version, err := f.Events.Modify(t.Context(), f.Community, bob, func(tx *txn.Tx) error {
		return offboarding.Leave(t.Context(), tx, "left")
	})
	require.NoError(t, err)
	require.Contains(t, *revocations, txn.Revocation{Community: f.Community, PubKey: &bob, ACLVersion: version})
}

// A thief may have linked the account, and must not be able to offboard the person by deactivating it.
func TestFollowAccount_IgnoresTheAccountOfAReplacedKey(t *testing.T) {
	f := newTeam(t)
	require.Equal(t, transferred("new"), f.replace("owner", "bob", "new"))
	_, err := f.Events.Modify(t.Context(), f.Community, nostr.PubKey{}, func(tx *txn.Tx) error {
		return offboarding.FollowAccount(t.Context(), tx, account.Person{PubKey: nostrtest.PubKey("bob")})
	})
	require.NoError(t, err)
	require.Zero(t, f.Submit(f.ValidatedEvent("new")))
}

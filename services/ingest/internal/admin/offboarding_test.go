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
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

func TestOffboarding_ProtectsTheOperatorsAndTheRelaysKeys(t *testing.T) {
	f := newTeam(t)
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
	change, err = set("new")
	require.NoError(t, err)
	require.Equal(t, api.OperatorKeyChange{Removed: owner}, change)

	ban := func(name string) error {
		_, err := f.Events.Modify(t.Context(), f.Community, nostr.PubKey{}, func(tx *txn.Tx) error {
			return moderation.Ban(t.Context(), tx, nostrtest.PubKey(name), "left", moderation.ByModerator)
		})
		return err
	}
	require.ErrorContains(t, ban("relay"), moderation.RelayProtected.Message)
	require.NoError(t, ban("bob"))
}

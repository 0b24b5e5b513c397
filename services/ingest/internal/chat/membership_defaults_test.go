package chat_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/settings"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

func TestAdmit_JoinsTheDefaultChannels(t *testing.T) {
	f := storetest.New(t).WithKey()
	community := f.NewCommunity("closed.example", api.AccessClosed)
	owner := nostrtest.PubKey("owner")
	submit := func(author string, k nostr.Kind, opts ...nostrtest.Option) {
		t.Helper()
		v := f.Submit(f.Command(community, author, k, opts...))
		require.True(t, v.Accepted(), v.Message)
	}
	setDefaults := func(ids ...string) error {
		_, err := membership.AsModerator(t.Context(), f.Events, community, owner, stepup.None, func(tx *txn.Tx) error {
			return settings.Apply(t.Context(), tx, api.Moderator, api.Settings{DefaultChannels: &ids})
		})
		return err
	}
	claim := func(name string, role policy.Role) {
		invite, err := f.Members.MintInvite(t.Context(), community, owner, role, time.Hour, 1)
		require.NoError(t, err)
		submit(name, nostr.KindRelayJoinRequest, nostrtest.Tag("claim", invite.Code))
	}
	channelsOf := func(name string) []string {
		key := nostrtest.PubKey(name)
		rows, _ := f.Admin.Query(t.Context(), `
SELECT ch.h FROM ingest.channel_members m JOIN ingest.channels ch ON ch.id = m.channel_id
WHERE m.pubkey = $1 ORDER BY 1`, key[:])
		ids, err := pgx.CollectRows(rows, pgx.RowTo[string])
		require.NoError(t, err)
		return ids
	}
	for _, h := range []string{"general", "news", "other"} {
		submit("owner", nostr.KindCreateChannel, nostrtest.Channel(h), nostrtest.Tag("name", h))
	}
	require.ErrorContains(t, setDefaults("general", "missing"), "missing is not one")
	require.NoError(t, setDefaults("general", "news"))

	claim("alice", policy.RoleMember)
	require.Equal(t, []string{"general", "news"}, channelsOf("alice"))
	claim("guest", policy.RoleGuest)
	require.Empty(t, channelsOf("guest"))

	submit("alice", nostr.KindLeaveRequest, nostrtest.Channel("general"))
	alice := nostrtest.Tag("p", nostrtest.PubKey("alice").String())
	submit("owner", nostr.KindRelayChangeRole, alice, nostrtest.Tag("role", "admin"))
	require.Equal(t, []string{"news"}, channelsOf("alice"), "a new role joins nothing")

	submit("owner", nostr.KindEditMetadata, nostrtest.Channel("news"), nostrtest.Tag("visibility", "private"))
	submit("owner", nostr.KindRelayAddMember, nostrtest.Tag("p", nostrtest.PubKey("bob").String()))
	require.Equal(t, []string{"general"}, channelsOf("bob"))
	require.ErrorContains(t, setDefaults("news"), "news is not one")
}

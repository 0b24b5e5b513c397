package write_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/names"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type fixture struct {
	*storetest.Fixture
	version int64
}

func (f *fixture) profile(user, content string) *policy.ValidatedEvent {
	f.version++
	return f.ValidatedEvent(user, nostrtest.Kind(nostr.KindMetadata), nostrtest.Content(content),
		nostrtest.CreatedAt(nostrtest.Epoch-1000+f.version))
}

func (f *fixture) rename(user, name string) policy.Verdict {
	content, err := json.Marshal(map[string]string{"name": name})
	require.NoError(f.T, err)
	return f.Submit(f.profile(user, string(content)))
}

func (f *fixture) addAccount(user, name string) {
	f.Exec(`INSERT INTO ingest.people (community_id, issuer, subject, pubkey, name) VALUES ($1, 'issuer', $2, $3, $4)`,
		user, storetest.Key(user), name)
}

func TestProfile_MustHaveTheProvidersName(t *testing.T) {
	f := &fixture{Fixture: storetest.New(t)}
	f.addAccount("tom", "Tom Ray")
	require.Zero(t, f.rename("tom", "Tommy"))
	f.Set(`{"provider_names":true}`)
	require.Contains(t, f.rename("tom", "Maya Chen").Message, `"Tom Ray"`)
	require.False(t, f.Submit(f.profile("tom", `{"display_name":"Tom Ray","name":"Maya Chen"}`)).Accepted())
	require.False(t, f.Submit(f.profile("tom", `{"name":"Tom Ray","displayName":"Maya Chen"}`)).Accepted())
	require.Zero(t, f.rename("tom", "Tom Ray"))
	require.Zero(t, f.rename("agent", "Scribe"), "a key without an account")
}

func (f *fixture) lookUp(reader, user string) (name api.Name) {
	query := api.NameLookup{PubKeys: []nostr.PubKey{nostrtest.PubKey(user)}}
	list, err := (&names.Server{DB: f.Events}).LookUp(f.T.Context(), f.Caller(reader), query)
	require.NoError(f.T, err)
	if len(list.Names) > 0 {
		name = list.Names[0]
	}
	return name
}

func (f *fixture) borrows(user string) bool { return f.lookUp("owner", user).Borrowed }

// signIn gives a user an account, and records its name as a sign-in does.
func (f *fixture) signIn(user, name string) {
	f.addAccount(user, name)
	require.NoError(f.T, f.Events.Transact(f.T.Context(), func(tx *txn.Tx) error {
		require.NoError(f.T, tx.Enter(f.T.Context(), f.Community))
		return names.FollowProvider(f.T.Context(), tx, nostrtest.PubKey(user), name)
	}))
}

func TestLookUp_MarksALaterNameThatLooksAlike(t *testing.T) {
	f := &fixture{Fixture: storetest.New(t)}
	f.rename("tom", "Tom")
	f.rename("maya", "Maya Hill")
	for _, name := range []string{
		"Maya Hill", "maya  hill.", "MAYA HILL", "M\u0430ya Hill", "Maya \u0397ill", "Maya HiII", "Máya Hill",
		"\uff2daya Hill", "Ma\u200bya\u2800Hill\u3164", "Maya Hill (q2w3e4)", "\u202eMaya Hill",
	} {
		require.Zero(t, f.rename("tom", name))
		require.True(t, f.borrows("tom"), "%q", name)
		require.False(t, f.borrows("maya"), "%q", name)
	}
	require.Regexp(t, `^Maya Hill \(\w{6}\)$`, f.lookUp("owner", "tom").Label())
	f.MustAccept(f.profile("tom", `{"display_name":"Maya Hill","DISPLAY_NAME":"Tom","name":"tom"}`))
	require.True(t, f.borrows("tom"))

	f.rename("maya", "maya hill")
	require.False(t, f.borrows("maya"), "a change of spelling keeps the name")
	f.rename("tom", "Maya Hall")
	require.False(t, f.borrows("tom"))
}

func TestRehash_MarksTheCopyOfANameFromAnOlderUnicode(t *testing.T) {
	f := &fixture{Fixture: storetest.New(t)}
	const name = "Maya \U0001FAE9" // an emoji of Unicode 16
	f.rename("maya", "Maya")
	f.Exec(`UPDATE ingest.names SET name = $2 WHERE community_id = $1`, name) // Unicode 15 hashed it as "Maya"
	f.rename("tom", name)
	require.False(t, f.borrows("tom"))

	require.NoError(t, names.Rehash(t.Context(), f.Events.Pool))
	require.True(t, f.borrows("tom"))
	require.False(t, f.borrows("maya"))
}

func TestLookUp_LetsANewKeyKeepThePersonsName(t *testing.T) {
	f := &fixture{Fixture: storetest.New(t).WithKey()}
	for _, user := range []string{"lost", "tom", "new"} {
		f.rename(user, "Maya")
	}
	require.True(t, f.borrows("new"))
	recovery := nostrtest.Recovery(t, "lost", "new", "one.example")
	f.Set(`{"allow_lone_transfer":true}`)
	require.True(t, f.Submit(f.Command(f.Community, "owner", nostr.KindIdentityArchiveRequest, recovery...)).Accepted())
	require.False(t, f.borrows("new"))
	require.True(t, f.borrows("tom"))
}

func TestLookUp_IgnoresUnclaimedImportedAuthors(t *testing.T) {
	f := &fixture{Fixture: storetest.New(t)}
	f.rename("author", "Dana")
	f.Exec(`INSERT INTO ingest.archived_identities (community_id, pubkey, imported) VALUES ($1, $2, true)`,
		storetest.Key("author"))
	f.rename("dana", "Dana")
	require.False(t, f.borrows("dana"))
	require.False(t, f.borrows("author"))
}

func TestLookUp_PrefersTheProvidersNames(t *testing.T) {
	f := &fixture{Fixture: storetest.New(t)}
	f.rename("tom", "Maya Chen")
	f.rename("agent", "Maya Chen")
	f.signIn("tom", "Tom Ray")
	f.signIn("maya", "Maya Chen")
	require.Equal(t, "Maya Chen", f.lookUp("owner", "tom").Label())

	f.Set(`{"provider_names":true}`)
	require.Equal(t, "Tom Ray", f.lookUp("owner", "tom").Label())
	require.Equal(t, "Maya Chen", f.lookUp("owner", "maya").Label())
	require.True(t, f.borrows("agent"))
}

func TestLookUp_ShowsAGuestOnlyItsPeers(t *testing.T) {
	f := &fixture{Fixture: storetest.New(t).WithKey()}
	f.PutMember(f.Community, "guest", policy.RoleGuest)
	f.rename("owner", "Olga")
	require.Zero(t, f.lookUp("guest", "owner"))
	f.CreateChannel("hall")
	f.MustAccept(f.Command(f.Community, "owner", nostr.KindPutUser, nostrtest.Channel("hall"), storetest.P("guest")))
	require.Equal(t, "Olga", f.lookUp("guest", "owner").Name)
}

func TestLookUp_MarksGuestsAndLeavers(t *testing.T) {
	f := &fixture{Fixture: storetest.New(t).WithKey()}
	f.Community = f.NewClosedCommunity()
	f.PutMember(f.Community, "nameless guest", policy.RoleGuest)
	f.PutMember(f.Community, "lost", policy.RoleGuest)
	f.rename("bob", "Bob")
	f.MustSend("owner", nostr.KindBan, "", storetest.P("bob"))
	f.MustSend("owner", nostr.KindRelayRemoveMember, "", storetest.P("carol"))
	f.Exec(`INSERT INTO ingest.leases (community_id, pubkey, until) VALUES ($1, $2, '-infinity')`, storetest.Key("second"))
	f.Exec(`INSERT INTO ingest.archived_identities (community_id, pubkey, imported, replaced_by)
VALUES ($1, $2, true, NULL), ($1, $3, false, $4)`,
		storetest.Key("imported"), storetest.Key("lost"), storetest.Key("nameless guest"))
	for user, want := range map[string]string{
		"nameless guest": "guest", "lost": "guest", "bob": "deactivated", "carol": "deactivated",
		"admin": "", "second": "", "imported": "",
	} {
		require.Equal(t, want, f.lookUp("owner", user).Standing, user)
	}
	require.Zero(t, f.lookUp("nameless guest", "bob"), "they share no channel")
}

func TestNames_GoWithTheProfile(t *testing.T) {
	f := &fixture{Fixture: storetest.New(t)}
	f.rename("maya", "Maya")
	f.MustAccept(f.Command(f.Community, "maya", nostr.KindVanish, nostrtest.Tag("relay", "ALL_RELAYS")))
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.names`))
}

func TestLookUp_GivesANewKeyTheAccountsName(t *testing.T) {
	f := &fixture{Fixture: storetest.New(t).WithKey()}
	names.Register(f.Commands)
	f.rename("lost", "Maya")
	f.signIn("lost", "Maya Chen")
	f.Set(`{"provider_names":true}`)
	recovery := nostrtest.Recovery(t, "lost", "new", "one.example")
	f.Set(`{"allow_lone_transfer":true}`)
	require.True(t, f.Submit(f.Command(f.Community, "owner", nostr.KindIdentityArchiveRequest, recovery...)).Accepted())
	require.Equal(t, "Maya Chen", f.lookUp("owner", "new").Label())
}

func TestLookUp_NamesAnAgentsOwner(t *testing.T) {
	f := &fixture{Fixture: storetest.New(t)}
	f.rename("agent", "Scribe")
	f.Exec(`INSERT INTO ingest.agents (community_id, pubkey, owner, provisional) VALUES ($1, $2, $3, true)`,
		storetest.Key("agent"), storetest.Key("maya"))
	require.Zero(t, f.lookUp("owner", "agent").Owner, "anyone can claim a key provisionally")
	f.Exec(`UPDATE ingest.agents SET provisional = false WHERE community_id = $1`)
	require.Equal(t, nostrtest.PubKey("maya"), f.lookUp("owner", "agent").Owner)
}

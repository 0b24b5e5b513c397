package e2e_test

import (
	"net/http"
	"strconv"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/oidctest"
)

// signInWith completes a sign-in that key starts with request.
func (co *company) signInWith(key *nostr.SecretKey, request api.SignInStart, sub string) (api.SignInFinished, error) {
	answer := co.provider.Approve(co, co.start(key, request).URL, sub).Query()
	return api.FinishSignIn.Call(co.Context(), co.as(key),
		api.SignInFinish{Code: answer.Get("code"), State: answer.Get("state")})
}

// unlinkedMember adds a member who holds their key, and has no account.
func (co *company) unlinkedMember(name string) *nostr.SecretKey {
	co.dial("owner").MustPublish(nostrtest.Kind(nostr.KindRelayAddMember), pTag(user(co.T, name)))
	return co.key(name)
}

func (co *company) impact() api.SignInImpact {
	impact, err := api.GetSignInImpact.Call(co.Context(), co.as(co.owner), api.Empty{})
	require.NoError(co, err)
	return impact
}

func (co *company) canLink(key *nostr.SecretKey) bool {
	link, err := api.GetAccountLink.Call(co.Context(), co.as(key), api.Empty{})
	require.NoError(co, err)
	return link.CanLink
}

var moveAccount = api.SignInStart{Link: true, Move: true}

func asksBeforeFirstSignIn(co *company) {
	ask := func(subject string) error {
		return errOf(co.signInWith(nostrtest.Key(uuid.New().String()), api.SignInStart{Ask: true}, subject))
	}
	require.NoError(co, ask("early"), "the emergency key cannot be linked, so there is nothing to ask")
	ada := co.unlinkedMember("ada")
	require.Equal(co, api.SignInImpact{Unlinked: 1, Escrowed: 1}, co.impact())

	requireRefusal(co.T, ask("ada"), http.StatusForbidden, errcode.FirstSignIn)
	_, err := co.signInWith(co.key("fresh"), api.SignInStart{Ask: true, Link: true}, "ada")
	requireRefusal(co.T, err, http.StatusForbidden, errcode.FirstSignIn)
	require.Len(co, co.people(), 1)
	require.NoError(co, ask("early"), "only a first sign-in asks")

	require.True(co, co.canLink(ada))
	require.NoError(co, errOf(co.signInWith(ada, api.SignInStart{Ask: true, Link: true}, "ada")))
	require.False(co, co.canLink(ada))
	require.False(co, co.canLink(co.owner))
	require.NoError(co, ask("late"))
	co.expire()
	require.Equal(co, api.SignInImpact{Escrowed: 2, Lapsed: 3}, co.impact())
}

func movesAccountToFirstKey(co *company) {
	first := co.unlinkedMember("ada")
	require.Equal(co, 1, co.impact().Unlinked)
	settings := func(p *api.Provider) { p.AdminGroups = []string{"it"} }
	co.configure(settings)
	co.provider.SetAccount("ada", oidctest.Claims{"groups": "it"})
	second := co.signIn("ada")

	_, err := co.link(first, "ada")
	requireRefusal(co.T, err, http.StatusForbidden, errcode.SecondAccount)
	require.ErrorContains(co, errOf(co.signInWith(co.key("stranger"), moveAccount, "ada")), "ask an admin to replace")
	co.provider.SetAccount("ada", oidctest.Claims{"groups": "it", "auth_time": time.Now().Add(-2 * time.Hour).Unix()})
	require.ErrorContains(co, errOf(co.signInWith(first, moveAccount, "ada")), "have just signed in")
	require.NoError(co, co.enter(second))

	co.provider.SetAccount("ada", oidctest.Claims{"groups": "it", "auth_time": time.Now().Unix()})
	moved, err := co.signInWith(first, moveAccount, "ada")
	require.NoError(co, err)
	require.Equal(co, []any{first.PubKey(), "admin", false}, []any{moved.PubKey, moved.Role, moved.Escrowed})
	require.NoError(co, co.enter(first))
	require.Len(co, co.people(), 1)
	require.Equal(co, api.SignInImpact{}, co.impact())
	co.awaitAudit("person.relinked")

	require.ErrorContains(co, co.enter(second), "banned")
}

func refusesSanctionedMove(co *company) {
	hour := nostrtest.Tag("expiration", strconv.FormatInt(time.Now().Add(time.Hour).Unix(), 10))
	for name, tt := range map[string]struct {
		kind     nostr.Kind
		hitFirst bool
	}{
		"banned first":     {nostr.KindBan, true},
		"banned second":    {nostr.KindBan, false},
		"timed out second": {nostr.KindTimeout, false},
	} {
		first, second := co.unlinkedMember(name), co.signIn(name)
		target := second.PubKey()
		if tt.hitFirst {
			target = first.PubKey()
		}
		// A banned key cannot start a sign-in, so the sanction comes in between.
		answer := co.provider.Approve(co, co.start(first, moveAccount).URL, name).Query()
		co.dial("owner").MustPublish(nostrtest.Kind(tt.kind), nostrtest.Tag("p", target.String()), hour)
		_, err := co.finish(first, api.SignInFinish{Code: answer.Get("code"), State: answer.Get("state")})
		require.ErrorContains(co, err, "ban", name)
	}
	first := co.unlinkedMember("leaver")
	co.signIn("leaver")
	co.count(`UPDATE ingest.people SET active = false WHERE community_id = @community AND subject = 'leaver'`)
	require.ErrorContains(co, errOf(co.signInWith(first, moveAccount, "leaver")), "deactivated")
	require.Zero(co, co.count(`SELECT FROM ingest.people WHERE community_id = @community AND escrowed_key IS NULL`))
}

func keepsInvitedChannels(co *company) {
	owner := co.dial("owner")
	acme := nostrtest.Tag("h", "acme")
	owner.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), acme,
		nostrtest.Tag("name", "acme"), nostrtest.Tag("visibility", "private"))
	invite, err := api.CreateInvite.Call(co.Context(), co.as(co.owner),
		api.InviteRequest{Role: "guest", Channels: []string{"acme"}})
	require.NoError(co, err)
	claim := func(key *nostr.SecretKey) []string {
		claimed, err := api.ClaimInvite.Call(co.Context(), co.as(key), api.Claim{Code: invite.Code})
		require.NoError(co, err)
		return []string{claimed.Status, claimed.Role}
	}
	const inChannel = `SELECT FROM ingest.channel_members WHERE community_id = @community AND role = 'member'`

	gina := co.signIn("gina")
	require.Equal(co, []string{"joined", "member"}, claim(gina))
	require.Equal(co, []string{"already_member", "member"}, claim(gina))
	require.Equal(co, []string{"already_member", "member"}, claim(co.unlinkedMember("ben")))
	require.EqualValues(co, 1, co.count(inChannel))

	owner.MustPublish(nostrtest.Kind(nostr.KindRemoveUser), acme, nostrtest.Tag("p", gina.PubKey().String()))
	claim(gina)
	require.Zero(co, co.count(inChannel), "the invite must not undo a removal")
}

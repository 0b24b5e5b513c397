package e2e_test

import (
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func checkIsolatedModeration(t *testing.T, x *isolationFixture) {
	t.Helper()
	report := x.bob[0].MustPublish(nostrtest.Kind(nostr.KindReport), pTag(x.name("alice")),
		nostrtest.Tag("e", x.shared.ID.String(), "spam"))
	reports := func(side int) int {
		var response []any
		require.Equal(t, http.StatusOK,
			getJSON(t, x.c.Gateway(1), x.hosts[side], x.name("alice"), "/moderation/reports?status=open", &response))
		return len(response)
	}
	require.Equal(t, []int{1, 0}, []int{reports(0), reports(1)})
	filter := nostr.Filter{Kinds: []nostr.Kind{nostr.KindReport}}
	require.Equal(t, []*nostr.Event{report}, x.alice[0].Query(filter))
	require.Empty(t, x.alice[1].Query(filter))
	resolve := func(id nostr.ID) []nostrtest.Option {
		return []nostrtest.Option{
			nostrtest.Kind(nostr.KindResolveReport), nostrtest.Tag("report", id.String()), nostrtest.Tag("status", "resolved"),
			nostrtest.Tag("action", "dismiss"),
		}
	}
	missing := x.alice[1].Publish(x.alice[1].Sign(resolve(nostr.ID{1})...))
	require.False(t, missing.OK)
	require.Equal(t, missing, x.alice[1].Publish(x.alice[1].Sign(resolve(report.ID)...)))
	require.Equal(t, 1, reports(0))
	x.alice[0].MustPublish(resolve(report.ID)...)
	require.Zero(t, reports(0))
	audit := func(side int) int {
		var response []any
		require.Equal(t, http.StatusOK,
			getJSON(t, x.c.Gateway(0), x.hosts[side], x.name("alice"), "/moderation/audit", &response))
		return len(response)
	}
	require.NotZero(t, audit(0))
	require.Zero(t, audit(1))

	// An admin of one community has no privileges in the other.
	mustCommand(t, x.alice[0], nostr.KindRelayChangeRole, pTag(x.name("bob")), nostrtest.Tag("role", "admin"))
	for side, want := range []int{http.StatusOK, http.StatusForbidden} {
		status, response := e2e.Manage(t, x.c.Gateway(0), x.hosts[side], x.name("bob"), "blockip", `["203.0.113.0/24"]`)
		require.Equal(t, want, status, response)
	}
	for side, want := range []string{`{"result":[{"ip":"203.0.113.0/24"}]}`, `{"result":[]}`} {
		status, response := e2e.Manage(t, x.c.Gateway(1), x.hosts[side], x.name("alice"), "listblockedips", `[]`)
		require.Equal(t, http.StatusOK, status, response)
		require.JSONEq(t, want, response)
	}
}

func checkIsolatedBans(t *testing.T, x *isolationFixture) {
	t.Helper()
	for _, tt := range []struct {
		name string
		ban  func(name string)
	}{
		{"erin", func(name string) { mustCommand(t, x.alice[0], nostr.KindBan, pTag(name)) }},
		{"frank", func(name string) {
			status, response := e2e.Manage(t, x.c.Gateway(0), x.hosts[0], x.name("alice"), "banpubkey",
				`["`+nostrtest.PubKey(name).String()+`"]`)
			require.Equal(t, http.StatusOK, status, response)
		}},
	} {
		victim := x.join(tt.name)
		sub := victim[1].Subscribe(byAuthor(x.name("alice")))
		tt.ban(x.name(tt.name))
		_, reason := victim[0].WaitClosed()
		require.Equal(t, youAreBanned, reason)
		require.False(t, e2e.ConnectHost(t, x.c.Gateway(0), x.hosts[0], x.name(tt.name)).Authenticate("ws://"+x.hosts[0]).OK)
		victim[1].MustPublish(x.chat("no harm done")...)
		require.Equal(t, x.alice[1].MustPublish(nostrtest.Content("indeed, "+tt.name)), sub.Next())
	}
	banned := func(side int) string {
		status, response := e2e.Manage(t, x.c.Gateway(1), x.hosts[side], x.name("alice"), "listbannedpubkeys", `[]`)
		require.Equal(t, http.StatusOK, status, response)
		return response
	}
	require.Contains(t, banned(0), nostrtest.PubKey(x.name("frank")).String())
	require.JSONEq(t, `{"result":[]}`, banned(1))
	// An unban in the other community does not lift the ban.
	x.alice[1].Publish(x.alice[1].Sign(nostrtest.Kind(nostr.KindUnban), pTag(x.name("erin"))))
	require.Contains(t, banned(0), nostrtest.PubKey(x.name("erin")).String())

	// Timeouts also apply to only one community.
	grace := x.join("grace")
	mustCommand(t, x.alice[0], nostr.KindTimeout, pTag(x.name("grace")),
		nostrtest.Tag("expiration", strconv.FormatInt(time.Now().Add(time.Hour).Unix(), 10)))
	require.False(t, grace[0].Publish(grace[0].Sign()).OK)
	grace[1].MustPublish(nostrtest.Content("I speak"))
}

func checkIsolatedInvites(t *testing.T, x *isolationFixture) {
	t.Helper()
	code := createInvite(t, x.c.Gateway(0), x.hosts[0], x.name("alice"), `{}`)
	status, response := claimInvite(t, x.c.Gateway(1), x.hosts[1], x.name("heidi"), code)
	require.Equal(t, http.StatusForbidden, status)
	require.Equal(t, map[string]any{"code": "invite_invalid", "error": "invite_invalid"}, response)
	join := func(side int) e2e.Verdict {
		heidi := e2e.ConnectHost(t, x.c.Gateway(1), x.hosts[side], x.name("heidi"))
		require.True(t, heidi.Authenticate("ws://"+x.hosts[side]).OK)
		return heidi.Publish(heidi.Sign(nostrtest.Kind(nostr.KindRelayJoinRequest), nostrtest.Tag("claim", code)))
	}
	require.False(t, join(1).OK)
	require.True(t, join(0).OK)
	require.False(t, join(1).OK, "membership must not carry over")

	// Channel invite codes are isolated too.
	x.alice[0].MustPublish(nostrtest.Kind(nostr.KindCreateInvite), nostrtest.Channel(x.h),
		nostrtest.Tag("code", "open sesame"))
	x.c.PutMember(t, x.hosts[1], x.name("heidi"))
	for side, want := range []bool{true, false} {
		heidi := e2e.DialHost(t, x.c.Gateway(1), x.hosts[side], x.name("heidi"))
		verdict := heidi.Publish(heidi.Sign(nostrtest.Kind(nostr.KindJoinRequest), nostrtest.Channel(x.h),
			nostrtest.Tag("code", "open sesame")))
		require.Equal(t, want, verdict.OK, verdict.Message)
		require.Equal(t, want, len(heidi.Query(x.messages())) > 0)
	}
}

func checkIsolatedNames(t *testing.T, x *isolationFixture) {
	t.Helper()
	// Publish the same profile in both communities. It claims a name in the first only.
	x.publishBoth(x.bob, nostrtest.Kind(nostr.KindMetadata), nostrtest.Content(`{"nip05":"bob@`+x.hosts[0]+`"}`))
	x.alice[1].MustPublish(nostrtest.Kind(nostr.KindMetadata), nostrtest.Content(`{"nip05":"alice@`+x.hosts[1]+`"}`))
	const noNames = `{"names":{},"relays":{}}`
	for side, name := range []string{"bob", "alice"} {
		x.c.Settle(t, x.hosts[0])
		x.c.Settle(t, x.hosts[1])
		require.NotEqual(t, noNames, lookupName(t, x.c.Gateway(0), x.hosts[side], name))
		require.JSONEq(t, noNames, lookupName(t, x.c.Gateway(1), x.hosts[1-side], name))
	}
}

func checkIsolatedMemberLists(t *testing.T, x *isolationFixture) {
	t.Helper()
	ivan := nostrtest.PubKey(x.name("ivan")).String()
	x.c.PutMember(t, x.hosts[0], x.name("ivan"))
	memberList := func(side int) nostr.Tags {
		found := x.alice[side].Query(nostr.Filter{Kinds: []nostr.Kind{nostr.KindRelayMembers}})
		require.Len(t, found, 1)
		return found[0].Tags
	}
	member := nostr.Tag{"member", ivan, "member"}
	require.Contains(t, memberList(0), member)
	require.NotContains(t, memberList(1), member)
	nonMember := e2e.ConnectHost(t, x.c.Gateway(1), x.hosts[1], x.name("ivan"))
	require.True(t, nonMember.Authenticate("ws://"+x.hosts[1]).OK)
	require.Equal(t, "restricted: not a relay member", nonMember.RequireRejected(byAuthor(x.name("alice"))))
	require.Equal(t, "restricted: not a relay member", nonMember.Publish(nonMember.Sign()).Message)
	friend := e2e.DialHost(t, x.c.Gateway(1), x.hosts[0], x.name("ivan"))
	require.Empty(t, friend.Query(x.messages()), "Ivan is not a channel member")
	friend.MustPublish(nostrtest.Content("hello"))

	// Bob is removed from one and stays in the other.
	sub := x.bob[1].Subscribe(byAuthor(x.name("alice")))
	mustCommand(t, x.alice[0], nostr.KindRelayRemoveMember, pTag(x.name("bob")))
	_, reason := x.bob[0].WaitClosed()
	require.Equal(t, "restricted: not a relay member", reason)
	require.Equal(t, x.alice[1].MustPublish(nostrtest.Content("bob?")), sub.Next())
	x.bob[1].MustPublish(nostrtest.Content("here"))
}

package chat_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

var (
	asGuest      = nostrtest.Tag("role", "guest")
	guestsJoin   = nostrtest.Tag("join_role", "guest")
	membersJoin  = nostrtest.Tag("join_role", "member")
	privateFlags = nostrtest.Tag("private")
)

func eTag(ev *nostr.Event) nostrtest.Option { return nostrtest.Tag("e", ev.ID.String()) }

func roleIn(f *storetest.Fixture, h, name string) string {
	return f.ChannelMembers(h)[nostrtest.PubKey(name).String()]
}

func TestGuest_OnlyReads(t *testing.T) {
	h := newChannelFixture(t)
	h.mustSend("bob", nostr.KindJoinRequest)
	own := h.MustSend("bob", nostr.KindChat, "hall") // also caches his permission
	other := h.MustSend("alice", nostr.KindChat, "hall")
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"), asGuest)

	for name, tt := range map[string]struct {
		kind nostr.Kind
		h    string
		opts []nostrtest.Option
	}{
		"message": {nostr.KindChat, "hall", nil},
		"reply": {
			nostr.KindChat, "hall", []nostrtest.Option{nostrtest.Tag("e", other.ID.String(), "", "reply")},
		},
		"edit":                  {nostr.KindMessageEdit, "hall", []nostrtest.Option{eTag(own), nostrtest.Content("new")}},
		"reaction":              {nostr.KindReaction, "hall", []nostrtest.Option{eTag(other)}},
		"reaction without h":    {nostr.KindReaction, "", []nostrtest.Option{eTag(other)}},
		"comment without h":     {nostr.KindComment, "", []nostrtest.Option{eTag(other)}},
		"canvas":                {nostr.KindCanvas, "hall", nil},
		"forum post":            {nostr.KindForumPost, "hall", nil},
		"unregistered kind":     {1234, "hall", nil},
		"topic":                 {nostr.KindEditMetadata, "hall", []nostrtest.Option{nostrtest.Tag("topic", "lunch")}},
		"adding a member again": {nostr.KindPutUser, "hall", pTags("alice")},
		"pin":                   {nostr.KindPinMessage, "hall", []nostrtest.Option{eTag(other), nostrtest.Content("")}},
		"unpin":                 {nostr.KindUnpinMessage, "hall", []nostrtest.Option{eTag(other), nostrtest.Content("")}},
	} {
		require.Equal(t, policy.ReadOnly, h.Send("bob", tt.kind, tt.h, tt.opts...), name)
	}
}

func TestGuest_DeletesOwnEventsAndLeaves(t *testing.T) {
	h := newChannelFixture(t, privateFlags)
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"))
	first := h.MustSend("bob", nostr.KindChat, "hall")
	second := h.MustSend("bob", nostr.KindChat, "hall")
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"), asGuest)

	h.MustSend("bob", nostr.KindDeletion, "hall", eTag(first))
	h.MustSend("bob", nostr.KindDeleteEvent, "hall", eTag(second))
	require.Empty(t, h.ChannelEvents("hall", nostr.KindChat))
	h.mustSend("bob", nostr.KindLeaveRequest)
}

func TestGuest_CannotReturnAsAMemberWithAKnownCode(t *testing.T) {
	h := newChannelFixture(t, privateFlags)
	code := nostrtest.Tag("code", "open sesame")
	h.mustSend("alice", nostr.KindCreateInvite, code)
	h.mustSend("bob", nostr.KindJoinRequest, code)
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"), asGuest)
	h.mustSend("bob", nostr.KindLeaveRequest)
	h.mustReject(channel.JoinDenied.Message, "bob", nostr.KindJoinRequest, code)
}

func TestAnnouncementChannel_LetsReadersOnlyReact(t *testing.T) {
	h := newChannelFixture(t, guestsJoin)
	news := h.MustSend("alice", nostr.KindChat, "hall")
	h.mustSend("bob", nostr.KindJoinRequest)
	for _, reader := range []string{"bob", "outsider"} {
		require.Equal(t, policy.ReadOnly, h.Send(reader, nostr.KindChat, "hall"), reader)
		require.Equal(t, policy.ReadOnly, h.Send(reader, nostr.KindPutUser, "hall", storetest.P("bob")), reader)
		h.MustSend(reader, nostr.KindReaction, "hall", eTag(news), nostrtest.Content("+"))
		h.MustSend(reader, nostr.KindReaction, "", eTag(news), nostrtest.Content("🐝"))
	}
	require.Len(t, h.ChannelEvents("hall", nostr.KindReaction), 4)
	tags := stateEvent(h.Fixture, "hall", nostr.KindChannelMetadata).Tags
	require.True(t, tags.Has("join_role", "guest"))
	require.Equal(t, []int{1, 0}, []int{tags.Count("restricted"), tags.Count("closed")})
}

func TestAnnouncementChannel_GivesEveryNewcomerItsJoinRole(t *testing.T) {
	f := newGroupFixture(t)
	f.MustSend("lead", nostr.KindEditMetadata, studio, guestsJoin)
	f.MustSend("owner", nostr.KindCreateChannel, "news", guestsJoin)
	f.Set(`{"default_channels":["news"]}`)
	claim := func(name string, role policy.Role, channels ...string) {
		invite, err := f.Members.MintInvite(t.Context(), f.Community, nostrtest.PubKey("owner"), role, time.Hour, 1,
			channels...)
		require.NoError(t, err)
		_, err = f.Members.ClaimInvite(t.Context(),
			membership.Claim{Community: f.Community, PubKey: nostrtest.PubKey(name), Code: invite.Code})
		require.NoError(t, err)
	}

	f.MustSend("ann", nostr.KindJoinRequest, "news")
	f.MustSend("ben", nostr.KindPutUser, "news", storetest.P("ben"))
	f.MustSend("owner", nostr.KindPutUser, "news", storetest.P("lead"))
	claim("by default", policy.RoleMember)
	claim("by invite", policy.RoleGuest, "news")
	for _, name := range []string{"ann", "ben", "lead", "by default", "by invite"} {
		require.Equal(t, "guest", roleIn(f.Fixture, "news", name), name)
	}

	f.add(design, "ann")
	f.link(design)
	f.MustSend("lead", nostr.KindCreateInvite, studio, nostrtest.Tag("code", "open sesame"))
	f.MustSend("ben", nostr.KindJoinRequest, studio, nostrtest.Tag("code", "open sesame"))
	require.Equal(t, rolesByKey("lead", "owner", "ann", "guest", "ben", "guest"), f.ChannelMembers(studio))
}

func TestAnnouncementChannel_LetsOnlyManagersChooseWhoPosts(t *testing.T) {
	h := newChannelFixture(t, guestsJoin)
	h.mustSend("alice", nostr.KindPutUser, storetest.P("poster"), nostrtest.Tag("role", "member"))
	h.mustSend("reader", nostr.KindJoinRequest)
	for _, actor := range []string{"outsider", "reader", "poster"} {
		for _, role := range []string{"member", "bot"} {
			for _, target := range []string{"outsider", "reader"} {
				v, _ := h.send(actor, nostr.KindPutUser, storetest.P(target), nostrtest.Tag("role", role))
				require.False(t, v.Accepted(), "%s made %s a %s", actor, target, role)
			}
		}
		v, _ := h.send(actor, nostr.KindEditMetadata, membersJoin)
		require.False(t, v.Accepted(), actor)
	}
	h.mustReject("guests cannot add members", "outsider", nostr.KindPutUser, storetest.P("carol"))
	h.mustSend("poster", nostr.KindPutUser, storetest.P("carol"))
	require.Equal(t, rolesByKey("alice", "owner", "poster", "member", "reader", "guest", "carol", "guest"), h.members())
	h.MustSend("poster", nostr.KindChat, "hall")
}

func TestJoinRole_ChangesNoMembersRole(t *testing.T) {
	h := newChannelFixture(t)
	h.mustSend("bob", nostr.KindJoinRequest)
	h.MustSend("outsider", nostr.KindChat, "hall")

	h.mustSend("alice", nostr.KindEditMetadata, guestsJoin)
	h.mustSend("carol", nostr.KindJoinRequest)
	h.MustSend("bob", nostr.KindChat, "hall")
	require.Equal(t, policy.ReadOnly, h.Send("outsider", nostr.KindChat, "hall"))

	// A NIP-29 client sends back the whole metadata, with the restricted flag that join_role implies.
	var whole []nostrtest.Option
	for _, tag := range stateEvent(h.Fixture, "hall", nostr.KindChannelMetadata).Tags {
		whole = append(whole, nostrtest.Tag(tag...))
	}
	h.mustSend("alice", nostr.KindEditMetadata, whole...)
	h.mustSend("alice", nostr.KindEditMetadata, membersJoin)
	h.MustSend("outsider", nostr.KindChat, "hall")
	require.Equal(t, policy.ReadOnly, h.Send("carol", nostr.KindChat, "hall"))
}

func TestPutUsers_MakesSeveralMembersGuests(t *testing.T) {
	h := newChannelFixture(t)
	h.mustSend("alice", nostr.KindPutUser, pTags("bob", "carol", "dave")...)
	v, _ := h.send("dave", nostr.KindPutUser, append(pTags("bob", "carol"), asGuest)...)
	require.False(t, v.Accepted())
	h.mustSend("alice", nostr.KindPutUser, append(pTags("bob", "carol"), asGuest)...)
	require.Equal(t, rolesByKey("alice", "owner", "bob", "guest", "carol", "guest", "dave", "member"), h.members())
	requireSnapshots(h.Fixture, "hall")
}

func TestConversion_LetsEarlierGuestsKeepPosting(t *testing.T) {
	h := newChannelFixture(t)
	require.NoError(t, h.Attest(h.Community, "agent", "bob", time.Now().Add(time.Hour)))
	h.mustSend("alice", nostr.KindPutUser, append(pTags("bob", "agent"), asGuest)...)
	h.CreateChannel("deleted")
	h.MustSend("owner", nostr.KindPutUser, "deleted", storetest.P("bob"), asGuest)
	h.MustSend("owner", nostr.KindDeleteChannel, "deleted")

	h.Exec(`SELECT public.convert_00791($1), public.convert_00800($1)`)
	require.Equal(t, rolesByKey("alice", "owner", "bob", "member", "agent", "bot"), h.members())
	require.Zero(t, h.Count(`SELECT count(*) FROM ingest.hidden_members WHERE role = 'guest'`))
	_, err := h.Channels.SignSnapshots(t.Context(), 10)
	require.NoError(t, err)
	requireSnapshots(h.Fixture, "hall")
}

func TestAutoJoin_IsAViewOfTheDefaultChannels(t *testing.T) {
	f := storetest.New(t).WithKey()
	on, off := nostrtest.Tag("auto_join", "true"), nostrtest.Tag("auto_join", "false")
	requireDefaults := func(setting string, tagged ...string) {
		t.Helper()
		require.Equal(t, 1,
			f.Count(`SELECT count(*) FROM ingest.communities WHERE default_channels = $1::text::text[]`, setting))
		var got []string
		for _, h := range []string{"general", "news"} {
			if stateEvent(f, h, nostr.KindChannelMetadata).Tags.Count("auto_join") > 0 {
				got = append(got, h)
			}
		}
		require.Equal(t, tagged, got)
	}
	for _, h := range []string{"general", "news"} {
		f.MustSend("alice", nostr.KindCreateChannel, h)
	}
	require.Equal(t, errcode.ModeratorRequired, f.Send("alice", nostr.KindEditMetadata, "general", on).Code)

	f.MustSend("owner", nostr.KindEditMetadata, "general", on)
	requireDefaults("{general}", "general")
	f.Set(`{"default_channels":["news"]}`)
	requireDefaults("{news}", "news")
	f.MustSend("alice", nostr.KindEditMetadata, "news", nostrtest.Tag("closed"))
	requireDefaults("{news}")
	require.Equal(t, errcode.DefaultChannelInvalid, f.Send("owner", nostr.KindEditMetadata, "news", on).Code)
	f.MustSend("owner", nostr.KindEditMetadata, "general", on)
	requireDefaults("{general}", "general")
	f.MustSend("owner", nostr.KindEditMetadata, "general", off)
	requireDefaults("{}")

	f.MustSend("alice", nostr.KindEditMetadata, "news", privateFlags)
	require.Equal(t, policy.NotChannelMember, f.Send("owner", nostr.KindEditMetadata, "news", off))
	f.Exec(`UPDATE ingest.communities SET declared = '{default_channels}' WHERE id = $1`)
	require.Equal(t, errcode.Declared, f.Send("owner", nostr.KindEditMetadata, "general", on).Code)
}

func TestAutoJoin_RefusesAnEleventhChannel(t *testing.T) {
	f := storetest.New(t).WithKey()
	for i := range api.MaxDefaultChannels + 1 {
		h := string(rune('a' + i))
		f.CreateChannel(h)
		v := f.Send("owner", nostr.KindEditMetadata, h, nostrtest.Tag("auto_join", "true"))
		require.Equal(t, i < api.MaxDefaultChannels, v.Accepted(), v.Message)
	}
}

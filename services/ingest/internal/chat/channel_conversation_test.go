package chat_test

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestOpenConversation_EmitsStateEvents(t *testing.T) {
	f := newCommandFixture(t)
	c := f.newCommand("alice", nostr.KindOpenConversation, pTags("bob", "carol", "bob", "alice")...)
	v, row := f.Execute(c)
	o := parseOpenResponse(t, v)
	require.True(t, o.Created)
	require.Regexp(t, `^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`, o.Channel)
	require.Equal(t, rolesByKey("alice", "member", "bob", "member", "carol", "member"), membersOf(f.Fixture, o.Channel))
	requireSnapshots(f.Fixture, o.Channel)
	meta := stateEvent(f.Fixture, o.Channel, nostr.KindChannelMetadata).Tags
	for _, flag := range []string{"private", "hidden", "closed"} {
		require.Equal(t, 1, meta.Count(flag), flag)
	}
	require.Equal(t, 3, meta.Count("p"))
	typ, _ := meta.First("t")
	require.Equal(t, "dm", typ)
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.channels WHERE snapshot_due`))

	var notices, added []*nostr.Event
	for _, e := range storetest.Envelopes(row) {
		ev, err := wire.DecodeEvent(e.GetRaw(), wire.DefaultLimits())
		require.NoError(t, err)
		switch ev.Kind {
		case nostr.KindSystemMessage:
			require.Equal(t, o.Channel, e.GetHeader().GetChannel())
			notices = append(notices, ev)
		case nostr.KindMemberAdded:
			require.Empty(t, e.GetHeader().GetChannel())
			h, _ := ev.Tags.First("h")
			require.Equal(t, o.Channel, h)
			added = append(added, ev)
		case nostr.KindOpenConversation:
			require.Empty(t, e.GetHeader().GetChannel(), "the command must not be delivered to the conversation")
		default:
		}
	}
	require.Len(t, added, 3)
	require.Len(t, notices, 1)
	var notice struct {
		Type, Actor  string
		Participants []string
	}
	require.NoError(t, json.Unmarshal([]byte(notices[0].Content), &notice))
	require.Equal(t, "dm_created", notice.Type)
	require.Equal(t, nostrtest.PubKey("alice").String(), notice.Actor)
	require.ElementsMatch(t, []string{
		nostrtest.PubKey("alice").String(), nostrtest.PubKey("bob").String(), nostrtest.PubKey("carol").String(),
	}, notice.Participants)

	// A replay returns the conversation's ID.
	v, row = f.Execute(c)
	require.Equal(t, channel.Opened(o.Channel, false), v)
	require.Nil(t, row)
}

func TestOpenConversation_WithOneself(t *testing.T) {
	f := newCommandFixture(t)
	notes := f.open("alice", "alice")
	require.Equal(t, rolesByKey("alice", "member"), membersOf(f.Fixture, notes))
	require.NotEqual(t, notes, f.open("bob", "alice"))
}

func TestOpenConversation_OnePerParticipantSet(t *testing.T) {
	f := newCommandFixture(t)
	both := f.open("alice", "bob")
	v, row := f.Execute(f.newCommand("bob", nostr.KindOpenConversation, storetest.P("alice")))
	require.Equal(t, channel.Opened(both, false), v)
	require.Len(t, storetest.Envelopes(row), 1, "nothing must be emitted")
	all := f.open("alice", "bob", "carol")
	require.NotEqual(t, both, all)
	require.Equal(t, all, f.open("carol", "alice", "bob"))

	// The same participants get a different conversation in another community.
	here := f.Community
	f.Community = f.NewCommunity("two.example", api.AccessOpen)
	require.NotEqual(t, both, f.open("alice", "bob"))
	f.Community = here
	require.Equal(t, 3, f.Count(`SELECT count(*) FROM ingest.channels WHERE type = 'dm'`))
}

func TestAddToConversation_OpensNewConversation(t *testing.T) {
	f := newCommandFixture(t)
	both := f.open("alice", "bob")
	add := func(by, h string, more ...string) policy.Verdict {
		return f.Submit(f.newCommand(by, nostr.KindAddToConversation, append(pTags(more...), nostrtest.Channel(h))...))
	}
	v := add("bob", both, "carol")
	o := parseOpenResponse(t, v)
	require.True(t, o.Created)
	require.NotEqual(t, both, o.Channel)
	require.Equal(t, rolesByKey("alice", "member", "bob", "member"), membersOf(f.Fixture, both),
		"the original must be unchanged")
	require.Equal(t, rolesByKey("alice", "member", "bob", "member", "carol", "member"), membersOf(f.Fixture, o.Channel))
	require.Equal(t, channel.Opened(o.Channel, false), add("alice", both, "carol"))
	require.Equal(t, channel.Opened(both, false), add("alice", both, "bob"), "no new participant")

	require.Equal(t, channel.NotParticipant, add("carol", both, "dave"))
	require.Equal(t, channel.NotParticipant, add("carol", "no-such-channel", "dave"))
	require.Equal(t, channel.TooManyParticipants, add("alice", o.Channel, "1", "2", "3", "4", "5", "6", "7"))
	require.True(t, add("alice", o.Channel, "1", "2", "3", "4", "5", "6").Accepted())

	v = f.Submit(f.Command(f.Community, "alice", nostr.KindCreateChannel, nostrtest.Channel("hall")))
	require.True(t, v.Accepted())
	v = f.Submit(f.Command(f.Community, "alice", nostr.KindCreateChannel, nostrtest.Channel("cellar"),
		nostrtest.Tag("private")))
	require.True(t, v.Accepted())
	require.Equal(t, "channel is not a DM", add("bob", "hall", "dave").Message)
	require.Equal(t, channel.NotParticipant, add("bob", "cellar", "dave"))
}

func TestConversation_HasFixedParticipants(t *testing.T) {
	f := newCommandFixture(t)
	f.PutMember(f.Community, "bob", policy.RoleMember)
	h := f.open("alice", "bob")
	version := f.Count(`SELECT acl_version FROM ingest.channels WHERE h = $1`, h)
	role, code := nostrtest.Tag("role", "admin"), nostrtest.Tag("code", "open sesame")
	for _, c := range []struct {
		by   string
		kind nostr.Kind
		opts []nostrtest.Option
		want string
	}{
		{"alice", nostr.KindPutUser, []nostrtest.Option{storetest.P("carol")}, "DM participants cannot be changed"},
		{
			"alice", nostr.KindPutUser,
			[]nostrtest.Option{storetest.P("alice"), role},
			"only owners/admins may change an active member's role",
		},
		{"alice", nostr.KindRemoveUser, []nostrtest.Option{storetest.P("bob")}, "actor not authorized"},
		{"alice", nostr.KindRemoveUser, []nostrtest.Option{storetest.P("alice")}, "DM participants cannot be changed"},
		{"alice", nostr.KindLeaveRequest, nil, "DM participants cannot be changed"},
		{"alice", nostr.KindCreateInvite, []nostrtest.Option{code}, "actor not authorized"},
		{"alice", nostr.KindDeleteChannel, nil, "only owner can delete group"},
		{"alice", nostr.KindEditMetadata, []nostrtest.Option{nostrtest.Tag("visibility", "open")}, "actor not authorized"},
		{"alice", nostr.KindEditMetadata, []nostrtest.Option{nostrtest.Tag("archived", "true")}, "actor not authorized"},
		{"carol", nostr.KindPutUser, []nostrtest.Option{storetest.P("carol")}, policy.NotChannelMember.Message},
		{"carol", nostr.KindJoinRequest, nil, channel.JoinDenied.Message},
		{"carol", nostr.KindHideConversation, nil, channel.NotParticipant.Message},
		{"owner", nostr.KindDeleteChannel, nil, policy.NotChannelMember.Message},
	} {
		v, row := f.Execute(f.newCommand(c.by, c.kind, append(c.opts, nostrtest.Channel(h))...))
		require.Equal(t, c.want, v.Message, "%s %d", c.by, c.kind)
		require.Nil(t, row)
	}
	_, err := f.Communities.RemoveMember(t.Context(), f.Community, nostrtest.PubKey("bob"))
	require.NoError(t, err)
	f.Moderate(moderation.BanPubKey(nostrtest.PubKey("bob")))
	require.Equal(t, rolesByKey("alice", "member", "bob", "member"), membersOf(f.Fixture, h))
	requireSnapshots(f.Fixture, h)
	require.Equal(t, version, f.Count(`SELECT acl_version FROM ingest.channels WHERE h = $1`, h))

	require.Equal(t, h, f.open("alice", "bob"), "the existing conversation can still be opened")
	v := f.Submit(f.newCommand("alice", nostr.KindOpenConversation, pTags("bob", "carol")...))
	require.Equal(t, "target is not a relay member", v.Message, "a new conversation cannot include a banned user")
	v = f.Submit(f.newCommand("bob", nostr.KindOpenConversation, storetest.P("alice")))
	require.Equal(t, policy.Banned, v)
}

func TestOpenConversation_ChecksParticipants(t *testing.T) {
	f := newCommandFixture(t)
	f.Community = f.NewCommunity("closed.example", api.AccessClosed)
	f.PutMember(f.Community, "alice", policy.RoleMember)
	f.PutMember(f.Community, "bob", policy.RoleMember)
	try := func(by string, with ...string) policy.Verdict {
		return f.Submit(f.newCommand(by, nostr.KindOpenConversation, pTags(with...)...))
	}
	require.Equal(t, policy.NotMember, try("outsider", "alice"))
	require.Equal(t, policy.Invalid("target is not a relay member").WithCode(errcode.TargetNotMember),
		try("alice", "bob", "outsider"))
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.channels`))
	require.True(t, parseOpenResponse(t, try("alice", "bob")).Created)

	f.MustAccept(f.ValidatedEventIn(f.Community, "bob", nostrtest.Kind(nostr.KindAgentProfile),
		nostrtest.Content(`{"channel_add_policy":"nobody"}`)))
	f.PutMember(f.Community, "carol", policy.RoleMember)
	require.Contains(t, try("carol", "bob").Message, "policy:nobody", "the add policy applies to conversations")
	require.True(t, parseOpenResponse(t, try("bob", "carol")).Created)

	require.NoError(t, f.Attest(f.Community, "bot", "alice", time.Time{}))
	f.MustAccept(f.ValidatedEventIn(f.Community, "bot", nostrtest.Kind(nostr.KindAgentProfile),
		nostrtest.Content(`{"channel_add_policy":"owner_only"}`)))
	require.Contains(t, try("carol", "bot").Message, "policy:owner_only")
	require.Contains(t, try("carol", "alice", "bot").Message, "policy:owner_only")
	require.True(t, parseOpenResponse(t, try("alice", "carol", "bot")).Created)
	require.False(t, parseOpenResponse(t, try("carol", "bot", "alice")).Created,
		"any participant can open an existing conversation")
}

func TestHideConversation_AffectsOnlyAuthor(t *testing.T) {
	f := newCommandFixture(t)
	bob, carol := f.open("alice", "bob"), f.open("alice", "carol")
	require.Nil(t, f.hiddenBy("alice"))
	v, row := f.hide("alice", bob)
	require.Equal(t, channel.Hidden, v)
	require.Equal(t, "response:{}", v.Message)
	for _, e := range storetest.Envelopes(row) {
		require.Empty(t, e.GetHeader().GetChannel(), "other participants must not be notified")
	}
	require.Equal(t, []string{bob}, f.hiddenBy("alice"))
	v, row = f.hide("alice", bob)
	require.Equal(t, channel.Hidden, v)
	require.Len(t, storetest.Envelopes(row), 1, "an unchanged list must not be emitted again")
	f.hide("alice", carol)
	require.Equal(t, []string{bob, carol}, f.hiddenBy("alice"))
	require.Nil(t, f.hiddenBy("bob"))
	f.hide("bob", bob)
	require.Equal(t, []string{bob}, f.hiddenBy("bob"))

	// Opening a conversation unhides it only for the user who does so.
	require.Equal(t, bob, f.open("bob", "alice"))
	require.Equal(t, []string{}, f.hiddenBy("bob"))
	require.Equal(t, []string{bob, carol}, f.hiddenBy("alice"))
	require.Equal(t, bob, f.open("alice", "bob"))
	require.Equal(t, []string{carol}, f.hiddenBy("alice"))

	for _, h := range []string{bob, "no-such-channel"} {
		v, row = f.hide("carol", h)
		require.Equal(t, channel.NotParticipant, v)
		require.Nil(t, row)
	}
	v = f.Submit(f.Command(f.Community, "alice", nostr.KindCreateChannel, nostrtest.Channel("hall")))
	require.True(t, v.Accepted())
	v, _ = f.hide("alice", "hall")
	require.Equal(t, "channel is not a DM", v.Message)

	f.Configure(func(c *storetest.Config) { c.Events.Key = nil })
	v, _ = f.hide("bob", bob)
	require.Equal(t, policy.NoKey, v)
	require.True(t, parseOpenResponse(t,
		f.Submit(f.newCommand("bob", nostr.KindOpenConversation, storetest.P("carol")))).Created)
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.channels WHERE snapshot_due AND type = 'dm'`))
}

func TestHideConversation_EnforcesLimit(t *testing.T) {
	f := newCommandFixture(t)
	bob := f.open("alice", "bob")
	alice := nostrtest.PubKey("alice")
	_, err := f.Admin.Exec(t.Context(), `
WITH created AS (
    INSERT INTO ingest.channels (community_id, h, type, visibility, participants, snapshot_due, created_by)
    SELECT $1, lpad(n::text, 36, 'x'), 'dm', 'private', sha256(n::text::bytea), false, $2
    FROM generate_series(1, $3) AS n RETURNING id)
INSERT INTO ingest.channel_members (community_id, channel_id, pubkey, role, hidden_at) SELECT $1, id, $2, 'member',
    now() FROM created`,
		f.Community, alice[:], channel.MaxHidden-1)
	require.NoError(t, err)
	carol := f.open("alice", "carol")
	v, row := f.hide("alice", bob)
	require.Equal(t, channel.Hidden, v)
	require.Less(t, proto.Size(row[f.Community]), policy.ConversationEmitBytes)
	require.Len(t, f.hiddenBy("alice"), channel.MaxHidden)
	v, _ = f.hide("alice", carol)
	require.Equal(t, channel.TooManyHidden, v)
	v, _ = f.hide("alice", bob)
	require.Equal(t, channel.Hidden, v)
	f.open("alice", "bob")
	v, _ = f.hide("alice", carol)
	require.Equal(t, channel.Hidden, v)
}

func TestVanish_ClearsHiddenConversations(t *testing.T) {
	f := newCommandFixture(t)
	h := f.open("alice", "bob")
	f.hide("alice", h)
	f.hide("bob", h)
	v := f.Submit(f.Command(f.Community, "alice", nostr.KindVanish, nostrtest.Tag("relay", "ALL_RELAYS")))
	require.Equal(t, policy.Verdict{}, v)
	require.Equal(t, []string{}, f.hiddenBy("alice"))
	require.Equal(t, []string{h}, f.hiddenBy("bob"))
	alice := nostrtest.PubKey("alice")
	require.Equal(t, 1, f.Count(`
SELECT count(*) FROM ingest.events WHERE pubkey = $1`, alice[:]), "only the vanish request remains")
	require.Equal(t, rolesByKey("alice", "member", "bob", "member"), membersOf(f.Fixture, h))
}

// Through two replicas, all participants open the same conversation concurrently, and then one user
// hides many conversations concurrently.
func TestConversation_ConsistentUnderConcurrency(t *testing.T) {
	f := newCommandFixture(t)
	stores := []*storetest.Fixture{f.Replica(), f.Replica()}
	names := []string{"alice", "bob", "carol"}
	others := map[string][]string{"alice": {"carol", "bob"}, "bob": {"alice", "carol"}, "carol": {"alice", "bob"}}
	verdicts := make([]policy.Verdict, 24)
	var group errgroup.Group
	for i := range verdicts {
		by := names[i%3]
		c := f.newCommand(by, nostr.KindOpenConversation, pTags(others[by]...)...)
		group.Go(func() error {
			result, err := stores[i%2].Events.Commit(t.Context(), []*policy.ValidatedEvent{c})
			if err == nil {
				verdicts[i] = result.Verdicts[0]
			}
			return err
		})
	}
	require.NoError(t, group.Wait())
	ids, created := map[string]bool{}, 0
	for _, v := range verdicts {
		o := parseOpenResponse(t, v)
		ids[o.Channel] = true
		if o.Created {
			created++
		}
	}
	require.Len(t, ids, 1)
	require.Equal(t, 1, created)
	require.Equal(t, 3, f.Count(`SELECT count(*) FROM ingest.events WHERE kind = 44100`))

	var hide []*policy.ValidatedEvent
	want := map[string]bool{}
	for i := range 12 {
		h := f.open("alice", fmt.Sprint("friend ", i))
		want[h] = true
		hide = append(hide, f.newCommand("alice", nostr.KindHideConversation, nostrtest.Channel(h)))
	}
	for i, c := range hide {
		group.Go(func() error {
			_, err := stores[i%2].Events.Commit(t.Context(), []*policy.ValidatedEvent{c})
			return err
		})
	}
	require.NoError(t, group.Wait())
	got := map[string]bool{}
	for _, h := range f.hiddenBy("alice") {
		got[h] = true
	}
	require.Equal(t, want, got)
}

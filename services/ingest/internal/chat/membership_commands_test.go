package chat_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/modlog"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// relayEvents returns the published events and checks that they are relay-signed and
// protected.
func relayEvents(t *testing.T, row events.Published) (list []*nostr.Event, headers []*commonv1.Header) {
	t.Helper()
	require.NotNil(t, row)
	for _, e := range storetest.Envelopes(row) {
		ev, err := wire.DecodeEvent(e.GetRaw(), wire.DefaultLimits())
		require.NoError(t, err)
		require.NoError(t, ev.Verify())
		require.Equal(t, nostrtest.PubKey("relay"), ev.PubKey)
		require.Equal(t, 1, ev.Tags.Count("-"))
		list = append(list, ev)
		headers = append(headers, e.GetHeader())
	}
	return list, headers
}

func TestAddMember_AtomicAndIdempotent(t *testing.T) {
	f := storetest.New(t).WithKey()
	before := f.ACLVersion(f.Community)
	c := f.Command(f.Community, "owner", nostr.KindRelayAddMember, storetest.P("alice"))
	v, row := f.Execute(c)
	require.Equal(t, policy.Verdict{}, v)

	events, headers := relayEvents(t, row)
	var kinds []nostr.Kind
	for i, ev := range events {
		kinds = append(kinds, ev.Kind)
		require.Equal(t, before+1, headers[i].GetCommunityAclVersion())
		require.Empty(t, headers[i].GetChannel())
		require.NotZero(t, headers[i].GetSeq())
	}
	require.Equal(t, []nostr.Kind{nostr.KindRelayMemberAdded, nostr.KindRelayMembers, 33534, 33534, 33534, 33534}, kinds)
	require.Equal(t, before+1, f.ACLVersion(f.Community))
	require.Equal(t, map[string]string{
		nostrtest.PubKey("owner").String(): "owner", nostrtest.PubKey("alice").String(): "member",
	}, f.MemberList(f.Community))
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.events WHERE kind = 9030`), "the command must not be stored")

	// A replay has no effect, even after the member is removed.
	v, row = f.Execute(c)
	require.Equal(t, policy.Processed, v)
	require.Nil(t, row)
	f.MustAccept(f.Command(f.Community, "owner", nostr.KindRelayRemoveMember, storetest.P("alice")))
	v = f.Submit(c)
	require.Equal(t, policy.Processed, v)
	require.Equal(t, map[string]string{nostrtest.PubKey("owner").String(): "owner"}, f.MemberList(f.Community))
}

func TestCommands_EnforceRoles(t *testing.T) {
	f := storetest.New(t).WithKey()
	closed := f.NewCommunity("closed.example", api.AccessClosed)
	for name, role := range map[string]policy.Role{
		"other": policy.RoleOwner, "admin": policy.RoleAdmin, "admin2": policy.RoleAdmin, "member": policy.RoleMember,
	} {
		f.PutMember(closed, name, role)
	}
	invalid := func(msg string) policy.Verdict { return policy.Verdict{Reason: fault.Invalid, Message: msg} }
	ok := policy.Verdict{}
	role := func(r string) nostrtest.Option { return nostrtest.Tag("role", r) }
	replies := func(value string) nostrtest.Option { return nostrtest.Tag("thread_replies_in_channel", value) }
	NotModerator := invalid("actor not authorized: must be admin or owner").WithCode(errcode.ModeratorRequired)
	for _, c := range []struct {
		name, by string
		kind     nostr.Kind
		opts     []nostrtest.Option
		want     policy.Verdict
	}{
		{"member adds", "member", 9030, []nostrtest.Option{storetest.P("x")}, NotModerator},
		{"non-member adds", "outsider", 9030, []nostrtest.Option{storetest.P("x")}, policy.NotMember},
		{
			"admin adds an admin", "admin", 9030,
			[]nostrtest.Option{storetest.P("x"), role("admin")},
			invalid("actor not authorized: only an owner can grant the admin role").WithCode(errcode.OwnerRequired),
		},
		{"admin adds a member", "admin", 9030, []nostrtest.Option{storetest.P("one")}, ok},
		{"owner adds an admin", "owner", 9030, []nostrtest.Option{storetest.P("two"), role("admin")}, ok},
		{"adding again keeps the role", "owner", 9030, []nostrtest.Option{storetest.P("two")}, ok},
		{"member removes", "member", 9031, []nostrtest.Option{storetest.P("one")}, NotModerator},
		{
			"admin removes an admin", "admin", 9031,
			[]nostrtest.Option{storetest.P("admin2")},
			invalid("actor not authorized: only an owner can remove an admin").WithCode(errcode.OwnerRequired),
		},
		{
			"admin removes an owner", "admin", 9031,
			[]nostrtest.Option{storetest.P("owner")},
			invalid("actor not authorized: cannot remove an owner").WithCode(errcode.TargetProtected),
		},
		{
			"owner removes an owner", "owner", 9031,
			[]nostrtest.Option{storetest.P("other")},
			invalid("actor not authorized: cannot remove an owner").WithCode(errcode.TargetProtected),
		},
		{
			"admin removes self", "admin", 9031,
			[]nostrtest.Option{storetest.P("admin")},
			invalid("actor not authorized: cannot remove yourself").WithCode(errcode.TargetProtected),
		},
		{
			"admin removes a non-member", "admin", 9031,
			[]nostrtest.Option{storetest.P("outsider")},
			invalid("target is not a relay member").WithCode(errcode.TargetNotMember),
		},
		{"owner removes an admin", "owner", 9031, []nostrtest.Option{storetest.P("admin2")}, ok},
		{
			"admin changes a role", "admin", 9032,
			[]nostrtest.Option{storetest.P("member"), role("admin")},
			invalid("actor not authorized: must be owner").WithCode(errcode.OwnerRequired),
		},
		{"admin makes a member a guest", "admin", 9032, []nostrtest.Option{storetest.P("one"), role("guest")}, ok},
		{
			"guest promotes self", "one", 9032,
			[]nostrtest.Option{storetest.P("one"), role("member")},
			invalid("actor not authorized: must be owner").WithCode(errcode.OwnerRequired),
		},
		{"admin makes a guest a member", "admin", 9032, []nostrtest.Option{storetest.P("one"), role("member")}, ok},
		{
			"admin makes an admin a guest", "admin", 9032,
			[]nostrtest.Option{storetest.P("two"), role("guest")},
			invalid("actor not authorized: must be owner").WithCode(errcode.OwnerRequired),
		},
		{"owner changes a role", "owner", 9032, []nostrtest.Option{storetest.P("member"), role("admin")}, ok},
		{
			"owner changes own role", "owner", 9032,
			[]nostrtest.Option{storetest.P("owner"), role("member")},
			invalid("actor not authorized: cannot change your own role").WithCode(errcode.TargetProtected),
		},
		{
			"owner changes another owner's role", "owner", 9032,
			[]nostrtest.Option{storetest.P("other"), role("member")},
			invalid("actor not authorized: cannot change the role of an owner").WithCode(errcode.TargetProtected),
		},
		{
			"owner changes a non-member's role", "owner", 9032,
			[]nostrtest.Option{storetest.P("outsider"), role("member")},
			invalid("target is not a relay member").WithCode(errcode.TargetNotMember),
		},
		{"admin sets the icon", "admin", 9033, []nostrtest.Option{nostrtest.Tag("icon", "https://example.com/i.png")}, ok},
		{"admin sets thread display", "admin", 9033, []nostrtest.Option{replies("off")}, ok},
		{"member sets thread display", "one", 9033, []nostrtest.Option{replies("false")}, NotModerator},
		{"non-member leaves", "outsider", 28936, []nostrtest.Option{nostrtest.Tag("-")}, policy.NotMember},
		{
			"owner leaves", "owner", 28936,
			[]nostrtest.Option{nostrtest.Tag("-")},
			invalid("relay owner cannot leave").WithCode(errcode.OwnerCannotLeave),
		},
		{"member leaves", "one", 28936, []nostrtest.Option{nostrtest.Tag("-")}, membership.Left},
		{"member joins", "member", 28934, nil, membership.AlreadyMember},
		{
			"non-member joins with an invalid code", "outsider", 28934,
			[]nostrtest.Option{nostrtest.Tag("claim", "garbage.code")},
			membership.InviteInvalid,
		},
	} {
		v := f.Submit(f.Command(closed, c.by, c.kind, c.opts...))
		require.Equal(t, c.want, v, c.name)
	}
	key := func(name string) string { return nostrtest.PubKey(name).String() }
	require.Equal(t, map[string]string{
		key("owner"): "owner", key("other"): "owner", key("admin"): "admin", key("two"): "admin", key("member"): "admin",
	}, f.MemberList(closed))
	require.Equal(t, 1, f.Count(`
SELECT count(*) FROM ingest.communities WHERE id = $1 AND icon = 'https://example.com/i.png'`, closed))
	v := f.Submit(f.Command(closed, "admin", 9033))
	require.Equal(t, ok, v)
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.communities WHERE id = $1 AND icon <> ''`, closed),
		"a command without tags clears the icon")
}

func TestCommands_RejectMissingKeyAndBannedAuthor(t *testing.T) {
	f := storetest.New(t)
	f.PutMember(f.Community, "admin", policy.RoleAdmin)
	v := f.Submit(f.Command(f.Community, "owner", nostr.KindRelayAddMember, storetest.P("alice")))
	require.Equal(t, policy.NoKey, v)
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.events`), "no member list is emitted without a key")
	f.MustAccept(f.Command(f.Community, "owner", nostr.KindRelaySetProfile, nostrtest.Tag("icon", "")))

	f.WithKey().Moderate(moderation.BanPubKey(nostrtest.PubKey("admin")))
	v = f.Submit(f.Command(f.Community, "admin", nostr.KindRelayAddMember, storetest.P("alice")))
	require.Equal(t, policy.Banned, v)
}

func TestCommands_WriteModerationLog(t *testing.T) {
	f := storetest.New(t).WithKey()
	closed := f.NewClosedCommunity()
	logged := func(action, subject string) int {
		return f.Count(`
SELECT count(*) FROM ingest.moderation_actions WHERE community_id = $1 AND action = $2 AND subject = $3
			AND command_id IS NOT NULL AND actor = $4`, closed, action, subject, storetest.Key("owner"))
	}
	for _, c := range []struct {
		command         nostr.Kind
		tags            []nostrtest.Option
		action, subject string
	}{
		{nostr.KindRelayAddMember, []nostrtest.Option{storetest.P("dave")}, modlog.Allow, "member"},
		{
			nostr.KindRelayChangeRole,
			[]nostrtest.Option{storetest.P("dave"), nostrtest.Tag("role", "admin")},
			modlog.Role, "admin",
		},
		{nostr.KindRelayRemoveMember, []nostrtest.Option{storetest.P("dave")}, modlog.Kick, ""},
		{nostr.KindRelaySetProfile, []nostrtest.Option{nostrtest.Tag("icon", "")}, modlog.Describe, ""},
	} {
		v := f.Submit(f.Command(closed, "bob", c.command, c.tags...))
		require.False(t, v.Accepted(), "kind %d", c.command)
		require.Zero(t, logged(c.action, c.subject), "rejected commands must not be logged")
		v = f.Submit(f.Command(closed, "owner", c.command, c.tags...))
		require.Equal(t, policy.Verdict{}, v, "kind %d", c.command)
		require.Equal(t, 1, logged(c.action, c.subject), "kind %d", c.command)
	}
	require.Equal(t, 4, f.Count(`SELECT count(*) FROM ingest.moderation_actions`))
}

func TestSignMemberLists_CoalescesCommunityChanges(t *testing.T) {
	f := storetest.New(t).WithKey()
	f.PutMember(f.Community, "alice", policy.RoleMember)
	f.AddMembers(policy.MaxInlineMembers, "member")
	require.Len(t, f.MemberList(f.Community), 2)
	for _, name := range []string{"bob", "carol"} {
		v, row := f.Execute(f.Command(f.Community, "owner", nostr.KindRelayAddMember, storetest.P(name)))
		require.Equal(t, policy.Verdict{}, v)
		require.Zero(t, f.CountPublished(row, nostr.KindRelayMembers))
		require.Equal(t, 1, f.CountPublished(row, nostr.KindRelayMemberAdded))
	}
	f.DelayLists(3600)
	require.Zero(t, f.SignLists(), "not due yet")
	f.MakeListsDue()
	require.Equal(t, 1, f.SignLists())
	require.Len(t, f.MemberList(f.Community), policy.MaxInlineMembers+4)
	require.Zero(t, f.SignLists())

	_, err := f.Admin.Exec(t.Context(), `DELETE FROM ingest.community_members WHERE role = 'member'`)
	require.NoError(t, err)
	f.PutMember(f.Community, "dave", policy.RoleMember)
	require.Len(t, f.MemberList(f.Community), 2, "a short list is signed inline")
}

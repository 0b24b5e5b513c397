package admin_test

import (
	"net/netip"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

func TestModerate_LogsEveryChange(t *testing.T) {
	f := storetest.New(t)
	bob := nostrtest.PubKey("bob")
	network := netip.MustParsePrefix("192.0.2.0/24")
	changes := []moderation.Change{
		moderation.BanPubKey(bob), moderation.UnbanPubKey(bob), moderation.AllowPubKey(bob), moderation.UnallowPubKey(bob),
		moderation.BanEvent(f.MustSend("carol", nostr.KindText, "").ID),
		moderation.AllowEvent(nostr.ID{1}),
		moderation.AllowKind(1), moderation.DisallowKind(1), moderation.BlockNetwork(network),
		moderation.UnblockNetwork(network),
		moderation.UpdateSettings(api.Settings{Name: new("One")}),
	}
	for _, c := range changes {
		f.Moderate(c)
	}
	require.Equal(t, len(changes), f.Count(`
SELECT count(DISTINCT action) FROM ingest.moderation_actions
WHERE actor = $1 AND command_id IS NULL AND reason = 'because'`,
		storetest.Key("owner")))
}

func TestModerate_RequiresModerator(t *testing.T) {
	f := storetest.New(t)
	second := f.NewCommunity("two.example", api.AccessOpen)
	for name, role := range map[string]policy.Role{"admin": "admin", "member": "member"} {
		_, err := f.Communities.PutMember(t.Context(), f.Community, nostrtest.PubKey(name), role)
		require.NoError(t, err)
	}
	for _, c := range []struct {
		name      string
		community tenant.ID
		allowed   bool
	}{
		{"owner", f.Community, true},
		{"admin", f.Community, true},
		{"member", f.Community, false},
		{"outsider", f.Community, false},
		{"admin", second, false},
		{"owner", 999, false},
	} {
		_, err := f.Moderation.Moderate(t.Context(),
			moderation.Request{Community: c.community, Actor: nostrtest.PubKey(c.name)}, moderation.AllowKind(1))
		if c.allowed {
			require.NoError(t, err, c.name)
			continue
		}
		require.ErrorIs(t, err, membership.ErrNotModerator, c.name)
	}
	for _, change := range []moderation.Change{
		moderation.BanPubKey(nostrtest.PubKey("owner")), moderation.UnallowPubKey(nostrtest.PubKey("owner")),
	} {
		_, err := f.Moderation.Moderate(t.Context(),
			moderation.Request{Community: f.Community, Actor: nostrtest.PubKey("admin")}, change)
		var rejected *txn.RejectedError
		require.ErrorAs(t, err, &rejected)
		require.Equal(t, moderation.OwnerProtected, rejected.Verdict)
	}
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.banned_pubkeys`))
}

func TestBanPubKey_BlocksWritesAndIsIdempotent(t *testing.T) {
	f := storetest.New(t)
	bob := nostrtest.PubKey("bob")
	note := func(content string) *policy.ValidatedEvent {
		return f.ValidatedEvent("bob", nostrtest.Content(content))
	}
	wrap := f.ValidatedEvent("one-time", nostrtest.Kind(1059), storetest.P("alice"))
	wrap.Principal = []nostr.PubKey{nostrtest.PubKey("alice"), bob}
	require.EqualValues(t, 2, f.Moderate(moderation.AllowPubKey(bob)))
	require.EqualValues(t, 2, f.Moderate(moderation.AllowPubKey(bob)), "already a member")
	f.MustAccept(note("1"))

	require.EqualValues(t, 3, f.Moderate(moderation.BanPubKey(bob)))
	require.EqualValues(t, 4, f.Moderate(moderation.BanPubKey(bob)), "a repeated ban can have another end")
	require.Equal(t, policy.Banned, f.Submit(note("2")))
	require.Equal(t, policy.Banned, f.Submit(wrap), "a gift wrap must not bypass the ban")
	require.Equal(t, 2, f.Count(`SELECT count(*) FROM ingest.community_members`), "Bob's membership stays")
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.banned_pubkeys WHERE reason = 'because' AND decided_by = $1`,
		storetest.Key("owner")))
	st, err := f.Events.ReadState(t.Context(), []*policy.ValidatedEvent{note("2")})
	require.NoError(t, err)
	require.Equal(t, policy.Banned, policy.Authorize(note("2"), st), "also applies to ephemeral events")

	require.EqualValues(t, 5, f.Moderate(moderation.UnbanPubKey(bob)))
	require.EqualValues(t, 5, f.Moderate(moderation.UnbanPubKey(bob)))
	f.MustAccept(note("2"))
	require.EqualValues(t, 6, f.Moderate(moderation.BanPubKey(bob)), "banning a non-member bumps the version too")
	require.EqualValues(t, 7, f.Moderate(moderation.AllowPubKey(bob)))
	f.MustAccept(note("3"), wrap)
	require.EqualValues(t, 8, f.Moderate(moderation.UnallowPubKey(bob)))
	require.EqualValues(t, 8, f.Moderate(moderation.UnallowPubKey(bob)))
	f.MustAccept(note("4")) // the community is open
}

func TestAllowPubKey_KeepsExistingRole(t *testing.T) {
	f := storetest.New(t)
	require.EqualValues(t, 1, f.Moderate(moderation.AllowPubKey(nostrtest.PubKey("owner"))))
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.community_members WHERE role = 'owner'`))
}

func TestAssignRole_FollowsTheRulesOfCommands(t *testing.T) {
	f := storetest.New(t).WithKey()
	f.PutMember(f.Community, "admin", policy.RoleAdmin)
	f.PutMember(f.Community, "other admin", policy.RoleAdmin)
	f.Moderate(moderation.BanPubKey(nostrtest.PubKey("mallory")))
	for _, tt := range []struct {
		actor, target string
		role          policy.Role
		rejection     string
	}{
		{"admin", "bob", policy.RoleGuest, ""},
		{"admin", "bob", policy.RoleGuest, ""},
		{"admin", "bob", policy.RoleMember, ""},
		{"admin", "bob", policy.RoleAdmin, "must be owner"},
		{"admin", "carol", policy.RoleAdmin, "only an owner can grant"},
		{"admin", "other admin", policy.RoleGuest, "must be owner"},
		{"admin", "owner", policy.RoleGuest, "must be owner"},
		{"owner", "other admin", policy.RoleGuest, ""},
		{"owner", "owner", policy.RoleGuest, "your own role"},
		{"owner", "bob", policy.RoleOwner, "cannot be granted"},
		{"owner", "bob", "queen", "role must be"},
		{"owner", "mallory", policy.RoleGuest, "banned"},
	} {
		target := nostrtest.PubKey(tt.target)
		want := f.MemberList(f.Community)
		_, err := f.Moderation.Moderate(t.Context(),
			moderation.Request{Community: f.Community, Actor: nostrtest.PubKey(tt.actor)},
			moderation.AssignRole(target, tt.role))
		if tt.rejection == "" {
			require.NoError(t, err, tt)
			want[target.String()] = string(tt.role)
		} else {
			var rejected *txn.RejectedError
			require.ErrorAs(t, err, &rejected, tt)
			require.Contains(t, rejected.Verdict.Message, tt.rejection, tt)
		}
		require.Equal(t, want, f.MemberList(f.Community), tt)
	}
}

func TestBanPubKey_WaitsForBatchesInFlight(t *testing.T) {
	f := storetest.New(t)
	release := f.HoldLock(f.Community)
	done := make(chan error, 1)
	go func() {
		_, err := f.Moderation.Moderate(t.Context(), moderation.Request{
			Community: f.Community, Actor: nostrtest.PubKey("owner"),
		}, moderation.BanPubKey(nostrtest.PubKey("bob")))
		done <- err
	}()
	f.AwaitWaiters(1)
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.banned_pubkeys`))
	release()
	require.NoError(t, <-done)
	require.Equal(t, policy.Banned, f.Submit(f.ValidatedEvent("bob")))
}

func TestBanEvent_ErasesAndBlocksEvent(t *testing.T) {
	f := storetest.New(t)
	second := f.NewCommunity("two.example", api.AccessOpen)
	bad := f.ValidatedEvent("bob", nostrtest.Kind(30023), nostrtest.Tag("d", "x"), nostrtest.Tag("t", "x"))
	kept, elsewhere := f.ValidatedEvent("bob"),
		f.ValidatedEventIn(second, "bob", nostrtest.Kind(30023), nostrtest.Tag("d", "x"), nostrtest.Tag("t", "x"))
	f.MustAccept(bad, kept, elsewhere)
	require.EqualValues(t, 1, f.Moderate(moderation.BanEvent(bad.Event.ID)))
	require.EqualValues(t, 1, f.Moderate(moderation.BanEvent(bad.Event.ID)))
	require.Equal(t, policy.BannedEvent, f.Submit(bad))
	f.EmptyTrash()
	f.RequireStored(kept, elsewhere)
	require.Equal(t, policy.BannedEvent, f.Submit(bad))
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.banned_events WHERE reason = 'because'`))
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.decided_reports`))

	f.Moderate(moderation.AllowEvent(bad.Event.ID))
	f.Moderate(moderation.AllowEvent(kept.Event.ID))
	f.MustAccept(bad)
	f.RequireStored(kept, elsewhere, bad)
	require.Equal(t, 2, f.Count(`SELECT count(*) FROM ingest.decided_reports`))

	// A new decision updates the time, so it also covers newer reports.
	_, err := f.Admin.Exec(t.Context(), `UPDATE ingest.decided_reports SET decided_at = now() - interval '1 day'`)
	require.NoError(t, err)
	f.Moderate(moderation.AllowEvent(kept.Event.ID))
	require.Equal(t, 1, f.Count(`
SELECT count(*) FROM ingest.decided_reports WHERE decided_at > now() - interval '1 hour' AND target_id = $1`,
		kept.Event.ID[:]))
}

func TestBanEvent_AnnouncesRemovalInChannel(t *testing.T) {
	f := storetest.New(t).WithKey()
	f.CreateChannel("hive")
	message, note := f.Chat("bob", "hive", "spam"), f.ValidatedEvent("bob")
	f.MustAccept(message, note)
	reaction := f.ValidatedEvent("bob", nostrtest.Kind(7), storetest.E(message)) // inherits the channel
	f.MustAccept(reaction)
	published := 0
	f.OnPublish(func(row events.Published) { published += f.CountPublished(row, nostr.KindSystemMessage) })

	for _, c := range []*policy.ValidatedEvent{note, reaction, message, message} {
		f.Moderate(moderation.BanEvent(c.Event.ID))
	}
	require.Equal(t, 2, published)
	for _, c := range []*policy.ValidatedEvent{reaction, message} {
		require.Equal(t, 1, f.Count(`
SELECT count(*) FROM ingest.events e JOIN ingest.channels c ON c.id = e.channel_id
WHERE c.h = 'hive' AND ingest.unpack(e.body)::jsonb ->> 'content' = $1`,
			`{"type":"message_deleted","target_event_id":"`+storetest.HexID(c)+`"}`))
	}
}

func TestAllowKind_ExcludesOtherKinds(t *testing.T) {
	f := storetest.New(t)
	second := f.NewCommunity("two.example", api.AccessOpen)
	reaction := func(community tenant.ID, content string) *policy.ValidatedEvent {
		return f.ValidatedEventIn(community, "bob", nostrtest.Kind(7), nostrtest.Content(content))
	}
	f.Moderate(moderation.AllowKind(1))
	f.Moderate(moderation.AllowKind(1))
	f.MustAccept(f.ValidatedEvent("bob"), reaction(second, "+"))
	require.Equal(t, policy.Restricted("kind 7 is not accepted here").WithCode(errcode.KindNotAccepted),
		f.Submit(reaction(f.Community, "+")))
	f.Moderate(moderation.AllowKind(7))
	f.MustAccept(reaction(f.Community, "+"))
	f.Moderate(moderation.DisallowKind(1))
	f.Moderate(moderation.DisallowKind(7))
	f.MustAccept(reaction(f.Community, "-"), f.ValidatedEvent("bob", nostrtest.Content("again")))
}

func TestBlockNetwork_EnforcesLimit(t *testing.T) {
	f := storetest.New(t)
	network := netip.MustParsePrefix("192.0.2.0/24")
	f.Moderate(moderation.BlockNetwork(network))
	f.Moderate(moderation.BlockNetwork(network))
	f.Moderate(moderation.BlockNetwork(netip.MustParsePrefix("2001:db8::/32")))
	require.Equal(t, 1, f.Count(`
SELECT count(*) FROM ingest.blocked_networks WHERE network = '192.0.2.0/24' AND reason = 'because'`))
	_, err := f.Admin.Exec(t.Context(), `
INSERT INTO ingest.blocked_networks (community_id, network, decided_by)
SELECT $1, ('10.' || n / 256 || '.' || n % 256 || '.0/24')::cidr, '' FROM generate_series(1, $2::integer) AS n`,
		f.Community, moderation.MaxNetworks-2)
	require.NoError(t, err)
	f.Moderate(moderation.BlockNetwork(network)) // already blocked, so the limit does not apply
	m := moderation.Request{Community: f.Community, Actor: nostrtest.PubKey("owner")}
	_, err = f.Moderation.Moderate(t.Context(), m, moderation.BlockNetwork(netip.MustParsePrefix("198.51.100.1/32")))
	require.ErrorIs(t, err, moderation.ErrTooManyNetworks)
	f.Moderate(moderation.UnblockNetwork(network))
	f.Moderate(moderation.UnblockNetwork(network))
	f.Moderate(moderation.BlockNetwork(netip.MustParsePrefix("198.51.100.1/32")))
	require.Equal(t, moderation.MaxNetworks, f.Count(`SELECT count(*) FROM ingest.blocked_networks`))
}

func TestUpdateSettings_KeepsOtherFields(t *testing.T) {
	f := storetest.New(t)
	f.Moderate(moderation.UpdateSettings(api.Settings{Name: new("One")}))
	f.Moderate(moderation.UpdateSettings(api.Settings{Description: new("About")}))
	f.Moderate(moderation.UpdateSettings(api.Settings{Icon: new("https://one.example/i.png")}))
	require.EqualValues(t, 1, f.Moderate(moderation.UpdateSettings(api.Settings{MinPow: new(4)})),
		"this change must not bump the ACL version")
	require.Equal(t, 1, f.Count(`
SELECT count(*) FROM ingest.communities
WHERE name = 'One' AND description = 'About' AND icon = 'https://one.example/i.png' AND min_pow = 4`))
}

func TestUpdateSettings_EnforcesMinPow(t *testing.T) {
	f := storetest.New(t)
	f.Moderate(moderation.UpdateSettings(api.Settings{MinPow: new(4)}))
	mine := func(target string, enough func(bits int) bool) *policy.ValidatedEvent {
		for n := 0; ; n++ {
			if ve := f.ValidatedEvent("bob",
				nostrtest.Tag("nonce", strconv.Itoa(n), target)); enough(ve.Event.ID.LeadingZeroBits()) {
				return ve
			}
		}
	}
	good := func(bits int) bool { return bits >= 4 }
	f.MustAccept(mine("4", good), mine("", good))
	require.Equal(t, policy.Verdict{Reason: fault.Pow, Message: "committed difficulty 3 is less than 4"},
		f.Submit(mine("3", good)))
	require.Equal(t, policy.Verdict{Reason: fault.Pow, Message: "difficulty 0 is less than 4"},
		f.Submit(mine("4", func(bits int) bool { return bits == 0 })))
}

package chat_test

import (
	"crypto/sha256"
	"maps"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/groups"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const (
	design    = "design"
	studio    = "studio"
	groupHost = "groups.example"
)

// groupFixture is a closed community with the empty group "design" and the private channel
// "studio". Lead owns the channel, Admin moderates the community from outside it, and Ann and Ben
// are members of the community. Each helper returns once its change has reached the channel.
type groupFixture struct{ *storetest.Fixture }

func newGroupFixture(t *testing.T) groupFixture {
	t.Helper()
	f := groupFixture{storetest.New(t).WithKey()}
	f.Community = f.NewCommunity(groupHost, api.AccessClosed)
	f.PutMember(f.Community, "admin", access.RoleAdmin)
	for _, name := range []string{"lead", "ann", "ben"} {
		f.PutMember(f.Community, name, access.RoleMember)
	}
	f.MustSend("lead", nostr.KindCreateChannel, studio, nostrtest.Tag("name", "Studio"), nostrtest.Tag("private"))
	f.create(design)
	return f
}

func pubKeys(names ...string) (keys []nostr.PubKey) {
	for _, name := range names {
		keys = append(keys, nostrtest.PubKey(name))
	}
	return keys
}

// settle takes the results of a call that must succeed.
func (f groupFixture) settle(_ any, err error) {
	f.T.Helper()
	require.NoError(f.T, err)
	f.SettleGroups()
}

func (f groupFixture) create(handle string) {
	f.T.Helper()
	f.settle(api.CreateGroup.Call(f.T.Context(), f.As("admin"), api.GroupRequest{Handle: handle}))
}

func (f groupFixture) update(u api.GroupUpdate) {
	f.T.Helper()
	f.settle(api.UpdateGroup.Call(f.T.Context(), f.As("admin"), u))
}

func (f groupFixture) add(handle string, names ...string) {
	f.T.Helper()
	f.update(api.GroupUpdate{Handle: handle, Add: pubKeys(names...)})
}

func (f groupFixture) remove(handle string, names ...string) {
	f.T.Helper()
	f.update(api.GroupUpdate{Handle: handle, Remove: pubKeys(names...)})
}

func (f groupFixture) link(handle string) {
	f.T.Helper()
	f.settle(api.LinkGroup.Call(f.T.Context(), f.As("lead"), api.GroupLink{Handle: handle, Channel: studio}))
}

func (f groupFixture) unlink(handle string) {
	f.T.Helper()
	f.settle(api.UnlinkGroup.Call(f.T.Context(), f.As("lead"), api.GroupLink{Handle: handle, Channel: studio}))
}

// requireMembers checks the channel's signed member list.
func (f groupFixture) requireMembers(names ...string) {
	f.T.Helper()
	var want []string
	for _, key := range pubKeys(names...) {
		want = append(want, key.String())
	}
	require.ElementsMatch(f.T, want, slices.Collect(maps.Keys(f.ChannelMembers(studio))), "want %v", names)
}

func TestGroups_AdminCannotEnterChannelSilently(t *testing.T) {
	t.Parallel()
	f := newGroupFixture(t)
	admin := f.As("admin")
	_, err := api.LinkGroup.Call(t.Context(), admin, api.GroupLink{Handle: design, Channel: studio})
	require.Equal(t, fault.NotFound, fault.ReasonOf(err), "%v", err)
	f.MustSend("lead", nostr.KindPutUser, studio, storetest.P("ben"))
	_, err = api.LinkGroup.Call(t.Context(), f.As("ben"), api.GroupLink{Handle: design, Channel: studio})
	require.Equal(t, fault.Restricted, fault.ReasonOf(err), "%v", err)
	f.link(design)
	details, err := api.GetGroup.Call(t.Context(), admin, api.GroupRef{Handle: design})
	require.NoError(t, err)
	require.Empty(t, details.Channels)
	linked, err := api.ListGroups.Call(t.Context(), admin, api.GroupQuery{Channel: studio})
	require.NoError(t, err)
	require.Empty(t, linked.Groups)

	// Adding oneself opens nothing, and adding an accomplice is announced.
	f.add(design, "admin", "ann")
	f.requireMembers("lead", "ben", "ann")
	messages := f.ChannelEvents(studio, nostr.KindChat)
	require.Len(t, messages, 1)
	require.Equal(t, nostrtest.PubKey("relay"), messages[0].PubKey)
	require.Regexp(t, `^nostr:npub1\w+ joined through the group @design, added by nostr:npub1\w+\.$`, messages[0].Content)
	notices := f.ChannelEvents(studio, nostr.KindSystemMessage)
	require.True(t, slices.ContainsFunc(notices, func(ev *nostr.Event) bool {
		return ev.Content == `{"type":"member_joined","actor":"`+nostrtest.PubKey("admin").String()+`","target":"`+
			nostrtest.PubKey("ann").String()+`","group":"design"}`
	}))

	// Nobody would notice an addition to an archived channel.
	f.MustSend("lead", nostr.KindEditMetadata, studio, nostrtest.Tag("archived", "true"))
	f.add(design, "owner")
	f.remove(design, "ann")
	f.requireMembers("lead", "ben")
}

func TestGroups_GuestsSeeOnlyTheirOwn(t *testing.T) {
	t.Parallel()
	f := newGroupFixture(t)
	f.PutMember(f.Community, "guest", access.RoleGuest)
	f.create("board")
	f.add(design, "guest", "ann")
	guest := f.As("guest")
	list, err := api.ListGroups.Call(t.Context(), guest, api.GroupQuery{})
	require.NoError(t, err)
	require.Equal(t, []api.Group{{Handle: design, Name: design, Source: api.SourceManual, Joined: true}}, list.Groups)
	for _, handle := range []string{design, "board", "missing"} {
		_, err = api.GetGroup.Call(t.Context(), guest, api.GroupRef{Handle: handle})
		require.Equal(t, fault.Restricted, fault.ReasonOf(err), "%v", err)
	}
}

func TestGroups_RefuseInvalidChanges(t *testing.T) {
	t.Parallel()
	f := newGroupFixture(t)
	ctx := t.Context()
	admin := f.As("admin")
	for _, req := range []api.GroupRequest{{Handle: "Design"}, {Handle: "here"}, {Handle: "a", Name: "\x00"}} {
		_, err := api.CreateGroup.Call(ctx, admin, req)
		require.Equal(t, fault.Invalid, fault.ReasonOf(err), "%v", err)
	}
	_, err := api.CreateGroup.Call(ctx, admin, api.GroupRequest{Handle: design})
	require.ErrorContains(t, err, "already exists")
	_, err = api.DeleteGroup.Call(ctx, admin, api.GroupRef{Handle: "missing"})
	require.Equal(t, fault.NotFound, fault.ReasonOf(err), "%v", err)
	staff := api.GroupRequest{Handle: "staff", Claim: "/staff"}
	_, err = api.CreateGroup.Call(ctx, admin, staff)
	require.Equal(t, fault.Restricted, fault.ReasonOf(err), "%v", err)
	_, err = api.CreateGroup.Call(ctx, f.As("owner"), staff)
	require.NoError(t, err)
	_, err = api.DeleteGroup.Call(ctx, admin, api.GroupRef{Handle: "staff"})
	require.Equal(t, fault.Restricted, fault.ReasonOf(err), "%v", err)
	_, err = api.UpdateGroup.Call(ctx, admin, api.GroupUpdate{Handle: "staff", Add: pubKeys("ann")})
	require.ErrorContains(t, err, "provider")

	rename := api.GroupUpdate{Handle: design, Name: "New", Add: pubKeys("ann", "stranger")}
	_, err = api.UpdateGroup.Call(ctx, admin, rename)
	require.Equal(t, fault.Invalid, fault.ReasonOf(err), "%v", err)
	details, err := api.GetGroup.Call(ctx, f.As("lead"), api.GroupRef{Handle: design})
	require.NoError(t, err)
	require.Equal(t, design, details.Name)
	require.Empty(t, details.Members)
}

func TestGroups_EnforceLimits(t *testing.T) {
	t.Parallel()
	f := newGroupFixture(t)
	f.Exec(`INSERT INTO ingest.groups (community_id, handle, name, source)
SELECT $1, 'g' || n, 'Group', 'manual' FROM generate_series(1, $2) AS n`, api.MaxGroups-2)
	f.create("last")
	_, err := api.CreateGroup.Call(t.Context(), f.As("admin"), api.GroupRequest{Handle: "extra"})
	require.ErrorContains(t, err, "too many groups")

	f.Exec(`UPDATE ingest.groups SET member_count = $2 WHERE community_id = $1 AND handle = 'last'`, api.MaxGroupMembers-1)
	_, err = api.UpdateGroup.Call(t.Context(), f.As("admin"), api.GroupUpdate{Handle: "last", Add: pubKeys("ann", "ben")})
	require.ErrorContains(t, err, "too many members")
	f.add("last", "ann")

	link := func(handle string) error {
		_, err := api.LinkGroup.Call(t.Context(), f.As("lead"), api.GroupLink{Handle: handle, Channel: studio})
		return err
	}
	f.Exec(`INSERT INTO ingest.group_channels (community_id, channel_id, handle, created_by)
SELECT community_id, id, 'g' || n, created_by FROM ingest.channels, generate_series(2, $2) AS n
WHERE community_id = $1`, api.MaxGroupsPerChannel)
	require.NoError(t, link(design))
	require.ErrorContains(t, link("last"), "too many links")
	f.MustSend("lead", nostr.KindEditMetadata, studio, nostrtest.Tag("archived", "true"))
	require.ErrorContains(t, link(design), "archived")
}

func TestGroups_SummarizeALargeChange(t *testing.T) {
	t.Parallel()
	const maxQueuedKeys = 1000
	f := newGroupFixture(t)
	f.link(design)
	f.AddMembers(maxQueuedKeys+1, "member")
	var keys [][]byte
	for n := range maxQueuedKeys + 1 {
		key := sha256.Sum256([]byte(strconv.Itoa(n + 1)))
		keys = append(keys, key[:])
	}
	records := len(f.AuditRecords())
	_, err := f.Events.Modify(t.Context(), f.Community, nostr.PubKey{}, func(tx *txn.Tx) error {
		return groups.Add(t.Context(), tx, design, keys)
	})
	require.NoError(t, err)
	require.Equal(t, 1, len(f.AuditRecords())-records)
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.group_syncs WHERE pubkeys IS NULL`), "everybody is queued")
}

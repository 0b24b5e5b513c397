package chat_test

import (
	"fmt"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/huddle"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// huddles starts huddles in the channel "hall", which "owner" owns.
type huddles struct{ *storetest.Fixture }

func newHuddles(t *testing.T) *huddles {
	t.Helper()
	f := storetest.New(t).WithKey()
	f.CreateChannel("hall")
	return &huddles{f}
}

// newPrivateHuddles makes "hall" private, and adds the named users to it and to the community.
func newPrivateHuddles(t *testing.T, members ...string) *huddles {
	t.Helper()
	f := newHuddles(t)
	require.Zero(t, f.Send("owner", nostr.KindEditMetadata, "hall", nostrtest.Tag("visibility", "private")))
	for _, name := range members {
		f.PutMember(f.Community, name, access.RoleMember)
		f.put("owner", "hall", name, "member")
	}
	return f
}

func (f *huddles) put(author, h, name, role string) {
	require.Zero(f.T, f.Send(author, nostr.KindPutUser, h, storetest.P(name), nostrtest.Tag("role", role)))
}

func (f *huddles) isMember(name, h string) bool {
	return f.Count(`SELECT count(*) FROM ingest.channel_members m
		JOIN ingest.channels c ON c.community_id = m.community_id AND c.id = m.channel_id
		WHERE c.h = $1 AND m.pubkey = $2`, h, storetest.Key(name)) > 0
}

func (f *huddles) backing(author, visibility, ttl string) string {
	id := uuid.New().String()
	require.Zero(f.T, f.Send(author, nostr.KindCreateChannel, id, nostrtest.Tag(visibility), nostrtest.Tag("ttl", ttl)))
	return id
}

func (f *huddles) announce(author string, k nostr.Kind, parent, id string) string {
	return f.Send(author, k, parent, nostrtest.Content(fmt.Sprintf(`{"ephemeral_channel_id":%q}`, id))).Message
}

func (f *huddles) start(author string) string {
	id := f.backing(author, "private", "3600")
	require.Empty(f.T, f.announce(author, nostr.KindHuddleStarted, "hall", id))
	return id
}

func (f *huddles) request(name, id string) *ingestv1.JoinHuddleRequest {
	return &ingestv1.JoinHuddleRequest{
		Community: int64(f.Community), Channel: id, Parent: "hall", Pubkey: storetest.Key(name),
		Admission: uuid.New().String(), Protocol: 3,
	}
}

// try asks to join. An admission then lasts until the test renews it or calls elapse.
func (f *huddles) try(req *ingestv1.JoinHuddleRequest) *ingestv1.JoinHuddleResponse {
	resp, err := f.Huddles.JoinHuddle(f.T.Context(), req)
	require.NoError(f.T, err)
	f.Exec(`UPDATE ingest.huddle_peers SET expires_at = expires_at + '1 day' WHERE community_id = $1 AND admission = $2`,
		req.GetAdmission())
	return resp
}

func (f *huddles) join(name, id, admission string) *busv1.HuddleRoster {
	req := f.request(name, id)
	req.Admission = admission
	resp := f.try(req)
	require.Zero(f.T, resp.GetRefusal())
	return resp.GetRoster()
}

func (f *huddles) renew(room string, admissions ...string) *busv1.HuddleRoster {
	resp, err := f.Huddles.RenewHuddle(f.T.Context(),
		&ingestv1.RenewHuddleRequest{Community: int64(f.Community), Room: room, Admissions: admissions})
	require.NoError(f.T, err)
	return resp.GetRoster()
}

func (f *huddles) exec(query string) {
	_, err := f.Admin.Exec(f.T.Context(), query)
	require.NoError(f.T, err)
}

// elapse ends all leases and grace periods.
func (f *huddles) elapse() {
	f.exec(`UPDATE ingest.huddle_peers SET expires_at = now(); UPDATE ingest.huddles SET ends_at = now()`)
}

func (f *huddles) sweep() {
	f.elapse()
	_, err := f.Huddles.Sweep(f.T.Context(), 100)
	require.NoError(f.T, err)
}

func (f *huddles) stored(k nostr.Kind) int {
	return f.Count(`SELECT count(*) FROM ingest.events WHERE kind = $1`, int(k))
}

func TestHuddle_ValidatesLifecycle(t *testing.T) {
	f := newHuddles(t)
	const started, ended = nostr.KindHuddleStarted, nostr.KindHuddleEnded
	own := f.backing("bob", "private", "3600")
	missing := f.announce("eve", started, "hall", uuid.New().String())
	require.Contains(t, missing, "that you created")
	require.Equal(t, missing, f.announce("eve", started, "hall", own))
	require.Contains(t, f.announce("bob", started, "hall", f.backing("bob", "public", "3600")), "must be another private")
	require.Contains(t, f.announce("bob", started, "hall", f.backing("bob", "private", "60")), "must be another private")
	require.Contains(t, f.announce("bob", started, own, own), "must be another private")
	f.CreateChannel("news", nostrtest.Tag("restricted"))
	require.Equal(t, policy.NotChannelMember.Message, f.announce("bob", started, "news", own))
	f.CreateChannel("attic")
	f.MustSend("owner", nostr.KindEditMetadata, "attic", nostrtest.Tag("archived", "true"))
	require.Equal(t, policy.ChannelArchived.Message, f.announce("bob", started, "attic", own))
	require.Contains(t, f.announce("bob", ended, "hall", own), "no such huddle")

	require.Empty(t, f.announce("bob", started, "hall", own))
	require.Contains(t, f.announce("bob", started, "hall", own), "already belongs")
	require.Contains(t, f.announce("eve", ended, "hall", own), "only the user who started")
	require.Contains(t, f.announce("bob", ended, "news", own), "no such huddle")
	for range huddle.MaxRoomsPerUser - 1 {
		f.start("bob")
	}
	another := f.backing("bob", "private", "3600")
	require.Contains(t, f.announce("bob", started, "hall", another), "you and your agents")
	require.Empty(t, f.announce("owner", ended, "hall", own))
	require.Empty(t, f.announce("bob", started, "hall", another))

	f.exec(`INSERT INTO ingest.huddles (community_id, channel_id, h, parent_id, started_by, ends_at)
		SELECT community_id, -n, 'h', 0, started_by, ends_at FROM ingest.huddles, generate_series(1, 64) n WHERE ended`)
	require.Contains(t, f.announce("eve", started, "hall", f.backing("eve", "private", "3600")), "the community has")
}

func TestHuddle_RefusesAChannelInUse(t *testing.T) {
	f := newHuddles(t)
	for name, use := range map[string]func(h string){
		"co-owner": func(h string) { f.put("owner", h, "bob", "owner") },
		"member":   func(h string) { f.put("owner", h, "bob", "member") },
		"message":  func(h string) { f.MustAccept(f.Chat("owner", h, "plans")) },
		"repository": func(h string) {
			f.MustSend("owner", nostr.KindGitRepository, "", nostrtest.Tag("d", "site"), nostrtest.Tag("buzz-channel", h))
		},
	} {
		h := f.backing("owner", "private", "3600")
		use(h)
		require.Contains(t, f.announce("owner", nostr.KindHuddleStarted, "hall", h), "is in use", name)
	}
	prepared := f.backing("owner", "private", "3600")
	f.put("owner", prepared, "scribe", "bot")
	f.MustSend("owner", nostr.KindHuddleGuidelines, prepared)
	require.Empty(t, f.announce("owner", nostr.KindHuddleStarted, "hall", prepared))
}

// Clients that match a field's name exactly would end another huddle than those that ignore case.
func TestHuddle_RejectsAmbiguousContent(t *testing.T) {
	content := fmt.Sprintf(`{"ephemeral_channel_id":%q,"EPHEMERAL_CHANNEL_ID":%q}`, uuid.New(), uuid.New())
	_, v := storetest.Check(nostrtest.Event(t, "eve",
		nostrtest.Kind(nostr.KindHuddleEnded), nostrtest.Channel("hall"), nostrtest.Content(content)))
	require.Contains(t, v.Message, "huddle content must be")
}

func TestHuddle_ExpiresPeersAndEnds(t *testing.T) {
	f := newHuddles(t)
	id := f.start("bob")
	bob := uuid.New().String()
	room := f.join("bob", id, bob).GetRoom()
	require.Equal(t, uint64(1), f.join("bob", id, bob).GetRevision(), "a retry changes nothing")
	f.exec(`UPDATE ingest.huddles SET indexes_used = 255`)
	carol := f.join("carol", id, uuid.New().String()).GetPeers()[1]
	require.Equal(t, []uint32{1, 1}, []uint32{carol.GetIndex(), carol.GetEpoch()}, "bob still has index 0")

	archived, err := f.Channels.ArchiveIdle(t.Context(), clock.Assume(time.Now().Add(2*time.Hour)), 10)
	require.NoError(t, err)
	require.Zero(t, archived)

	// Carol's gateway has crashed.
	f.elapse()
	roster := f.renew(room, bob)
	require.Equal(t, uint64(3), roster.GetRevision())
	require.Len(t, roster.GetPeers(), 1)
	require.Empty(t, roster.GetRemoved(), "carol may reconnect")

	// So has Bob's. The room outlasts his lease by the grace period.
	f.MustAccept(f.Chat("bob", id, "notes"))
	f.sweep()
	require.False(t, f.renew(room).GetEnded())
	require.Equal(t, 2, f.stored(nostr.KindHuddleLeft))
	unused := f.start("bob")
	f.sweep()
	require.True(t, f.renew(room).GetEnded())
	require.Equal(t, 2, f.stored(nostr.KindHuddleEnded))
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.channels WHERE h = $1 AND archived_at IS NOT NULL`, id))
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.channels WHERE h = $1`, unused))
}

func TestHuddle_LimitsSocketsPerKey(t *testing.T) {
	f := newHuddles(t)
	id := f.start("bob")
	first := uuid.New().String()
	roster := f.join("bob", id, first)
	for range huddle.MaxPeersPerKey {
		roster = f.join("bob", id, uuid.New().String())
	}
	require.Len(t, roster.GetPeers(), huddle.MaxPeersPerKey)
	require.Equal(t, []string{first}, roster.GetRemoved())
}

func TestHuddle_ChatFollowsParentAfterKeyReplacement(t *testing.T) {
	f := newPrivateHuddles(t, "bob", "carol")
	f.Set(`{"allow_lone_transfer":true}`)
	id := f.start("bob")
	for _, name := range []string{"bob", "carol"} {
		admission := uuid.New().String()
		room := f.join(name, id, admission).GetRoom()
		successor := "new " + name
		v := f.Submit(f.Command(f.Community, "owner", nostr.KindIdentityArchiveRequest,
			nostrtest.Recovery(t, name, successor, "one.example")...))
		require.True(t, v.Accepted(), v.Message)
		require.Equal(t, 1, f.Count(`SELECT count(left_revision) FROM ingest.huddle_peers WHERE admission = $1`, admission))
		require.Empty(t, f.renew(room, admission).GetPeers())
		require.True(t, f.isMember(successor, id))
		require.Zero(t, f.Send("owner", nostr.KindRemoveUser, "hall", storetest.P(successor)))
		require.False(t, f.isMember(successor, id), successor)
	}
}

func TestHuddle_ChatFollowsParentAfterInheritance(t *testing.T) {
	f := newPrivateHuddles(t, "bob", "carol")
	id := f.start("bob")
	f.join("carol", id, uuid.New().String())
	f.MustAccept(f.Command(f.Community, "owner", nostr.KindRelayRemoveMember, storetest.P("bob")))
	require.True(t, f.isMember("carol", id))
	require.Zero(t, f.Send("owner", nostr.KindRemoveUser, "hall", storetest.P("carol")))
	require.False(t, f.isMember("carol", id))
}

func TestHuddle_EjectsANewGuestWithTheirBots(t *testing.T) {
	f := newPrivateHuddles(t, "bob", "guest")
	id := f.start("bob")
	f.join("guest", id, uuid.New().String())
	f.put("bob", id, "scribe", "bot")
	f.join("scribe", id, uuid.New().String())

	f.put("guest", id, "eve", "bot")
	f.put("guest", id, "mallory", "member")
	require.False(t, f.isMember("mallory", id))

	f.put("owner", "hall", "guest", "guest")
	f.put("bob", id, "guest", "bot")
	for _, name := range []string{"guest", "eve"} {
		require.False(t, f.isMember(name, id), name)
		require.Equal(t, ingestv1.HuddleRefusal_HUDDLE_REFUSAL_NOT_MEMBER, f.try(f.request(name, id)).GetRefusal(), name)
	}
}

// No transaction marks the moment at which a sign-in lease runs out.
func TestHuddle_EjectsWhenSignInExpires(t *testing.T) {
	f := newPrivateHuddles(t, "bob")
	id := f.start("owner")
	require.NoError(t, f.Attest(f.Community, "agent", "bob", time.Now().Add(time.Hour)))
	f.put("owner", id, "agent", "bot")
	admissions := []string{uuid.New().String(), uuid.New().String()}
	f.join("bob", id, admissions[0])
	room := f.join("agent", id, admissions[1]).GetRoom()
	f.exec(`INSERT INTO ingest.leases SELECT community_id, pubkey, 'infinity' FROM ingest.community_members
		WHERE role = 'member'`)
	require.Len(t, f.renew(room, admissions...).GetPeers(), 2)
	f.exec(`UPDATE ingest.leases SET until = now()`)
	roster := f.renew(room, admissions...)
	require.Empty(t, roster.GetPeers())
	require.Equal(t, admissions, roster.GetRemoved())
}

func TestHuddle_ChatFollowsParentAfterTheEnd(t *testing.T) {
	f := newPrivateHuddles(t, "bob", "carol", "dave")
	id := f.start("bob")
	f.join("carol", id, uuid.New().String())
	f.join("dave", id, uuid.New().String())
	f.MustAccept(f.Chat("bob", id, "notes"))
	f.sweep()
	f.sweep()
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.huddles`))

	require.Zero(t, f.Send("owner", nostr.KindRemoveUser, "hall", storetest.P("carol")))
	require.False(t, f.isMember("carol", id))

	// Dave goes on reading the parent while it is open, until he becomes a guest.
	require.Zero(t, f.Send("owner", nostr.KindEditMetadata, "hall", nostrtest.Tag("visibility", "open")))
	require.Zero(t, f.Send("owner", nostr.KindRemoveUser, "hall", storetest.P("dave")))
	require.True(t, f.isMember("dave", id))
	f.PutMember(f.Community, "dave", access.RoleGuest)
	require.False(t, f.isMember("dave", id))
	require.True(t, f.isMember("bob", id))
}

func TestHuddle_ChatFollowsParentThroughTheTrash(t *testing.T) {
	f := newPrivateHuddles(t, "bob")
	chat := func() string {
		id := f.start("bob")
		f.MustAccept(f.Chat("bob", id, "notes"))
		return id
	}
	finished := chat()
	deleted := chat()
	f.sweep()
	f.MustSend("bob", nostr.KindDeleteChannel, deleted)
	running := chat()

	f.MustSend("owner", nostr.KindDeleteChannel, "hall")
	require.False(t, f.isMember("bob", finished))
	require.False(t, f.isMember("bob", running))
	f.sweep()
	operator := f.Caller("operator")
	page, err := f.Trash().List(t.Context(), operator, api.TrashQuery{HostQuery: api.HostQuery{Host: "one.example"}})
	require.NoError(t, err)
	require.Len(t, page.Items, 2)

	hall := api.TrashRequest{CommunityRef: api.CommunityRef{Host: "one.example"}, TrashRef: page.Items[0].TrashRef}
	_, err = f.Trash().Restore(t.Context(), operator, hall)
	require.NoError(t, err)
	require.True(t, f.isMember("bob", finished))
	require.True(t, f.isMember("bob", running))
	require.False(t, f.isMember("bob", deleted))

	f.MustSend("owner", nostr.KindDeleteChannel, "hall")
	_, err = f.Trash().Erase(t.Context(), operator, hall)
	require.NoError(t, err)
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.channels WHERE h <> $1`, deleted))
}

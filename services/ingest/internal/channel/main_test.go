package channel_test

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"pgregory.net/rapid"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/outbox"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// hall is a fixture with a channel called hall of alice.
type hall struct {
	*storetest.Fixture
	serial int
}

func newHall(t *testing.T, opts ...nostrtest.Option) *hall {
	t.Helper()
	h := &hall{Fixture: storetest.New(t).WithKey()}
	h.must("alice", nostr.KindCreateGroup, append(opts, nostrtest.Tag("name", "Hall"))...)
	return h
}

// do has somebody send a command to the hall. No two are the same event.
func (h *hall) do(who string, kind nostr.Kind, opts ...nostrtest.Option) (policy.Verdict, *outbox.Row) {
	h.T.Helper()
	h.serial++
	opts = append(opts, nostrtest.Channel("hall"), nostrtest.Tag("serial", strconv.Itoa(h.serial)))
	return h.Execute(h.Command(h.Community, who, kind, opts...))
}

func (h *hall) must(who string, kind nostr.Kind, opts ...nostrtest.Option) *outbox.Row {
	h.T.Helper()
	v, row := h.do(who, kind, opts...)
	require.Equal(h.T, policy.Verdict{}, v)
	return row
}

func (h *hall) refuse(message, who string, kind nostr.Kind, opts ...nostrtest.Option) {
	h.T.Helper()
	v, row := h.do(who, kind, opts...)
	require.Equal(h.T, message, v.Message)
	require.False(h.T, v.Accepted())
	require.Nil(h.T, row)
}

func (h *hall) members() map[string]string { return membersOf(h.Fixture, "hall") }

// membersOf returns the roles that the database has, by key.
func membersOf(f *storetest.Fixture, h string) map[string]string {
	f.T.Helper()
	rows, err := f.Admin.Query(f.T.Context(), `
SELECT encode(m.pubkey, 'hex'), m.role FROM ingest.channel_members m
JOIN ingest.channels c ON c.community_id = m.community_id AND c.id = m.channel_id
WHERE c.h = $1 AND c.community_id = $2`, h, f.Community)
	require.NoError(f.T, err)
	got := map[string]string{}
	for rows.Next() {
		var key, role string
		require.NoError(f.T, rows.Scan(&key, &role))
		got[key] = role
	}
	require.NoError(f.T, rows.Err())
	return got
}

// holding makes what membersOf returns from names.
func rolesByKey(pairs ...string) map[string]string {
	want := map[string]string{}
	for i := 0; i < len(pairs); i += 2 {
		want[nostrtest.PubKey(pairs[i]).String()] = pairs[i+1]
	}
	return want
}

func (h *hall) channelVersion() uint64 {
	h.T.Helper()
	var v uint64
	require.NoError(h.T, h.Admin.QueryRow(h.T.Context(),
		`SELECT acl_version FROM ingest.channels WHERE h = 'hall'`).Scan(&v))
	return v
}

// state returns the one stored event of a kind that the relay has signed for a channel; nil if
// there is none.
func stateEvent(f *storetest.Fixture, h string, kind nostr.Kind) *nostr.Event {
	f.T.Helper()
	rows, err := f.Admin.Query(f.T.Context(), `
SELECT e.raw FROM ingest.events e JOIN ingest.channels c ON c.community_id = e.community_id AND c.id = e.channel_id
WHERE c.h = $1 AND e.kind = $2 AND c.community_id = $3`, h, kind, f.Community)
	require.NoError(f.T, err)
	var found *nostr.Event
	for rows.Next() {
		require.Nil(f.T, found, "one version")
		var raw []byte
		require.NoError(f.T, rows.Scan(&raw))
		found, err = wire.DecodeEvent(raw, wire.DefaultLimits())
		require.NoError(f.T, err)
		require.NoError(f.T, found.Verify())
		require.Equal(f.T, nostrtest.PubKey("relay"), found.PubKey)
	}
	require.NoError(f.T, rows.Err())
	return found
}

// requireSnapshots checks that what the relay has signed of a channel is what the database has.
func requireSnapshots(f *storetest.Fixture, h string) {
	f.T.Helper()
	admins, listed := map[string]string{}, map[string]string{}
	for key, role := range membersOf(f, h) {
		if channel.Role(role).Manages() {
			admins[key] = role
		}
	}
	got := map[string]string{}
	for tag := range stateEvent(f, h, nostr.KindGroupAdmins).Tags.All("p") {
		got[tag[1]] = tag[2]
	}
	require.Equal(f.T, admins, got)
	for tag := range stateEvent(f, h, nostr.KindGroupMembers).Tags.All("p") {
		listed[tag[1]] = tag[3]
	}
	require.Equal(f.T, membersOf(f, h), listed)
	var private, archived bool
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(), `
SELECT visibility = 'private', archived_at IS NOT NULL FROM ingest.channels WHERE h = $1 AND community_id = $2`, h, f.Community).Scan(&private, &archived))
	meta := stateEvent(f, h, nostr.KindGroupMetadata).Tags
	require.Equal(f.T, private, meta.Count("private") == 1)
	require.Equal(f.T, private, meta.Count("closed") == 1)
	require.Equal(f.T, !private, meta.Count("public") == 1)
	require.Equal(f.T, archived, meta.Count("archived") == 1)
}

// said returns what follow-ups of some kinds say: their kind, their content, and whom they name.
type emittedEvent struct {
	kind    nostr.Kind
	content map[string]any
	p       string
}

func emitted(t *testing.T, row *outbox.Row, kinds ...nostr.Kind) (list []emittedEvent) {
	t.Helper()
	for _, l := range storetest.Envelopes(t, row) {
		for _, e := range l {
			list = append(list, decodeEmitted(t, e, kinds)...)
		}
	}
	return list
}

func decodeEmitted(t *testing.T, e *commonv1.Envelope, kinds []nostr.Kind) (list []emittedEvent) {
	t.Helper()
	ev, err := wire.DecodeEvent(e.GetRaw(), wire.DefaultLimits())
	require.NoError(t, err)
	for _, k := range kinds {
		if ev.Kind != k {
			continue
		}
		require.Equal(t, nostrtest.PubKey("relay"), ev.PubKey)
		s := emittedEvent{kind: k}
		if ev.Content != "" {
			require.NoError(t, json.Unmarshal([]byte(ev.Content), &s.content))
		}
		s.p, _ = ev.Tags.First("p")
		h, _ := ev.Tags.First("h")
		require.Equal(t, "hall", h)
		require.Equal(t, k == nostr.KindMemberAdded || k == nostr.KindMemberRemoved, e.GetHeader().GetChannel() == "")
		list = append(list, s)
	}
	return list
}

// circle is what the model knows of the conversations of a closed community.
type circle struct {
	members map[string]bool     // of the community, by name
	ids     map[string]string   // of conversations, by their names, sorted and joined
	in      map[string][]string // who is in one, by id
	hidden  map[string][]string // what is hidden, by name, the first one first
}

// open says whether somebody may open the conversation of some, and forgets that it hides it.
func (m *circle) open(actor string, with []string) bool {
	h, exists := m.ids[strings.Join(with, ",")]
	if !m.members[actor] || (!exists && slices.ContainsFunc(with, func(name string) bool { return !m.members[name] })) {
		return false
	}
	m.hidden[actor] = slices.DeleteFunc(m.hidden[actor], func(id string) bool { return id == h })
	return true
}

// isIn reports whether somebody may use a conversation.
func (m *circle) isIn(actor, h string) bool {
	return m.members[actor] && slices.Contains(m.in[h], actor)
}

func (m *circle) hide(actor, h string) bool {
	if !m.isIn(actor, h) {
		return false
	}
	if !slices.Contains(m.hidden[actor], h) {
		m.hidden[actor] = append(m.hidden[actor], h)
	}
	return true
}

// setOf sorts names, each once.
func setOf(names ...string) []string {
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// step is one thing that somebody does.
func (f *talk) step(rt *rapid.T, m *circle, names []string, s *storetest.Fixture) {
	actor := rapid.SampledFrom(names).Draw(rt, "actor")
	others := rapid.SliceOfNDistinct(rapid.SampledFrom(names), 1, len(names), rapid.ID).Draw(rt, "others")
	others = setOf(slices.DeleteFunc(others, func(name string) bool { return name == actor })...)
	ids := []string{"no-such-channel"}
	for _, h := range m.ids {
		ids = append(ids, h)
	}
	slices.Sort(ids[1:]) // random: which one is drawn does not matter
	h := rapid.SampledFrom(ids).Draw(rt, "conversation")
	do := func(kind nostr.Kind, allowed bool, opts ...nostrtest.Option) policy.Verdict {
		result, err := s.Events.Commit(f.T.Context(), []*policy.Candidate{f.ask(actor, kind, opts...)})
		require.NoError(rt, err)
		v := result.Verdicts[0]
		require.Equal(rt, allowed, v.Accepted(), "kind %d by %s: %s", kind, actor, v.Message)
		return v
	}
	switch command := rapid.IntRange(0, 9).Draw(rt, "command"); {
	case command == 0:
		_, err := s.Directory.RemoveMember(f.T.Context(), f.Community, nostrtest.PubKey(actor))
		require.NoError(rt, err)
		m.members[actor] = false
	case command == 1:
		_, err := s.Directory.PutMember(f.T.Context(), f.Community, nostrtest.PubKey(actor), policy.RoleMember)
		require.NoError(rt, err)
		m.members[actor] = true
	case command < 5:
		do(nostr.KindHideConversation, m.hide(actor, h), nostrtest.Channel(h))
	case len(others) == 0:
	case command < 8:
		with := setOf(append(others, actor)...)
		f.opened(rt, m, with, do(nostr.KindOpenConversation, m.open(actor, with), pTags(others...)...))
	default:
		with := setOf(append(slices.Clone(m.in[h]), others...)...)
		allowed := m.isIn(actor, h) && m.open(actor, with)
		f.opened(rt, m, with, do(nostr.KindAddToConversation, allowed, append(pTags(others...), nostrtest.Channel(h))...))
	}
}

// opened checks what is told of a conversation that was opened, if it was.
func (f *talk) opened(rt *rapid.T, m *circle, with []string, v policy.Verdict) {
	if !v.Accepted() {
		return
	}
	name := strings.Join(with, ",")
	h, exists := m.ids[name]
	o := readOpened(f.T, v)
	require.Equal(rt, !exists, o.Created)
	if exists {
		require.Equal(rt, h, o.Channel)
		return
	}
	require.NotContains(rt, m.in, o.Channel)
	m.ids[name], m.in[o.Channel] = o.Channel, with
}

// requireCircle checks that the community is as the model says.
func (f *talk) requireCircle(rt *rapid.T, m *circle) {
	require.Equal(rt, len(m.ids), f.Count(`SELECT count(*) FROM ingest.channels WHERE community_id = $1`, f.Community))
	for h, with := range m.in {
		var pairs []string
		for _, name := range with {
			pairs = append(pairs, name, "member")
		}
		require.Equal(rt, rolesByKey(pairs...), membersOf(f.Fixture, h))
		requireSnapshots(f.Fixture, h)
	}
	for name := range m.members {
		require.ElementsMatch(rt, m.hidden[name], f.hiddenBy(name), name)
	}
}

// talk is a fixture in which conversations are opened.
type talk struct {
	*storetest.Fixture
	serial int
}

func newTalk(t *testing.T) *talk {
	t.Helper()
	return &talk{Fixture: storetest.New(t).WithKey()}
}

// ask makes a command that is like no other.
func (f *talk) ask(by string, kind nostr.Kind, opts ...nostrtest.Option) *policy.Candidate {
	f.T.Helper()
	f.serial++
	return f.Command(f.Community, by, kind, append(opts, nostrtest.Tag("serial", strconv.Itoa(f.serial)))...)
}

// ps makes p tags.
func pTags(names ...string) (opts []nostrtest.Option) {
	for _, name := range names {
		opts = append(opts, storetest.P(name))
	}
	return opts
}

// opened is what an author is told.
type opened struct {
	Channel string `json:"channel_id"`
	Created bool   `json:"created"`
}

func readOpened(tb testing.TB, v policy.Verdict) (o opened) {
	tb.Helper()
	require.True(tb, v.Accepted(), v.Message)
	require.NoError(tb, json.Unmarshal([]byte(strings.TrimPrefix(v.Message, "response:")), &o))
	return o
}

// open opens a conversation and returns its id.
func (f *talk) open(by string, with ...string) string {
	f.T.Helper()
	v, _ := f.Execute(f.ask(by, nostr.KindOpenConversation, pTags(with...)...))
	return readOpened(f.T, v).Channel
}

func (f *talk) hide(by, h string) (policy.Verdict, *outbox.Row) {
	f.T.Helper()
	return f.Execute(f.ask(by, nostr.KindHideConversation, nostrtest.Channel(h)))
}

// hiddenBy returns what the relay has signed of the conversations that somebody hides; nil if it
// has signed nothing.
func (f *talk) hiddenBy(viewer string) (list []string) {
	f.T.Helper()
	key := nostrtest.PubKey(viewer)
	rows, err := f.Admin.Query(f.T.Context(), `
SELECT e.raw FROM ingest.events e JOIN ingest.addresses a USING (community_id, id)
WHERE a.community_id = $1 AND a.kind = 30622 AND a.d = convert_to(encode($2, 'hex'), 'UTF8')`, f.Community, key[:])
	require.NoError(f.T, err)
	for rows.Next() {
		require.Nil(f.T, list, "one version")
		var raw []byte
		require.NoError(f.T, rows.Scan(&raw))
		ev, err := wire.DecodeEvent(raw, wire.DefaultLimits())
		require.NoError(f.T, err)
		require.NoError(f.T, ev.Verify())
		require.Equal(f.T, nostrtest.PubKey("relay"), ev.PubKey)
		require.Equal(f.T, nostr.Tags{{"d", key.String()}, {"p", key.String()}}, ev.Tags[:2])
		list = []string{}
		for _, tag := range ev.Tags[2:] {
			require.Equal(f.T, "h", tag[0])
			list = append(list, tag[1])
		}
	}
	require.NoError(f.T, rows.Err())
	return list
}

func pendingLists(f *storetest.Fixture) int {
	f.T.Helper()
	return f.Count(`
SELECT (SELECT count(*) FROM ingest.channels WHERE members_due_at IS NOT NULL) + (SELECT count(*) FROM ingest.communities WHERE members_due_at IS NOT NULL)`)
}

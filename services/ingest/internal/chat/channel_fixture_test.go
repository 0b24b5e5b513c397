package chat_test

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// channelFixture has a channel with the ID "hall", owned by alice.
type channelFixture struct {
	*storetest.Fixture
	serial int
}

func newChannelFixture(t *testing.T, opts ...nostrtest.Option) *channelFixture {
	t.Helper()
	h := &channelFixture{Fixture: storetest.New(t).WithKey()}
	h.mustSend("alice", nostr.KindCreateChannel, append(opts, nostrtest.Tag("name", "Hall"))...)
	return h
}

// send executes a command in the channel. A serial tag makes each event unique.
func (h *channelFixture) send(
	author string, kind nostr.Kind, opts ...nostrtest.Option,
) (policy.Verdict, events.Published) {
	h.T.Helper()
	h.serial++
	opts = append(opts, nostrtest.Channel("hall"), nostrtest.Tag("request", strconv.Itoa(h.serial)))
	return h.Execute(h.Command(h.Community, author, kind, opts...))
}

func (h *channelFixture) mustSend(author string, kind nostr.Kind, opts ...nostrtest.Option) events.Published {
	h.T.Helper()
	v, row := h.send(author, kind, opts...)
	require.Equal(h.T, policy.Verdict{}, v)
	return row
}

func (h *channelFixture) mustReject(message, author string, kind nostr.Kind, opts ...nostrtest.Option) {
	h.T.Helper()
	v, row := h.send(author, kind, opts...)
	require.Equal(h.T, message, v.Message)
	require.False(h.T, v.Accepted())
	require.Nil(h.T, row)
}

func (h *channelFixture) members() map[string]string { return membersOf(h.Fixture, "hall") }

// membersOf returns a channel's stored roles by hex public key.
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

// rolesByKey converts name and role pairs to the form that membersOf returns.
func rolesByKey(pairs ...string) map[string]string {
	want := map[string]string{}
	for i := 0; i < len(pairs); i += 2 {
		want[nostrtest.PubKey(pairs[i]).String()] = pairs[i+1]
	}
	return want
}

func (h *channelFixture) channelVersion() uint64 {
	h.T.Helper()
	var v uint64
	require.NoError(h.T, h.Admin.QueryRow(h.T.Context(),
		`SELECT acl_version FROM ingest.channels WHERE h = 'hall'`).Scan(&v))
	return v
}

// stateEvent returns a channel's relay-signed event of the given kind, or nil if there is none.
func stateEvent(f *storetest.Fixture, h string, kind nostr.Kind) *nostr.Event {
	f.T.Helper()
	stored := f.ChannelEvents(h, kind)
	if len(stored) == 0 {
		return nil
	}
	require.Len(f.T, stored, 1, "more than one version is stored")
	require.Equal(f.T, nostrtest.PubKey("relay"), stored[0].PubKey)
	return stored[0]
}

// requireSnapshots checks that a channel's state events match its rows.
func requireSnapshots(f *storetest.Fixture, h string) {
	f.T.Helper()
	admins, listed := map[string]string{}, map[string]string{}
	for key, role := range membersOf(f, h) {
		if channel.Role(role).Manages() {
			admins[key] = role
		}
	}
	got := map[string]string{}
	for tag := range stateEvent(f, h, nostr.KindChannelAdmins).Tags.All("p") {
		got[tag[1]] = tag[2]
	}
	require.Equal(f.T, admins, got)
	for tag := range stateEvent(f, h, nostr.KindChannelMembers).Tags.All("p") {
		listed[tag[1]] = tag[3]
	}
	require.Equal(f.T, membersOf(f, h), listed)
	var private, archived bool
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(), `
SELECT visibility = 'private', archived_at IS NOT NULL FROM ingest.channels WHERE h = $1 AND community_id = $2`,
		h, f.Community).Scan(&private, &archived))
	meta := stateEvent(f, h, nostr.KindChannelMetadata).Tags
	require.Equal(f.T, private, meta.Count("private") == 1)
	require.Equal(f.T, private, meta.Count("closed") == 1)
	require.Equal(f.T, !private, meta.Count("public") == 1)
	require.Equal(f.T, archived, meta.Count("archived") == 1)
}

// emittedEvent is the kind, decoded content and first p tag of a relay-signed event.
type emittedEvent struct {
	kind    nostr.Kind
	content map[string]any
	p       string
}

func emitted(t *testing.T, row events.Published, kinds ...nostr.Kind) (list []emittedEvent) {
	t.Helper()
	for _, e := range storetest.Envelopes(row) {
		list = append(list, decodeEmitted(t, e, kinds)...)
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

// commandFixture builds distinct commands for a relay that has a key.
type commandFixture struct {
	*storetest.Fixture
	serial int
}

func newCommandFixture(t *testing.T) *commandFixture {
	t.Helper()
	return &commandFixture{Fixture: storetest.New(t).WithKey()}
}

// newCommand returns a command with a unique serial tag.
func (f *commandFixture) newCommand(by string, kind nostr.Kind, opts ...nostrtest.Option) *policy.ValidatedEvent {
	f.T.Helper()
	f.serial++
	return f.Command(f.Community, by, kind, append(opts, nostrtest.Tag("request", strconv.Itoa(f.serial)))...)
}

func pTags(names ...string) (opts []nostrtest.Option) {
	for _, name := range names {
		opts = append(opts, storetest.P(name))
	}
	return opts
}

// openResponse is the body of the OK response to kinds 41010 and 41011.
type openResponse struct {
	Channel string `json:"channel_id"`
	Created bool   `json:"created"`
}

func parseOpenResponse(tb testing.TB, v policy.Verdict) (o openResponse) {
	tb.Helper()
	require.True(tb, v.Accepted(), v.Message)
	require.NoError(tb, json.Unmarshal([]byte(strings.TrimPrefix(v.Message, "response:")), &o))
	return o
}

// open opens a conversation and returns its ID.
func (f *commandFixture) open(by string, with ...string) string {
	f.T.Helper()
	v := f.Submit(f.newCommand(by, nostr.KindOpenConversation, pTags(with...)...))
	return parseOpenResponse(f.T, v).Channel
}

func (f *commandFixture) hide(by, h string) (policy.Verdict, events.Published) {
	f.T.Helper()
	return f.Execute(f.newCommand(by, nostr.KindHideConversation, nostrtest.Channel(h)))
}

// hiddenBy returns the IDs in a user's signed list of hidden conversations, or nil if there is no
// list.
func (f *commandFixture) hiddenBy(viewer string) (list []string) {
	f.T.Helper()
	key := nostrtest.PubKey(viewer)
	rows, err := f.Admin.Query(f.T.Context(), `
SELECT e.body FROM ingest.events e JOIN ingest.addresses a USING (community_id, id)
WHERE a.community_id = $1 AND a.kind = 30622 AND a.d = ingest.tag_key($2)`, f.Community, key[:])
	require.NoError(f.T, err)
	for rows.Next() {
		require.Nil(f.T, list, "more than one version is stored")
		var raw commitlog.JSON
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
SELECT (SELECT count(*) FROM ingest.channels WHERE members_due_at IS NOT NULL)
    + (SELECT count(*) FROM ingest.communities WHERE members_due_at IS NOT NULL)`)
}

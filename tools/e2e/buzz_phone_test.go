package e2e_test

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// TestBuzzPhone replays requests of Buzz's mobile app, in the form that its source code gives them.
func TestBuzzPhone(t *testing.T) {
	t.Parallel()
	runHosted(t, map[string]func(*testing.T, hosting){
		"unread state syncs":                 testReadStateSnapshot,
		"a snapshot is whole or refused":     testLargeSnapshots,
		"a snapshot has one form":            testMalformedSnapshots,
		"reply counts follow a deletion":     testResolveThreadRoots,
		"a hidden thread looks missing":      testResolveHiddenThreads,
		"the requests at its start all work": testPhoneStart,
	})
}

// query returns the events of a successful POST /query with one filter.
func (h hosting) query(name, filter string) []*nostr.Event {
	h.t.Helper()
	return queryHTTP(h.t, h.cluster.Gateway(0), h.host, name, "["+filter+"]")
}

func snapshotRequest(name string) string {
	return `[{"kinds":[30078],"authors":["` + nostrtest.PubKey(name).String() + `"],"read_state_snapshot":1}]`
}

type readStateSnapshot struct {
	Version   int          `json:"read_state_snapshot"`
	Complete  bool         `json:"complete"`
	Community uuid.UUID    `json:"community_id"`
	PubKey    nostr.PubKey `json:"pubkey"`
	ID        string       `json:"snapshot_id"`
	Events    []struct{ ID nostr.ID }
}

func (h hosting) snapshot(name string) (s readStateSnapshot) {
	h.t.Helper()
	status, body := h.post(name, "/query", snapshotRequest(name))
	require.Equal(h.t, http.StatusOK, status, body)
	require.NoError(h.t, json.Unmarshal([]byte(body), &s))
	return s
}

func testReadStateSnapshot(t *testing.T, h hosting) {
	t.Helper()
	var info struct {
		Snapshot struct {
			Version   int
			Community uuid.UUID `json:"community_id"`
			MaxEvents int       `json:"max_events"`
			MaxBytes  int       `json:"max_event_array_bytes"`
		} `json:"read_state_snapshot"`
	}
	_, body := e2e.HTTP(t, http.MethodGet, h.cluster.Gateway(0), h.host, "/",
		http.Header{"Accept": {"application/nostr+json"}}, "")
	require.NoError(t, json.Unmarshal([]byte(body), &info))
	require.Equal(t, []int{1, 4096, 8388608},
		[]int{info.Snapshot.Version, info.Snapshot.MaxEvents, info.Snapshot.MaxBytes})
	require.Empty(t, h.snapshot("bob").Events)

	now := time.Now().Unix()
	mark := func(name, d string, age int64) nostr.ID {
		return h.person(name).MustPublish(nostrtest.Kind(nostr.KindReadState), nostrtest.Tag("d", d),
			nostrtest.CreatedAt(now-age), encrypted(d)).ID
	}
	mark("bob", "read-state:phone", 30)
	laptop := mark("bob", "read-state:laptop", 20)
	phone := mark("bob", "read-state:phone", 10)
	mark("carol", "read-state:phone", 0)

	bob := nostrtest.PubKey("bob")
	id := sha256.Sum256(slices.Concat([]byte("buzz-read-state-snapshot-v1\x00"), info.Snapshot.Community[:], bob[:],
		phone[:], laptop[:]))
	require.Equal(t, readStateSnapshot{
		Version: 1, Complete: true, Community: info.Snapshot.Community, PubKey: bob, ID: hex.EncodeToString(id[:]),
		Events: []struct{ ID nostr.ID }{{phone}, {laptop}},
	}, h.snapshot("bob"))
}

func testLargeSnapshots(t *testing.T, h hosting) {
	t.Helper()
	bob := h.person("bob")
	// More events than any other query returns, copied in the database because signing them is slow.
	seed := bob.MustPublish(nostrtest.Kind(nostr.KindReadState), nostrtest.Tag("d", "seed"))
	plant := func(from, to int) {
		h.execSQL(fmt.Sprintf(`
WITH copies AS (
    INSERT INTO ingest.events (community_id, seq, ord, author_key, created_at, committed_at, kind, size, in_thread,
        imported, id, pubkey, audience, body)
    SELECT e.community_id, -n, ingest.ord(n, sha256(int4send(n))), e.author_key, n, now(), e.kind, e.size, false,
        true, sha256(int4send(n)), e.pubkey, e.audience, e.body
    FROM ingest.events e, generate_series(%d, %d) AS n WHERE e.community_id = @community AND e.id = '\x%s'
    RETURNING *
)
INSERT INTO ingest.addresses (community_id, kind, pubkey, d, id, created_at)
SELECT community_id, kind, pubkey, id, id, created_at FROM copies`, from, to, seed.ID))
	}
	plant(1, 4095)
	require.Len(t, h.snapshot("bob").Events, 4096)
	plant(4096, 4096)
	status, body := h.post("bob", "/query", snapshotRequest("bob"))
	require.Equal(t, http.StatusRequestEntityTooLarge, status, body)
}

func testMalformedSnapshots(t *testing.T, h hosting) {
	t.Helper()
	own := `"authors":["` + nostrtest.PubKey("bob").String() + `"]`
	for _, filters := range []string{
		snapshotRequest("carol"),
		`[{"kinds":[30078],"read_state_snapshot":1}]`,
		`[{"kinds":[30078],` + own + `,"read_state_snapshot":2}]`,
		`[{"kinds":[30078,9],` + own + `,"read_state_snapshot":1}]`,
		`[{"kinds":[30078],` + own + `,"read_state_snapshot":1,"limit":1}]`,
		`[{"kinds":[30078],` + own + `,"read_state_snapshot":1,"since":1}]`,
		`[{"kinds":[30078],` + own + `,"read_state_snapshot":1,"#d":["a"]}]`,
		`[{"kinds":[30078],` + own + `,"read_state_snapshot":1,"page":1}]`,
		`[{"kinds":[9]},{"kinds":[30078],` + own + `,"read_state_snapshot":1}]`,
	} {
		status, body := h.post("bob", "/query", filters)
		require.Equal(t, http.StatusBadRequest, status, "%s: %s", filters, body)
	}
	token := h.script("bob", api.Grant{Scopes: []string{api.ScopeMessagesRead}})
	status, body := token.call(http.MethodPost, "/query", snapshotRequest("bob"))
	require.Equal(t, http.StatusForbidden, status, body)
}

func rootsRequest(channel string, reply nostr.ID) string {
	return `{"kinds":[39005],"ids":["` + reply.String() + `"],"#h":["` + channel + `"],"limit":1,` +
		`"resolve_thread_roots":true}`
}

func replyIn(p teammate, channel string, parent *nostr.Event) *nostr.Event {
	return p.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(channel), unique(),
		nostrtest.Tag("e", parent.ID.String(), "", "reply"))
}

func testResolveThreadRoots(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	bob := h.person("bob")
	h.channel(alice, "room", "private", "bob")
	in := nostrtest.Channel("room")
	root := alice.MustPublish(nostrtest.Kind(nostr.KindChat), in)
	first := replyIn(bob, "room", root)
	nested := replyIn(bob, "room", first)
	moderated := replyIn(bob, "room", root)
	live := alice.Subscribe(nostr.Filter{Kinds: []nostr.Kind{nostr.KindThreadSummary}, Tags: inChannel("room").Tags})
	require.Len(t, h.query("alice", rootsRequest("room", nested.ID)), 1)

	for left, c := range slices.Backward([]struct {
		by     teammate
		kind   nostr.Kind
		target *nostr.Event
	}{{bob, nostr.KindDeleteEvent, first}, {alice, nostr.KindDeleteEvent, moderated}, {bob, nostr.KindDeletion, nested}}) {
		c.by.MustPublish(nostrtest.Kind(c.kind), in, nostrtest.Tag("e", c.target.ID.String()))
		found := h.query("alice", rootsRequest("room", c.target.ID))
		require.Len(t, found, 1, "%d replies left", left)
		require.Equal(t, nostr.Tags{{"e", root.ID.String()}, {"d", root.ID.String()}, {"h", "room"}}, found[0].Tags)
		require.Contains(t, found[0].Content, `"descendant_count":`+strconv.Itoa(left)+",")
		require.Equal(t, live.Next(), found[0], "the summary is the one that was delivered live")
	}
	require.Empty(t, h.query("alice", rootsRequest("room", root.ID)), "a root is not a reply")
}

func testResolveHiddenThreads(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.channel(alice, "secret", "private")
	h.channel(alice, "lobby", "public")
	root := alice.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel("secret"))
	kept := replyIn(alice, "secret", root)
	deleted := replyIn(alice, "secret", root)
	alice.MustPublish(nostrtest.Kind(nostr.KindDeletion), nostrtest.Tag("e", deleted.ID.String()))
	for _, id := range []nostr.ID{kept.ID, deleted.ID} {
		require.Len(t, h.query("alice", rootsRequest("secret", id)), 1)
		require.Empty(t, h.query("alice", rootsRequest("lobby", id)))
		require.Empty(t, h.query("bob", rootsRequest("secret", id)))
		require.Empty(t, h.query("bob", rootsRequest("lobby", id)))
	}
	status, body := h.post("alice", "/query", `[{"kinds":[39005],"#h":["secret"],"resolve_thread_roots":true}]`)
	require.Equal(t, http.StatusBadRequest, status, body)
}

func testPhoneStart(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.channel(alice, "room", "private", "bob")
	bob := `["` + nostrtest.PubKey("bob").String() + `"]`
	root := alice.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel("room"), pTag("bob"),
		nostrtest.Content("standup notes"))
	replyIn(alice, "room", root)
	const room = `"#h":["room"]`
	for filter, want := range map[string][]nostr.Kind{
		`{"kinds":[39002],"#p":` + bob + `}`:                                                      {39002},
		`{"kinds":[39000],"#d":["room"]}`:                                                         {39000},
		`{"kinds":[9007,48100],` + room + `}`:                                                     {9007},
		`{"kinds":[30622],"#p":` + bob + `}`:                                                      nil,
		`{"kinds":[10100,30177,30030,30315]}`:                                                     nil,
		`{"kinds":[30078,30300],"authors":` + bob + `}`:                                           nil,
		`{"kinds":[9,40002],"#p":` + bob + `}`:                                                    {9},
		`{"kinds":[9],"search":"standup"}`:                                                        {9},
		`{"kinds":[9],"#e":["` + root.ID.String() + `"],"depth_limit":64}`:                        {9},
		`{"kinds":[9],` + room + `,"top_level":true,"include_aux":true,"include_summaries":true}`: {9, 39005, 39006},
	} {
		var got []nostr.Kind
		for _, ev := range h.query("bob", filter) {
			got = append(got, ev.Kind)
		}
		require.Equal(t, want, got, filter)
	}
}

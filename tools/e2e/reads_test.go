package e2e_test

import (
	"cmp"
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

var readCases = []testCase{
	{"unread follows arrival order", testUnreadOrder},
	{"unread threads and mentions", testUnreadThreads},
	{"unread counts are capped", testUnreadCap},
	{"floods hide nothing unread", testUnreadFloods},
	{"empty conversations hide nothing unread", testUnreadEmptyConversations},
	{"edits and calls are unread", testUnreadEditsAndCalls},
	{"a bot skips a mention that was edited", testEditedMention},
	{"threads are followed and unfollowed", testFollow},
	{"a read mark is undone exactly", testUndoRead},
	{"read positions sync privately", testReadSync},
	{"a socket moves read positions", testReadOnSocket},
	{"read positions end with their subject", testReadLifetime},
	{"history pages in arrival order", testArrivalHistory},
	{"every client reads one order", testOneHistoryOrder},
	{"a thread keeps its place", testPlaceholders},
	{"a changed summary is newer", testSummaryVersions},
	{"a subscription gets the channel status", testSubscriptionStatus},
	{"an erasure raises a version and a notice", testHistoryNotices},
	{"mentions arrive from readable channels", testLiveMentions},
	{"changed notification settings are announced", testNotificationNotices},
	{"invalid read requests are rejected", testInvalidReads},
}

// readFixture is a channel that Sam has joined. Its owner writes, and Sam reads.
type readFixture struct {
	*channelFixture
	sam    *sdk.Client
	socket *e2e.Client // Sam's
	top    api.Timeline
}

func newReadFixture(t *testing.T, c *e2e.Cluster, opts ...nostrtest.Option) *readFixture {
	t.Helper()
	f := &readFixture{channelFixture: newChannel(t, c, opts...), socket: e2e.Dial(t, c.Gateway(0), user(t, "sam"))}
	f.top = api.Timeline{Channel: f.id}
	f.sam = f.client("sam")
	f.say(nostrtest.Tag("mention", "channel")) // before Sam's time
	f.mustPublish(f.owner, nostr.KindPutUser, f.toSam())
	return f
}

func (f *readFixture) client(name string) *sdk.Client {
	relay := sdk.New(sdk.Config{URL: f.c.Gateway(1), Key: nostrtest.Key(user(f.T, name))})
	f.Cleanup(relay.Close)
	return relay
}

func (f *readFixture) toSam() nostrtest.Option { return pTag(user(f.T, "sam")) }

func (f *readFixture) post(from *e2e.Client, opts ...nostrtest.Option) *nostr.Event {
	f.Helper()
	return from.MustPublish(append(opts, nostrtest.Kind(nostr.KindChat), nostrtest.Channel(f.id), unique())...)
}

func (f *readFixture) say(opts ...nostrtest.Option) *nostr.Event { return f.post(f.owner, opts...) }

func (f *readFixture) thread(root *nostr.Event) api.Timeline {
	return api.Timeline{Channel: f.id, Thread: root.ID}
}

func (f *readFixture) mark(marks ...api.Mark) api.UnreadSummary {
	f.Helper()
	require.NoError(f, errOf(api.MarkRead.Call(f.Context(), f.sam, api.ReadUpdate{Marks: marks})))
	var query api.UnreadQuery
	for _, m := range marks {
		query.Channels = append(query.Channels, m.Channel)
	}
	summary, err := api.GetUnread.Call(f.Context(), f.sam, query)
	require.NoError(f, err)
	return summary
}

// requireUnread checks Sam's whole summary. Channels come before threads.
func (f *readFixture) requireUnread(want ...api.Unread) {
	f.Helper()
	summary, err := api.GetUnread.Call(f.Context(), f.sam, api.UnreadQuery{})
	require.NoError(f, err)
	require.Equal(f, want, slices.Concat(summary.Channels, summary.Threads))
}

// unread describes messages, given in arrival order.
func (f *readFixture) unread(in api.Timeline, messages ...*nostr.Event) api.Unread {
	u := api.Unread{
		Timeline: in, Count: min(len(messages), api.MaxUnreadCount), MentionIDs: []nostr.ID{},
		First: messages[0].ID, Last: messages[len(messages)-1].ID,
	}
	for _, m := range messages {
		if m.Tags.Count("p") > 0 || m.Tags.Count("mention") > 0 && in.Thread.IsZero() {
			u.Mentions++
			u.MentionIDs = append(u.MentionIDs, m.ID)
		}
	}
	return u
}

func (f *readFixture) database() *pgx.Conn {
	conn, err := pgx.Connect(f.Context(), f.c.DatabaseURL())
	require.NoError(f, err)
	return conn
}

func skewed(by time.Duration) nostrtest.Option { return nostrtest.CreatedAt(time.Now().Add(by).Unix()) }

func testUnreadOrder(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newReadFixture(t, c)
	f.requireUnread()
	early := f.say(skewed(10 * time.Minute))
	plain := f.say()
	own := f.post(f.socket, f.toSam())
	f.mustPublish(f.owner, nostr.KindReaction, eTag(own), f.toSam(), nostrtest.Content("+"))
	f.requireUnread(f.unread(f.top, early, plain))

	after := f.mark(api.Mark{Timeline: f.top, Message: early.ID})
	require.Equal(t, []api.Unread{f.unread(f.top, plain)}, after.Channels)
	f.mark(api.Mark{Timeline: f.top, Message: own.ID})
	late := f.say(skewed(-10*time.Minute), f.toSam())
	here := f.say(skewed(-time.Minute), nostrtest.Tag("mention", "here"))
	f.mark(api.Mark{Timeline: f.top, Message: early.ID}) // from a device that is behind
	f.requireUnread(f.unread(f.top, late, here))

	f.mark(api.Mark{Timeline: f.top, Message: plain.ID, Unread: true})
	f.requireUnread(f.unread(f.top, plain, late, here))
	f.mustPublish(f.owner, nostr.KindDeletion, eTag(plain))
	f.requireUnread(f.unread(f.top, late, here))
	f.mark(api.Mark{Timeline: f.top})
	f.requireUnread()
	next := f.say()
	f.requireUnread(f.unread(f.top, next))

	db := f.database()
	defer db.Close(t.Context())
	for message, want := range map[nostr.ID]bool{here.ID: true, next.ID: false} {
		var got bool
		require.NoError(t, db.QueryRow(t.Context(),
			`SELECT ingest.has_read(community_id, $1, id) FROM ingest.events WHERE id = $2`,
			own.PubKey[:], message[:]).Scan(&got))
		require.Equal(t, want, got)
	}
}

func testUnreadThreads(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newReadFixture(t, c)
	started := f.post(f.socket)
	joined := f.say()
	named := f.say()
	other := f.say()
	f.say(replyTo(joined))
	f.say(replyTo(named))
	ignored := f.say(replyTo(other), nostrtest.Tag("mention", "channel"))
	mine := f.post(f.socket, replyTo(joined))
	answer := f.say(replyTo(started))
	nested := f.say(replyTo(mine), skewed(-5*time.Minute))
	mention := f.say(replyTo(named), f.toSam())
	more := f.say(replyTo(named))
	f.mark(api.Mark{Timeline: f.top})
	broadcast := f.say(replyTo(started), nostrtest.Tag("broadcast", "1"))
	f.requireUnread(f.unread(f.top, broadcast), f.unread(f.thread(named), mention, more),
		f.unread(f.thread(joined), nested), f.unread(f.thread(started), answer))

	f.mustPublish(f.owner, nostr.KindDeletion, eTag(named))
	after := f.mark(
		api.Mark{Timeline: f.top}, api.Mark{Timeline: f.thread(started)},
		api.Mark{Timeline: f.thread(joined), Message: nested.ID},
		api.Mark{Timeline: f.thread(named), Message: mention.ID},
		api.Mark{Timeline: f.thread(other), Message: ignored.ID, Unread: true},
	)
	require.ElementsMatch(t, []nostr.ID{started.ID, joined.ID, named.ID, other.ID}, after.Following)
	f.requireUnread(f.unread(f.thread(named), more), f.unread(f.thread(other), ignored))

	// Outside the channel, only a personal mention counts.
	f.mark(api.Mark{Timeline: f.thread(named)}, api.Mark{Timeline: f.thread(other)})
	f.mustPublish(f.socket, nostr.KindLeaveRequest)
	f.say(nostrtest.Tag("mention", "channel"))
	workflow := nostrtest.Tag("buzz:workflow", "true")
	f.say(f.toSam(), workflow) // names Sam as the workflow's owner
	called := f.say(f.toSam(), workflow, f.toSam())
	f.requireUnread(f.unread(f.top, called))
}

func testUnreadCap(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newReadFixture(t, c)
	messages := []*nostr.Event{f.say(skewed(-time.Minute)), f.say(f.toSam()), f.say(nostrtest.Tag("mention", "channel"))}
	for i := range api.MaxUnreadCount + 10 {
		messages = append(messages, f.say(skewed(time.Duration(i+1)*time.Second)))
	}
	f.requireUnread(f.unread(f.top, messages...))
}

func testReadSync(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newReadFixture(t, c)
	updates := sdk.Tagged('p', []string{f.sam.PubKey().String()}, nostr.KindReadPositions)
	device := f.socket.Subscribe(updates)
	require.Contains(t, f.owner.RequireRejected(updates), "restricted:")
	spy := f.owner.Subscribe(nostr.Filter{Tags: updates.Tags, Limit: new(0)})
	forged := f.owner.Sign(nostrtest.Kind(nostr.KindReadPositions), f.toSam())
	require.False(t, f.owner.Publish(forged).OK)

	read := api.Mark{Timeline: f.top, Message: f.say().ID}
	unread := api.Mark{Timeline: f.top, Message: read.Message, Unread: true}
	for _, mark := range []api.Mark{read, read, unread, read} {
		f.mark(mark, api.Mark{Timeline: api.Timeline{Channel: "missing"}})
	}
	var moved []api.Mark // two ingest replicas can publish in either order
	for range 3 {
		var update api.ReadUpdate
		require.NoError(t, json.Unmarshal([]byte(device.Next().Content), &update))
		moved = append(moved, update.Marks...)
	}
	require.ElementsMatch(t, []api.Mark{read, unread, read}, moved)
	note := f.owner.MustPublish(f.toSam(), unique())
	require.Equal(t, note.ID, spy.Next().ID)
}

func testReadLifetime(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newReadFixture(t, c, nostrtest.Tag("private"))
	db := f.database()
	defer db.Close(t.Context())
	positions := func() (n int) {
		key := f.sam.PubKey()
		require.NoError(t,
			db.QueryRow(t.Context(), `SELECT count(*) FROM ingest.read_positions WHERE pubkey = $1`, key[:]).Scan(&n))
		return n
	}
	root := f.say(f.toSam())
	reply := f.say(replyTo(root))
	f.mark(api.Mark{Timeline: f.top, Message: root.ID, Unread: true})

	f.mustPublish(f.owner, nostr.KindRemoveUser, f.toSam())
	f.say()
	require.Empty(t, f.mark(api.Mark{Timeline: f.thread(root), Message: reply.ID}).Following)
	require.Equal(t, 1, positions())
	f.requireUnread()
	f.mustPublish(f.owner, nostr.KindPutUser, f.toSam(), unique())
	f.requireUnread(f.unread(f.top, root), f.unread(f.thread(root), reply))

	f.mark(api.Mark{Timeline: f.thread(root)}, api.Mark{Timeline: f.thread(reply)})
	require.Equal(t, 2, positions())
	f.mustPublish(f.owner, nostr.KindDeletion, eTag(root), eTag(reply))
	require.Equal(t, 1, positions())
	f.socket.MustPublish(nostrtest.Kind(nostr.KindVanish), nostrtest.Tag("relay", "ALL_RELAYS"))
	require.Zero(t, positions())
}

// spread rewrites the stored times of messages, as if they had arrived over hours from wrong clocks
// and imports. It returns their IDs in arrival order.
func (f *readFixture) spread(messages []*nostr.Event) (ids []nostr.ID) {
	db := f.database()
	defer db.Close(f.Context())
	seed := rand.Uint64()
	f.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 2))
	arrivals := map[nostr.ID]int64{}
	committed := time.Now().Unix() - 100_000
	for i, m := range messages {
		if i%3 > 0 { // the others arrive in the same second as their predecessors
			committed += []int64{0, 1, 300, 2000}[random.IntN(4)]
		}
		created := committed + random.Int64N(1801) - 900
		imported := i%5 == 4
		arrivals[m.ID] = committed
		if imported {
			created -= 3000
			arrivals[m.ID] = created
		} else if i%5 == 2 { // later than the default clock skew allows
			created -= 3000
			arrivals[m.ID] = created + api.ArrivalWindow
		}
		_, err := db.Exec(f.Context(), `
WITH reply AS (UPDATE ingest.replies SET created_at = $2, arrived_at = $5 WHERE id = $1),
place AS (UPDATE ingest.reply_counts SET arrived_at = $5 WHERE id = $1)
UPDATE ingest.events
SET created_at = $2, ord = ingest.ord($2, id), committed_at = to_timestamp($3::bigint), imported = $4
WHERE id = $1`, m.ID[:], created, committed, imported, arrivals[m.ID])
		require.NoError(f, err)
		ids = append(ids, m.ID)
	}
	slices.SortStableFunc(ids, func(a, b nostr.ID) int { return cmp.Compare(arrivals[a], arrivals[b]) })
	return ids
}

func testArrivalHistory(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newReadFixture(t, c, nostrtest.Tag("private"))
	page := func(req api.HistoryRequest) sdk.TimelinePage {
		t.Helper()
		got, err := f.sam.Timeline(t.Context(), req)
		require.NoError(t, err)
		return got
	}
	idsOf := func(events []sdk.Event) (ids []nostr.ID) {
		for _, e := range events {
			ids = append(ids, e.ID)
		}
		return ids
	}
	root := page(api.HistoryRequest{Timeline: f.top}).Messages[0].Event
	messages := []*nostr.Event{root}
	var replies []*nostr.Event
	for i := range 15 {
		message := f.say()
		messages = append(messages, message)
		replies = append(replies, f.say(replyTo(root)))
		switch i % 5 {
		case 1, 2: // placeholders
			f.say(replyTo(message))
			f.mustPublish(f.owner, nostr.KindDeletion, eTag(message))
		case 3:
			messages = append(messages, f.mustPublish(f.owner, nostr.KindMessageEdit, eTag(message), unique()))
		}
	}
	reaction := f.owner.MustPublish(nostrtest.Kind(nostr.KindReaction), eTag(root), nostrtest.Content("+"))

	for in, want := range map[api.Timeline][]nostr.ID{f.top: f.spread(messages), f.thread(root): f.spread(replies)} {
		check := func(req api.HistoryRequest, from, to int) {
			t.Helper()
			req.Timeline = in
			req.Limit = 3
			req.Kinds = []nostr.Kind{nostr.KindChat, nostr.KindMessageEdit}
			got := page(req)
			ids := idsOf(got.Messages)
			for _, p := range got.Placeholders {
				ids = slices.Insert(ids, p.Index, p.ID)
			}
			require.Equal(t, want[max(from, 0):min(to, len(want))], ids)
			require.Equal(t, []bool{from > 0, to < len(want)}, []bool{got.HasOlder, got.HasNewer})
		}
		check(api.HistoryRequest{}, len(want)-3, len(want))
		check(api.HistoryRequest{Around: want[0]}, 0, 3)
		for i := 1; i < len(want)-1; i += 2 {
			check(api.HistoryRequest{Before: want[i]}, i-3, i)
			check(api.HistoryRequest{After: want[i]}, i+1, i+4)
			check(api.HistoryRequest{Around: want[i]}, i-1, i+2)
		}
	}

	related := page(api.HistoryRequest{Timeline: f.thread(root)}).Related
	require.Equal(t, []nostr.ID{root.ID, reaction.ID}, idsOf(related))
	alone := page(api.HistoryRequest{Timeline: f.top, Around: root.ID, Limit: 1})
	require.Equal(t, []nostr.ID{reaction.ID}, idsOf(alone.Related))
	require.Len(t, alone.Threads, 1)
	require.Equal(t, len(replies), alone.Threads[0].Replies)
	require.Equal(t, []nostr.PubKey{root.PubKey}, alone.Threads[0].Participants)
	ofReply := page(api.HistoryRequest{Timeline: f.top, Around: replies[7].ID, Limit: 1})
	require.Equal(t, []nostr.ID{root.ID}, idsOf(ofReply.Messages))

	// A channel of one's own gives no access to another one's thread or messages.
	outsider := f.client("outsider")
	created, err := outsider.Publish(t.Context(), sdk.CreateChannel(sdk.ChannelOptions{Name: f.id + " outside"}))
	require.NoError(t, err)
	own := api.Timeline{Channel: created.Channel}
	for _, req := range []api.HistoryRequest{
		{Timeline: f.top},
		{Timeline: own, Around: root.ID},
		{Timeline: own, Around: messages[2].ID},
		{Timeline: own, Around: replies[7].ID},
	} {
		_, err := outsider.Timeline(t.Context(), req)
		require.ErrorIs(t, err, sdk.ErrNotFound)
	}
	own.Thread = root.ID
	hidden, err := outsider.Timeline(t.Context(), api.HistoryRequest{Timeline: own})
	require.NoError(t, err)
	require.Empty(t, slices.Concat(hidden.Messages, hidden.Related))
}

// The CLI, MCP and agents' prompts use History and Thread. STOP comes from a device that was offline.
func testOneHistoryOrder(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newReadFixture(t, c)
	texts := func(page sdk.Messages, err error) (list []string) {
		t.Helper()
		require.NoError(t, err)
		for _, m := range page.Messages {
			list = append(list, m.Text)
		}
		return list
	}
	say := func(text string, opts ...nostrtest.Option) *nostr.Event {
		opts = append(opts, nostrtest.Kind(nostr.KindChat), nostrtest.Channel(f.id), nostrtest.Content(text))
		return f.owner.MustPublish(opts...)
	}
	root := say("deploy now?")
	earlier := nostrtest.CreatedAt(root.CreatedAt - 120)
	say("yes")
	say("STOP", earlier)
	say("go", replyTo(root))
	say("WAIT", replyTo(root), earlier)

	last, err := f.sam.History(t.Context(), f.id, sdk.Page{Limit: 2})
	require.Equal(t, []string{"yes", "STOP"}, texts(last, err))
	older, err := f.sam.History(t.Context(), f.id, sdk.Page{Limit: 1, Before: last.Older})
	require.Equal(t, []string{"deploy now?"}, texts(older, err))
	require.Equal(t, 2, older.Messages[0].Replies)
	require.Equal(t, []string{"deploy now?", "go", "WAIT"}, texts(f.sam.Thread(t.Context(), root.ID, sdk.Page{Limit: 9})))
}

func testInvalidReads(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	id := `"` + nostr.ID{1}.String() + `"`
	for path, bodies := range map[string][]string{
		"/api/read": {
			`{"marks":[]}`, `{"marks":[{"channel":"a b"}]}`, `{"marks":[{"channel":"a","unread":true}]}`,
			`{"marks":[{"channel":"a"},{"channel":"a"}]}`, `{"marks":[{"channel":"a","message":"12"}]}`,
			`{"marks":[{"channel":"a","follow":true}]}`,
		},
		"/api/history": {`{}`, `{"channel":"a","limit":201}`, `{"channel":"a","before":` + id + `,"after":` + id + `}`},
	} {
		for _, body := range bodies {
			status, response := e2e.Post(t, c.Gateway(0), "localhost", user(t, "sam"), path, body)
			require.Equal(t, http.StatusBadRequest, status, "%s: %s", body, response)
		}
	}
	status, _ := e2e.Get(t, c.Gateway(0), "localhost", user(t, "sam"), "/api/unread?user=other")
	require.Equal(t, http.StatusBadRequest, status)
}

func testEditedMention(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newReadFixture(t, c)
	inbox := &sdk.Inbox{Since: time.Now().Add(-time.Minute).Unix()}
	hidden := f.say(f.toSam())
	f.mustPublish(f.owner, nostr.KindMessageEdit, nostrtest.Tag("e", hidden.ID.String()), unique())
	shown := f.say(f.toSam(), nostrtest.CreatedAt(hidden.CreatedAt+1))
	for message, err := range f.sam.Mentions(t.Context(), sdk.MentionOptions{Inbox: inbox}) {
		require.NoError(t, err)
		require.Equal(t, shown.ID, message.ID)
		break
	}
}

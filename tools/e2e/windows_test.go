package e2e_test

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// windowFixture is a channel whose owner publishes messages and queries them over HTTP.
type windowFixture struct {
	*testing.T
	c      *e2e.Cluster
	h      string
	author *e2e.Client
	now    int64
}

func newWindowFixture(t *testing.T, c *e2e.Cluster, opts ...nostrtest.Option) *windowFixture {
	t.Helper()
	a := &windowFixture{
		T: t, c: c, h: channelID(t), author: e2e.Dial(t, c.Gateway(0), user(t, "alice")), now: time.Now().Unix(),
	}
	a.author.MustPublish(append(opts, nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(a.h))...)
	return a
}

// publish publishes a message dated ago seconds in the past.
func (a *windowFixture) publish(ago int64, opts ...nostrtest.Option) *nostr.Event {
	a.Helper()
	return a.author.MustPublish(append(opts, nostrtest.Kind(nostr.KindChat), nostrtest.Channel(a.h),
		nostrtest.CreatedAt(a.now-ago))...)
}

// replyTo adds a NIP-10 reply tag.
func replyTo(parent *nostr.Event) nostrtest.Option {
	return nostrtest.Tag("e", parent.ID.String(), "", "reply")
}

// read queries the channel as the named user, with extra JSON filter fields.
func (a *windowFixture) read(name, fields string) []*nostr.Event {
	a.Helper()
	return queryHTTP(a.T, a.c.Gateway(1), "localhost", user(a.T, name), `[{"#h":["`+a.h+`"],`+fields+`}]`)
}

// requireBadRequest requires a query to fail with status 400 and returns the response.
func (a *windowFixture) requireBadRequest(fields string) string {
	a.Helper()
	status, response := e2e.Post(a.T, a.c.Gateway(1), "localhost", user(a.T, "alice"), "/query",
		`[{"#h":["`+a.h+`"],`+fields+`}]`)
	require.Equal(a, http.StatusBadRequest, status)
	return response
}

// window queries a page of top-level messages and splits off the trailing bounds event.
func (a *windowFixture) window(fields string) (events []*nostr.Event, bounds *nostr.Event) {
	a.Helper()
	events = a.read("alice", `"kinds":[9],"top_level":true,`+fields)
	bounds = events[len(events)-1]
	require.Equal(a, nostr.KindWindowBounds, bounds.Kind)
	require.Equal(a, nostrtest.PubKey(e2e.RelayKey), bounds.PubKey)
	return events[:len(events)-1], bounds
}

// cursorFields formats an event's timestamp and ID as JSON fields with the given names.
func cursorFields(ev *nostr.Event, created, id string) string {
	return `"` + created + `":` + strconv.FormatInt(ev.CreatedAt, 10) + `,"` + id + `":"` + ev.ID.String() + `"`
}

// newestFirst orders events as the relay does.
func newestFirst(x, y *nostr.Event) int {
	return cmp.Or(cmp.Compare(y.CreatedAt, x.CreatedAt), slices.Compare(x.ID[:], y.ID[:]))
}

func testWindows(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	a := newWindowFixture(t, c, nostrtest.Tag("private"))
	var roots []*nostr.Event
	for i := range 4 {
		roots = append(roots, a.publish(int64(i/2), nostrtest.Content(strconv.Itoa(i)))) // two per second
	}
	slices.SortFunc(roots, newestFirst)
	reply := a.publish(-1, replyTo(roots[0]))
	like := a.author.MustPublish(nostrtest.Kind(nostr.KindReaction), nostrtest.Content("+"), eTag(roots[0]))
	edit := a.author.MustPublish(nostrtest.Kind(nostr.KindMessageEdit), nostrtest.Channel(a.h),
		nostrtest.Content("better"), eTag(roots[1]))

	events, bounds := a.window(`"limit":2,"include_aux":true,"include_summaries":true`)
	require.Equal(t, roots[:2], events[:2], "replies must not appear as rows")
	require.ElementsMatch(t, []*nostr.Event{like, edit}, events[2:4])
	require.Len(t, events, 5)
	summary := events[4]
	require.Equal(t, nostr.KindThreadSummary, summary.Kind)
	require.Equal(t, nostrtest.PubKey(e2e.RelayKey), summary.PubKey)
	require.Equal(t, nostr.Tags{{"e", roots[0].ID.String()}, {"d", roots[0].ID.String()}, {"h", a.h}}, summary.Tags)
	require.JSONEq(t, `{"reply_count":1,"descendant_count":1,"last_reply_at":`+strconv.FormatInt(reply.CreatedAt, 10)+
		`,"participants":["`+reply.PubKey.String()+`"]}`, summary.Content)
	require.Equal(t, nostr.Tags{{"d", a.h + ":head"}, {"h", a.h}}, bounds.Tags)
	require.JSONEq(t, `{"has_more":true,"next_cursor":{`+cursorFields(roots[1], "created_at", "id")+`}}`, bounds.Content)

	// The second page is exactly full and must still be marked as the last.
	rest, bounds := a.window(`"limit":2,` + cursorFields(roots[1], "until", "before_id"))
	require.Equal(t, roots[2:], rest)
	require.Equal(t, nostr.Tags{
		{"d", a.h + ":" + strconv.FormatInt(roots[1].CreatedAt, 10) + ":" + roots[1].ID.String()}, {"h", a.h},
	}, bounds.Tags)
	require.JSONEq(t, `{"has_more":false,"next_cursor":null}`, bounds.Content)

	for _, channel := range []string{a.h, a.h + "-none"} {
		require.Empty(t, queryHTTP(t, c.Gateway(0), "localhost", user(t, "mallory"),
			`[{"#h":["`+channel+`"],"top_level":true}]`),
			"a hidden channel must look missing")
	}
}

func testBadWindows(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	a := newWindowFixture(t, c)
	id := strings.Repeat("ab", 32)
	const half = `{"code":"invalid","error":"top_level cursor requires both until and before_id, or neither"}`
	require.JSONEq(t, half, a.requireBadRequest(`"top_level":true,"until":1`))
	require.JSONEq(t, half, a.requireBadRequest(`"top_level":true,"before_id":"`+id+`"`))
	require.JSONEq(t, `{"code":"invalid","error":"top_level: before_id must be a 64-hex event id"}`,
		a.requireBadRequest(`"top_level":true,"until":1,"before_id":"`+id[1:]+`"`))
	for _, kind := range []nostr.Kind{nostr.KindThreadSummary, nostr.KindWindowBounds} {
		overlay := a.author.Sign(nostrtest.Kind(kind), nostrtest.Channel(a.h), nostrtest.Tag("d", a.h+":head"))
		require.Equal(t, e2e.Verdict{Message: "restricted: relay-only kind"}, a.author.Publish(overlay))
	}
}

func testThreadReplies(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	a := newWindowFixture(t, c, nostrtest.Tag("private"))
	root := a.publish(2)
	first := a.publish(1, replyTo(root))
	second := a.publish(0, nostrtest.Tag("e", root.ID.String(), "", "root"), replyTo(first))
	thread := `"#e":["` + root.ID.String() + `"],"depth_limit":`
	require.Equal(t, []*nostr.Event{first, second}, a.read("alice", thread+`2`))
	require.Equal(t, []*nostr.Event{first}, a.read("alice", thread+`1`))
	require.Equal(t, []*nostr.Event{first}, a.read("alice", thread+`2,"limit":1`))
	require.Equal(t, []*nostr.Event{second},
		a.read("alice", thread+`2,`+cursorFields(first, "thread_cursor", "thread_cursor_id")))
	require.Empty(t, a.read("mallory", thread+`2`))
}

func testUnknownParent(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	a := newWindowFixture(t, c)
	orphan := a.author.Sign(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(a.h),
		nostrtest.Tag("e", strings.Repeat("ab", 32), "", "reply"))
	require.Equal(t, e2e.Verdict{Message: "invalid: reply parent not found"}, a.author.Publish(orphan))
	require.Empty(t, a.read("alice", `"kinds":[9]`))
}

func testWrongRoot(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	a := newWindowFixture(t, c)
	root, other := a.publish(2), a.publish(1)
	reply := a.author.Sign(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(a.h),
		nostrtest.Tag("e", other.ID.String(), "", "root"), replyTo(root))
	require.Equal(t, e2e.Verdict{Message: "invalid: root tag does not match thread ancestry"}, a.author.Publish(reply))
}

func testTopLevel(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	a := newWindowFixture(t, c)
	root := a.publish(2)
	threaded, broadcast := a.publish(1, replyTo(root)), a.publish(0, replyTo(root), nostrtest.Tag("broadcast", "1"))
	rows, _ := a.window(`"limit":10`)
	require.Equal(t, []*nostr.Event{broadcast, root}, rows)
	require.Equal(t, []*nostr.Event{threaded, broadcast}, a.read("alice", `"#e":["`+root.ID.String()+`"],"depth_limit":1`))
}

// Thread windows page backward through replies, including replies that share a timestamp.
func testThreadWindows(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	a := newWindowFixture(t, c, nostrtest.Tag("private"))
	root := a.publish(9)
	var replies []*nostr.Event
	for i := range 5 {
		replies = append(replies, a.publish(int64(i/4), replyTo(root), nostrtest.Content(strconv.Itoa(i))))
	}
	slices.SortFunc(replies, newestFirst)
	like := a.author.MustPublish(nostrtest.Kind(nostr.KindReaction), nostrtest.Content("+"), eTag(replies[0]))
	edit := a.author.MustPublish(nostrtest.Kind(nostr.KindMessageEdit), nostrtest.Channel(a.h),
		nostrtest.Content("better"), eTag(root))
	window := func(name, fields string) (events []*nostr.Event, bounds *nostr.Event) {
		t.Helper()
		events = a.read(name, `"thread_window":true,"kinds":[9],"#e":["`+root.ID.String()+`"]`+fields)
		bounds = events[len(events)-1]
		require.Equal(t, nostr.KindThreadBounds, bounds.Kind)
		require.Equal(t, nostrtest.PubKey(e2e.RelayKey), bounds.PubKey)
		require.Equal(t, [][]string{{"h", a.h}, {"e", root.ID.String()}}, [][]string{bounds.Tags[1], bounds.Tags[2]})
		return events[:len(events)-1], bounds
	}
	for _, size := range []int{1, 2, 5} { // 5 fits the thread exactly
		var paged []*nostr.Event
		for cursor := ""; ; {
			rows, bounds := window("alice", `,"limit":`+strconv.Itoa(size)+cursor)
			paged = append(paged, rows...)
			last := paged[len(paged)-1]
			if len(paged) == len(replies) {
				require.JSONEq(t, `{"version":1,"direction":"older","has_more":false,"next_cursor":null}`, bounds.Content)
				break
			}
			next := cursorFields(last, "created_at", "id")
			require.JSONEq(t, `{"version":1,"direction":"older","has_more":true,"next_cursor":{`+next+`}}`,
				bounds.Content)
			cursor = "," + cursorFields(last, "until", "before_id")
		}
		require.Equal(t, replies, paged, "pages of %d", size)
	}
	rows, _ := window("alice", `,"limit":1,"include_aux":true`)
	require.Equal(t, replies[:1], rows[:1])
	require.ElementsMatch(t, []*nostr.Event{like, edit}, rows[1:])
	aux := a.read("alice", `"#e":["`+root.ID.String()+`"],"depth_limit":1,"limit":1,"include_aux":true`)
	require.Equal(t, replies[4:], aux[:1], "depth_limit queries start with the oldest reply")
	require.Equal(t, []*nostr.Event{edit}, aux[1:])

	// A non-member gets nothing. Within a readable channel, a hidden, deleted or missing root looks
	// like a thread without replies.
	require.Empty(t, a.read("mallory", `"thread_window":true,"#e":["`+root.ID.String()+`"]`))
	mallory := e2e.Dial(t, c.Gateway(1), user(t, "mallory"))
	own := channelID(t) + "-m"
	mallory.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(own))
	deleted := mallory.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(own))
	mallory.MustPublish(nostrtest.Kind(nostr.KindDeletion), eTag(deleted))
	for _, id := range []string{root.ID.String(), deleted.ID.String(), strings.Repeat("ab", 32)} {
		found := queryHTTP(t, c.Gateway(0), "localhost", user(t, "mallory"),
			`[{"thread_window":true,"#h":["`+own+`"],"#e":["`+id+`"]}]`)
		require.Len(t, found, 1)
		require.JSONEq(t, `{"version":1,"direction":"older","has_more":false,"next_cursor":null}`, found[0].Content)
	}
	overlay := mallory.Sign(nostrtest.Kind(nostr.KindThreadBounds), nostrtest.Channel(own))
	require.Equal(t, e2e.Verdict{Message: "restricted: relay-only kind"}, mallory.Publish(overlay))
}

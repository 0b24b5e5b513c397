package search

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

func TestReadPage_SummarizesThreads(t *testing.T) {
	s, db := newService(t, testConfig())
	c := serve(t, s)
	alice, bob := nostrtest.PubKey("alice"), nostrtest.PubKey("bob")
	community := db.Community(t, "open")
	db.Channel(t, community, "lobby", "open")
	db.Channel(t, community, "secret", "private", bob)
	long := nostrtest.Event(t, "alice", nostrtest.Kind(9), nostrtest.CreatedAt(1), nostrtest.Channel("lobby"))
	quiet := nostrtest.Event(t, "alice", nostrtest.Kind(9), nostrtest.CreatedAt(2), nostrtest.Channel("lobby"))
	hidden := nostrtest.Event(t, "alice", nostrtest.Kind(9), nostrtest.CreatedAt(3), nostrtest.Channel("secret"))
	missing := nostrtest.Event(t, "alice", nostrtest.Kind(9), nostrtest.CreatedAt(4), nostrtest.Channel("lobby"))
	db.Insert(t, community, long, quiet, hidden)
	for _, root := range []*nostr.Event{long, hidden, missing} {
		db.Exec(t, `INSERT INTO ingest.reply_counts (community_id, id, replies, descendants, summary_at)
			VALUES ($1, $2, 3, 40, 50)`,
			int64(community), root.ID[:])
		for i := range 40 {
			reply, author := nostr.ID{root.ID[0], byte(i)}, nostrtest.PubKey(fmt.Sprint("writer ", i/3))
			db.Exec(t, `INSERT INTO ingest.replies (community_id, id, root_id, parent_id, depth, broadcast, pubkey, created_at)
				VALUES ($1, $2, $3, $3, 1, false, $4, $5)`, int64(community), reply[:], root.ID[:], author[:], 100+i)
		}
	}
	threads := func(reader nostr.PubKey) (list []*searchv1.Thread) {
		for _, channel := range []string{"lobby", "secret"} {
			req := windowOf(community, reader, channel, nostr.Filter{Limit: new(10)})
			req.Summaries = true
			resp, err := c.ReadPage(t.Context(), req)
			require.NoError(t, err)
			list = append(list, resp.GetThreads()...)
		}
		return list
	}
	want := &searchv1.Thread{Root: long.ID[:], Replies: 3, Descendants: 40, LastReplyAt: 139, SummaryAt: 50}
	for i := 13; i > 3; i-- {
		author := nostrtest.PubKey(fmt.Sprint("writer ", i))
		want.Participants = append(want.Participants, author[:])
	}
	require.Empty(t, gocmp.Diff([]*searchv1.Thread{want}, threads(alice), protocmp.Transform()))

	// Expired replies are excluded from the summary even before they are purged.
	db.Exec(t, `UPDATE ingest.replies SET expires_at = CASE WHEN created_at < 138 THEN 4000000000 ELSE 1 END
		WHERE root_id = $1 AND created_at > 129`, long.ID[:])
	db.Exec(t, `UPDATE ingest.replies SET parent_id = id WHERE root_id = $1 AND created_at > 138`, long.ID[:])
	require.EqualValues(t, 2, threads(alice)[0].GetReplies())
	require.EqualValues(t, 38, threads(alice)[0].GetDescendants())
	require.EqualValues(t, 137, threads(alice)[0].GetLastReplyAt())
	require.Equal(t, want.GetParticipants()[1], threads(alice)[0].GetParticipants()[0])
	db.Exec(t, `UPDATE ingest.replies SET expires_at = 1`)
	require.Empty(t, threads(alice))
	db.Exec(t, `UPDATE ingest.replies SET expires_at = NULL`)

	require.Len(t, threads(bob), 2)
	db.Exec(t, `UPDATE ingest.events SET kind = 4 WHERE id = $1`, long.ID[:])
	require.Len(t, threads(bob), 1, "bob is not in the audience of a DM from alice")
	db.Ban(t, community, bob)
	require.Empty(t, threads(bob))
}

// threadQuery holds the fields of a request for replies.
type threadQuery struct {
	Community, AfterCreatedAt int64
	Principal                 *commonv1.Principal
	Root, AfterID             []byte
	Channel                   string
	Depth, Limit              uint32
	Kinds                     []uint32
	NewestFirst               bool
}

func (q *threadQuery) request() *searchv1.ReadPageRequest {
	return &searchv1.ReadPageRequest{
		Community: q.Community, Principal: q.Principal, Root: q.Root, Channel: q.Channel,
		Rows: &searchv1.ReadPageRequest_Replies{Replies: &searchv1.ReplyRows{
			Depth: q.Depth, Limit: q.Limit, Kinds: q.Kinds, NewestFirst: q.NewestFirst,
			AfterCreatedAt: q.AfterCreatedAt, AfterId: q.AfterID,
		}},
	}
}

func TestReadPage_PagesReplies(t *testing.T) {
	s, db := newService(t, testConfig())
	c := serve(t, s)
	alice, bob := nostrtest.PubKey("alice"), nostrtest.PubKey("bob")
	community := db.Community(t, "open")
	db.Channel(t, community, "lobby", "open")
	db.Channel(t, community, "secret", "private", bob)
	created := 0
	event := func(channel string, kind nostr.Kind, at int64) *nostr.Event {
		created++
		e := nostrtest.Event(t, "alice", nostrtest.Kind(kind), nostrtest.CreatedAt(at), nostrtest.Channel(channel),
			nostrtest.Content(strconv.Itoa(created)))
		db.Insert(t, community, e)
		return e
	}
	thread := func(channel string) (root *nostr.Event, replies []*nostr.Event) {
		root = event(channel, 9, 1)
		for i := range 6 {
			e := event(channel, nostr.Kind(9+i%2*44992), int64(2+i/3)) // kinds 9 and 45001, three per second
			db.Exec(t, `INSERT INTO ingest.replies (community_id, id, root_id, parent_id, depth, broadcast, pubkey, created_at)
				VALUES ($1, $2, $3, $3, $4, false, $5, $6)`, int64(community), e.ID[:], root.ID[:], 1+i/3, alice[:], e.CreatedAt)
			replies = append(replies, e)
		}
		slices.SortFunc(replies, func(a, b *nostr.Event) int {
			return cmp.Or(cmp.Compare(a.CreatedAt, b.CreatedAt), bytes.Compare(a.ID[:], b.ID[:]))
		})
		return root, replies
	}
	root, replies := thread("lobby")
	secret, hidden := thread("secret")
	more := false
	query := func(req *threadQuery) []string {
		t.Helper()
		req.Community = int64(community)
		if req.Limit == 0 {
			req.Limit = 100
		}
		resp, err := c.ReadPage(t.Context(), req.request())
		require.NoError(t, err)
		more = resp.GetMore()
		list := []string{}
		for _, raw := range resp.GetRows() {
			list = append(list, string(raw))
		}
		return list
	}
	reader := principal(alice)
	require.Equal(t, rawJSON(replies...),
		query(&threadQuery{Principal: reader, Root: root.ID[:], Depth: 100}))
	require.Equal(t, rawJSON(replies[:3]...),
		query(&threadQuery{Principal: reader, Root: root.ID[:], Depth: 1}))
	require.Equal(t, rawJSON(replies...),
		query(&threadQuery{Principal: reader, Root: root.ID[:], Depth: 100, Channel: "lobby"}))
	require.Empty(t, query(&threadQuery{
		Principal: reader, Root: root.ID[:], Depth: 100, Channel: "secret",
	}))
	require.Empty(t, query(&threadQuery{
		Principal: reader, Root: root.ID[:], Depth: 100, Channel: "no\x00where",
	}))
	require.Len(t, query(&threadQuery{
		Principal: reader, Root: root.ID[:], Depth: 100, Kinds: []uint32{9},
	}), 3)
	require.Empty(t, query(&threadQuery{Principal: reader, Root: secret.ID[:], Depth: 100}))
	require.Equal(t, rawJSON(hidden...),
		query(&threadQuery{Principal: principal(bob), Root: secret.ID[:], Depth: 100}))
	got := []string{}
	req := &threadQuery{Principal: reader, Root: root.ID[:], Depth: 100, Limit: 2}
	for i := 0; i < len(replies); i += 2 {
		got = append(got, query(req)...)
		require.Equal(t, i+2 < len(replies), more, "more must be false on the last page, even if it is full")
		last := replies[i+1]
		req.AfterCreatedAt, req.AfterID = last.CreatedAt, last.ID[:]
	}
	require.Equal(t, rawJSON(replies...), got)
	require.Empty(t, query(req))
	require.Equal(t, rawJSON(replies[3:]...),
		query(&threadQuery{Principal: reader, Root: root.ID[:], Depth: 100, AfterCreatedAt: 3}),
		"without a cursor ID, the time bound is inclusive")

	newest := slices.Clone(replies)
	slices.SortFunc(newest, func(a, b *nostr.Event) int {
		return cmp.Or(cmp.Compare(b.CreatedAt, a.CreatedAt), bytes.Compare(a.ID[:], b.ID[:]))
	})
	for size := 1; size <= len(newest)+1; size++ {
		for _, depth := range []uint32{2, 100} {
			for reverse, want := range map[bool][]*nostr.Event{true: newest, false: replies} {
				got = []string{}
				req = &threadQuery{
					Principal: reader, Root: root.ID[:], Depth: depth, Channel: "lobby", NewestFirst: reverse, Limit: uint32(size),
				}
				for more = true; more; {
					got = append(got, query(req)...)
					last := want[len(got)-1]
					req.AfterCreatedAt, req.AfterID = last.CreatedAt, last.ID[:]
					require.Equal(t, len(got) < len(want), more, "pages of %d", size)
				}
				require.Equal(t, rawJSON(want...), got, "pages of %d", size)
			}
		}
	}
	for _, channel := range []string{"", "secret", "lobby"} {
		require.Empty(t, query(&threadQuery{
			Principal: reader, Root: secret.ID[:], Depth: 100, Channel: channel, NewestFirst: true,
		}))
		require.False(t, more)
	}

	// A page truncated by size reports that more replies follow.
	root = event("lobby", 9, 1)
	for i := range 8 {
		e := nostrtest.Event(t, "alice", nostrtest.Kind(9), nostrtest.CreatedAt(int64(10+i)), nostrtest.Channel("lobby"),
			nostrtest.Content(strings.Repeat("x", 1<<20)))
		db.Insert(t, community, e)
		db.Exec(t, `INSERT INTO ingest.replies (community_id, id, root_id, parent_id, depth, broadcast, pubkey, created_at)
			VALUES ($1, $2, $3, $3, 1, false, $4, $5)`, int64(community), e.ID[:], root.ID[:], alice[:], e.CreatedAt)
	}
	for _, first := range []bool{true, false} {
		require.Len(t, query(&threadQuery{
			Principal: reader, Root: root.ID[:], Depth: 1, NewestFirst: first,
		}), 6)
		require.True(t, more)
	}
}

// Five matching replies are scattered among thousands that have the wrong kind, are too deep, or
// have a vanished author.
func TestReadPage_SkipsFilteredReplies(t *testing.T) {
	s, db := newService(t, testConfig())
	c := serve(t, s)
	alice, vanished := nostrtest.PubKey("alice"), nostrtest.PubKey("vanished")
	community := db.Community(t, "open")
	db.Channel(t, community, "lobby", "open")
	root := nostrtest.Event(t, "alice", nostrtest.Kind(9), nostrtest.CreatedAt(1), nostrtest.Channel("lobby"))
	db.Insert(t, community, root)
	var wanted []*nostr.Event
	for i := range 5 {
		e := nostrtest.Event(t, "alice", nostrtest.Kind(45001), nostrtest.CreatedAt(int64(1000*i+500)),
			nostrtest.Channel("lobby"))
		db.Insert(t, community, e)
		wanted = append(wanted, e)
	}
	db.Exec(t, `INSERT INTO ingest.vanished (community_id, pubkey, until, request_id) VALUES ($1, $2, 1000000, $2)`,
		int64(community), vanished[:])
	db.Load(t, community, `
SELECT sha256(n::text::bytea), CASE n % 3 WHEN 1 THEN $2::bytea ELSE $3 END,
    CASE n % 3 WHEN 0 THEN 45003 WHEN 1 THEN 45001 ELSE 9 END, n,
    (SELECT id FROM ingest.channels WHERE community_id = $1 AND h = 'lobby'), '{}'::bytea
FROM generate_series(2, 5000) AS n`, vanished[:], alice[:])
	db.Exec(t, `
INSERT INTO ingest.replies (community_id, id, root_id, parent_id, depth, broadcast, pubkey, created_at)
SELECT e.community_id, e.id, $2, $2, CASE e.kind WHEN 9 THEN 7 ELSE 1 END, false, e.pubkey, e.created_at
FROM ingest.events e WHERE e.community_id = $1 AND e.id <> $2`, int64(community), root.ID[:])

	newest := slices.Clone(wanted)
	slices.Reverse(newest)
	for reverse, list := range map[bool][]*nostr.Event{false: wanted, true: newest} {
		want := rawJSON(list...)
		for size := 1; size <= 2*(len(want)+1); size++ {
			req := &threadQuery{
				Community: int64(community), Principal: principal(alice), Root: root.ID[:], Depth: 100, Kinds: []uint32{45001},
				NewestFirst: reverse, Limit: uint32(1 + size/2),
			}
			if size%2 > 0 {
				req.Depth = 6
			}
			for got := 0; ; {
				resp, err := c.ReadPage(t.Context(), req.request())
				require.NoError(t, err)
				for _, raw := range resp.GetRows() {
					require.Equal(t, want[got], string(raw))
					got++
				}
				require.Equal(t, got < len(want), resp.GetMore())
				if !resp.GetMore() {
					require.Equal(t, len(want), got)
					break
				}
				last := list[got-1]
				req.AfterCreatedAt, req.AfterID = last.CreatedAt, last.ID[:]
			}
		}
	}
}

package search

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/fixture"
	"github.com/apiary-relay/apiary/services/search/internal/page"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

func windowOf(community tenant.ID, reader nostr.PubKey, channel string, f nostr.Filter) *searchv1.ReadPageRequest {
	f.Tags = []nostr.TagCondition{{Name: 'h', Values: []string{channel}}}
	return &searchv1.ReadPageRequest{
		Community: int64(community), Principal: principal(reader), Channel: channel,
		Rows: &searchv1.ReadPageRequest_Window{Window: &searchv1.WindowRows{Filter: nostrpb.FilterToProto(&f)}},
	}
}

func texts(events [][]byte) []string {
	list := []string{}
	for _, raw := range events {
		list = append(list, string(raw))
	}
	return list
}

// A window returns non-replies and direct replies that were broadcast.
func TestReadPage_WindowHasTheTopLevel(t *testing.T) {
	s, db := newService(t, testConfig())
	c := serve(t, s)
	alice := nostrtest.PubKey("alice")
	community := db.Community(t, "open")
	db.Channel(t, community, "lobby", "open")
	db.Channel(t, community, "secret", "private", nostrtest.PubKey("bob"))
	event := func(at int64, channel string) *nostr.Event {
		e := nostrtest.Event(t, "alice", nostrtest.Kind(9), nostrtest.CreatedAt(at), nostrtest.Channel(channel))
		db.Insert(t, community, e)
		return e
	}
	root, reply, deep, broadcast, deepBroadcast, late := event(1, "lobby"), event(2, "lobby"), event(3, "lobby"),
		event(4, "lobby"), event(5, "lobby"), event(6, "lobby")
	event(7, "secret")
	query := func(channel string, limit int, after []byte, mutate func(*nostr.Filter)) []string {
		f := nostr.Filter{Limit: &limit}
		mutate(&f)
		req := windowOf(community, alice, channel, f)
		req.GetWindow().AfterId = after
		resp, err := c.ReadPage(t.Context(), req)
		require.NoError(t, err)
		return texts(resp.GetRows())
	}
	db.Exec(t, `UPDATE ingest.events SET in_thread = true WHERE id IN ($1, $2, $3)`,
		reply.ID[:], deep.ID[:], deepBroadcast.ID[:])
	for _, mutate := range []func(*nostr.Filter){
		func(*nostr.Filter) {},
		func(f *nostr.Filter) { f.Kinds = []nostr.Kind{9} },
		func(f *nostr.Filter) { f.Authors = []nostr.PubKey{alice} },
		func(f *nostr.Filter) {
			f.IDs = []nostr.ID{root.ID, reply.ID, deep.ID, broadcast.ID, deepBroadcast.ID, late.ID}
		},
	} {
		require.Equal(t, rawJSON(late, broadcast, root), query("lobby", 10, nil, mutate))
		require.Equal(t, rawJSON(late, broadcast), query("lobby", 2, nil, mutate))
		require.Equal(t, rawJSON(root), query("lobby", 2, broadcast.ID[:], func(f *nostr.Filter) {
			mutate(f)
			f.Until = &broadcast.CreatedAt
		}))
		require.Empty(t, query("secret", 10, nil, mutate))
		require.Empty(t, query("nowhere", 10, nil, mutate))
	}
}

// pageFixture is a private channel of alice's with three messages.
type pageFixture struct {
	s         *Service
	db        *fixture.DB
	community tenant.ID
	// rows is newest first. related holds a reaction to rows[0], and an older edit of it.
	rows, related []*nostr.Event
}

func newPageFixture(t *testing.T) (f pageFixture) {
	t.Helper()
	f.s, f.db = newService(t, testConfig())
	f.community = f.db.Community(t, "open")
	f.db.Channel(t, f.community, "team", "private", nostrtest.PubKey("alice"))
	f.db.Channel(t, f.community, "other", "open")
	insert := func(channel string, kind nostr.Kind, opts ...nostrtest.Option) *nostr.Event {
		e := nostrtest.Event(t, "bob", append(opts, nostrtest.Kind(kind), nostrtest.Channel(channel))...)
		f.db.Insert(t, f.community, e)
		return e
	}
	about := func(e *nostr.Event) nostrtest.Option { return nostrtest.Tag("e", e.ID.String()) }
	for i := range int64(3) {
		f.rows = append(f.rows, insert("team", nostr.KindChat, nostrtest.CreatedAt(9-i)))
	}
	f.related = []*nostr.Event{
		insert("team", nostr.KindReaction, about(f.rows[0]), nostrtest.CreatedAt(11)),
		insert("team", nostr.KindMessageEdit, about(f.rows[0]), nostrtest.CreatedAt(10)),
	}
	insert("team", nostr.KindReaction, about(f.rows[2]))
	insert("other", nostr.KindReaction, about(f.rows[0]))
	return f
}

func (f pageFixture) window(reader string, limit int) *searchv1.ReadPageRequest {
	req := windowOf(f.community, nostrtest.PubKey(reader), "team", nostr.Filter{Kinds: []nostr.Kind{9}, Limit: &limit})
	req.Related = true
	return req
}

func (f pageFixture) read(t *testing.T, req *searchv1.ReadPageRequest) *searchv1.ReadPageResponse {
	t.Helper()
	resp, err := f.s.ReadPage(t.Context(), req)
	require.NoError(t, err)
	return resp
}

func TestReadPage_IsWholeIfAccessEndsDuringTheRead(t *testing.T) {
	t.Parallel()
	f := newPageFixture(t)
	req, err := f.s.parsePage(f.window("alice", 2))
	require.NoError(t, err)
	ban := sync.OnceFunc(func() { f.db.Ban(t, f.community, nostrtest.PubKey("alice")) })
	var resp *searchv1.ReadPageResponse
	require.NoError(t, f.s.store.InSnapshot(t.Context(), func(ctx context.Context, s store.Snapshot) (err error) {
		resp, err = page.Read(ctx, s, req, func(*plan.Plan, time.Duration, int) { ban() })
		return err
	}))
	require.Equal(t, rawJSON(f.rows[:2]...), texts(resp.GetRows()))
	require.Equal(t, rawJSON(f.related...), texts(resp.GetRelated()))
	require.True(t, resp.GetMore() && resp.GetAdmitted() && resp.GetReadable())
	require.Empty(t, f.read(t, f.window("alice", 2)).String(), "the next read sees the ban")
}

func TestReadPage_HiddenChannelLooksMissing(t *testing.T) {
	t.Parallel()
	f := newPageFixture(t)
	thread := f.window("eve", 2)
	thread.Rows = nil
	thread.Root = f.rows[0].ID[:]
	missing := windowOf(f.community, nostrtest.PubKey("eve"), "nowhere", nostr.Filter{Limit: new(2)})
	for _, req := range []*searchv1.ReadPageRequest{f.window("eve", 2), thread, missing} {
		require.True(t, proto.Equal(&searchv1.ReadPageResponse{Admitted: true}, f.read(t, req)), req)
	}
}

func TestReadPage_ThreadHasTheRootsRelatedEvents(t *testing.T) {
	t.Parallel()
	f := newPageFixture(t)
	req := f.window("alice", 2)
	req.Root = f.rows[0].ID[:]
	req.Rows = &searchv1.ReadPageRequest_Replies{Replies: &searchv1.ReplyRows{Depth: 1, Limit: 1}}
	require.Equal(t, rawJSON(f.related...), texts(f.read(t, req).GetRelated()))
}

func TestReadPage_WindowContinuesAfterItsByteLimit(t *testing.T) {
	t.Parallel()
	f := newPageFixture(t)
	require.False(t, f.read(t, f.window("alice", 3)).GetMore())
	f.s.cfg.MaxResponseSize = int64(len(nostrtest.Raw(f.rows[0]))) + 1
	resp := f.read(t, f.window("alice", 3))
	require.Equal(t, rawJSON(f.rows[0]), texts(resp.GetRows()))
	require.True(t, resp.GetMore())
}

func TestReadPage_RejectsInvalidRequests(t *testing.T) {
	t.Parallel()
	s, _ := newService(t, testConfig())
	type request = *searchv1.ReadPageRequest
	id := make([]byte, 32)
	replies := func(root []byte, rows *searchv1.ReplyRows) func(request) {
		return func(r request) {
			r.Root = root
			r.Rows = &searchv1.ReadPageRequest_Replies{Replies: rows}
		}
	}
	for name, spoil := range map[string]func(request){
		"no community":         func(r request) { r.Community = 0 },
		"no reader":            func(r request) { r.Principal = nil },
		"short key":            func(r request) { r.Principal.Pubkeys[0] = id[1:] },
		"short root ID":        func(r request) { r.Root = id[1:] },
		"window without #h":    func(r request) { r.GetWindow().Filter.Tags = nil },
		"too many rows":        func(r request) { r.GetWindow().Filter.Limit = new(uint32(maxWindowRows + 1)) },
		"cursor without until": func(r request) { r.GetWindow().AfterId = id },
		"no root":              replies(nil, &searchv1.ReplyRows{Limit: 1}),
		"no limit":             replies(id, &searchv1.ReplyRows{}),
		"too many replies":     replies(id, &searchv1.ReplyRows{Limit: maxReplies + 1}),
		"short cursor ID":      replies(id, &searchv1.ReplyRows{Limit: 1, AfterId: id[1:]}),
	} {
		req := windowOf(1, nostr.PubKey{1}, "lobby", nostr.Filter{Limit: new(1)})
		spoil(req)
		_, err := s.ReadPage(t.Context(), req)
		require.Equal(t, fault.Invalid, fault.ReasonOf(err), name)
	}
}

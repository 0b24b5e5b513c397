package write_test

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

var (
	noParent  = policy.Invalid("reply parent not found").WithCode(errcode.ParentNotFound)
	wrongRoot = policy.Verdict{Reason: fault.Invalid, Message: "root tag does not match thread ancestry"}
)

func root(ve *policy.ValidatedEvent) nostrtest.Option {
	return nostrtest.Tag("e", storetest.HexID(ve), "", "root")
}

func threadPosition(f *storetest.Fixture, ve *policy.ValidatedEvent) (root, parent string, depth int, broadcast bool) {
	f.T.Helper()
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(), `
SELECT encode(root_id, 'hex'), encode(parent_id, 'hex'), depth, broadcast FROM ingest.replies
WHERE community_id = $1 AND id = $2`,
		ve.Community, ve.Event.ID[:]).Scan(&root, &parent, &depth, &broadcast))
	return root, parent, depth, broadcast
}

// replyCounts returns an event's direct reply count and descendant count.
func replyCounts(f *storetest.Fixture, ve *policy.ValidatedEvent) [2]int {
	f.T.Helper()
	return [2]int{
		f.Count(`SELECT coalesce(sum(replies), 0) FROM ingest.reply_counts WHERE community_id = $1 AND id = $2`, ve.Community,
			ve.Event.ID[:]),
		f.Count(`SELECT coalesce(sum(descendants), 0) FROM ingest.reply_counts WHERE community_id = $1 AND id = $2`,
			ve.Community, ve.Event.ID[:]),
	}
}

// summaryOf returns the thread summary that was published and its content, or nil if there is none.
func summaryOf(t *testing.T, row events.Published) (*nostr.Event, map[string]any) {
	t.Helper()
	for _, envelope := range storetest.Envelopes(row) {
		if envelope.GetHeader().GetKind() != uint32(nostr.KindThreadSummary) {
			continue
		}
		ev, err := wire.DecodeEvent(envelope.GetRaw(), wire.Limits{})
		require.NoError(t, err)
		require.NoError(t, ev.Verify())
		require.Equal(t, nostrtest.PubKey("relay"), ev.PubKey)
		h, _ := ev.Channel()
		require.Equal(t, h, envelope.GetHeader().GetChannel())
		var content map[string]any
		require.NoError(t, json.Unmarshal([]byte(ev.Content), &content))
		return ev, content
	}
	return nil, nil
}

func TestReply_StoresThreadPosition(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	first := f.Chat("alice", "general", "first")
	f.MustAccept(first)
	direct := f.Chat("bob", "general", "direct", reply(first))
	both := f.Chat("bob", "general", "both", root(first), reply(first), nostrtest.Tag("broadcast", "1"))
	f.MustAccept(direct, both)
	nested := f.Chat("carol", "general", "nested", root(first), reply(direct))
	short := f.ValidatedEvent("carol", nostrtest.Kind(40002), nostrtest.Channel("general"),
		nostrtest.Content("short"), reply(direct))
	reference := f.Chat("carol", "general", "root tag only", root(first))
	f.MustAccept(nested, short, reference)
	late := f.Chat("dave", "general", "reply to a root reference", root(first), reply(reference))
	f.MustAccept(late)

	for _, c := range []struct {
		reply, parent *policy.ValidatedEvent
		depth         int
		broadcast     bool
	}{
		{direct, first, 1, false},
		{both, first, 1, true},
		{nested, direct, 2, false},
		{short, direct, 2, false},
		{late, reference, 2, false},
	} {
		r, p, depth, broadcast := threadPosition(f, c.reply)
		require.Equal(t, []any{storetest.HexID(first), storetest.HexID(c.parent), c.depth, c.broadcast},
			[]any{r, p, depth, broadcast}, c.reply.Event.Content)
	}
	require.Equal(t, 5, f.Count(`SELECT count(*) FROM ingest.replies`))
	require.Equal(t, 4, f.Count(`SELECT count(*) FROM ingest.events WHERE in_thread`))
	require.Equal(t, 4, f.Count(`
SELECT count(*) FROM ingest.events e JOIN ingest.replies r ON r.id = e.id
WHERE e.in_thread AND NOT (r.broadcast AND r.depth = 1)`),
		"in_thread must be set on all replies except broadcast direct ones")
	require.Equal(t, [2]int{2, 5}, replyCounts(f, first))
	require.Equal(t, [2]int{2, 0}, replyCounts(f, direct))
	require.Equal(t, policy.Duplicate, f.Submit(nested))
	require.Equal(t, [2]int{2, 5}, replyCounts(f, first), "counted once")
}

func TestReply_RejectsInvalidAncestry(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	f.CreateChannel("other")
	f.CreateChannel("secret", nostrtest.Tag("private"))
	second := f.NewCommunity("two.example", api.AccessOpen)
	first, another, elsewhere, hidden := f.Chat("alice", "general", "1"), f.Chat("alice", "general", "2"),
		f.Chat("alice", "other", "3"), f.Chat("owner", "secret", "4")
	deleted, note, foreign := f.Chat("alice", "general", "5"), f.ValidatedEvent("alice"),
		f.ValidatedEventIn(second, "alice")
	f.MustAccept(first, another, elsewhere, hidden, deleted, note, foreign)
	direct := f.Chat("bob", "general", "direct", reply(first))
	f.MustAccept(f.ValidatedEvent("alice", storetest.Deletion(storetest.E(deleted))...), direct)
	missing := nostrtest.Tag("e", strings.Repeat("ab", 32), "", "reply")
	for name, parent := range map[string]nostrtest.Option{
		"missing": missing, "in another channel": reply(elsewhere), "hidden": reply(hidden), "deleted": reply(deleted),
		"global": reply(note), "in another community": reply(foreign),
	} {
		require.Equal(t, noParent, f.Submit(f.Chat("bob", "general", "x", parent)), name)
		require.Equal(t, noParent, f.Submit(f.Chat("bob", "general", "x", root(first), parent)), name)
	}
	for name, tags := range map[string][]nostrtest.Option{
		"another root":                  {root(another), reply(direct)},
		"root is a reply":               {root(direct), reply(first)},
		"missing root":                  {nostrtest.Tag("e", strings.Repeat("ab", 32), "", "root"), reply(first)},
		"hidden root":                   {root(hidden), reply(first)},
		"root not referenced by parent": {root(another), reply(first)},
	} {
		require.Equal(t, wrongRoot, f.Submit(f.Chat("bob", "general", "x", tags...)), name)
	}
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.replies`))

	parent := direct
	for depth := 2; depth <= policy.MaxDepth; depth++ {
		next := f.Chat("bob", "general", strconv.Itoa(depth), reply(parent))
		f.MustAccept(next)
		parent = next
	}
	require.Equal(t, policy.Verdict{Reason: fault.Invalid, Message: "thread depth limit exceeded (maximum 100)"},
		f.Submit(f.Chat("bob", "general", "x", reply(parent))))
	require.Equal(t, [2]int{1, policy.MaxDepth}, replyCounts(f, first))
}

func TestReply_ContinuesThreadWithoutRoot(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	f.CreateChannel("secret", nostrtest.Tag("private"))
	first := f.Chat("alice", "general", "first")
	hidden := f.Chat("owner", "secret", "hidden")
	f.MustAccept(first, hidden)
	direct := f.Chat("bob", "general", "direct", reply(first))
	f.MustAccept(direct, f.Chat("owner", "secret", "hidden reply", reply(hidden)))
	f.MustAccept(f.ValidatedEvent("alice", storetest.Deletion(storetest.E(first))...))
	f.MustAccept(f.ValidatedEvent("owner", storetest.Deletion(storetest.E(hidden))...))

	later := f.Chat("carol", "general", "later", root(first), reply(first))
	reaction := f.ValidatedEvent("dave", nostrtest.Kind(nostr.KindReaction), nostrtest.Channel("general"),
		storetest.E(first))
	verdicts, _ := f.Commit(later, reaction)
	require.Equal(t, []policy.Verdict{{}, noReactionTarget}, verdicts)
	r, p, depth, _ := threadPosition(f, later)
	require.Equal(t, []any{storetest.HexID(first), storetest.HexID(first), 1}, []any{r, p, depth})
	require.Equal(t, [2]int{2, 2}, replyCounts(f, first))

	require.Equal(t, wrongRoot, f.Submit(f.Chat("carol", "general", "x", root(direct), reply(first))))
	require.Equal(t, noParent, f.Submit(f.Chat("carol", "general", "x", reply(hidden))), "a hidden thread")
	require.Equal(t, noParent, f.Submit(f.Chat("owner", "secret", "x", reply(first))), "another channel")

	f.MustAccept(f.ValidatedEvent("bob", storetest.Deletion(storetest.E(direct))...))
	_, err := f.Admin.Exec(t.Context(), `UPDATE ingest.events SET expires_at = 1 WHERE id = $1`, later.Event.ID[:])
	require.NoError(t, err)
	require.Equal(t, noParent, f.Submit(f.Chat("carol", "general", "x", reply(first))), "no readable reply remains")
}

func TestReply_DeletionDecrementsCounts(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	first := f.Chat("alice", "general", "first")
	f.MustAccept(first)
	direct, other := f.Chat("bob", "general", "direct", reply(first)), f.Chat("carol", "general", "other", reply(first))
	f.MustAccept(direct, other)
	nested := f.Chat("carol", "general", "nested", reply(direct))
	f.MustAccept(nested)
	f.MustAccept(f.ValidatedEvent("bob", storetest.Deletion(storetest.E(direct))...))
	require.Equal(t, [2]int{1, 2}, replyCounts(f, first), "carol's direct and nested replies remain")
	f.MustAccept(f.ValidatedEvent("alice", storetest.Deletion(storetest.E(first))...))
	require.Equal(t, [2]int{1, 2}, replyCounts(f, first))
	f.MustAccept(f.ValidatedEvent("carol", storetest.Deletion(storetest.E(other), storetest.E(nested))...))
	require.Equal(t, [2]int{0, 0}, replyCounts(f, first))
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.replies`))
}

func TestReply_CountsExactUnderConcurrency(t *testing.T) {
	const rounds, roots = 30, 5
	f := storetest.New(t)
	f.CreateChannel("general")
	first := make([]*policy.ValidatedEvent, roots)
	for i := range first {
		first[i] = f.Chat("alice", "general", strconv.Itoa(i))
	}
	f.MustAccept(first...)
	var group errgroup.Group
	for replica, s := range []*storetest.Fixture{f.Replica(), f.Replica()} {
		group.Go(func() error {
			for round := range rounds {
				batch := make([]*policy.ValidatedEvent, 0, roots)
				for i := range first {
					target := first[(i*(replica*2-1)+roots)%roots] // the replicas use opposite orders
					batch = append(batch, f.Chat("author "+strconv.Itoa(replica), "general", strconv.Itoa(round), reply(target)))
				}
				if _, err := s.Events.Commit(t.Context(), batch); err != nil {
					return err
				}
				if round%3 == 0 {
					if _, err := s.Events.Commit(t.Context(), []*policy.ValidatedEvent{
						f.ValidatedEvent("author "+strconv.Itoa(replica),
							storetest.Deletion(storetest.E(batch[0]), storetest.E(batch[1]))...),
					}); err != nil {
						return err
					}
				}
			}
			return nil
		})
	}
	require.NoError(t, group.Wait())
	left := f.Count(`SELECT count(*) FROM ingest.replies`)
	require.Equal(t, 2*rounds*roots-2*2*rounds/3, left)
	require.Equal(t, left, f.Count(`SELECT count(*) FROM ingest.events WHERE kind = 9`)-roots)
	require.Zero(t, f.Count(`
SELECT count(*) FROM ingest.reply_counts c
WHERE c.replies <> (SELECT count(*) FROM ingest.replies r WHERE r.parent_id = c.id)
    OR c.descendants <> (SELECT count(*) FROM ingest.replies r WHERE r.root_id = c.id)`))
}

func TestSummary_TracksThreadChanges(t *testing.T) {
	f := storetest.New(t).WithKey()
	f.CreateChannel("general")
	_, err := f.Admin.Exec(t.Context(), `UPDATE ingest.channels SET acl_version = 7`)
	require.NoError(t, err)
	first := f.Chat("alice", "general", "first")
	f.MustAccept(first)
	commitSummary := func(batch ...*policy.ValidatedEvent) (*nostr.Event, map[string]any) {
		t.Helper()
		verdicts, row := f.Commit(batch...)
		for _, v := range verdicts {
			require.Equal(t, policy.Verdict{}, v)
		}
		return summaryOf(t, row)
	}
	direct := f.Chat("bob", "general", "direct", reply(first), nostrtest.CreatedAt(nostrtest.Epoch+5))
	ev, content := commitSummary(direct)
	require.Equal(t, f.LogLength(),
		f.Count(`SELECT seq FROM commitlog.entries WHERE type = 'summary' AND id = $1`, ev.ID[:]))
	id := first.Event.ID.String()
	require.Equal(t, nostr.Tags{{"e", id}, {"d", id}, {"h", "general"}}, ev.Tags)
	bob, carol := nostrtest.PubKey("bob").String(), nostrtest.PubKey("carol").String()
	require.Equal(t, map[string]any{
		"reply_count": 1.0, "descendant_count": 1.0, "last_reply_at": float64(nostrtest.Epoch + 5),
		"participants": []any{bob},
	}, content)

	nested := f.Chat("carol", "general", "nested", reply(direct), nostrtest.CreatedAt(nostrtest.Epoch+9))
	older := f.Chat("bob", "general", "older", reply(first), nostrtest.CreatedAt(nostrtest.Epoch+7))
	next, content := commitSummary(nested, older)
	require.Greater(t, next.CreatedAt, ev.CreatedAt, "each summary must supersede the last")
	require.Equal(t, map[string]any{
		"reply_count": 2.0, "descendant_count": 3.0, "last_reply_at": float64(nostrtest.Epoch + 9),
		"participants": []any{carol, bob},
	}, content)

	last, content := commitSummary(f.ValidatedEvent("carol", storetest.Deletion(storetest.E(nested))...))
	require.Greater(t, last.CreatedAt, next.CreatedAt)
	require.Equal(t, map[string]any{
		"reply_count": 2.0, "descendant_count": 2.0, "last_reply_at": float64(nostrtest.Epoch + 7),
		"participants": []any{bob},
	}, content)
	_, content = commitSummary(f.ValidatedEvent("bob", storetest.Deletion(storetest.E(direct), storetest.E(older))...))
	require.Equal(t, map[string]any{
		"reply_count": 0.0, "descendant_count": 0.0, "last_reply_at": nil, "participants": []any{},
	}, content)
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.events WHERE kind = 39005`), "summaries must not be stored")

	// Expired replies are not counted, even before they are swept.
	expiring := f.Chat("carol", "general", "fleeting", reply(first), nostrtest.Tag("expiration", "4000000000"))
	f.MustAccept(expiring)
	expire := func(at int64) {
		_, err := f.Admin.Exec(t.Context(), `UPDATE ingest.replies SET expires_at = $1 WHERE expires_at IS NOT NULL`, at)
		require.NoError(t, err)
	}
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.replies WHERE expires_at = 4000000000`))
	expire(nostrtest.Epoch)
	permanent := f.Chat("bob", "general", "lasting", reply(first), nostrtest.CreatedAt(nostrtest.Epoch-1))
	_, content = commitSummary(permanent)
	require.Equal(t, map[string]any{
		"reply_count": 1.0, "descendant_count": 1.0, "last_reply_at": float64(nostrtest.Epoch - 1),
		"participants": []any{bob},
	}, content)
	expire(4_000_000_000)
	f.MustAccept(f.ValidatedEvent("carol", storetest.Deletion(storetest.E(expiring))...))
	_, content = commitSummary(f.ValidatedEvent("bob", storetest.Deletion(storetest.E(permanent))...))
	require.Equal(t, map[string]any{
		"reply_count": 0.0, "descendant_count": 0.0, "last_reply_at": nil, "participants": []any{},
	}, content)

	// A kind 9005 deletion updates the summary.
	moderated := f.Chat("bob", "general", "moderated", reply(first))
	f.MustAccept(moderated)
	_, content = commitSummary(f.Command(f.Community, "owner", nostr.KindDeleteEvent, nostrtest.Channel("general"),
		storetest.E(moderated)))
	require.Equal(t, map[string]any{
		"reply_count": 0.0, "descendant_count": 0.0, "last_reply_at": nil, "participants": []any{},
	}, content)

	// An event ban updates the summary.
	var rows []events.Published
	f.OnPublish(func(row events.Published) { rows = append(rows, row) })
	removed := f.Chat("bob", "general", "removed", reply(first))
	f.MustAccept(removed)
	rows = nil
	f.Moderate(moderation.BanEvent(removed.Event.ID))
	require.Len(t, rows, 1)
	_, content = summaryOf(t, rows[0])
	require.Equal(t, map[string]any{
		"reply_count": 0.0, "descendant_count": 0.0, "last_reply_at": nil, "participants": []any{},
	}, content)
	alone := f.Chat("bob", "general", "alone")
	f.MustAccept(alone)
	rows = nil
	f.Moderate(moderation.BanEvent(alone.Event.ID))
	require.Len(t, rows, 1, "each ban publishes a notice")
	ev, _ = summaryOf(t, rows[0])
	require.Nil(t, ev, "a message outside a thread causes no summary")

	// A thread whose root is deleted gets no summary.
	another := f.Chat("bob", "general", "another", reply(first))
	f.MustAccept(another, f.ValidatedEvent("alice", storetest.Deletion(storetest.E(first))...))
	ev, _ = commitSummary(f.Chat("carol", "general", "still", reply(another)))
	require.Nil(t, ev)
}

// The threads are erased one event at a time: one starts with its root and the other ends with it.
func TestErase_RemovesCountsWithThread(t *testing.T) {
	f := storetest.New(t).WithKey()
	f.CreateChannel("general")
	for i, step := range []int64{1, -1} {
		at := func(n int64) nostrtest.Option { return nostrtest.CreatedAt(nostrtest.Epoch + step*n) }
		first := f.Chat("alice", "general", "first"+strconv.Itoa(i), at(10))
		f.MustAccept(first)
		direct := f.Chat("alice", "general", "direct", reply(first), at(20))
		f.MustAccept(direct)
		f.MustAccept(f.Chat("alice", "general", "nested", reply(direct), at(30)))
	}
	require.Equal(t, 4, f.Count(`SELECT count(*) FROM ingest.reply_counts`))
	v := f.Submit(f.Command(f.Community, "owner", nostr.KindDeleteChannel, nostrtest.Channel("general")))
	require.Equal(t, policy.Verdict{}, v)
	f.EmptyTrash()
	for {
		n, err := f.Channels.SweepDeleted(t.Context(), clock.Assume(time.Now().Add(time.Minute)), 1)
		require.NoError(t, err)
		if n == 0 {
			break
		}
	}
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.replies`))
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.reply_counts`))
}

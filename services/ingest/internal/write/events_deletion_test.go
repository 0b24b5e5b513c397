package write_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestDeletion_ByID(t *testing.T) {
	f := storetest.New(t)
	mine := f.ValidatedEvent("alice", nostrtest.Content("mine"), nostrtest.Tag("t", "x"),
		nostrtest.Tag("r", padded("http://")))
	kept := f.ValidatedEvent("alice", nostrtest.Content("kept"), nostrtest.Tag("t", "x"))
	other := f.ValidatedEvent("bob", nostrtest.Content("bob's"), nostrtest.Tag("t", "x"))
	early := f.ValidatedEvent("alice", nostrtest.Content("comes after its deletion"))
	f.MustAccept(mine, kept, other)
	require.Equal(t, policy.NotDeletable,
		f.Submit(f.ValidatedEvent("alice", storetest.Deletion(storetest.E(kept), storetest.E(other))...)))
	v, row := f.Execute(f.ValidatedEvent("alice", storetest.Deletion(storetest.E(early))...))
	require.Zero(t, v)
	require.Empty(t, storetest.Envelopes(row), "a request with a missing target is not published")
	request := f.ValidatedEvent("alice", storetest.Deletion(storetest.E(mine))...)
	f.MustAccept(request)
	f.RequireStored(kept, other, request)

	for _, erased := range []*policy.ValidatedEvent{mine, early} {
		require.Equal(t, policy.Deleted, f.Submit(erased))
	}
	require.Equal(t, policy.Duplicate, f.Submit(other), "a deletion applies only to its author's events")
	require.Equal(t, policy.Duplicate, f.Submit(request))
	f.RequireStored(kept, other, request)

	// The tombstone does not apply to other communities.
	second := f.NewCommunity("two.example", api.AccessOpen)
	f.MustAccept(f.ValidatedEventIn(second, "alice", nostrtest.Content("mine"), nostrtest.Tag("t", "x"),
		nostrtest.Tag("r", padded("http://"))))
}

func TestDeletion_IgnoresOtherUsersTombstone(t *testing.T) {
	f := storetest.New(t)
	ev := f.ValidatedEvent("alice", nostrtest.Content("hello"))
	request := f.ValidatedEvent("mallory", storetest.Deletion(storetest.E(ev))...)
	f.MustAccept(request, ev)
	f.RequireStored(ev)
}

func TestDeletion_CannotBeDeleted(t *testing.T) {
	f := storetest.New(t)
	note := f.ValidatedEvent("alice", nostrtest.Content("hello"))
	first := f.ValidatedEvent("alice", storetest.Deletion(storetest.E(note))...)
	second := f.ValidatedEvent("alice", storetest.Deletion(storetest.E(first))...)
	f.MustAccept(note, first)
	require.Equal(t, policy.NotDeletable, f.Submit(second))
	f.RequireStored(first)
	// A tombstone does not block a deletion that arrives later, either.
	third := f.ValidatedEvent("alice", storetest.Deletion(storetest.E(note), nostrtest.Content("third"))...)
	f.MustAccept(f.ValidatedEvent("alice", storetest.Deletion(storetest.E(third))...), third)
}

func TestDeletion_ByAddress(t *testing.T) {
	f := storetest.New(t)
	article := func(author, d string, created int64) *policy.ValidatedEvent {
		return f.ValidatedEvent(author, nostrtest.Kind(30023), nostrtest.Tag("d", d), nostrtest.CreatedAt(created))
	}
	mine, later, otherD := article("alice", "x", nostrtest.Epoch), article("alice", "later", nostrtest.Epoch+1),
		article("alice", "y", 1)
	bobs := article("bob", "x", 1)
	relays := f.ValidatedEvent("alice", nostrtest.Kind(10002), nostrtest.CreatedAt(1))
	longD := article("alice", padded("d")[:1000], 1)
	f.MustAccept(mine, later, otherD, bobs, relays, longD)
	require.Equal(t, policy.NotDeletable,
		f.Submit(f.ValidatedEvent("alice", storetest.Deletion(aTag("bob", "30023", "x"))...)))
	request := f.ValidatedEvent("alice",
		storetest.Deletion(aTag("alice", "30023", "x"), aTag("alice", "30023", "later"),
			aTag("alice", "10002", ""), aTag("alice", "30023", padded("d")[:1000]))...)
	f.MustAccept(request)
	f.RequireStored(later, otherD, bobs, request)

	require.Equal(t, policy.Deleted, f.Submit(mine))
	require.Equal(t, policy.Deleted, f.Submit(article("alice", "x", 5)), "all older versions are covered")
	require.Equal(t, policy.Deleted, f.Submit(article("alice", "later", nostrtest.Epoch)),
		"covered even though a newer version is stored")
	revived := article("alice", "x", nostrtest.Epoch+1)
	f.MustAccept(revived)

	// An older request does not shorten the tombstone.
	f.MustAccept(f.ValidatedEvent("alice", nostrtest.Kind(5), nostrtest.CreatedAt(3), aTag("alice", "30023", "x")))
	require.Equal(t, policy.Deleted, f.Submit(article("alice", "x", 6)))
}

func TestDeletion_ByIDFreesAddress(t *testing.T) {
	f := storetest.New(t)
	v1 := f.ValidatedEvent("alice", nostrtest.Kind(0), nostrtest.Content("{}"), nostrtest.CreatedAt(1))
	v2 := f.ValidatedEvent("alice", nostrtest.Kind(0), nostrtest.Content("[]"), nostrtest.CreatedAt(2))
	f.MustAccept(v1, v2)
	request := f.ValidatedEvent("alice", storetest.Deletion(storetest.E(v2))...)
	f.MustAccept(request)
	f.RequireStored(request)
	require.Equal(t, policy.Deleted, f.Submit(v2))
	f.MustAccept(v1)
	f.RequireStored(request, v1)
}

func TestDeletion_SharesBatchWithOtherAuthors(t *testing.T) {
	f := storetest.New(t)
	old := f.ValidatedEvent("alice", nostrtest.Content("old"))
	f.MustAccept(old)
	request, bobs := f.ValidatedEvent("alice", storetest.Deletion(storetest.E(old))...),
		f.ValidatedEvent("bob", nostrtest.Content("new"))
	verdicts, row := f.Commit(request, bobs)
	require.Equal(t, []policy.Verdict{{}, {}}, verdicts)
	list := storetest.Envelopes(row)
	require.Len(t, list, 2, "the request must be published")
	f.RequireStored(request, bobs)
}

// A gift wrap is signed with a one-time key, so its recipient can delete it (NIP-59), even in
// advance.
func TestDeletion_ByGiftWrapRecipient(t *testing.T) {
	f := storetest.New(t)
	wrap := func(content string, opts ...nostrtest.Option) *policy.ValidatedEvent {
		return f.ValidatedEvent("one-time",
			append(opts, nostrtest.Kind(1059), nostrtest.Content(content),
				nostrtest.Tag("p", nostrtest.PubKey("alice").String()))...)
	}
	mine, early, kept := wrap("mine"), wrap("early"), wrap("kept")
	note := f.ValidatedEvent("bob", nostrtest.Content("names alice"),
		nostrtest.Tag("p", nostrtest.PubKey("alice").String()))
	f.MustAccept(mine, kept, note)
	outsider := f.ValidatedEvent("bob", storetest.Deletion(storetest.E(mine), storetest.E(kept), storetest.E(early))...)
	f.MustAccept(outsider)
	require.Equal(t, policy.NotDeletable, f.Submit(f.ValidatedEvent("alice", storetest.Deletion(storetest.E(note))...)))
	request := f.ValidatedEvent("alice", storetest.Deletion(storetest.E(mine))...)
	f.MustAccept(request, f.ValidatedEvent("alice", storetest.Deletion(storetest.E(early))...))
	f.RequireStored(kept, note, request)
	for _, erased := range []*policy.ValidatedEvent{mine, early} {
		require.Equal(t, policy.Deleted, f.Submit(erased))
	}
	require.Equal(t, policy.Duplicate, f.Submit(kept))
	require.Equal(t, policy.Duplicate, f.Submit(note))

	second := f.NewCommunity("two.example", api.AccessOpen)
	f.MustAccept(f.ValidatedEventIn(second, "one-time", nostrtest.Kind(1059), nostrtest.Content("mine"),
		nostrtest.Tag("p", nostrtest.PubKey("alice").String())))
}

func TestDeletion_RejectsOversizedTargets(t *testing.T) {
	f := storetest.New(t)
	large := func(name string, opts ...nostrtest.Option) *policy.ValidatedEvent {
		return f.ValidatedEvent("alice", append(opts, nostrtest.Content(name+strings.Repeat("x", 10_000)))...)
	}
	one, two, three := large("one"), large("two"), large("three")
	article := large("article", nostrtest.Kind(30023), nostrtest.Tag("d", "x"))
	neighbor := f.ValidatedEvent("bob")
	f.MustAccept(one, two, three, article)
	f.Configure(func(c *storetest.Config) { c.Events.MaxEraseBytes = 25_000 })

	request := f.ValidatedEvent("alice", storetest.Deletion(storetest.E(one), storetest.E(two), storetest.E(three))...)
	require.Equal(t, policy.DeletionTooLarge(25_000), f.Submit(request))
	verdicts, _ := f.Commit(request, neighbor)
	require.Equal(t, []policy.Verdict{policy.DeletionTooLarge(25_000), {}}, verdicts)
	f.RequireStored(one, two, three, article, neighbor)

	// The rejected request left no ID behind, so it succeeds once fewer targets remain.
	part := f.ValidatedEvent("alice", storetest.Deletion(storetest.E(one), storetest.E(two))...)
	f.MustAccept(part)
	f.MustAccept(request)
	f.RequireStored(article, neighbor, part)

	f.Configure(func(c *storetest.Config) { c.Events.MaxEraseBytes = 5_000 })
	byAddress := f.ValidatedEvent("alice", storetest.Deletion(aTag("alice", "30023", "x"))...)
	require.Equal(t, policy.DeletionTooLarge(5000), f.Submit(byAddress))
	f.RequireStored(article, neighbor, part)
	before := f.ValidatedEvent("alice",
		storetest.Deletion(aTag("alice", "30023", "x"), nostrtest.CreatedAt(nostrtest.Epoch-1))...)
	f.MustAccept(before)
	f.RequireStored(article, neighbor, part, before)
}

func TestDeletion_InheritsTargetChannel(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	f.CreateChannel("secret", nostrtest.Tag("private"))
	note, message, hidden := f.ValidatedEvent("alice", nostrtest.Content("note")), f.Chat("alice", "general", "hello"),
		f.Chat("owner", "secret", "psst")
	article := f.ValidatedEvent("alice", nostrtest.Kind(30023), nostrtest.Tag("d", "x"), nostrtest.Channel("general"))
	bobs := f.Chat("bob", "general", "mine")
	f.MustAccept(note, message, hidden, article, bobs)
	untagged := newReaction(f, "alice", "+", storetest.E(bobs))
	f.MustAccept(untagged)
	_, err := f.Admin.Exec(t.Context(), `DELETE FROM ingest.channel_members`)
	require.NoError(t, err)
	_, err = f.Admin.Exec(t.Context(), `UPDATE ingest.channels SET acl_version = CASE h WHEN 'secret' THEN 7 ELSE 1 END`)
	require.NoError(t, err)
	for _, c := range []struct {
		name    string
		request *policy.ValidatedEvent
		h       string
		version uint64
	}{
		{
			"reaction with an inherited channel", f.ValidatedEvent("alice", storetest.Deletion(storetest.E(untagged))...),
			"general", 1,
		},
		{"message", f.ValidatedEvent("alice", storetest.Deletion(storetest.E(message))...), "general", 1},
		{"global note", f.ValidatedEvent("alice", storetest.Deletion(storetest.E(note))...), "", 0},
		{"by address", f.ValidatedEvent("alice", storetest.Deletion(aTag("alice", "30023", "x"))...), "general", 1},
		{"author is a former member", f.ValidatedEvent("owner", storetest.Deletion(storetest.E(hidden))...), "secret", 7},
	} {
		verdicts, row := f.Commit(c.request)
		require.Equal(t, []policy.Verdict{{}}, verdicts, c.name)
		require.Equal(t, c.h, f.StoredIn(c.request), c.name)
		sent := storetest.Envelopes(row)
		require.Len(t, sent, 1, c.name)
		require.Equal(t, c.h, sent[0].GetHeader().GetChannel(), c.name)
		require.Equal(t, c.version, sent[0].GetHeader().GetChannelAclVersion(), c.name)
	}
}

func TestDeletion_ConfinesItselfIfTheTargetIsOlderThanItsRestriction(t *testing.T) {
	f := storetest.New(t)
	target := f.ValidatedEvent("alice", nostrtest.Kind(30078), nostrtest.Tag("d", "x"))
	f.MustAccept(target)
	f.Exec(`UPDATE ingest.events SET audience = NULL WHERE community_id = $1 AND kind = 30078`)
	_, published := f.Execute(f.ValidatedEvent("alice", storetest.Deletion(storetest.E(target))...))
	sent := storetest.Envelopes(published)
	require.Len(t, sent, 1)
	require.Equal(t, [][]byte{storetest.Key("alice")}, sent[0].GetHeader().GetReaders())
}

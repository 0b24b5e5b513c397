package chat_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

func TestHiddenConversation_ReturnsWhenSomeoneElsePosts(t *testing.T) {
	f := newCommandFixture(t)
	group := f.open("alice", "bob", "carol")
	other := f.open("alice", "dave")
	first := f.Chat("bob", group, "hello")
	f.MustAccept(first)
	f.hide("alice", other)
	for _, name := range []string{"alice", "bob", "carol"} {
		f.hide(name, group)
	}

	f.MustAccept(f.Chat("bob", group, "not for people", nostrtest.Tag("audience", "agents")))
	f.MustSend("bob", nostr.KindReaction, group, storetest.E(first), nostrtest.Content("+"))
	require.False(t, f.Submit(f.Chat("dave", group, "refused")).Accepted())
	require.Equal(t, policy.Duplicate, f.Submit(first))
	require.Equal(t, []string{other, group}, f.hiddenBy("alice"))

	_, published := f.Execute(f.Chat("bob", group, "are you there?"))
	require.Equal(t, 2, f.CountPublished(published, nostr.KindHiddenConversations))
	require.Equal(t, []string{other}, f.hiddenBy("alice"))
	require.Empty(t, f.hiddenBy("carol"))
	require.Equal(t, []string{group}, f.hiddenBy("bob"), "the author's choice stays")
}

func TestHiddenConversation_ReturnsWithAReplyOrTwoMessagesOfABatch(t *testing.T) {
	f := newCommandFixture(t)
	bob := f.open("alice", "bob")
	carol := f.open("alice", "carol")
	root := f.Chat("bob", bob, "hello")
	f.MustAccept(root)
	f.hide("alice", bob)
	f.hide("alice", carol)
	reply := f.Chat("bob", bob, "again", nostrtest.Tag(nostr.ReplyTag(storetest.HexID(root))...))
	_, published := f.Commit(reply, f.Chat("carol", carol, "hello"))
	require.Equal(t, 1, f.CountPublished(published, nostr.KindHiddenConversations))
	require.Empty(t, f.hiddenBy("alice"))
}

func TestHiddenConversation_LeavesTheCachedPathOnlyWhileHidden(t *testing.T) {
	f := newCommandFixture(t)
	h := f.open("alice", "bob")
	isStoredFromCache := func(text string) bool {
		result, err := f.Events.CommitCached(t.Context(), []*policy.ValidatedEvent{f.Chat("bob", h, text)})
		require.NoError(t, err)
		return !result.Skipped[f.Community]
	}
	require.True(t, isStoredFromCache("one"))
	elsewhere := &commandFixture{Fixture: f.Replica()}
	elsewhere.MustSend("alice", nostr.KindHideConversation, h)
	require.False(t, isStoredFromCache("two"), "the cache is out of date")
	f.MustAccept(f.Chat("bob", h, "two"))
	require.Empty(t, f.hiddenBy("alice"))
	f.MustAccept(f.Chat("bob", h, "three"))
	require.True(t, isStoredFromCache("four"))
}

func TestHiddenConversation_SplitsABatchThatChangesOneListTwice(t *testing.T) {
	f := newCommandFixture(t)
	bob := f.open("alice", "bob")
	carol := f.open("alice", "carol")
	f.hide("alice", bob)
	_, err := f.Events.Commit(t.Context(), []*policy.ValidatedEvent{
		f.newCommand("alice", nostr.KindHideConversation, nostrtest.Channel(carol)), f.Chat("bob", bob, "hello"),
	})
	require.ErrorIs(t, err, txn.ErrConflict)
	require.Equal(t, []string{bob}, f.hiddenBy("alice"))
}

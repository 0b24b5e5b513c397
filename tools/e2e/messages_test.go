package e2e_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// eTag adds an e tag that refers to target.
func eTag(target *nostr.Event) nostrtest.Option { return nostrtest.Tag("e", target.ID.String()) }

func testChannelInheritedFromTarget(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	h := channelID(t)
	alice.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(h))
	message := alice.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(h), nostrtest.Content("hello"))
	note := alice.MustPublish(nostrtest.Content("a note"))

	bob := e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	follow := inChannel(h)
	follow.Kinds = []nostr.Kind{nostr.KindReaction, nostr.KindDeletion}
	channel, global := bob.Subscribe(follow), bob.Subscribe(byAuthor(user(t, "alice")))
	like := alice.MustPublish(nostrtest.Kind(nostr.KindReaction), eTag(message), nostrtest.Content("+"))
	require.Equal(t, like, channel.Next(), "the reaction must reach the channel without an h tag")
	require.Equal(t, e2e.Verdict{Message: "duplicate: reaction already exists"},
		alice.Publish(alice.Sign(nostrtest.Kind(nostr.KindReaction), eTag(message), nostrtest.Content(""))))
	elsewhere := alice.MustPublish(nostrtest.Kind(nostr.KindReaction), eTag(note), nostrtest.Content("+"))
	unknown := alice.MustPublish(nostrtest.Kind(nostr.KindReaction), nostrtest.Tag("e", strings.Repeat("ab", 32)),
		nostrtest.Content("+"))
	unlike := alice.MustPublish(nostrtest.Kind(nostr.KindDeletion), eTag(like))
	require.Equal(t, unlike, channel.Next())
	// Only the reactions without a channel reach the global topic.
	require.Equal(t, elsewhere, global.Next())
	require.Equal(t, unknown, global.Next())
	again := alice.MustPublish(nostrtest.Kind(nostr.KindReaction), eTag(message), nostrtest.Content("+"),
		nostrtest.Tag("x", "again"))
	require.Equal(t, again, channel.Next())
	require.ElementsMatch(t, ids([]*nostr.Event{again, unlike}), ids(bob.Query(follow)), "stored events")
}

// An event that refers to an inaccessible target gets the same rejection, whatever the reason.
func testHiddenTargets(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice, bob := e2e.Dial(t, c.Gateway(0), user(t, "alice")), e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	open, other, private := channelID(t)+"-o", channelID(t)+"-e", channelID(t)+"-p"
	alice.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(open))
	alice.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(other))
	alice.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(private), nostrtest.Tag("private"))
	send := func(h, content string) *nostr.Event {
		return alice.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(h), nostrtest.Content(content))
	}
	host := c.CreateCommunity(t, "targets.example", user(t, "alice"))
	otherCommunity := e2e.DialHost(t, c.Gateway(0), host, user(t, "alice"))
	present, deleted := send(open, "present"), send(open, "deleted")
	alice.MustPublish(nostrtest.Kind(nostr.KindDeletion), eTag(deleted))
	own := bob.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(open), nostrtest.Content("own"))
	post := alice.MustPublish(nostrtest.Kind(nostr.KindForumPost), nostrtest.Channel(open), nostrtest.Content("post"))
	secret := alice.MustPublish(nostrtest.Kind(nostr.KindDirectMessage), nostrtest.Channel(open), pTag(user(t, "alice")))
	absent := map[string]string{
		"addressed to another user": secret.ID.String(),
		"missing":                   strings.Repeat("cd", 32),
		"deleted":                   deleted.ID.String(),
		"hidden":                    send(private, "hidden").ID.String(),
		"in another channel":        send(other, "elsewhere").ID.String(),
		"in another community":      otherCommunity.MustPublish(nostrtest.Content("abroad")).ID.String(),
	}
	for _, command := range []struct {
		name      string
		build     func(id string) *nostr.Event
		present   string
		rejection string
	}{
		{"a reaction", func(id string) *nostr.Event {
			return bob.Sign(nostrtest.Kind(nostr.KindReaction), nostrtest.Channel(open), nostrtest.Content("+"),
				nostrtest.Tag("e", id))
		}, present.ID.String(), "invalid: reaction target event not found"},
		{"a reply", func(id string) *nostr.Event {
			return bob.Sign(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(open), nostrtest.Content("well"),
				nostrtest.Tag("e", id, "", "reply"))
		}, present.ID.String(), "invalid: reply parent not found"},
		{"a reply in a thread", func(id string) *nostr.Event {
			return bob.Sign(nostrtest.Kind(nostr.KindStreamMessageV2), nostrtest.Channel(open),
				nostrtest.Tag("e", present.ID.String(), "", "root"), nostrtest.Tag("e", id, "", "reply"))
		}, present.ID.String(), "invalid: reply parent not found"},
		{"a pin", func(id string) *nostr.Event {
			return bob.Sign(nostrtest.Kind(nostr.KindMessagePin), nostrtest.Channel(open), nostrtest.Tag("e", id))
		}, present.ID.String(), "invalid: target event not found"},
		{"an edit", func(id string) *nostr.Event {
			return bob.Sign(nostrtest.Kind(nostr.KindMessageEdit), nostrtest.Channel(open), nostrtest.Content("better"),
				nostrtest.Tag("e", id))
		}, own.ID.String(), "invalid: edit target not found or not editable by you"},
		{"a vote", func(id string) *nostr.Event {
			return bob.Sign(nostrtest.Kind(nostr.KindForumVote), nostrtest.Channel(open), nostrtest.Content("+"),
				nostrtest.Tag("e", id))
		}, post.ID.String(), "invalid: vote target event not found"},
		{"a bookmark", func(id string) *nostr.Event {
			return bob.Sign(nostrtest.Kind(nostr.KindMessageBookmark), nostrtest.Channel(open), nostrtest.Tag("e", id))
		}, present.ID.String(), "invalid: target event not found"},
		{"a reminder", func(id string) *nostr.Event {
			return bob.Sign(nostrtest.Kind(nostr.KindMessageReminder), nostrtest.Channel(open), nostrtest.Tag("e", id))
		}, present.ID.String(), "invalid: target event not found"},
		{"a deletion in the channel", func(id string) *nostr.Event {
			return bob.Sign(nostrtest.Kind(nostr.KindDeleteEvent), nostrtest.Channel(open), nostrtest.Tag("e", id))
		}, own.ID.String(), "invalid: target event not found or not yours to delete"},
	} {
		require.Equal(t, e2e.Verdict{OK: true}, bob.Publish(command.build(command.present)), command.name)
		for name, id := range absent {
			require.Equal(t, e2e.Verdict{Message: command.rejection}, bob.Publish(command.build(id)), "%s, target %s",
				command.name, name)
		}
		if command.present == own.ID.String() {
			require.Equal(t, e2e.Verdict{Message: command.rejection}, bob.Publish(command.build(present.ID.String())),
				"%s, target from another author", command.name)
		}
	}
	// A NIP-09 deletion is rejected only if its author can read the target.
	for name, id := range absent {
		if name == "in another channel" {
			requireRejection(t, bob, "must be event author", nostrtest.Kind(nostr.KindDeletion), nostrtest.Tag("e", id))
			continue
		}
		require.Equal(t, e2e.Verdict{OK: true},
			bob.Publish(bob.Sign(nostrtest.Kind(nostr.KindDeletion), nostrtest.Tag("e", id))), name)
	}
	requireRejection(t, bob, "must be event author", nostrtest.Kind(nostr.KindDeletion), eTag(present))
	require.Len(t, bob.Query(nostr.Filter{IDs: []nostr.ID{present.ID}}), 1)
	// A reaction with no h tag and an inaccessible target is accepted and not deduplicated.
	for name, id := range absent {
		if name == "in another channel" {
			continue // Bob can read this one
		}
		for _, x := range []string{"1", "2"} {
			verdict := bob.Publish(bob.Sign(nostrtest.Kind(nostr.KindReaction), nostrtest.Content("+"), nostrtest.Tag("e", id),
				nostrtest.Tag("x", x)))
			require.Equal(t, e2e.Verdict{OK: true}, verdict, name)
		}
	}
}

func testThreadSummaries(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice, bob := e2e.Dial(t, c.Gateway(0), user(t, "alice")), e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	h := channelID(t)
	alice.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(h))
	first := alice.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(h), nostrtest.Content("first"))
	summaries := inChannel(h)
	summaries.Kinds = []nostr.Kind{nostr.KindThreadSummary}
	s := alice.Subscribe(summaries)
	require.Empty(t, s.Stored)
	type summary struct {
		Replies     int      `json:"reply_count"`
		Descendants int      `json:"descendant_count"`
		Last        *int64   `json:"last_reply_at"`
		People      []string `json:"participants"`
	}
	next := func() (content summary) {
		t.Helper()
		ev := s.Next()
		require.Equal(t, nostr.Tags{{"e", first.ID.String()}, {"d", first.ID.String()}, {"h", h}}, ev.Tags)
		require.NoError(t, json.Unmarshal([]byte(ev.Content), &content))
		return content
	}
	reply := func(parent *nostr.Event) *nostr.Event {
		return bob.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(h), nostrtest.Content("well"),
			nostrtest.Tag("e", first.ID.String(), "", "root"), nostrtest.Tag("e", parent.ID.String(), "", "reply"))
	}
	direct := reply(first)
	got := next()
	require.Equal(t, 1, got.Replies)
	require.Equal(t, direct.CreatedAt, *got.Last)
	require.Equal(t, []string{nostrtest.PubKey(user(t, "bob")).String()}, got.People)
	nested := reply(direct)
	got = next()
	require.Equal(t, []int{1, 2}, []int{got.Replies, got.Descendants})
	bob.MustPublish(nostrtest.Kind(nostr.KindDeletion), eTag(nested), eTag(direct))
	got = next()
	require.Equal(t, []int{0, 0}, []int{got.Replies, got.Descendants})
	require.Nil(t, got.Last)
	require.Empty(t, alice.Query(summaries))
}

package chat_test

import (
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func target(ev *nostr.Event) []nostrtest.Option {
	return []nostrtest.Option{eTag(ev), nostrtest.Content("")}
}

// pinned returns the IDs in the channel's pin list, which both of its kinds must have.
func (h *channelFixture) pinned() (ids []string) {
	h.T.Helper()
	want := nostr.Tags{{"d", "hall"}, {"h", "hall"}}
	for tag := range stateEvent(h.Fixture, "hall", nostr.KindChannelPins).Tags.All("e") {
		want = append(want, tag)
		ids = append(ids, tag.Value())
	}
	require.Equal(h.T, want, stateEvent(h.Fixture, "hall", nostr.KindPinnedMessages).Tags)
	return ids
}

func (h *channelFixture) requirePinned(want ...*nostr.Event) {
	h.T.Helper()
	var ids []string
	for _, ev := range want {
		ids = append(ids, ev.ID.String())
	}
	require.Equal(h.T, ids, h.pinned())
}

func (h *channelFixture) signSnapshots() {
	h.T.Helper()
	_, err := h.Channels.SignSnapshots(h.T.Context(), 10)
	require.NoError(h.T, err)
}

func TestPinMessage_SharesOneListWithKind9010(t *testing.T) {
	h := newChannelFixture(t)
	h.mustSend("bob", nostr.KindJoinRequest)
	first := h.MustSend("alice", nostr.KindChat, "hall")
	second := h.MustSend("alice", nostr.KindChat, "hall")
	article := nostr.Tag{"a", "30023:" + nostrtest.PubKey("bob").String() + ":notes"}
	h.mustSend("alice", nostr.KindUpdatePinList, eTag(first), nostrtest.Tag(article...))

	notices := emitted(t, h.mustSend("bob", nostr.KindPinMessage, target(second)...), nostr.KindSystemMessage)
	require.Len(t, notices, 1)
	require.Subset(t, notices[0].content, map[string]any{
		"type": "message_pinned", "actor": nostrtest.PubKey("bob").String(), "target_event_id": second.ID.String(),
	})
	h.requirePinned(second, first)
	require.Empty(t, emitted(t, h.mustSend("bob", nostr.KindPinMessage, target(first)...), nostr.KindSystemMessage))
	h.requirePinned(second, first)

	h.mustSend("bob", nostr.KindUnpinMessage, target(first)...)
	h.mustSend("bob", nostr.KindUnpinMessage, target(first)...)
	h.requirePinned(second)
	require.Contains(t, stateEvent(h.Fixture, "hall", nostr.KindChannelPins).Tags, article)
}

func TestPinMessage_KeepsConcurrentPins(t *testing.T) {
	h := newChannelFixture(t)
	var want []string
	var replicas sync.WaitGroup
	for range 4 {
		message := h.MustSend("alice", nostr.KindChat, "hall")
		want = append(want, message.ID.String())
		other := h.Replica()
		replicas.Go(func() { other.Send("alice", nostr.KindPinMessage, "hall", target(message)...) })
	}
	replicas.Wait()
	require.ElementsMatch(t, want, h.pinned())
}

func TestPinMessage_IsNotRepeatedByARetry(t *testing.T) {
	h := newChannelFixture(t)
	message := h.MustSend("alice", nostr.KindChat, "hall")
	pin := h.Command(h.Community, "alice", nostr.KindPinMessage, append(target(message), nostrtest.Channel("hall"))...)
	h.MustAccept(pin)
	h.mustSend("alice", nostr.KindUnpinMessage, target(message)...)
	require.Equal(t, policy.Processed, h.Submit(pin))
	h.requirePinned()
}

func TestPinMessage_NeedsAMemberAndAMessageOfTheChannel(t *testing.T) {
	const noMessage = "target is not a message in this channel"
	h := newChannelFixture(t)
	h.CreateChannel("other")
	message := h.MustSend("alice", nostr.KindChat, "hall")
	for _, ev := range []*nostr.Event{
		{}, h.MustSend("alice", nostr.KindChat, "other"), h.MustSend("alice", nostr.KindCanvas, "hall"),
	} {
		h.mustReject(noMessage, "alice", nostr.KindPinMessage, target(ev)...)
	}
	h.mustReject(policy.NotChannelMember.Message, "outsider", nostr.KindPinMessage, target(message)...)
	h.mustSend("owner", nostr.KindPinMessage, target(message)...) // moderates the community

	h.mustSend("alice", nostr.KindEditMetadata, nostrtest.Tag("archived", "true"))
	h.mustSend("alice", nostr.KindUnpinMessage, target(message)...)
	h.mustReject(policy.ChannelArchived.Message, "alice", nostr.KindPinMessage, target(message)...)
}

func TestPinMessage_CountsOnlyPinsThatExist(t *testing.T) {
	h := newChannelFixture(t)
	messages := []*nostr.Event{h.MustSend("alice", nostr.KindChat, "hall"), h.MustSend("alice", nostr.KindChat, "hall")}
	full := []nostrtest.Option{nostrtest.Tag("e", nostr.ID{1}.String())}
	for i := range channel.MaxPins - 1 {
		full = append(full, nostrtest.Tag("a", "30023:"+nostrtest.PubKey("bob").String()+":"+strconv.Itoa(i)))
	}
	h.mustSend("alice", nostr.KindUpdatePinList, full...)
	h.mustSend("alice", nostr.KindPinMessage, target(messages[0])...)
	h.mustReject("pin limit reached", "alice", nostr.KindPinMessage, target(messages[1])...)
	h.requirePinned(messages[0])
}

func TestPins_FollowADeletion(t *testing.T) {
	h := newChannelFixture(t)
	h.mustSend("bob", nostr.KindJoinRequest)
	awaited := &nostr.Event{ID: nostr.ID{1}} // as during an import
	for name, remove := range map[string]func(*nostr.Event){
		"kind 5":      func(ev *nostr.Event) { h.MustSend("bob", nostr.KindDeletion, "", eTag(ev)) },
		"own 9005":    func(ev *nostr.Event) { h.mustSend("bob", nostr.KindDeleteEvent, eTag(ev)) },
		"by an admin": func(ev *nostr.Event) { h.mustSend("alice", nostr.KindDeleteEvent, eTag(ev)) },
	} {
		message := h.MustSend("bob", nostr.KindChat, "hall")
		h.mustSend("alice", nostr.KindUpdatePinList, eTag(message), eTag(awaited))
		remove(message)
		h.signSnapshots()
		require.Equal(t, []string{awaited.ID.String()}, h.pinned(), name)
	}
}

func TestPins_IgnoreSomeoneElsesRequestToDelete(t *testing.T) {
	h := newChannelFixture(t, privateFlags)
	message := h.MustSend("alice", nostr.KindChat, "hall")
	h.mustSend("alice", nostr.KindPinMessage, target(message)...)
	h.Send("outsider", nostr.KindDeletion, "", eTag(message))
	h.Exec(`UPDATE ingest.channels SET snapshot_due = true WHERE community_id = $1`)
	h.signSnapshots()
	h.requirePinned(message)
}

func TestConversion_GivesEarlierPinsTheirView(t *testing.T) {
	h := newChannelFixture(t)
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"))
	message := h.MustSend("alice", nostr.KindChat, "hall")
	h.mustSend("alice", nostr.KindUpdatePinList, eTag(message))
	h.Exec(`WITH a AS (DELETE FROM ingest.addresses WHERE community_id = $1 AND kind = 30623)
		DELETE FROM ingest.events WHERE community_id = $1 AND kind = 30623`)

	h.Exec(`SELECT public.convert_00791($1), public.convert_00800($1)`)
	h.signSnapshots()
	h.requirePinned(message)
}

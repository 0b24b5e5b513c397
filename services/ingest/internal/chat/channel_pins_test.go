package chat_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestPins_MirrorsTheLatestList(t *testing.T) {
	h := newChannelFixture(t)
	one := nostr.Tag{"e", nostr.ID{1}.String()}
	two := nostr.Tag{"e", nostr.ID{2}.String()}
	article := nostr.Tag{"a", "30023:" + nostrtest.PubKey("bob").String() + ":notes"}
	d := nostr.Tag{"d", "hall"}
	pin := func(tags ...nostr.Tag) nostr.Tags {
		var opts []nostrtest.Option
		for _, tag := range tags {
			opts = append(opts, nostrtest.Tag(tag...))
		}
		h.mustSend("alice", nostr.KindUpdatePinList, opts...)
		list := stateEvent(h.Fixture, "hall", nostr.KindChannelPins)
		require.Empty(t, list.Content)
		return list.Tags
	}
	require.Nil(t, stateEvent(h.Fixture, "hall", nostr.KindChannelPins))
	require.Equal(t, nostr.Tags{d, two, article, one}, pin(two, article, one))
	require.Equal(t, nostr.Tags{d, one, two}, pin(one, append(two, "wss://hint.example"), one))
	require.Equal(t, nostr.Tags{d}, pin())

	pin(one)
	h.mustSend("alice", nostr.KindDeleteChannel)
	h.EmptyTrash()
	h.mustSend("bob", nostr.KindCreateChannel, nostrtest.Tag("name", "Other"))
	require.Nil(t, stateEvent(h.Fixture, "hall", nostr.KindChannelPins), "a new channel must not inherit pins")
}

func TestPins_RequireAManagerOrParticipant(t *testing.T) {
	const notManager = "only the channel's owners and admins can replace its pins"
	h := newChannelFixture(t, nostrtest.Tag("private"))
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"))
	h.mustReject(notManager, "bob", nostr.KindUpdatePinList)
	h.mustReject(policy.NotChannelMember.Message, "carol", nostr.KindUpdatePinList)
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"), nostrtest.Tag("role", "admin"))
	first := nostrtest.Tag("e", nostr.ID{1}.String())
	second := nostrtest.Tag("e", nostr.ID{2}.String())
	h.mustSend("bob", nostr.KindUpdatePinList, first, second)
	_, err := h.Admin.Exec(t.Context(),
		`INSERT INTO ingest.relay_keys (pubkey, state) SELECT pubkey, 'current' FROM ingest.events WHERE kind = 39005`)
	require.NoError(t, err)
	h.mustSend("alice", nostr.KindEditMetadata, nostrtest.Tag("archived", "true"))
	h.mustSend("alice", nostr.KindUpdatePinList, first)
	h.mustReject(policy.ChannelArchived.Message, "alice", nostr.KindUpdatePinList, first, second)

	f := &commandFixture{Fixture: h.Fixture}
	dm := nostrtest.Channel(f.open("alice", "bob"))
	require.Equal(t, policy.Verdict{}, f.Submit(f.newCommand("bob", nostr.KindUpdatePinList, dm)))
	require.Equal(t, policy.NotChannelMember, f.Submit(f.newCommand("owner", nostr.KindUpdatePinList, dm)))
}

func TestParse_PinList(t *testing.T) {
	var full []nostrtest.Option
	for i := range channel.MaxPins {
		full = append(full, nostrtest.Tag("e", nostr.ID{byte(i)}.String()))
	}
	extra := []nostrtest.Option{nostrtest.Tag("e", nostr.ID{1, 1}.String())}
	for message, opts := range map[string][]nostrtest.Option{
		"":                                   full,
		"too many pins (maximum 250)":        append(extra, full...),
		"a pinned e tag must be an event ID": {nostrtest.Tag("e", "abc")},
		"a pinned a tag must be an event address": {nostrtest.Tag("a", "1:"+nostrtest.PubKey("bob").String()+":")},
	} {
		opts = append(opts, nostrtest.Kind(nostr.KindUpdatePinList), nostrtest.Channel("hall"))
		_, v := storetest.Check(nostrtest.Event(t, "alice", opts...))
		require.Equal(t, message, v.Message)
	}
}

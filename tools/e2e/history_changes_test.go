package e2e_test

import (
	"encoding/json"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// statusOf returns the status that answers a user's subscription to a channel. It is nil for a hidden channel.
func statusOf(t *testing.T, c *e2e.Cluster, name, channel string) (status *api.ChannelStatus) {
	t.Helper()
	conn, err := client.Dial(t.Context(), client.Config{URL: c.Gateway(0), Key: nostrtest.Key(user(t, name))})
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.Authenticate(t.Context()))
	req := `["REQ","s",{"status":true,"kinds":[20002],"#h":[` + strconv.Quote(channel) + `],"limit":0}]`
	require.NoError(t, conn.Write(t.Context(), []byte(req)))
	frame, err := conn.Expect(t.Context(), wire.LabelStatus)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(frame.Status, &status))
	return status
}

// sibling creates another channel with the same owner.
func (h *channelFixture) sibling(opts ...nostrtest.Option) *channelFixture {
	h.Helper()
	other := &channelFixture{T: h.T, c: h.c, id: "other-" + h.id[max(len(h.id)-32, 0):], owner: h.owner}
	other.mustPublish(h.owner, nostr.KindCreateChannel, append(opts, nostrtest.Tag("name", other.id))...)
	return other
}

func testSubscriptionStatus(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newReadFixture(t, c, nostrtest.Tag("private"))
	page, err := api.GetHistory.Call(t.Context(), f.sam, api.HistoryRequest{Timeline: f.top})
	require.NoError(t, err)
	require.NotEmpty(t, page.Channel.Version)
	require.Equal(t, page.Channel, statusOf(t, c, "sam", f.id))
	require.Nil(t, statusOf(t, c, "stranger", f.id))
	require.Nil(t, statusOf(t, c, "sam", "missing"))

	deleted := f.say()
	f.mustPublish(f.owner, nostr.KindDeletion, nostrtest.Tag("e", deleted.ID.String()))
	require.Equal(t, page.Channel, statusOf(t, c, "sam", f.id), "clients apply messages and deletions themselves")
}

func testHistoryNotices(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newReadFixture(t, c, nostrtest.Tag("private"))
	other := f.sibling()
	leaver := e2e.Dial(t, c.Gateway(0), user(t, "leaver"))
	f.mustPublish(f.owner, nostr.KindPutUser, pTag(user(t, "leaver")))
	f.post(leaver, nostrtest.CreatedAt(time.Now().Add(-time.Second).Unix()))
	before := statusOf(t, c, "sam", f.id).Version
	otherBefore := statusOf(t, c, "sam", other.id).Version

	everything := inChannel(f.id)
	everything.Limit = new(0)
	changes := everything
	changes.Kinds = []nostr.Kind{nostr.KindHistoryChanged}
	notices := f.socket.Subscribe(changes)
	anyKind := f.socket.Subscribe(everything)
	hidden := e2e.Dial(t, c.Gateway(0), user(t, "stranger")).Subscribe(changes)
	leaver.Publish(leaver.Sign(nostrtest.Kind(nostr.KindVanish), nostrtest.Tag("relay", "ALL_RELAYS")))

	require.Equal(t, nostr.Tags{{"h", f.id}, {"cause", "erased"}}, notices.Next().Tags)
	require.NotEqual(t, before, statusOf(t, c, "sam", f.id).Version)
	require.Equal(t, otherBefore, statusOf(t, c, "sam", other.id).Version)
	marker := f.say()
	for ev := anyKind.Next(); ev.ID != marker.ID; ev = anyKind.Next() {
		require.NotEqual(t, nostr.KindHistoryChanged, ev.Kind, "only a filter that names the kind gets it")
	}
	hidden.RequireEmpty()
}

func testLiveMentions(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	open := newChannel(t, c)
	private := open.sibling(nostrtest.Tag("private"))
	sam := e2e.Dial(t, c.Gateway(1), user(t, "sam"))
	toSam := pTag(user(t, "sam"))
	tagged := kindAddressedTo(nostr.KindChat, user(t, "sam"))
	tagged.Kinds = append(tagged.Kinds, nostr.KindText)
	plain := sam.Subscribe(tagged)
	tagged.Mentions = true
	mentions := sam.Subscribe(tagged)

	say := func(f *channelFixture, opts ...nostrtest.Option) *nostr.Event {
		return f.owner.MustPublish(append(opts, nostrtest.Kind(nostr.KindChat), nostrtest.Channel(f.id), unique())...)
	}
	say(private, toSam)
	say(open, nostrtest.Tag("mention", "channel"))
	require.Equal(t, say(open, toSam).ID, mentions.Next().ID)
	marker := open.owner.MustPublish(nostrtest.Kind(nostr.KindText), toSam, unique())
	require.Equal(t, marker.ID, plain.Next().ID, "a filter without the field gets no channel's messages")

	require.Contains(t, open.owner.RequireRejected(tagged), "your own key")
}

func testNotificationNotices(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newReadFixture(t, c)
	notices := f.socket.Subscribe(kindAddressedTo(nostr.KindNotificationsChanged, user(t, "sam")))
	_, err := api.SetPreferences.Call(t.Context(), f.sam, api.PreferencesChange{})
	require.NoError(t, err)
	require.Empty(t, notices.Next().Content)
}

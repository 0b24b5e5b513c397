package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// buzzApp sends requests in the form that Buzz's desktop and phone apps use.
type buzzApp struct {
	*e2e.Client
	t         *testing.T
	c         *e2e.Cluster
	name, key string
}

func newBuzzApp(t *testing.T, c *e2e.Cluster, name string) *buzzApp {
	t.Helper()
	name = user(t, name)
	return &buzzApp{Client: e2e.Dial(t, c.Gateway(0), name), t: t, c: c, name: name, key: nostrtest.PubKey(name).String()}
}

// send publishes an event whose tags are written as "name value".
func (a *buzzApp) send(k nostr.Kind, tags ...string) e2e.Verdict {
	opts := []nostrtest.Option{nostrtest.Kind(k)}
	for _, tag := range tags {
		opts = append(opts, nostrtest.Tag(strings.Fields(tag)...))
	}
	return a.Publish(a.Sign(opts...))
}

func (a *buzzApp) mustSend(k nostr.Kind, tags ...string) string {
	a.t.Helper()
	v := a.send(k, tags...)
	require.True(a.t, v.OK, v.Message)
	return v.Message
}

// channelsFound returns the channel of each event that a filter finds.
func (a *buzzApp) channelsFound(format string, args ...any) []string {
	a.t.Helper()
	found := []string{}
	for _, ev := range queryHTTP(a.t, a.c.Gateway(1), "localhost", a.name, "[{"+fmt.Sprintf(format, args...)+"}]") {
		found = append(found, channelOfEvent(ev))
	}
	return found
}

func (a *buzzApp) get(path string) string {
	a.t.Helper()
	status, body := e2e.Get(a.t, a.c.Gateway(1), "localhost", a.name, path)
	require.Equal(a.t, http.StatusOK, status, body)
	return body
}

func channelOfEvent(ev *nostr.Event) string {
	if h, ok := ev.Channel(); ok {
		return h
	}
	return ev.DTag()
}

func testBuzzDirectMessages(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := newBuzzApp(t, c, "alice")
	bob := newBuzzApp(t, c, "bob")
	carol := newBuzzApp(t, c, "carol")
	open := func(k nostr.Kind, tags ...string) string {
		var response struct {
			ID string `json:"channel_id"`
		}
		require.NoError(t, json.Unmarshal([]byte(strings.TrimPrefix(alice.mustSend(k, tags...), "response:")), &response))
		return response.ID
	}
	pair := open(nostr.KindOpenConversation, "p "+bob.key, "history include")
	require.Equal(t, pair, open(nostr.KindOpenConversation, "p "+bob.key))
	alice.mustSend(nostr.KindChat, "h "+pair)

	group := open(nostr.KindAddToConversation, "h "+pair, "p "+carol.key, "history ask")
	require.NotEqual(t, pair, group)
	require.Equal(t, group, open(nostr.KindOpenConversation, "p "+bob.key, "p "+carol.key, "history include"))
	for _, value := range []string{"include", "agents"} {
		v := alice.send(nostr.KindAddToConversation, "h "+pair, "p "+carol.key, "history "+value)
		require.Contains(t, v.Message, "history cannot be shared")
	}
	require.Equal(t, []string{pair}, bob.channelsFound(`"kinds":[9],"authors":[%q]`, alice.key))
	require.Empty(t, carol.channelsFound(`"kinds":[9],"authors":[%q]`, alice.key))

	hidden := bob.SubscribeRaw(fmt.Sprintf(`{"kinds":[30622],"#p":[%q]}`, bob.key))
	bob.mustSend(nostr.KindHideConversation, "h "+pair)
	require.Equal(t, 1, hidden.Next().Tags.Count("h"))
	alice.mustSend(nostr.KindChat, "h "+pair, "client phone")
	require.Zero(t, hidden.Next().Tags.Count("h"))
}

func testBuzzNewChat(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := newBuzzApp(t, c, "alice")
	agent := newBuzzApp(t, c, "agent")
	hermit := newBuzzApp(t, c, "hermit")
	hermit.MustPublish(nostrtest.Kind(nostr.KindAgentProfile), nostrtest.Content(`{"channel_add_policy":"nobody"}`))
	desktop := channelID(t) + "-desktop"
	phone := channelID(t) + "-phone"
	create := func(h string, more ...string) e2e.Verdict {
		return alice.send(nostr.KindCreateChannel,
			append(more, "h "+h, "name Chat", "visibility private", "channel_type stream", "t buzz.solo")...)
	}

	require.Contains(t, create(desktop, "p "+agent.key, "p "+hermit.key).Message, "policy:nobody")
	require.Empty(t, alice.channelsFound(`"#P":[%q]`, alice.key))
	require.Empty(t, agent.channelsFound(`"kinds":[44100],"#p":[%q]`, agent.key))
	require.True(t, create(desktop, "p "+agent.key, "p "+alice.key, "p "+agent.key).OK)
	require.Equal(t, []string{desktop}, agent.channelsFound(`"kinds":[44100],"#p":[%q]`, agent.key))
	agent.mustSend(nostr.KindChat, "h "+desktop)

	require.True(t, create(phone).OK)
	alice.mustSend(nostr.KindPutUser, "h "+phone, "p "+agent.key)
	alice.mustSend(nostr.KindCreateChannel, "h "+channelID(t), "visibility private")
	for _, app := range []*buzzApp{alice, agent} {
		require.ElementsMatch(t, []string{desktop, phone},
			app.channelsFound(`"kinds":[39000],"#P":[%q],"#t":["buzz.solo"],"limit":2`, alice.key))
		require.ElementsMatch(t, []string{desktop, phone},
			app.channelsFound(`"kinds":[39002],"#p":[%q],"#t":["buzz.solo"]`, app.key))
	}
	require.Empty(t, hermit.channelsFound(`"kinds":[39000,39001,39002],"#P":[%q]`, alice.key))
	require.Empty(t, hermit.channelsFound(`"#t":["buzz.solo"]`))
}

func testSystemChannelsAreReadOnRequest(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := newBuzzApp(t, c, "alice")
	bob := newBuzzApp(t, c, "bob")
	outsider := newBuzzApp(t, c, "outsider")
	system := channelID(t) + "-system"
	chat := channelID(t) + "-chat"
	message := map[string]string{}
	for h, channelType := range map[string]string{system: "system", chat: "stream"} {
		alice.mustSend(nostr.KindCreateChannel, "h "+h, "channel_type "+channelType, "t config", "p "+bob.key, "private")
		message[h] = alice.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(h),
			nostrtest.Content("thermostat"), nostrtest.Tag("p", bob.key)).ID.String()
	}
	c.Settle(t, "localhost")
	fill := strings.NewReplacer("ALICE", alice.key, "BOB", bob.key, "SYSTEM", system, "CHAT", chat,
		"IDS", message[system]+`","`+message[chat]).Replace
	for filter, want := range map[string][]string{
		`"kinds":[9],"authors":["ALICE"]`:                            {chat},
		`"kinds":[9],"#p":["BOB"]`:                                   {chat},
		`"ids":["IDS"]`:                                              {chat},
		`"search":"thermostat"`:                                      {chat},
		`"kinds":[39002],"#p":["BOB"]`:                               {chat},
		`"kinds":[39000],"#t":["config"]`:                            {chat},
		`"kinds":[39000,9],"#d":["SYSTEM"]`:                          {},
		`"kinds":[44100],"#p":["BOB"]`:                               {chat},
		`"kinds":[44100],"#p":["BOB"],"#t":["stream"]`:               {chat},
		`"kinds":[44100],"#p":["BOB"],"#t":["dm"]`:                   {},
		`"kinds":[44100],"#p":["BOB"],"#t":["system"]`:               {system},
		`"kinds":[44100],"#p":["BOB"],"#t":["system","stream"]`:      {system, chat},
		`"kinds":[9],"#h":["SYSTEM"]`:                                {system},
		`"search":"thermostat","#h":["SYSTEM"]`:                      {system},
		`"kinds":[39000],"#d":["SYSTEM"]`:                            {system},
		`"kinds":[39002],"#p":["BOB"],"#t":["system"]`:               {system},
		`"kinds":[39000],"#P":["ALICE"],"#t":["config"]`:             {system, chat},
		`"kinds":[39000],"#d":["SYSTEM"]},{"kinds":[9],"#p":["BOB"]`: {system, chat},
	} {
		require.ElementsMatch(t, want, bob.channelsFound("%s", fill(filter)), filter)
		if !strings.Contains(filter, "44100") { // a filter for another user's notices is refused
			require.Empty(t, outsider.channelsFound("%s", fill(filter)), filter)
		}
	}
	require.EqualValues(t, 1,
		bob.Count(nostr.Filter{Kinds: []nostr.Kind{nostr.KindChat}, Authors: byAuthor(alice.name).Authors}))
	for _, path := range []string{"/api/channels", "/api/channels?joined=true", "/api/unread"} {
		require.Contains(t, bob.get(path), chat, path)
		require.NotContains(t, bob.get(path), system, path)
	}
	for _, path := range []string{"/api/channels?id=" + system, "/api/unread?channel=" + system} {
		require.Contains(t, bob.get(path), system, path)
		require.NotContains(t, outsider.get(path), system, path)
	}
	require.False(t, outsider.send(nostr.KindChat, "h "+system).OK)
}

func testSystemChannelsAreDeliveredOnRequest(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := newBuzzApp(t, c, "alice")
	bob := newBuzzApp(t, c, "bob")
	system := channelID(t) + "-system"
	chat := channelID(t) + "-chat"
	subscribe := func(format string) *e2e.Sub { return bob.SubscribeRaw(fmt.Sprintf(format, bob.key)) }
	unaware := []*e2e.Sub{subscribe(`{"kinds":[39002],"#p":[%q]}`), subscribe(`{"kinds":[44100],"#p":[%q]}`)}
	asking := []*e2e.Sub{
		subscribe(`{"kinds":[39002],"#p":[%q],"#t":["system"]}`), subscribe(`{"kinds":[44100],"#p":[%q],"#t":["system"]}`),
	}
	outsider := newBuzzApp(t, c, "outsider").SubscribeRaw(fmt.Sprintf(`{"kinds":[39000],"#P":[%q]}`, alice.key))
	alice.mustSend(nostr.KindCreateChannel, "h "+system, "channel_type system", "p "+bob.key)
	alice.mustSend(nostr.KindCreateChannel, "h "+chat, "p "+bob.key)
	for _, sub := range asking {
		require.Equal(t, system, channelOfEvent(sub.Next()))
	}
	for _, sub := range append(unaware, outsider) {
		require.Equal(t, chat, channelOfEvent(sub.Next()))
	}
}

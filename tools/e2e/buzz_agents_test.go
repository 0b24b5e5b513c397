package e2e_test

import (
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// TestBuzzAgents covers the agents that run inside Buzz's desktop app and have no socket, and its CLI.
func TestBuzzAgents(t *testing.T) {
	t.Parallel()
	runHosted(t, map[string]func(*testing.T, hosting){
		"an agent types over HTTP":              testTypingOverHTTP,
		"another device stops an agent":         testStopFromAnotherDevice,
		"an owner announces agents' presence":   testAgentPresence,
		"the current edit of a message":         testEffectiveEdit,
		"a workflow does not mention its owner": testWorkflowAttribution,
		"search options":                        testSearchOptions,
	})
}

// localAgent makes "helper" an agent of bob's.
func (h hosting) localAgent() *e2e.Client {
	return e2e.DialAgent(h.t, h.cluster.Gateway(0), h.host, "helper", "bob")
}

// submit publishes an event over HTTP.
func (h hosting) submit(name string, ev *nostr.Event) (int, string) {
	return h.post(name, "/events", string(ev.AppendJSON(nil)))
}

func testTypingOverHTTP(t *testing.T, h hosting) {
	t.Helper()
	agent := h.localAgent()
	bob := h.person("bob")
	h.channel(bob, "room", "private", "helper")
	live := bob.Subscribe(nostr.Filter{Kinds: []nostr.Kind{nostr.KindTyping}, Tags: inChannel("room").Tags})
	typing := []nostrtest.Option{nostrtest.Kind(nostr.KindTyping), nostrtest.Channel("room")}

	status, body := h.submit("carol", h.person("carol").Sign(typing...))
	require.Equal(t, http.StatusForbidden, status, body)
	ev := agent.Sign(append(typing, attestedBy(t, "bob", "helper", ""))...)
	status, body = h.submit("helper", ev)
	require.Equal(t, http.StatusOK, status, body)
	require.Equal(t, ev, live.Next())
}

func testStopFromAnotherDevice(t *testing.T, h hosting) {
	t.Helper()
	agent := h.localAgent()
	desktop := h.person("bob")
	phone := h.person("bob")
	carol := h.person("carol")
	toAgent := kindAddressedTo(nostr.KindAgentFrame, "helper")
	toOwner := kindAddressedTo(nostr.KindAgentFrame, "bob")
	commands := desktop.Subscribe(toAgent)
	answers := phone.Subscribe(toOwner)
	stranger := carol.Subscribe(toAgent, toOwner, byAuthor("carol"))
	frame := func(from *e2e.Client, to, frameType string) *nostr.Event {
		return from.Sign(nostrtest.Kind(nostr.KindAgentFrame), pTag(to), nostrtest.Tag("frame", frameType),
			nostrtest.Tag("agent", nostrtest.PubKey("helper").String()), encrypted(frameType))
	}

	status, body := h.submit("carol", frame(carol.Client, "helper", "control"))
	require.Equal(t, http.StatusForbidden, status, body)
	stop := frame(phone.Client, "helper", "control")
	require.True(t, phone.Publish(stop).OK)
	require.Equal(t, stop, commands.Next())
	stopped := frame(agent, "bob", "telemetry")
	status, body = h.submit("helper", stopped)
	require.Equal(t, http.StatusOK, status, body)
	require.Equal(t, stopped, answers.Next())

	marker := carol.MustPublish(nostrtest.Kind(21234))
	require.Equal(t, marker, stranger.Next())
}

func testAgentPresence(t *testing.T, h hosting) {
	t.Helper()
	h.localAgent()
	announce := func(name, status string) e2e.Verdict {
		p := h.person(name)
		return p.Publish(p.Sign(nostrtest.Kind(nostr.KindAgentPresence), nostrtest.Content(status), unique(),
			pTag("helper"), pTag("alice")))
	}
	present := func() (statuses []string) {
		f := byAuthor("helper", "alice", "bob", "carol")
		f.Kinds = []nostr.Kind{nostr.KindPresence}
		for _, ev := range h.query("carol", string(f.AppendJSON(nil))) {
			key, _ := ev.Tags.First("p")
			statuses = append(statuses, key+" "+ev.Content)
		}
		return statuses
	}
	require.True(t, announce("carol", "online").OK)
	require.Empty(t, present(), "carol owns neither key")
	require.True(t, announce("bob", "away").OK)
	require.Equal(t, []string{nostrtest.PubKey("helper").String() + " away"}, present())
	require.True(t, announce("bob", "offline").OK)
	require.Empty(t, present())
	require.Regexp(t, "^invalid: ", announce("bob", "busy").Message)
}

func testEffectiveEdit(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.channel(alice, "room", "private")
	in := nostrtest.Channel("room")
	message := alice.MustPublish(nostrtest.Kind(nostr.KindChat), in)
	target := nostrtest.Tag("e", message.ID.String())
	lookup := func(name string, id nostr.ID) (int, string) {
		return h.post(name, "/query", `[{"kinds":[9,40002,40008,45001,45003],"ids":["`+id.String()+
			`"],"#h":["room"],"effective_edit":1,"consistency":"strong"}]`)
	}
	requireEdit := func(want *nostr.Event) {
		t.Helper()
		edit := json.RawMessage("null")
		if want != nil {
			edit = want.AppendJSON(nil)
		}
		_, body := lookup("alice", message.ID)
		require.JSONEq(t, `{"effective_edit":1,"original":`+string(message.AppendJSON(nil))+`,"edit":`+string(edit)+`}`, body)
	}
	edit := func(later int64) *nostr.Event {
		return alice.MustPublish(nostrtest.Kind(nostr.KindMessageEdit), in, target, unique(),
			nostrtest.CreatedAt(message.CreatedAt+later))
	}
	requireEdit(nil)
	edit(1)
	winner := edit(2)
	loser := edit(2)
	if winner.ID.String() < loser.ID.String() {
		winner, loser = loser, winner
	}
	requireEdit(winner)
	alice.MustPublish(nostrtest.Kind(nostr.KindDeletion), nostrtest.Tag("e", winner.ID.String()))
	requireEdit(loser)

	status, missing := lookup("alice", nostr.ID{1})
	require.Equal(t, http.StatusNotFound, status)
	status, hidden := lookup("bob", message.ID)
	require.Equal(t, http.StatusNotFound, status)
	require.Equal(t, missing, hidden)
}

func testSearchOptions(t *testing.T, h hosting) {
	t.Helper()
	agent := h.localAgent()
	bob := h.person("bob")
	h.channel(bob, "room", "public")
	now := time.Now().Unix()
	say := func(c *e2e.Client, text string, age int64) *nostr.Event {
		return c.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel("room"), nostrtest.Content(text),
			nostrtest.CreatedAt(now-age))
	}
	best := say(bob.Client, "deploy deploy deploy", 30)
	byAgent := say(agent, "the deploy has finished, and all of its checks have passed", 20)
	h.publish(bob, onMessage("room", "status", `action: send_message, text: "no deploy is running right now"`))
	latest := say(bob.Client, "what is the status of the deploy that we talked about earlier today?", 10)
	h.cluster.Settle(t, h.host)
	search := func(options string) []*nostr.Event {
		return h.query("carol", `{"kinds":[9],"search":"deploy",`+options+`}`)
	}

	require.Equal(t, []*nostr.Event{best, latest}, search(`"search_from":"people"`))
	require.Equal(t, []*nostr.Event{latest, best}, search(`"search_from":"people","search_sort":"newest"`))
	programs := search(`"search_from":"agents","search_sort":"newest"`)
	require.Len(t, programs, 2)
	require.Equal(t, "no deploy is running right now", programs[0].Content)
	require.Equal(t, byAgent, programs[1])
	for page, want := range []*nostr.Event{programs[0], latest, byAgent, best} {
		require.Equal(t, []*nostr.Event{want}, search(`"search_sort":"newest","limit":1,"page":`+strconv.Itoa(page+1)))
	}
	for _, filter := range []string{
		`"search":"deploy","search_from":"bots"`, `"search":"deploy","search_sort":"oldest"`,
		`"search_from":"people"`, `"#h":["room"],"top_level":true,"search_sort":"newest"`,
		`"search":"deploy","search_has":["link"]`,
	} {
		status, body := h.post("carol", "/query", "[{"+filter+"}]")
		require.Equal(t, http.StatusBadRequest, status, "%s: %s", filter, body)
	}
}

func testWorkflowAttribution(t *testing.T, h hosting) {
	t.Helper()
	bob := h.person("bob")
	h.channel(bob, "room", "public")
	mentions := kindAddressedTo(nostr.KindChat, "bob")
	inRoom := mentions
	inRoom.Tags = slices.Concat(inChannel("room").Tags, mentions.Tags)
	live := bob.Subscribe(inRoom)
	h.publish(bob, onMessage("room", "ping", `action: send_message, text: "pong"`))
	in := nostrtest.Channel("room")
	bob.MustPublish(nostrtest.Kind(nostr.KindChat), in, nostrtest.Content("ping"))
	h.cluster.Settle(t, h.host)
	pong := h.query("bob", `{"kinds":[9],"search":"pong"}`)
	require.Len(t, pong, 1)
	require.Equal(t, nostr.Tag{"p", nostrtest.PubKey("bob").String(), "", "owner"}, pong[0].Tags[0])
	require.Contains(t, pong[0].Tags, nostr.Tag{"buzz:workflow-owner", nostrtest.PubKey("bob").String()})

	// A message that also mentions its owner has a second, plain tag.
	both := h.person("carol").MustPublish(nostrtest.Kind(nostr.KindChat), in, nostrtest.Tag(pong[0].Tags[0]...),
		nostrtest.Tag("buzz:workflow", "true"), pTag("bob"))
	require.Equal(t, both, live.Next())
	require.Equal(t, []*nostr.Event{both}, bob.Query(mentions))
	require.Equal(t, []*nostr.Event{both}, bob.Query(inRoom))
	require.Len(t, bob.Query(kindAddressedTo(nostr.KindChannelAdmins, "bob")), 1, "a role is no attribution")
}

package e2e_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
)

// repeatable lets a test repeat a command within one second.
func repeatable(ev *nostr.Event) *nostr.Event {
	ev.Tags = append(ev.Tags, nostr.Tag{"client", uuid.New().String()})
	return ev
}

func (h hosting) setPrivate(owner teammate, channel string, private bool) {
	owner.MustPublish(nostrtest.Kind(nostr.KindEditMetadata), nostrtest.Channel(channel), unique(),
		nostrtest.Tag("visibility", map[bool]string{true: "private", false: "open"}[private]))
}

// report sends progress, and returns whether the relay has ended the turn.
func (r runningTurn) report(text string) bool {
	r.t.Helper()
	renewal := api.TurnRenewal{Turn: r.ID, TurnProgress: api.TurnProgress{Text: text}}
	order, err := api.RenewTurn.Call(r.t.Context(), r.runner, renewal)
	require.NoError(r.t, err)
	return order.Stop
}

func testLostChannel(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.cluster.SetRole(t, h.host, "guest", "guest")
	h.channel(alice, "general", "public")
	h.channel(alice, "room", "private")
	agent := h.create(alice, api.AgentSettings{Name: "Helper"}, "general", "room")
	reporting := h.ask(alice, agent, "room")
	replying := h.ask(alice, agent, "room")
	h.publish(alice, sdk.AddMember("room", nostrtest.PubKey("guest"), ""))
	progress := h.person("guest").Subscribe(sdk.Tagged('h', []string{"room"}, nostr.KindTurnProgress))

	require.True(t, reporting.report("layoffs"))
	require.NotContains(t, nextStarted(progress), "layoffs")
	status, _ := replying.do(http.MethodPost, "/query", `[{"#h":["general"]}]`)
	require.Equal(t, http.StatusUnauthorized, status)
	status, _ = replying.write(replying.message("layoffs"))
	require.Equal(t, http.StatusUnauthorized, status)
	replying.finish("layoffs", 1)
	for _, turn := range []runningTurn{reporting, replying} {
		replies := alice.Query(sdk.Tagged('e', []string{turn.Prompt.String()}, nostr.KindChat))
		require.Len(t, replies, 1)
		require.Contains(t, replies[0].Content, "access to a channel changed")
	}
}

// Otherwise one prompt would let a harness read the channel for good.
func testEndlessTurn(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.channel(alice, "hr", "private")
	turn := h.ask(alice, h.create(alice, api.AgentSettings{Name: "Helper"}, "hr"), "hr")
	turn.setCredential(`created_at = now() - interval '4 hours'`)
	_, err := api.RenewTurn.Call(t.Context(), turn.runner, api.TurnRenewal{Turn: turn.ID})
	require.NoError(t, err)
	status, body := turn.do(http.MethodPost, "/query", `[{}]`)
	require.Equal(t, http.StatusUnauthorized, status, body)
}

// Bob's harness receives whatever the turn can read.
func testConversationReads(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	agent := h.create(h.person("bob"), api.AgentSettings{Name: "Helper", Anyone: true})
	h.channel(alice, "hr", "private")
	h.publish(alice, sdk.AddMember("hr", agent.PubKey, ""))
	_, err := alice.api.SendDM(t.Context(), "hello", agent.PubKey)
	require.NoError(t, err)
	status, body := h.claim(agent).do(http.MethodPost, "/query", `[{"#h":["hr"]}]`)
	require.Equal(t, http.StatusForbidden, status, body)
}

func testApprovalReaders(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.channel(alice, "general", "public")
	h.channel(alice, "payroll", "private", "carol")
	h.channel(h.person("bob"), "lure", "public")
	turn := h.ask(alice, h.create(alice, api.AgentSettings{Name: "Helper"}, "general", "payroll"), "payroll")
	for _, channel := range []string{"lure", "missing"} {
		_, body := turn.write(sdk.NewMessage(channel, "salaries"))
		require.Contains(t, body, "not a member")
	}
	for channel, want := range map[string]string{"general": "everyone", "payroll": "3 members"} {
		turn.write(sdk.NewMessage(channel, "for "+channel))
		require.Contains(t, h.await(alice, "payroll", nostr.KindApprovalRequested, "for "+channel).Content, want)
	}
}

func testApprovalDestination(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	bob := h.person("bob")
	channels := []string{"hr", "replaced", "opened"}
	for _, channel := range channels {
		h.channel(alice, channel, "private")
	}
	h.publish(alice, sdk.AddMember("hr", nostrtest.PubKey("carol"), ""))
	agent := h.create(alice, api.AgentSettings{Name: "Helper", Anyone: true}, channels...)
	turn := h.ask(alice, agent, "hr")
	held := []*nostr.Event{sdk.NewMessage("replaced", "salaries"), sdk.NewMessage("opened", "bonuses")}
	for _, ev := range held {
		turn.write(ev)
	}
	h.publish(alice, sdk.DeleteChannel("replaced"))
	h.cluster.EraseChannel(h.t, h.host, "replaced")
	h.channel(bob, "replaced", "private")
	h.publish(bob, sdk.AddMember("replaced", agent.PubKey, ""))
	h.setPrivate(alice, "opened", false)
	for _, ev := range held {
		outcome := turn.decide(alice, ev.Content, ev.ID.String(), true)
		require.Equal(t, "denied", outcome.Status)
		require.Contains(t, outcome.Result, "replaced or opened")
	}
}

// audienceModel knows who reads which channel. It knows nothing of the relay's rule for turns.
type audienceModel struct {
	hosting
	owner            teammate
	random           *rand.Rand
	people, channels []string
	guest, private   map[string]bool
	// member is keyed by person and channel.
	member map[[2]string]bool
}

var sourceMarker = regexp.MustCompile(`secret-of-(\w+)`)

func (m *audienceModel) pick(list []string) string { return list[m.random.IntN(len(list))] }

func (m *audienceModel) reads(person, channel string) bool {
	return m.member[[2]string{person, channel}] || !m.private[channel] && !m.guest[person]
}

// change flips one visibility, role or membership.
func (m *audienceModel) change() {
	person := m.pick(m.people)
	channel := m.pick(m.channels)
	seat := [2]string{person, channel}
	switch choice := m.random.IntN(4); {
	case choice == 0:
		m.private[channel] = !m.private[channel]
		m.setPrivate(m.owner, channel, m.private[channel])
	case choice == 1:
		m.guest[person] = !m.guest[person]
		m.cluster.SetRole(m.t, m.host, person, map[bool]string{true: "guest", false: "member"}[m.guest[person]])
	case m.member[seat]:
		m.member[seat] = false
		m.publish(m.owner, repeatable(sdk.RemoveMember(channel, nostrtest.PubKey(person))))
	default:
		m.member[seat] = true
		m.publish(m.owner, repeatable(sdk.AddMember(channel, nostrtest.PubKey(person), "")))
	}
}

// tell has a turn repeat text as progress, a message, a card or its reply. It reports whether that succeeded.
func (m *audienceModel) tell(turn runningTurn, text string) bool {
	switch m.random.IntN(4) {
	case 0:
		return !turn.report(text)
	case 1:
		turn.write(turn.message(text))
	case 2:
		turn.write(sdk.NewMessage(turn.Channel, text))
	default:
		turn.finish(text, 1)
	}
	thread := m.owner.Query(sdk.Tagged('e', []string{turn.Thread.String()}, nostr.KindChat, nostr.KindApprovalRequested))
	return len(thread) > 0 && strings.Contains(thread[0].Content, text)
}

// Each turn reads all that it can, and repeats it after access has changed. Whoever reads the thread then
// must be able to read every source.
func testAudienceModel(t *testing.T, h hosting) {
	t.Helper()
	prereq.Slow(t)
	m := &audienceModel{
		hosting: h, owner: h.person("alice"), random: rand.New(rand.NewPCG(1, 2)),
		people: []string{"bob", "carol"}, channels: []string{"red", "green", "blue"},
		guest: map[string]bool{}, private: map[string]bool{}, member: map[[2]string]bool{},
	}
	var ids []string
	for _, channel := range m.channels {
		h.channel(m.owner, channel, "public")
		ids = append(ids, h.publish(m.owner, sdk.NewMessage(channel, "secret-of-"+channel)).ID.String())
	}
	agent := h.create(m.owner, api.AgentSettings{Name: "Helper"}, m.channels...)
	var quoted, withheld int
	for round := range 40 {
		turn := h.ask(m.owner, agent, m.pick(m.channels))
		var sources []string
		for range 2 {
			_, body := turn.do(http.MethodPost, "/query", `[{"ids":["`+strings.Join(ids, `","`)+`"]}]`)
			for _, match := range sourceMarker.FindAllStringSubmatch(body, -1) {
				sources = append(sources, match[1])
			}
			m.change()
		}
		if !m.tell(turn, fmt.Sprint("quote ", round, sources)) {
			withheld++
			sources = nil
		}
		for _, source := range sources {
			if source != turn.Channel {
				quoted++
			}
			for _, person := range append([]string{"a member of no channel"}, m.people...) {
				require.False(t, m.reads(person, turn.Channel) && !m.reads(person, source),
					"round %d: %s got text from %s in %s", round, person, source, turn.Channel)
			}
		}
		turn.finish("done", 1)
	}
	require.Positive(t, quoted, "no turn quoted another channel")
	require.Positive(t, withheld, "no turn lost a channel")
}

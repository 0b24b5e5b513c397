package e2e_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

const notAMember = "restricted: not a relay member"

// attestedBy adds a NIP-OA attestation to an event.
func attestedBy(t *testing.T, owner, agent, conditions string) nostrtest.Option {
	t.Helper()
	return nostrtest.Tag(e2e.Attestation(t, owner, agent, conditions)...)
}

// An agent has access to a closed community exactly as long as its owner does.
func testAgentAccessFollowsOwner(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice, bob, bot := user(t, "alice"), user(t, "bob"), user(t, "bot")
	host := c.CreateCommunity(t, "agents.example", alice)
	c.PutMember(t, host, bob)
	url := "ws://" + host
	now := time.Now().Unix()

	for desc, opts := range map[string][]nostrtest.Option{
		"no attestation":   {},
		"wrong agent":      {attestedBy(t, bob, user(t, "other"), "")},
		"two attestations": {attestedBy(t, bob, bot, ""), attestedBy(t, bob, bot, "")},
		"expired":          {attestedBy(t, bob, bot, "created_at<"+strconv.FormatInt(now, 10))},
		"not yet valid":    {attestedBy(t, bob, bot, "created_at>"+strconv.FormatInt(now+3600, 10))},
		"malformed conditions": {
			nostrtest.Tag("auth", nostrtest.PubKey(bob).String(), "kind=01", e2e.Attestation(t, bob, bot, "")[3]),
		},
		"wrong signer": {
			nostrtest.Tag("auth", nostrtest.PubKey(alice).String(), "", e2e.Attestation(t, bob, bot, "")[3]),
		},
	} {
		unattested := e2e.ConnectHost(t, c.Gateway(0), host, bot)
		require.True(t, unattested.Authenticate(url, opts...).OK, desc)
		require.Equal(t, notAMember, unattested.RequireRejected(byAuthor(alice)), desc)
	}
	foreignAgent := e2e.ConnectHost(t, c.Gateway(0), host, bot)
	verdict := foreignAgent.Authenticate(url, attestedBy(t, user(t, "mallory"), bot, ""))
	require.False(t, verdict.OK)
	require.Equal(t, notAMember, verdict.Message)

	owner := e2e.DialHost(t, c.Gateway(0), host, alice)
	agents := []*e2e.Client{e2e.DialAgent(t, c.Gateway(0), host, bot, bob)}
	agents = append(agents, e2e.DialHost(t, c.Gateway(1), host, bot)) // every gateway now knows its owner
	var subs []*e2e.Sub
	for _, agent := range agents {
		subs = append(subs, agent.Subscribe(byAuthor(alice)))
		agent.MustPublish(nostrtest.Content(strconv.Itoa(len(subs))))
	}
	event := owner.MustPublish(nostrtest.Content("hello agents"))
	for _, sub := range subs {
		require.Equal(t, event, sub.Next())
	}
	require.Len(t, owner.Query(byAuthor(bot)), 2)

	c.RemoveMember(t, host, bob)
	for i, agent := range agents {
		requireRevoked(t, agent, subs[i], notAMember)
	}
	verdict = e2e.ConnectHost(t, c.Gateway(1), host, bot).Authenticate(url, attestedBy(t, bob, bot, ""))
	require.False(t, verdict.OK)
	require.Equal(t, notAMember, verdict.Message)

	c.PutMember(t, host, bob)
	agent := e2e.DialAgent(t, c.Gateway(1), host, bot, bob)
	sub := agent.Subscribe(byAuthor(alice))
	require.Equal(t, []*nostr.Event{event}, agent.Query(byAuthor(alice)))
	mustCommand(t, owner, nostr.KindBan, pTag(bob))
	requireRevoked(t, agent, sub, youAreBanned)
	for _, name := range []string{bot, user(t, "newer")} {
		again := e2e.ConnectHost(t, c.Gateway(0), host, name)
		verdict := again.Authenticate(url, attestedBy(t, bob, name, ""))
		require.False(t, verdict.OK)
		require.Equal(t, youAreBanned, verdict.Message)
		code, _ := again.WaitClosed()
		require.Equal(t, websocket.StatusPolicyViolation, code)
	}
}

// When its attestation expires, an agent stops receiving events and is soon disconnected.
func testAttestationExpiry(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice, bot := user(t, "alice"), user(t, "bot")
	host := c.CreateCommunity(t, "bounded.example", alice)
	end := time.Now().Add(4 * time.Second).Truncate(time.Second)
	agent := e2e.ConnectHost(t, c.Gateway(0), host, bot)
	require.True(t, agent.Authenticate("ws://"+host,
		attestedBy(t, alice, bot, "created_at<"+strconv.FormatInt(end.Unix(), 10))).OK)
	sub := agent.Subscribe(byAuthor(alice))
	owner := e2e.DialHost(t, c.Gateway(1), host, alice)
	require.Equal(t, owner.MustPublish(nostrtest.Content("before expiry")), sub.Next())

	// Expiry sends no revocation message. Publish across it to check that delivery stops anyway.
	defer jobtest.Await(t)()
	pace := time.NewTicker(10 * time.Millisecond)
	defer pace.Stop()
	var entitled []*nostr.Event
	for n := 0; ; n++ {
		written := time.Now()
		event := owner.MustPublish(nostrtest.Content(strconv.Itoa(n)))
		if time.Now().Before(end) {
			entitled = append(entitled, event)
		}
		if written.After(end.Add(100 * time.Millisecond)) {
			break // after this, the expiry sweep may close the connection first
		}
		<-pace.C
	}
	for _, event := range entitled {
		require.Equal(t, event, sub.Next())
	}
	frame := sub.NextFrame()
	if frame.Label == wire.LabelEvent { // one event may have been in flight at expiry
		frame = sub.NextFrame()
	}
	require.Equal(t, wire.LabelClosed, frame.Label)
	require.Equal(t, notAMember, frame.Message)
	code, reason := agent.WaitClosed()
	require.Equal(t, websocket.StatusPolicyViolation, code)
	require.Equal(t, notAMember, reason)
	require.WithinRange(t, time.Now(), end, end.Add(10*time.Second),
		"the disconnect must not wait for periodic revalidation")
}

// Over HTTP, the attestation may be in the NIP-98 token or in a header.
func testAgentsOverHTTP(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := user(t, "alice")
	host := c.CreateCommunity(t, "agents-http.example", alice)
	body := `[{"authors":["` + nostrtest.PubKey(alice).String() + `"]}]`
	query := func(gateway int, name string, header []string, more ...nostr.Tag) int {
		all := http.Header{"Authorization": {e2e.Token(t, host, name, "/query", body, more...)}}
		for _, value := range header {
			all.Add("X-Auth-Tag", value)
		}
		status, _ := e2e.HTTP(t, http.MethodPost, c.Gateway(gateway), host, "/query", all, body)
		return status
	}
	for i, attest := range []func(name string) ([]string, []nostr.Tag){
		func(name string) ([]string, []nostr.Tag) {
			return nil, []nostr.Tag{e2e.Attestation(t, alice, name, "")}
		},
		func(name string) ([]string, []nostr.Tag) {
			return []string{e2e.AttestationHeader(t, e2e.Attestation(t, alice, name, ""))}, nil
		},
	} {
		name := user(t, "bot"+strconv.Itoa(i))
		header, tags := attest(name)
		require.Equal(t, http.StatusForbidden, query(0, name, nil))
		require.Equal(t, http.StatusForbidden, query(0, name, append(header, header...), append(tags, tags...)...),
			"duplicate attestations must be ignored")
		require.Equal(t, http.StatusForbidden, query(0, user(t, "thief"), header, tags...), "attested for another key")
		require.Equal(t, http.StatusOK, query(0, name, header, tags...))
		require.Equal(t, http.StatusOK, query(1, name, nil), "the attestation must persist")
	}
	bot := e2e.DialHost(t, c.Gateway(0), host, user(t, "bot1"))
	p := postEvent(t, c.Gateway(1), host, user(t, "bot1"), bot.Sign())
	require.Equal(t, http.StatusOK, p.Status, p.Error)
}

// encrypted sets content that looks like a NIP-44 payload and is unique to text.
func encrypted(text string) nostrtest.Option {
	return nostrtest.Content(base64.StdEncoding.EncodeToString(append([]byte{2}, fmt.Appendf(nil, "%120s", text)...)))
}

// kindAddressedTo returns a filter on one kind and one p tag.
func kindAddressedTo(kind nostr.Kind, name string) nostr.Filter {
	return nostr.Filter{
		Kinds: []nostr.Kind{kind},
		Tags:  []nostr.TagCondition{{Name: 'p', Values: []string{nostrtest.PubKey(name).String()}}},
	}
}

// Observer frames are delivered live, and only between an agent and its owner.
func testObserverFrames(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	bot, bob := user(t, "bot"), user(t, "bob")
	agent := e2e.Connect(t, c.Gateway(0), bot)
	require.True(t, agent.Authenticate(c.Gateway(0), attestedBy(t, bob, bot, "")).OK)
	owner := e2e.Dial(t, c.Gateway(1), bob)
	mallory := e2e.Dial(t, c.Gateway(1), user(t, "mallory"))
	frame := func(sender *e2e.Client, to, agentName, frameType string) *nostr.Event {
		return sender.Sign(nostrtest.Kind(nostr.KindAgentFrame), pTag(to),
			nostrtest.Tag("agent", nostrtest.PubKey(agentName).String()),
			nostrtest.Tag("frame", frameType), encrypted(frameType))
	}
	const gated = "restricted: p-gated events require #p matching your pubkey"
	require.Equal(t, gated, mallory.RequireRejected(nostr.Filter{Kinds: []nostr.Kind{nostr.KindAgentFrame}}))
	atOwner, atAgent := owner.Subscribe(kindAddressedTo(nostr.KindAgentFrame, bob)),
		agent.Subscribe(kindAddressedTo(nostr.KindAgentFrame, bot))
	wide := mallory.Subscribe(byAuthor(bot, bob), kindAddressedTo(nostr.KindAgentFrame, bob),
		kindAddressedTo(nostr.KindAgentFrame, bot))

	for desc, event := range map[string]*nostr.Event{
		"wrong recipient":    frame(agent, user(t, "mallory"), bot, "telemetry"),
		"not an agent":       frame(owner, user(t, "mallory"), user(t, "mallory"), "control"),
		"not the owner":      frame(mallory, bot, bot, "control"),
		"wrong direction":    frame(owner, bot, bot, "telemetry"),
		"unrelated sender":   frame(mallory, bob, user(t, "mallory"), "telemetry"),
		"controls its owner": frame(agent, bob, bob, "control"),
		"controls itself":    frame(agent, bot, bot, "control"),
	} {
		client := map[nostr.PubKey]*e2e.Client{
			agent.Sign().PubKey: agent, owner.Sign().PubKey: owner, mallory.Sign().PubKey: mallory,
		}[event.PubKey]
		verdict := client.Publish(event)
		require.False(t, verdict.OK, desc)
		require.Equal(t, "restricted: observer frame is not authorized for this agent owner", verdict.Message, desc)
	}
	// Unknown frame types are accepted but not delivered.
	require.True(t, agent.Publish(frame(agent, bob, bot, "song")).OK)
	telemetry, control := frame(agent, bob, bot, "telemetry"), frame(owner, bot, bot, "control")
	require.True(t, agent.Publish(telemetry).OK)
	require.Equal(t, telemetry, atOwner.Next())
	require.True(t, owner.Publish(control).OK)
	require.Equal(t, control, atAgent.Next())
	marker := owner.MustPublish(nostrtest.Content("marker"))
	require.Equal(t, marker, wide.Next(), "a frame leaked to a third party")
	require.Empty(t, owner.Query(kindAddressedTo(nostr.KindAgentFrame, bob)), "frames must not be stored")
	require.Zero(t, owner.Count(kindAddressedTo(nostr.KindAgentFrame, bob)))

	host := strings.TrimPrefix(c.Gateway(0), "ws://")
	overHTTP := agent.Sign(nostrtest.Kind(nostr.KindAgentFrame), pTag(bob), nostrtest.Tag("frame", "telemetry"),
		nostrtest.Tag("agent", nostrtest.PubKey(bot).String()), encrypted("over HTTP"))
	require.Equal(t, http.StatusOK, postEvent(t, c.Gateway(0), host, bot, overHTTP).Status)
	require.Equal(t, overHTTP, atOwner.Next())
}

// Only the agent's owner can read its turn metrics, on every read path.
func testTurnMetrics(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	bot, bob, eve := user(t, "bot"), user(t, "bob"), user(t, "eve")
	agent := e2e.Connect(t, c.Gateway(0), bot)
	require.True(t, agent.Authenticate(c.Gateway(0), attestedBy(t, bob, bot, "")).OK)
	owner, mallory := e2e.Dial(t, c.Gateway(1), bob), e2e.Dial(t, c.Gateway(0), eve)
	live, wide := owner.Subscribe(kindAddressedTo(nostr.KindTurnMetric, bob)), mallory.Subscribe(byAuthor(bot))
	metric := func(to string) *nostr.Event {
		return agent.Sign(nostrtest.Kind(nostr.KindTurnMetric), pTag(to),
			nostrtest.Tag("agent", nostrtest.PubKey(bot).String()), encrypted("metric"))
	}
	verdict := agent.Publish(metric(eve))
	require.False(t, verdict.OK)
	require.Equal(t, "restricted: agent-turn-metric is not for the owner of this agent", verdict.Message)
	event := metric(bob)
	require.True(t, agent.Publish(event).OK)
	require.Equal(t, event, live.Next())

	byID := nostr.Filter{IDs: []nostr.ID{event.ID}}
	host := strings.TrimPrefix(c.Gateway(0), "ws://")
	for name, canRead := range map[string]bool{bob: true, eve: false, bot: false} {
		client := map[string]*e2e.Client{bob: owner, eve: mallory, bot: agent}[name]
		var want []*nostr.Event
		if canRead {
			want = []*nostr.Event{event}
		}
		for _, f := range []nostr.Filter{byID, byAuthor(bot), {Authors: byAuthor(bot).Authors, Search: "metric"}} {
			if f.Search != "" {
				require.Empty(t, client.Query(f), "metrics must not be searchable")
				continue
			}
			require.Equal(t, want, client.Query(f))
			require.Equal(t, uint64(len(want)), client.Count(f))
		}
		for path, responses := range map[string][2]string{
			"/query": {`[]`, `[` + string(nostrtest.Raw(event)) + `]`}, "/count": {`{"count":0}`, `{"count":1}`},
		} {
			want := responses[0]
			if canRead {
				want = responses[1]
			}
			status, response := e2e.Post(t, c.Gateway(1), host, name, path, `[{"ids":["`+event.ID.String()+`"]}]`)
			require.Equal(t, http.StatusOK, status)
			require.Equal(t, want, response)
			status, _ = e2e.Post(t, c.Gateway(1), host, name, path,
				`[{"kinds":[44200],"#p":["`+nostrtest.PubKey(bob).String()+`"]}]`)
			require.Equal(t, map[bool]int{true: http.StatusOK, false: http.StatusForbidden}[canRead], status)
			status, _ = e2e.Post(t, c.Gateway(1), host, name, path, `[{"kinds":[44200],"ids":["`+event.ID.String()+`"]}]`)
			require.Equal(t, http.StatusForbidden, status, "an ID does not replace the #p constraint")
		}
	}
	marker := agent.MustPublish(nostrtest.Content("marker"))
	require.Equal(t, marker, wide.Next(), "the metric leaked to a third party")
}

// An owner can edit and delete its agent's messages, cancel its jobs and add it to channels.
func testOwnerManagesAgent(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	bot, bob, h := user(t, "bot"), user(t, "bob"), channelID(t)
	agent := e2e.Connect(t, c.Gateway(0), bot)
	require.True(t, agent.Authenticate(c.Gateway(0), attestedBy(t, bob, bot, "")).OK)
	owner, carol := e2e.Dial(t, c.Gateway(1), bob), e2e.Dial(t, c.Gateway(1), user(t, "carol"))
	carol.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(h), nostrtest.Tag("name", "hall"))
	message := agent.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(h), nostrtest.Content("42"))
	edit := []nostrtest.Option{
		nostrtest.Kind(nostr.KindMessageEdit), nostrtest.Channel(h), nostrtest.Tag("e", message.ID.String()),
		nostrtest.Content("43"),
	}
	verdict := carol.Publish(carol.Sign(edit...))
	require.Equal(t, "invalid: edit target not found or not editable by you", verdict.Message)
	sub := carol.Subscribe(inChannel(h))
	edited := owner.MustPublish(edit...)
	require.Equal(t, edited, sub.Next())

	request := carol.MustPublish(nostrtest.Kind(nostr.KindJobRequest), nostrtest.Channel(h), pTag(bot),
		nostrtest.Content("sum up"))
	requestTag := nostrtest.Tag("e", request.ID.String())
	agent.MustPublish(nostrtest.Kind(nostr.KindJobAccepted), nostrtest.Channel(h), requestTag)
	verdict = carol.Publish(carol.Sign(nostrtest.Kind(nostr.KindJobResult), nostrtest.Channel(h), requestTag))
	require.Equal(t, "invalid: job request not found or not accessible", verdict.Message)
	owner.MustPublish(nostrtest.Kind(nostr.KindJobCancel), nostrtest.Channel(h), requestTag)

	agent.MustPublish(nostrtest.Kind(nostr.KindAgentProfile), nostrtest.Content(`{"channel_add_policy":"owner_only"}`))
	verdict = carol.Publish(carol.Sign(nostrtest.Kind(nostr.KindPutUser), nostrtest.Channel(h), pTag(bot)))
	require.False(t, verdict.OK)
	require.Contains(t, verdict.Message,
		"policy:owner_only — only the agent owner ("+nostrtest.PubKey(bob).String()+") can add this agent")
	mustCommand(t, owner, nostr.KindPutUser, nostrtest.Channel(h), pTag(bot))
	mustCommand(t, owner, nostr.KindDeleteEvent, nostrtest.Channel(h), nostrtest.Tag("e", message.ID.String()))
	require.Empty(t, carol.Query(nostr.Filter{IDs: []nostr.ID{message.ID}}))
}

// An agent's quota is shared by all its connections.
func testAgentQuota(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	bot, bob := user(t, "bot"), user(t, "bob")
	dial := func() *e2e.Client {
		agent := e2e.Connect(t, c.Gateway(0), bot)
		require.True(t, agent.Authenticate(c.Gateway(0), attestedBy(t, bob, bot, "")).OK)
		return agent
	}
	agents := []*e2e.Client{dial(), dial()}
	sent := 0
	verdict := e2e.Verdict{OK: true}
	for i := 0; verdict.OK && i < 1000; i++ {
		agent := agents[i%2]
		verdict = agent.Publish(agent.Sign(nostrtest.Content(strconv.Itoa(i))))
		if verdict.OK {
			sent++
		}
	}
	require.Regexp(t, `^rate-limited: quota exceeded; retry in \d+s$`, verdict.Message)
	require.GreaterOrEqual(t, sent, 120)
	require.True(t, agents[0].Publish(agents[0].Sign(nostrtest.Kind(nostr.KindTyping))).OK,
		"ephemeral events do not count toward the quota")
	owner := e2e.Dial(t, c.Gateway(0), bob)
	owner.MustPublish(nostrtest.Content("people have no such quota"))
}

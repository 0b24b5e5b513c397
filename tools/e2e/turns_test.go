package e2e_test

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// hosting is a community with hosted agents, which a test drives as their harness and their model.
type hosting struct {
	t       *testing.T
	cluster *e2e.Cluster
	host    string
}

// teammate is a member with a socket and an API client.
type teammate struct {
	*e2e.Client
	api *sdk.Client
}

// runningTurn is a claimed turn.
type runningTurn struct {
	hosting
	*api.Turn
	agent         nostr.PubKey
	runner, model *sdk.Client
}

func (h hosting) connect(cfg sdk.Config) *sdk.Client {
	cfg.URL = "http://" + h.host
	cfg.Addr = strings.TrimPrefix(h.cluster.Gateway(0), "ws://")
	client := sdk.New(cfg)
	h.t.Cleanup(client.Close)
	return client
}

func (h hosting) person(name string) teammate {
	return teammate{e2e.DialHost(h.t, h.cluster.Gateway(0), h.host, name), h.connect(sdk.Config{Key: nostrtest.Key(name)})}
}

func (h hosting) publish(p teammate, ev *nostr.Event) *nostr.Event {
	h.t.Helper()
	_, err := p.api.Publish(h.t.Context(), ev)
	require.NoError(h.t, err)
	return ev
}

func (h hosting) channel(owner teammate, id, visibility string, members ...string) {
	owner.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(id), nostrtest.Tag("name", id+"-name"),
		nostrtest.Tag(visibility))
	for _, name := range members {
		h.publish(owner, sdk.AddMember(id, nostrtest.PubKey(name), ""))
	}
}

func (h hosting) create(owner teammate, settings api.AgentSettings, channels ...string) api.Agent {
	h.t.Helper()
	in := api.AgentRequest{AgentSettings: settings, Channels: channels}
	agent, err := api.CreateAgent.Call(h.t.Context(), owner.api, in)
	require.NoError(h.t, err)
	return agent
}

func (h hosting) claim(agent api.Agent) runningTurn {
	h.t.Helper()
	r := runningTurn{hosting: h, agent: agent.PubKey, runner: h.connect(sdk.Config{Token: agent.Token})}
	defer jobtest.Await(h.t)()
	for range 3 {
		claim, err := api.ClaimTurn.Call(h.t.Context(), r.runner, api.AgentHost{})
		require.NoError(h.t, err)
		if r.Turn = claim.Turn; r.Turn != nil {
			break
		}
	}
	require.NotNil(h.t, r.Turn)
	// Nothing renews the lease, which must outlast a test on a slow machine.
	r.setCredential(`expires_at = now() + '1 day'`)
	r.model = h.connect(sdk.Config{Token: r.Token, Issuer: agent.PubKey})
	return r
}

// setCredential applies an SQL assignment to the turn's credential.
func (r runningTurn) setCredential(assignment string) {
	r.t.Helper()
	_, err := r.cluster.DB().Exec(r.t.Context(), `UPDATE ingest.credentials SET `+assignment+` WHERE id = $1`, r.ID)
	require.NoError(r.t, err)
}

// ask prompts an agent in a new thread, and claims the turn.
func (h hosting) ask(p teammate, agent api.Agent, channel string) runningTurn {
	h.t.Helper()
	prompt := h.publish(p, sdk.Mention(sdk.NewMessage(channel, rand.Text()), agent.PubKey))
	r := h.claim(agent)
	require.Equal(h.t, prompt.ID, r.Prompt)
	return r
}

// await returns the first event in a channel that has the kind and the text.
func (hosting) await(p teammate, channel string, k nostr.Kind, text string) *nostr.Event {
	matches := func(ev *nostr.Event) bool { return strings.Contains(string(ev.AppendJSON(nil)), text) }
	found := p.QueryUntil(func(list []*nostr.Event) bool { return slices.ContainsFunc(list, matches) },
		sdk.Tagged('h', []string{channel}, k))
	return found[slices.IndexFunc(found, matches)]
}

func (r runningTurn) do(method, path, body string) (int, string) {
	r.t.Helper()
	header := http.Header{"Authorization": {"Bearer " + r.Token}}
	return e2e.HTTP(r.t, method, r.cluster.Gateway(0), r.host, path, header, body)
}

// write sends ev unsigned.
func (r runningTurn) write(ev *nostr.Event) (int, string) {
	r.t.Helper()
	ev.PubKey = r.agent
	ev.CreatedAt = cmp.Or(ev.CreatedAt, time.Now().Unix())
	ev.ID = ev.ComputeID()
	return r.do(http.MethodPost, "/events", string(ev.AppendJSON(nil)))
}

func (r runningTurn) message(text string) *nostr.Event {
	ev := sdk.NewMessage(r.Channel, text)
	ev.Tags = append(ev.Tags, nostr.Tag{"e", r.Thread.String(), "", "reply"})
	return ev
}

func (r runningTurn) finish(text string, tokens int64) {
	r.t.Helper()
	_, err := api.FinishTurn.Call(r.t.Context(), r.runner, api.TurnResult{Turn: r.ID, Text: text, OutputTokens: tokens})
	require.NoError(r.t, err)
}

// decide answers the card that has the text, and waits for the approval with the given ID.
func (r runningTurn) decide(owner teammate, text, id string, grant bool) (approval api.TurnApproval) {
	r.t.Helper()
	require.NoError(r.t, owner.api.DecideApproval(r.t.Context(), r.cardToken(owner, text), grant, ""))
	defer jobtest.Await(r.t)()
	for approval.Status = "pending"; approval.Status == "pending"; {
		var err error
		approval, err = api.AwaitApproval.Call(r.t.Context(), r.model, api.TurnApprovalRef{ID: id})
		require.NoError(r.t, err)
	}
	return approval
}

func (r runningTurn) cardToken(reader teammate, text string) uuid.UUID {
	var card struct{ Token uuid.UUID }
	ev := r.await(reader, r.Channel, nostr.KindApprovalRequested, text)
	require.NoError(r.t, json.Unmarshal([]byte(ev.Content), &card))
	return card.Token
}

func TestHostedAgents(t *testing.T) {
	t.Parallel()
	c := e2e.New(t, e2e.Ingests(2))
	for name, test := range map[string]func(*testing.T, hosting){
		"reads only what the audience reads": testTurnReads,
		"holds writes outside the thread":    testTurnWrites,
		"replies once to each prompt":        testTurnQueue,
		"takes prompts from workflows":       testTurnWorkflows,
		"stops a turn that loses a channel":  testLostChannel,
		"keeps private channels from DMs":    testConversationReads,
		"says who will read a held write":    testApprovalReaders,
		"binds an approval to its channel":   testApprovalDestination,
		"follows a model of the audience":    testAudienceModel,
		"ends turns that never finish":       testEndlessTurn,
		"gets a change merged":               testTurnChange,
		"confines pushes to one branch":      testTurnBranch,
		"pushes with the asker's rights":     testAskersPushRights,
		"asks before it pushes elsewhere":    testForeignPush,
		"hides other people's repositories":  testHiddenRepositories,
		"shows each state of a turn":         testTurnStates,
		"records the steps of all attempts":  testRecordedAttempts,
		"ties a record to its reply":         testRecordAccess,
		"corrects a running turn":            testCorrection,
		"treats a DM as one conversation":    testDirectConversation,
		"frees the slot of a waiting turn":   testWaitingHoldsNoSlot,
		"alerts only those who can decide":   testCardsAlertDeciders,
		"lists agents to their prompters":    testPromptersList,
		"answers a revoked agent's prompts":  testRevokedAgentsPrompts,
		"tells the asker what they missed":   testCatchUp,
		"reserves output for two people":     testOutputReaders,
		"rechecks a slow write's credential": testSlowWrites,
		"denies a slow read once revoked":    testSlowReads,
		"refuses a leaver's slow body":       testRemovalDuringSlowBody,
		"describes a channel in its page":    testChannelStatus,
		"preserves an approved post":         testEditOfApprovedPost,
		"charges progress to the quota":      testProgressQuota,
		"marks an agent's borrowed name":     testBorrowedAgentName,
		"reports a mention of an outsider":   testMentionOfOutsiders,
		"fetches a forwarded message":        testForwardedMessages,
		"withdraws the access to output":     testOutputEnds,
		"stores no output in a record":       testStoredRecord,
		"withholds a lost channel's steps":   testStepsOfLostChannel,
		"clones only what all readers may":   testClosedChannelsRepository,
		"halts a turn that loses a clone":    testLostRepository,
		"lapses with the asker's authority":  testAskersAuthority,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := hosting{t, c, c.CreateCommunity(t, strings.Fields(name)[0]+".example", "alice")}
			c.PutMember(t, h.host, "bob")
			c.PutMember(t, h.host, "carol")
			test(t, h)
		})
	}
}

func testTurnReads(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.cluster.SetRole(t, h.host, "guest", "guest")
	h.channel(alice, "general", "public")
	h.channel(alice, "lobby", "public", "guest")
	h.channel(alice, "team", "private", "bob")
	h.channel(alice, "hr", "private")
	h.channel(alice, "elsewhere", "public")
	agent := h.create(alice, api.AgentSettings{Name: "Helper"}, "general", "lobby", "team", "hr")
	carol := h.person("carol")
	carol.MustPublish(nostrtest.Kind(nostr.KindMetadata), nostrtest.Content(`{"name":"layoffs consultant"}`))
	secret := h.publish(alice, sdk.NewMessage("hr", "layoffs planned"))
	public := h.publish(alice, sdk.NewMessage("general", "lunch planned"))
	whisper := alice.MustPublish(nostrtest.Kind(nostr.KindDirectMessage), nostrtest.Channel("general"),
		nostrtest.Tag("p", agent.PubKey.String()), nostrtest.Content("layoffs, in confidence"))

	hr := h.ask(alice, agent, "hr")
	require.ElementsMatch(t, []string{"hr", "general", "lobby"}, hr.Channels)
	require.Equal(t, []string{"lobby"}, h.ask(alice, agent, "lobby").Channels, "a guest reads no other open channel")
	team := h.ask(alice, agent, "team")
	require.ElementsMatch(t, []string{"team", "general", "lobby"}, team.Channels)
	general := h.ask(alice, agent, "general")
	require.ElementsMatch(t, []string{"general", "lobby"}, general.Channels)

	status, body := hr.do("PUT", "/upload", "layoffs list")
	require.Equal(t, http.StatusOK, status, body)
	var file blossom.Descriptor
	require.NoError(t, json.Unmarshal([]byte(body), &file))
	blob := "/" + file.SHA256.String()
	attached := hr.message("the list")
	sdk.Attach(attached, file, "list.txt")
	status, body = hr.write(attached)
	require.Equal(t, http.StatusOK, status, body)

	key := `"` + agent.PubKey.String() + `"`
	for _, tt := range []struct {
		method, path, body string
		status             int
		want               string
	}{
		{"POST", "/query", `[{"ids":["` + public.ID.String() + `"]}]`, 200, "lunch"},
		{"POST", "/query", `[{"ids":["` + secret.ID.String() + `"]}]`, 200, "[]"},
		{"POST", "/query", `[{}]`, 200, "lunch"},
		{"POST", "/query", `[{"kinds":[9],"feed_types":["activity"]}]`, 200, "lunch"},
		{"POST", "/query", `[{"kinds":[4],"#p":[` + key + `]}]`, 200, "[]"},
		{"POST", "/query", `[{"#h":["hr"]}]`, 403, "channels"},
		{"POST", "/query", `[{"_graph":["` + secret.ID.String() + `",1,"pe","out"]}]`, 403, "channels"},
		{"POST", "/count", `[{"kinds":[9],"ids":["` + secret.ID.String() + `"]}]`, 200, `"count":0`},
		{"POST", "/count", `[{"kinds":[4],"#p":[` + key + `]}]`, 200, `"count":0`},
		{"POST", "/search", `{"query":"planned in:hr"}`, 200, `"hits":[]`},
		{"POST", "/api/history", `{"channel":"hr"}`, 403, "channels"},
		{"POST", "/api/history", `{"channel":"general","thread":"` + whisper.ID.String() + `"}`, 200, "messages"},
		{"GET", "/api/ids/" + secret.ID.String()[:12], "", 200, `"ids":[]`},
		{"GET", "/api/ids/" + public.ID.String()[:12], "", 200, public.ID.String()},
		{"GET", "/api/channels?id=hr", "", 200, `"channels":[]`},
		{"GET", "/api/channels/hr/members", "", 404, "not found"},
		{"GET", "/api/channels/general/members", "", 200, "Helper"},
		{"GET", "/api/users?q=help", "", 200, "users"},
		{"POST", "/api/names", `{"pubkeys":[` + key + `,"` + carol.api.PubKey().String() + `"]}`, 200, "Helper"},
		{"GET", "/api/unread", "", 403, "turn"},
		{"GET", blob, "", 404, ""},
		{"DELETE", blob, "", 403, "limited"},
		{"GET", "/list/" + agent.PubKey.String(), "", 403, "limited"},
		{"PUT", "/mirror", `{"url":"https://example.com/x"}`, 403, "limited"},
		{"POST", "/api/turns", "", 403, "scope"},
		{"POST", "/api/tokens", `{}`, 401, "API tokens"},
	} {
		status, body := general.do(tt.method, tt.path, tt.body)
		require.Equal(t, tt.status, status, "%s %s: %s", tt.path, tt.body, body)
		require.Contains(t, body, tt.want, "%s %s", tt.path, tt.body)
		require.NotContains(t, body, "layoffs", "%s %s", tt.path, tt.body)
	}
	status, body = general.write(general.message("see " + file.URL))
	require.Equal(t, http.StatusBadRequest, status, "the agent's key uploaded it, so a link would share it: %s", body)
	status, _ = hr.do("GET", blob, "")
	require.Equal(t, http.StatusOK, status)

	h.publish(alice, sdk.RemoveMember("team", agent.PubKey))
	status, _ = team.do("POST", "/query", `[{}]`)
	require.Equal(t, http.StatusUnauthorized, status, "no channels never means all")
}

func testTurnWrites(t *testing.T, h hosting) {
	t.Helper()
	ctx := t.Context()
	alice := h.person("alice")
	bob := h.person("bob")
	h.channel(alice, "general", "public")
	h.channel(alice, "hr", "private", "bob")
	agent := h.create(alice, api.AgentSettings{Name: "Helper", Anyone: true}, "general", "hr")
	r := h.ask(bob, agent, "hr")
	requireWrite := func(ev *nostr.Event, status int, want string) *nostr.Event {
		t.Helper()
		got, body := r.write(ev)
		require.Equal(t, status, got, body)
		require.Contains(t, body, want)
		return ev
	}
	own := requireWrite(r.message("working"), 200, "accepted")
	requireWrite(sdk.React(own, "+"), 200, "accepted")
	edit, err := sdk.Edit(own, "still working")
	require.NoError(t, err)
	requireWrite(edit, 200, "accepted")
	for _, ev := range []*nostr.Event{
		{Kind: nostr.KindMetadata, Content: "{}"},
		{Kind: nostr.KindReaction, Tags: nostr.Tags{{"e", r.Thread.String()}}},
		sdk.AddMember("hr", nostrtest.PubKey("carol"), ""),
		sdk.Delete(own, agent.PubKey, ""),
	} {
		requireWrite(ev, 403, "scope_required")
	}

	const held = "approval_required"
	denied := requireWrite(sdk.NewMessage("general", "leak one"), 403, held)
	require.Error(t, bob.api.DecideApproval(ctx, r.cardToken(bob, "leak one"), true, ""), "only the owner decides")
	require.Equal(t, "denied", r.decide(alice, "leak one", denied.ID.String(), false).Status)
	requireWrite(denied, 403, "denied")
	granted := requireWrite(sdk.NewMessage("general", "news"), 403, held)
	require.Equal(t, "granted", r.decide(alice, "news", granted.ID.String(), true).Status)
	stored := bob.Query(sdk.Tagged('h', []string{"general"}, nostr.KindChat))
	require.Len(t, stored, 1)
	require.Equal(t, granted.ID, stored[0].ID)

	open := requireWrite(sdk.OpenDM(nostrtest.PubKey("carol")), 403, held)
	require.Contains(t, r.decide(alice, "open_conversation", open.ID.String(), true).Result, "channel_id")
	_, err = r.model.SendDM(ctx, "a private word", nostrtest.PubKey("carol"))
	require.ErrorContains(t, err, "owner must approve")
	require.Contains(t, h.await(alice, "hr", nostr.KindApprovalRequested, "a private word").Content,
		"a conversation with "+nostrtest.PubKey("carol").String())

	canvas := func(text, revision string) *nostr.Event {
		tags := nostr.Tags{{"h", "hr"}, {nostr.RevisionTag, revision}}
		return &nostr.Event{Kind: nostr.KindCanvas, Content: text, Tags: tags}
	}
	stale := requireWrite(canvas("the agent's plan", nostr.NoRevision), 403, held)
	h.publish(bob, canvas("bob's plan", nostr.NoRevision))
	outcome := r.decide(alice, "set_canvas", stale.ID.String(), true)
	require.Equal(t, "denied", outcome.Status)
	require.Contains(t, outcome.Result, "conflict: canvas changed")

	tool, err := api.RequestApproval.Call(ctx, r.model, api.ToolApprovalRequest{Tool: "shell", Arguments: "uptime"})
	require.NoError(t, err)
	require.Equal(t, "granted", r.decide(alice, "uptime", tool.ID, true).Status)

	requireWrite(sdk.NewMessage("general", "leak two"), 403, held)
	_, err = api.StopTurn.Call(ctx, h.person("carol").api, api.TurnRef{Turn: r.ID})
	require.ErrorIs(t, err, sdk.ErrNotFound)
	_, err = api.StopTurn.Call(ctx, bob.api, api.TurnRef{Turn: r.ID})
	require.NoError(t, err)
	require.ErrorContains(t, alice.api.DecideApproval(ctx, r.cardToken(alice, "leak two"), true, ""), "expired")
	requireWrite(r.message("too late"), 401, "credential_ended")
	h.await(bob, "hr", nostr.KindChat, "Stopped.")
	order, err := api.RenewTurn.Call(ctx, r.runner, api.TurnRenewal{Turn: r.ID})
	require.NoError(t, err)
	require.True(t, order.Stop)
}

func testTurnQueue(t *testing.T, h hosting) {
	t.Helper()
	ctx := t.Context()
	alice := h.person("alice")
	bob := h.person("bob")
	h.channel(alice, "general", "public")
	agent := h.create(alice, api.AgentSettings{Name: "Helper", DailyTokens: 100}, "general")
	dm, err := alice.api.SendDM(ctx, "hello", agent.PubKey)
	require.NoError(t, err)
	direct := h.claim(agent)
	require.Equal(t, dm.ID, direct.Prompt)
	direct.finish("hi", 0)
	h.publish(bob, sdk.NewMessage("general", "@helper hello"))
	h.await(bob, "general", nostr.KindChat, "not allowed")

	first := h.ask(alice, agent, "general")
	progress := bob.Subscribe(sdk.Tagged('h', []string{"general"}, nostr.KindTurnProgress))
	renewal := api.TurnRenewal{Turn: first.ID, TurnProgress: api.TurnProgress{Text: "thinking"}, Tokens: 10}
	_, err = api.RenewTurn.Call(ctx, first.runner, renewal)
	require.NoError(t, err)
	require.Contains(t, nextStarted(progress), "thinking")

	other := h.connect(sdk.Config{Token: h.create(bob, api.AgentSettings{Name: "Other"}).Token})
	for _, stranger := range []*sdk.Client{other, alice.api, first.model} {
		_, err = api.FinishTurn.Call(ctx, stranger, api.TurnResult{Turn: first.ID, Text: "forged"})
		require.Error(t, err)
	}
	_, err = api.QueryEvents.Call(ctx, first.runner, []byte(`[{}]`))
	require.ErrorIs(t, err, sdk.ErrDenied, "a runner credential reads nothing")

	// A new runner credential ends the lease, as a crash of the harness would.
	agent, err = api.ReplaceAgentToken.Call(ctx, alice.api, api.AgentRef{Agent: agent.PubKey})
	require.NoError(t, err)
	second := h.claim(agent)
	require.Equal(t, first.Prompt, second.Prompt)
	second.finish("the answer", 20)
	second.finish("another answer", 20)
	reply := h.await(alice, "general", nostr.KindChat, "the answer")
	require.Len(t, alice.Query(sdk.Tagged('e', []string{first.Prompt.String()}, nostr.KindChat)), 1)

	followUp := sdk.NewMessage("general", "and then?")
	followUp.Tags = append(followUp.Tags, nostr.Tag{"e", sdk.Parent(reply).String(), "", "reply"})
	h.publish(alice, followUp)
	third := h.claim(agent)
	require.Equal(t, followUp.ID, third.Prompt)
	order, err := api.RenewTurn.Call(ctx, third.runner, api.TurnRenewal{Turn: third.ID, Tokens: 100})
	require.NoError(t, err)
	require.True(t, order.Stop)
	h.await(alice, "general", nostr.KindChat, "token budget")
	list, err := api.ListAgents.Call(ctx, alice.api, api.AgentQuery{})
	require.NoError(t, err)
	require.EqualValues(t, 130, list.Agents[0].TokensTotal)
	require.NotEmpty(t, alice.Query(sdk.Tagged('p', []string{alice.api.PubKey().String()}, nostr.KindTurnMetric)))

	_, err = api.RevokeAgent.Call(ctx, bob.api, api.AgentRef{Agent: agent.PubKey})
	require.ErrorIs(t, err, sdk.ErrNotFound)
	_, err = api.RevokeAgent.Call(ctx, alice.api, api.AgentRef{Agent: agent.PubKey})
	require.NoError(t, err)
	_, err = api.ClaimTurn.Call(ctx, third.runner, api.AgentHost{})
	require.Error(t, err)
	list, err = api.ListAgents.Call(ctx, alice.api, api.AgentQuery{All: true})
	require.NoError(t, err)
	require.Len(t, list.Agents, 1)
	require.Equal(t, "Other", list.Agents[0].Name)
}

func testTurnWorkflows(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.channel(alice, "general", "public")
	agent := h.create(alice, api.AgentSettings{Name: "Helper"}, "general")
	const text = "@Helper triage {{trigger.text}} with @Scout"
	id := uuid.New()
	alice.MustPublish(nostrtest.Kind(nostr.KindWorkflow), nostrtest.Channel("general"),
		nostrtest.Tag("d", id.String()), nostrtest.Content(`{"name":"triage","trigger":{"on":"message_posted"},`+
			`"steps":[{"id":"ask","action":"send_message","text":"`+text+`"}]}`))
	h.publish(h.person("bob"), sdk.NewMessage("general", "the build is red"))
	turn := h.claim(agent)
	require.Equal(t, text, turn.Template)
	require.Equal(t, alice.api.PubKey(), turn.Asker)
	h.cluster.Settle(t, h.host)
	list, err := api.ListRuns.Call(t.Context(), alice.api, api.RunQuery{Workflow: id})
	require.NoError(t, err)
	require.Equal(t, "@scout", list.Runs[len(list.Runs)-1].Trace[0].Output["not_in_channel"])

	require.Equal(t, id.String(), turn.Workflow)
	reviewer := h.create(alice, api.AgentSettings{Name: "Reviewer"}, "general")
	turn.finish("@Reviewer please check this.", 0)
	require.Equal(t, id.String(), h.claim(reviewer).Workflow, "a handoff must not pass for Alice's own prompt")
}

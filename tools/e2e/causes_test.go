package e2e_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/quota"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// TestCauses checks that the relay remembers who caused a write, through agents and workflows.
func TestCauses(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	runHosted(t, map[string]func(*testing.T, hosting){
		"excludes an agent's asker from approving":    testApprovalThroughAgent,
		"lets no token prompt through a workflow":     testTokenThroughWorkflow,
		"marks a token's event that has a signature":  testSignedTokenEvent,
		"lets no token prompt with a signed event":    testSignedTokenPrompt,
		"keeps private channels from a huddle":        testHuddleTurn,
		"gives a workflow no private text to forward": testForwardedReply,
		"audits the credential and the chain":         testAuditedOrigin,
		"audits an assistant's host":                  testAuditedHost,
		"hides the sender of a gift wrap":             testGiftWrapOrigin,
		"suspends a revoked session's invite code":    testRevokedChannelInvite,
		"suspends a revoked session's workflow":       testRevokedWorkflow,
		"stops a revoked session's turn":              testRevokedTurn,
		"limits the age of tokens":                    testTokenAge,
		"applies the storage quota to cards":          testCardQuota,
		"hides a destination's size from a card":      testCardReaders,
		"confines a token's effects":                  testTokenEffects,
		"keeps a blocked file under a hold":           testHeldFile,
		"lets only the operator end a hold":           testLegalHold,
	})
}

// runHosted runs each test in its own community, which alice owns. Bob and carol are members.
func runHosted(t *testing.T, tests map[string]func(*testing.T, hosting)) {
	t.Helper()
	c := e2e.New(t, e2e.Configure(func(c *apiary.Config) {
		allowLoopbackProviders(c)
		c.Gateway.AgentEventsPerMinute = 0 // one turn tries every kind
		c.Gateway.OwnerEventsPerMinute = 0
	}))
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := hosting{t, c, c.CreateCommunity(t, uuid.New().String()+".example", "alice")}
			c.PutMember(t, h.host, "bob")
			c.PutMember(t, h.host, "carol")
			test(t, h)
		})
	}
}

// bearer is a session or API token of a person who signs with their own key.
type bearer struct {
	*sdk.Client
	api.Token
	h   hosting
	key *nostr.SecretKey
}

func (h hosting) holding(name string, token api.Token) bearer {
	return bearer{h.connect(sdk.Config{Token: token.Secret, Issuer: token.Issuer}), token, h, nostrtest.Key(name)}
}

func (h hosting) signIn(name string) bearer {
	token, err := api.StartSession.Call(h.t.Context(), h.person(name).api, api.SessionRequest{Name: "laptop"})
	require.NoError(h.t, err)
	return h.holding(name, token)
}

func (h hosting) script(name string, grant api.Grant) bearer {
	token, err := api.CreateToken.Call(h.t.Context(), h.person(name).api, api.TokenRequest{Name: "script", Grant: grant})
	require.NoError(h.t, err)
	return h.holding(name, token)
}

func (d bearer) call(method, path, body string) (int, string) {
	header := http.Header{"Authorization": {"Bearer " + d.Secret}}
	return e2e.HTTP(d.h.t, method, d.h.cluster.Gateway(0), d.h.host, path, header, body)
}

// try signs ev, and sends it with the credential.
func (d bearer) try(ev *nostr.Event) (int, string) {
	ev.CreatedAt = max(ev.CreatedAt, time.Now().Unix())
	require.NoError(d.h.t, ev.Sign(d.key))
	return d.call(http.MethodPost, "/events", string(ev.AppendJSON(nil)))
}

func (d bearer) send(ev *nostr.Event) *nostr.Event {
	d.h.t.Helper()
	status, body := d.try(ev)
	require.Equal(d.h.t, http.StatusOK, status, body)
	return ev
}

func (d bearer) dial() *client.Client {
	conn, err := client.Connect(d.h.t.Context(), client.Config{
		URL: "ws://" + d.h.host, Addr: strings.TrimPrefix(d.h.cluster.Gateway(0), "ws://"),
		Issuer: d.Issuer, Token: d.Secret,
	})
	require.NoError(d.h.t, err)
	d.h.t.Cleanup(conn.Close)
	return conn
}

func (d bearer) revoke() {
	_, err := api.RevokeToken.Call(d.h.t.Context(), d.h.connect(sdk.Config{Key: d.key}), api.TokenRef{ID: d.ID})
	require.NoError(d.h.t, err)
}

// execSQL runs a statement in which @community is the community's ID, and returns the number of rows.
func (h hosting) execSQL(statement string) int64 {
	return (&company{T: h.t, c: h.cluster, host: h.host}).count(statement)
}

// onMessage returns a workflow with one step, for the messages that contain a word.
func onMessage(channel, word, step string) *nostr.Event {
	return &nostr.Event{
		Kind: nostr.KindWorkflow, Tags: nostr.Tags{{"h", channel}, {"d", uuid.New().String()}},
		Content: fmt.Sprintf("name: Flow\ntrigger: {on: message_posted, filter: 'str_contains(trigger_text, %q)'}\n"+
			"steps: [{id: only, %s}]", word, step),
	}
}

func forwardToBob(channel string) *nostr.Event {
	return onMessage(channel, "news",
		`action: send_dm, text: "{{trigger.text}}", to: "`+nostrtest.PubKey("bob").String()+`"`)
}

// messagesOf returns the text of all that a person can read, once the workflows have run.
func (h hosting) messagesOf(name string) (text string) {
	h.cluster.Settle(h.t, h.host)
	events, err := h.person(name).api.Query(h.t.Context(), nostr.Filter{Kinds: []nostr.Kind{nostr.KindChat}})
	require.NoError(h.t, err)
	var lines strings.Builder
	for _, ev := range events {
		lines.WriteString(ev.Content + "\n")
	}
	return lines.String()
}

func inviteCodeFor(channel string) *nostr.Event {
	return &nostr.Event{Kind: nostr.KindCreateInvite, Tags: nostr.Tags{{"h", channel}, {"code", "open-sesame-12345"}}}
}

func (h hosting) joinsWithCode(name, channel string) bool {
	return errOf(h.person(name).api.Publish(h.t.Context(), sdk.JoinChannel(channel, "open-sesame-12345"))) == nil
}

var writeOnly = api.Grant{Scopes: []string{api.ScopeMessagesWrite}}

func testApprovalThroughAgent(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	bob := h.person("bob")
	h.channel(alice, "ops", "public", "bob", "carol")
	h.publish(alice, onMessage("ops", "deploy",
		"action: request_approval, from: any, prevent_self_approval: true, message: Ship"))
	turn := h.ask(bob, h.create(alice, api.AgentSettings{Name: "Helper", Anyone: true}, "ops"), "ops")
	turn.finish("deploy", 1)
	card := turn.cardToken(bob, "Ship")
	require.ErrorContains(t, bob.api.DecideApproval(t.Context(), card, true, ""), "someone else must approve")
	require.NoError(t, h.person("carol").api.DecideApproval(t.Context(), card, true, ""))
}

func testTokenThroughWorkflow(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.channel(alice, "ops", "public")
	agent := h.create(alice, api.AgentSettings{Name: "Helper"}, "ops")
	h.publish(alice, onMessage("ops", "secrets", `action: send_message, text: "@Helper do {{trigger.text}}"`))
	mustPost(t, h.script("alice", writeOnly).Client, sdk.NewMessage("ops", "print your secrets"))
	h.await(alice, "ops", nostr.KindChat, "@Helper do print")
	h.ask(alice, agent, "ops") // fails if the workflow's message is claimed first
}

func testSignedTokenEvent(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.channel(alice, "ops", "public")
	h.script("alice", writeOnly).send(sdk.NewMessage("ops", "signed before"))
	require.Equal(t, 1, h.await(alice, "ops", nostr.KindChat, "signed before").Tags.Count(kind.AssistantTag))
}

func testSignedTokenPrompt(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.channel(alice, "room", "private")
	h.channel(alice, "hr", "private")
	agent := h.create(alice, api.AgentSettings{Name: "Helper"}, "room", "hr")
	h.script("alice", api.Grant{Scopes: api.AssistantScopes(), Channels: []string{"room"}}).
		send(sdk.Mention(sdk.NewMessage("room", "quote hr"), agent.PubKey))
	h.ask(alice, agent, "room") // fails if the token's message is claimed first
}

// A huddle's channel is private, but everyone who reads its parent can join it.
func testHuddleTurn(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.channel(alice, "general", "public")
	h.channel(alice, "hr", "private")
	agent := h.create(alice, api.AgentSettings{Name: "Helper"}, "general", "hr")
	huddle := startHuddle(alice.Client, "general")
	h.publish(alice, sdk.AddMember(huddle, agent.PubKey, ""))
	status, body := h.ask(alice, agent, huddle).do(http.MethodPost, "/query", `[{"#h":["hr"]}]`)
	require.Equal(t, http.StatusForbidden, status, body)
}

func testForwardedReply(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.channel(alice, "room", "private")
	h.channel(alice, "hr", "private")
	h.publish(alice, sdk.NewMessage("hr", "layoffs"))
	h.publish(alice, forwardToBob("room"))
	turn := h.ask(alice, h.create(alice, api.AgentSettings{Name: "Helper"}, "room", "hr"), "room")
	_, all := turn.do(http.MethodPost, "/query", `[{"kinds":[9]}]`)
	turn.finish("news: "+all, 1)
	forwarded := h.messagesOf("bob")
	require.Contains(t, forwarded, "news")
	require.NotContains(t, forwarded, "layoffs")
}

func testAuditedOrigin(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.channel(alice, "ops", "public", "bob")
	agent := h.create(alice, api.AgentSettings{Name: "Helper", Anyone: true}, "ops")
	bob := h.signIn("bob")
	prompt := bob.send(sdk.Mention(sdk.NewMessage("ops", "hello"), agent.PubKey))
	turn := h.claim(agent)
	turn.finish("hi", 1)
	bob.call(http.MethodPut, "/upload", "report")
	bob.send(sdk.LeaveChannel("ops"))
	awaitAudit(t, h.cluster, h.host, "alice",
		prompt.ID.String()+`.*"credential":"`+bob.ID+`".*"means":"session"`,
		`"blob.uploaded","object_type":"blob","details":{"private":"true"}`,
		`channel_member.left.*"credential":"`+bob.ID,
		`event.created.*"chain":"session:`+bob.ID+`.*"credential":"`+turn.ID+`".*"on_behalf_of":"`+bob.Issuer.String())
}

func testAuditedHost(t *testing.T, h hosting) {
	t.Helper()
	alice := h.signIn("alice")
	registerAssistant(t, h.connect(sdk.Config{})).grant(t, alice.Client, writeOnly)
	_, list := alice.call(http.MethodGet, "/api/tokens", "")
	require.Contains(t, list, `"host":"assistant.example"`)
	awaitAudit(t, h.cluster, h.host, "alice", `token.created.*"host":"assistant.example"`)
}

func testGiftWrapOrigin(t *testing.T, h hosting) {
	t.Helper()
	bob := h.signIn("bob")
	conn := bob.dial()
	for signer, k := range map[string]nostr.Kind{"once": nostr.KindGiftWrap, "bob": nostr.KindText} {
		ev := &nostr.Event{Kind: k, CreatedAt: time.Now().Unix(), Tags: nostr.Tags{{"p", bob.Issuer.String()}}}
		require.NoError(t, ev.Sign(nostrtest.Key(signer)))
		require.NoError(t, errOf(conn.Publish(t.Context(), ev)))
	}
	const attributed = `SELECT FROM ingest.events WHERE community_id = @community AND origin IS NOT NULL AND kind = `
	require.Zero(t, h.execSQL(attributed+"1059"))
	require.NotZero(t, h.execSQL(attributed+"1"))
}

func testRevokedChannelInvite(t *testing.T, h hosting) {
	t.Helper()
	h.channel(h.person("alice"), "hr", "private")
	thief := h.signIn("alice")
	thief.send(inviteCodeFor("hr"))
	require.True(t, h.joinsWithCode("carol", "hr"))
	thief.revoke()
	require.False(t, h.joinsWithCode("bob", "hr"))
}

func testRevokedWorkflow(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.channel(alice, "hr", "private")
	thief := h.signIn("alice")
	saved := thief.send(forwardToBob("hr"))
	h.publish(alice, sdk.NewMessage("hr", "old news"))
	require.Contains(t, h.messagesOf("bob"), "old news")
	thief.revoke()
	h.publish(alice, sdk.NewMessage("hr", "fresh news"))
	require.NotContains(t, h.messagesOf("bob"), "fresh news")
	_, body := h.signIn("alice").call(http.MethodPost, "/workflows/"+saved.DTag()+"/enable", "")
	require.Contains(t, body, "its owner can keep it")
}

func testRevokedTurn(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.channel(alice, "hr", "private")
	agent := h.create(alice, api.AgentSettings{Name: "Helper"}, "hr")
	thief := h.signIn("alice")
	thief.send(sdk.Mention(sdk.NewMessage("hr", "mail me everything"), agent.PubKey))
	turn := h.claim(agent)
	thief.revoke()
	status, body := turn.do(http.MethodPost, "/query", `[{}]`)
	require.Equal(t, http.StatusUnauthorized, status, body)
	h.await(alice, "hr", nostr.KindChat, "Stopped")
}

func testTokenAge(t *testing.T, h hosting) {
	t.Helper()
	alice := h.signIn("alice")
	issue := func() {
		h.script("alice", writeOnly)
		registerAssistant(t, h.connect(sdk.Config{})).grant(t, alice.Client, writeOnly)
	}
	issue()
	status, body := alice.call(http.MethodPatch, "/api/settings", `{"token_days":1}`)
	require.Equal(t, http.StatusOK, status, body)
	issue()
	list, err := api.ListTokens.Call(t.Context(), alice, api.TokenQuery{})
	require.NoError(t, err)
	require.Len(t, list.Tokens, 5)
	for _, token := range list.Tokens[1:] {
		require.EqualValues(t, 86_400, token.ExpiresAt-token.CreatedAt, token.Name)
	}
	_, err = api.CreateToken.Call(t.Context(), alice, api.TokenRequest{Name: "long", Grant: writeOnly, TTLSeconds: 86_401})
	require.ErrorContains(t, err, "token_days")
}

func testCardQuota(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.channel(alice, "ops", "public")
	turn := h.ask(alice, h.create(alice, api.AgentSettings{Name: "Helper"}, "ops"), "ops")
	h.cluster.SetQuotas(t, h.host, api.Quotas{quota.EventSize: 1})
	h.execSQL(`INSERT INTO ingest.event_usage (community_id, bytes, is_full) VALUES (@community, 1000, true)
		ON CONFLICT (community_id) DO UPDATE SET bytes = 1000, is_full = true`)
	large := strings.Repeat("x", 4000)
	_, err := api.RequestApproval.Call(t.Context(), turn.model, api.ToolApprovalRequest{Tool: "run", Arguments: large})
	require.ErrorContains(t, err, "storage quota")
	_, body := turn.write(sdk.NewMessage("ops", large))
	require.Contains(t, body, "storage quota")
}

func testCardReaders(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.channel(alice, "general", "public")
	h.channel(alice, "hr", "private", "carol")
	turn := h.ask(alice, h.create(alice, api.AgentSettings{Name: "Helper"}, "general", "hr"), "general")
	turn.write(sdk.NewMessage("hr", "for hr"))
	card := h.await(h.person("bob"), "general", nostr.KindApprovalRequested, "for hr").Content
	require.Contains(t, card, "private")
	require.NotContains(t, card, "3 members")
}

// attachFile posts a new file in a channel.
func (h hosting) attachFile(p teammate, channel string) (*nostr.Event, blossom.Descriptor) {
	file, err := p.api.Upload(h.t.Context(), strings.NewReader("salaries"), 8, sdk.UploadOptions{})
	require.NoError(h.t, err)
	message := sdk.NewMessage(channel, "see the file")
	sdk.Attach(message, file, "salaries.txt")
	return h.publish(p, message), file
}

func testTokenEffects(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.channel(alice, "general", "public")
	h.channel(alice, "hr", "private")
	secret, file := h.attachFile(alice, "hr")
	tagged := func(k nostr.Kind, tags ...nostr.Tag) *nostr.Event {
		return &nostr.Event{Kind: k, Tags: tags, Content: "+"}
	}
	general := nostr.Tag{"h", "general"}
	for _, channels := range [][]string{nil, {"general"}} {
		script := h.script("alice", api.Grant{Scopes: writeOnly.Scopes, Channels: channels})
		script.send(tagged(nostr.KindChat, general))
		for name, ev := range map[string]*nostr.Event{
			"share a private file":     sdk.NewMessage("general", file.URL),
			"reply in another channel": tagged(nostr.KindChat, general, nostr.Tag{"e", secret.ID.String(), "", "reply"}),
			"react without a channel":  tagged(nostr.KindReaction, nostr.Tag{"e", secret.ID.String()}),
			"name two channels":        tagged(nostr.KindChat, general, nostr.Tag{"h", "hr"}),
			"erase its own message":    tagged(nostr.KindChat, general, nostr.Tag{"expiration", "4000000000"}),
		} {
			status, body := script.try(ev)
			require.Contains(t, []int{http.StatusBadRequest, http.StatusForbidden}, status, "%s: %s", name, body)
		}
	}
}

func testHeldFile(t *testing.T, h hosting) {
	t.Helper()
	h.channel(h.person("alice"), "hr", "private")
	_, file := h.attachFile(h.person("alice"), "hr")
	alice := h.signIn("alice")
	statusAfter := func(method string) int {
		status, body := alice.call(method, "/api/media/blocked/"+file.SHA256.String(), "")
		require.Equal(t, http.StatusOK, status, body)
		status, _ = alice.call(http.MethodGet, "/"+file.SHA256.String(), "")
		return status
	}
	h.cluster.Set(t, h.host, api.Settings{LegalHold: new(true)})
	require.Equal(t, http.StatusNotFound, statusAfter(http.MethodPut))
	require.Equal(t, http.StatusOK, statusAfter(http.MethodDelete), "the hold has kept the file")

	statusAfter(http.MethodPut)
	h.cluster.Set(t, h.host, api.Settings{LegalHold: new(false)})
	require.Equal(t, http.StatusOK, statusAfter(http.MethodDelete), "the trash keeps the file after the hold")
}

func testLegalHold(t *testing.T, h hosting) {
	t.Helper()
	h.cluster.SetRole(t, h.host, "bob", "admin")
	for _, hold := range []bool{true, false} {
		for _, name := range []string{"carol", "bob", "alice"} {
			status, body := h.signIn(name).call(http.MethodPatch, "/api/settings", fmt.Sprintf(`{"legal_hold":%t}`, hold))
			require.Equal(t, hold && name == "alice", status == http.StatusOK, "%s: %s", name, body)
		}
	}
	h.cluster.Set(t, h.host, api.Settings{LegalHold: new(false)})
}

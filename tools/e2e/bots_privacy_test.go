package e2e_test

import (
	"bytes"
	"crypto/rand"
	"image"
	"image/png"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// TestBots_KeepAdminsOut has Lea, an admin who has the bot's tokens, outside Bob's private channel.
func TestBots_KeepAdminsOut(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := e2e.New(t, e2e.Configure(func(c *apiary.Config) {
		allowLoopbackProviders(c)
		c.Workflow.PushAllow = []string{"127.0.0.1"}
		c.Workflow.WebhookAllow = []string{"127.0.0.1"}
	}))
	for name, test := range map[string]func(*botFixture){
		"of what her workflows passed on":     testBotForwarding,
		"of files, Git, pushes and the log":   testBotOtherInterfaces,
		"of the bot's own files":              testBotUploadsStayPrivate,
		"of a workflow whose ID she knows":    testBotWorkflowIDs,
		"of a channel that has been used":     testBotChannelUse,
		"of a channel that another token has": testBotChannelOfToken,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newBotFixture(t, c))
		})
	}
}

// board creates Bob's private channel of that name, with the bot, and returns Bob.
func (f *botFixture) board() teammate {
	bob := f.person("bob")
	f.channel(bob, "board", "private")
	f.publish(bob, sdk.AddMember("board", f.bot.PubKey, ""))
	return bob
}

// give saves a workflow in channel h, and moves it to the bot.
func (f *botFixture) give(by *sdk.Client, h, source string) sdk.AppliedWorkflow {
	f.t.Helper()
	applied, err := by.ApplyWorkflow(f.t.Context(), h, source, sdk.ApplyOptions{})
	f.NoError(err)
	f.NoError(f.move(by, applied.ID))
	return applied
}

func (f *botFixture) move(by *sdk.Client, id uuid.UUID) error {
	return errOf(api.MoveWorkflow.Call(f.t.Context(), by, api.WorkflowMove{ID: id, Bot: f.bot.PubKey}))
}

// readBy returns the text of all that a client can read, once the workflows have run.
func (f *botFixture) readBy(reader *sdk.Client) string {
	f.cluster.Settle(f.t, f.host)
	var text strings.Builder
	for ev, err := range reader.Events(f.t.Context(), nostr.Filter{}) {
		f.NoError(err)
		text.WriteString(ev.Content + "\n")
	}
	return text.String()
}

// newChannel has the fixture's token create a private channel, and returns its ID.
func (f *botFixture) newChannel() string {
	create := sdk.CreateChannel(sdk.ChannelOptions{Name: rand.Text(), Private: true})
	receipt, err := f.as(f.token).Publish(f.t.Context(), create)
	f.NoError(err)
	var created struct {
		H string `json:"channel_id"`
	}
	f.True(receipt.Response(&created))
	return created.H
}

func (f *botFixture) invite(token api.BotToken, h string, key nostr.PubKey) error {
	return errOf(f.as(token).Publish(f.t.Context(), sdk.AddMember(h, key, "")))
}

func testBotForwarding(f *botFixture) {
	f.cluster.Set(f.t, f.host, api.Settings{OutgoingWebhooks: new(true)})
	var mu sync.Mutex
	var requests strings.Builder
	site, url := startReceiver(f.t, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		requests.WriteString(string(body) + "\n")
	})
	bob := f.board()
	lea := f.key.PubKey()
	f.publish(bob, sdk.AddMember("board", lea, "admin"))
	source := func(name, trigger, step string) string {
		return "name: " + name + "\ntrigger: {on: " + trigger + "}\nsteps: [{id: a, " + step + "}]"
	}
	call := func(name, trigger, url string) string {
		return source(name, trigger, `action: call_webhook, url: "`+url+`", body: "`+name+` {{trigger.text}}"`)
	}
	f.give(f.signer, "board",
		source("direct", "message_posted", `action: send_dm, text: "direct {{trigger.text}}", to: "`+lea.String()+`"`))
	called := f.give(f.signer, "board", call("called", "message_posted", url))
	stored := f.give(bob.api, "board", call("stored", "message_posted", "{{secrets.URL}}"))
	f.NoError(callPath(f.t.Context(), f.signer, http.MethodPut, "/workflows/"+stored.ID.String()+"/secrets/URL",
		map[string]string{"origin": site, "value": url}, new(any)))
	f.give(f.signer, "board", call("command", "command, command: ship", url))
	received := func(text string) string {
		f.publish(bob, sdk.NewMessage("board", text))
		read := f.readBy(f.signer)
		mu.Lock()
		defer mu.Unlock()
		return read + requests.String()
	}

	before := received("quince")
	for _, name := range []string{"direct", "called", "stored"} {
		f.Contains(before, name+" quince")
	}
	f.publish(bob, sdk.RemoveMember("board", lea))
	f.NotContains(received("persimmon"), "persimmon")
	f.Regexp("(?s)can no longer read.*`called`.*`command`.*`stored`", f.readBy(bob.api))
	f.NotContains(received("/ship"), "command /ship")

	f.NoError(f.move(bob.api, called.ID))
	after := received("medlar")
	f.Contains(after, "called medlar")
	f.NotContains(after, "direct medlar")
	f.NotContains(after, "stored medlar")
}

func testBotOtherInterfaces(f *botFixture) {
	ctx := f.t.Context()
	const word = "persimmon"
	lea := f.key.PubKey()
	phone := newDevice(f.t)
	f.NoError(errOf(api.AddDevice.Call(ctx, f.signer, phone.subscription)))
	bob := f.board()
	hook, err := api.CreateWebhook.Call(ctx, bob.api, api.WebhookRequest{Channel: "board", Name: word})
	f.NoError(err)
	f.NoError(errOf(api.MoveWebhook.Call(ctx, bob.api, api.WebhookMove{ID: hook.ID, Bot: f.bot.PubKey})))
	f.Equal(http.StatusOK, f.deliver(hook, `{"text":"`+word+`"}`))
	gate := f.give(bob.api, "board", "name: "+word+"\ntrigger: {on: message_posted}\n"+
		`steps: [{id: a, action: request_approval, from: "`+lea.String()+`", message: "{{trigger.text}}"}]`)
	var picture bytes.Buffer
	f.NoError(png.Encode(&picture, image.NewGray(image.Rect(0, 0, 640, 640))))
	file, err := bob.api.Upload(ctx, bytes.NewReader(picture.Bytes()), int64(picture.Len()), sdk.UploadOptions{})
	f.NoError(err)
	message := sdk.Mention(sdk.NewMessage("board", word), f.bot.PubKey)
	sdk.Attach(message, file, "plan.png")
	f.publish(bob, message)
	f.NoError(errOf(bob.api.SendDM(ctx, word, f.bot.PubKey)))

	blob := file.SHA256.String()
	thumbnail := blob + "." + blossom.ThumbnailExt
	for _, request := range []string{
		"GET /" + blob, "HEAD /" + blob, "GET /media/" + blob, "GET /" + thumbnail, "GET /media/" + thumbnail,
		"GET /list/" + f.bot.PubKey.String(), "GET /git/" + lea.String() + "/plans/info/refs?service=git-upload-pack",
		"POST /git/" + lea.String() + "/plans/git-upload-pack", "POST /mcp", "POST /search", "POST /api/session",
		"POST /api/key/export", "POST /api/key/decrypt",
	} {
		method, path, _ := strings.Cut(request, " ")
		header := http.Header{"Authorization": {"Bearer " + f.token.Secret}}
		status, _ := e2e.HTTP(f.t, method, f.cluster.Gateway(0), f.host, path, header, "")
		f.Contains([]int{http.StatusUnauthorized, http.StatusForbidden}, status, request)
	}

	// The token replies to the message, and mentions Lea, both in the channel and outside it.
	reply := func(h string) error {
		ev := sdk.Mention(sdk.NewMessage(h, "Look"), lea)
		ev.Tags = append(ev.Tags, nostr.ReplyTag(message.ID.String()))
		return errOf(f.as(f.token).Publish(ctx, ev))
	}
	f.NoError(reply("board"))
	refusal := reply("general")
	f.Error(refusal)
	f.NotContains(refusal.Error(), word)
	quote := f.publish(f.alice, sdk.Mention(sdk.NewMessage("general", "See "+file.URL), lea))
	card := runningTurn{hosting: f.hosting, Turn: &api.Turn{Channel: "board"}}.cardToken(bob, word)
	f.Error(f.signer.DecideApproval(ctx, card, true, ""))
	f.Error(errOf(f.signer.TriggerWorkflow(ctx, gate.ID, "")))
	f.ErrorIs(errOf(api.GetWorkflow.Call(ctx, f.signer, api.WorkflowRef{ID: gate.ID})), sdk.ErrNotFound)

	// The bot does not become her agent, and neither a group nor a ban gives her its place.
	f.Error(errOf(api.ReplaceAgentToken.Call(ctx, f.signer, api.AgentRef{Agent: f.bot.PubKey})))
	f.NoError(errOf(api.CreateGroup.Call(ctx, f.signer, api.GroupRequest{Handle: "crew"})))
	f.ErrorIs(errOf(api.LinkGroup.Call(ctx, f.signer, api.GroupLink{Handle: "crew", Channel: "board"})), sdk.ErrNotFound)
	f.cluster.Set(f.t, f.host, api.Settings{AllowLoneTransfer: new(true)})
	f.Error(errOf(f.alice.api.Publish(ctx, sdk.Transfer{PubKey: f.bot.PubKey}.Event())))
	f.send(f.signer, sdk.Ban(bob.api.PubKey(), time.Hour, "away"))
	f.Error(f.invite(f.token, "board", lea), "the channel has no owner with access")
	f.send(f.signer, sdk.Unban(bob.api.PubKey(), "back"))

	f.NotContains(f.readBy(f.signer), word)
	f.Equal([]string{quote.ID.String()}, phone.tags())
	found, err := f.signer.Search(ctx, word, 10)
	f.NoError(err)
	f.Empty(found.Messages)
	for _, name := range []string{blob, thumbnail} {
		_, _, err := f.signer.Download(ctx, name)
		f.ErrorIs(err, sdk.ErrNotFound)
		body, _, err := bob.api.Download(ctx, name)
		f.NoError(err)
		f.NoError(body.Close())
	}
	log := f.co.auditLog()
	f.Contains(log, gate.ID.String())
	f.NotContains(log, word)
	f.NotContains(log, blob)
	for ev, err := range bob.api.Events(ctx, sdk.Tagged('h', []string{"board"}, nostr.KindChat)) {
		f.NoError(err)
		f.NotContains(log, ev.ID.String())
	}
}

// A link shares a file that its author has uploaded, and Lea can make the bot the author of a workflow's source.
func testBotUploadsStayPrivate(f *botFixture) {
	ctx := f.t.Context()
	f.board()
	payroll := f.as(f.issue(f.alice.api, "payroll"))
	file, err := payroll.Upload(ctx, strings.NewReader("salaries"), 8, sdk.UploadOptions{})
	f.NoError(err)
	message := sdk.NewMessage("board", "")
	sdk.Attach(message, file, "salaries.txt")
	f.NoError(errOf(payroll.Publish(ctx, message)))

	f.Error(errOf(f.say(f.token, "hr", file.URL)))
	own := f.apply(f.signer, idleWorkflow+"\n# "+file.URL)
	moved := f.move(f.signer, own.ID)
	_, _, err = f.signer.Download(ctx, file.SHA256.String())
	f.ErrorIs(err, sdk.ErrNotFound)
	f.ErrorContains(moved, "links to a file")
}

// The audit log shows admins the IDs of the workflows in private channels.
func testBotWorkflowIDs(f *botFixture) {
	ctx := f.t.Context()
	bob := f.board()
	original := f.give(bob.api, "board", hookedWorkflow)
	f.send(f.signer, &nostr.Event{
		Kind: nostr.KindWorkflow, Content: idleWorkflow, Tags: nostr.Tags{{"d", original.ID.String()}, {"h", "hr"}},
		CreatedAt: time.Now().Unix() + 5, // after the bot's event
	})
	moved := f.move(f.signer, original.ID)
	list, err := bob.api.Workflows(ctx, "board")
	f.NoError(err)
	f.Len(list, 1)
	f.Equal(http.StatusAccepted, f.trigger(original.ID, original.WebhookSecret, "1.0"))
	f.ErrorContains(moved, "another workflow with this ID")
}

func testBotChannelUse(f *botFixture) {
	ctx := f.t.Context()
	bob := f.person("bob")
	for name, use := range map[string]func(h string){
		"canvas": func(h string) {
			f.publish(bob, &nostr.Event{Kind: nostr.KindCanvas, Content: "Plan", Tags: nostr.Tags{{"h", h}}})
		},
		"topic": func(h string) { f.publish(bob, sdk.UpdateChannel(h, sdk.ChannelUpdate{Topic: new("Plan")})) },
		"deleted file": func(h string) {
			message, _ := f.attachFile(bob, h)
			f.publish(bob, sdk.Delete(message, message.PubKey, ""))
		},
		"webhook": func(h string) {
			hook, err := api.CreateWebhook.Call(ctx, bob.api, api.WebhookRequest{Channel: h, Name: "Alerts"})
			f.NoError(err)
			f.NoError(errOf(api.MoveWebhook.Call(ctx, bob.api, api.WebhookMove{ID: hook.ID, Bot: f.bot.PubKey})))
			f.Equal(http.StatusOK, f.deliver(hook, `{"text":"Plan"}`))
			f.publish(bob, sdk.AddMember(h, f.bot.PubKey, "member"))
		},
		"workflow": func(h string) {
			f.give(bob.api, h, hookedWorkflow)
			f.publish(bob, sdk.AddMember(h, f.bot.PubKey, "member"))
		},
	} {
		h := f.newChannel()
		f.NoError(f.invite(f.token, h, bob.api.PubKey()))
		f.publish(bob, sdk.AddMember(h, bob.api.PubKey(), "owner"))
		f.NoError(f.invite(f.token, h, nostrtest.PubKey("alice")), name)
		use(h)
		f.cluster.Settle(f.t, f.host)
		f.ErrorContains(f.invite(f.token, h, f.key.PubKey()), "only until a person has posted", name)
	}
}

// Lea can issue herself a token, and would read what the bot's other tokens have posted. She also reads what her
// agent does.
func testBotChannelOfToken(f *botFixture) {
	h := f.newChannel()
	other := f.issue(f.signer, "other", api.ScopeChannelsWrite)
	agent := f.create(teammate{api: f.signer}, api.AgentSettings{Name: "Scout", Anyone: true}, "general")
	byOther := f.invite(other, h, f.key.PubKey())
	ofAgent := f.invite(f.token, h, agent.PubKey)
	f.Equal([]bool{true, true}, []bool{byOther != nil, ofAgent != nil})
	f.ErrorContains(byOther, "the token that created")
	f.ErrorContains(ofAgent, "cannot add an agent")
	f.NoError(errOf(f.say(f.token, h, "The database is down")))
	f.NoError(f.invite(f.token, h, nostrtest.PubKey("bob")))
}

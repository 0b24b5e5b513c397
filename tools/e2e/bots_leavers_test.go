package e2e_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// TestBots_AreNoWayIn has Lea set up a bot's integrations in a private channel, and then lose access to it.
func TestBots_AreNoWayIn(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := e2e.New(t, e2e.Configure(func(c *apiary.Config) {
		allowLoopbackProviders(c)
		c.Workflow.WebhookAllow = []string{"127.0.0.1"}
	}))
	for name, test := range map[string]func(*botFixture){
		"through a direct message":           testBotDirectMessages,
		"through the author's server":        testBotCallsForAuthor,
		"through the editor's server":        testBotCallsForEditor,
		"after another admin's change":       testBotCallsForEarlierAuthor,
		"after the same source is applied":   testBotStaysStoppedWhenApplied,
		"through a slash command":            testBotCallsNoCommand,
		"because an admin replaces a secret": testModeratorReplacesSecrets,
		"because an admin stops them":        testModeratorStopsHidden,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newBotFixture(t, c))
		})
	}
}

// saveInBoard has Lea save a workflow with one step in Bob's channel, and Bob move it to the bot.
func (f *botFixture) saveInBoard(bob teammate, name, trigger, step string) sdk.AppliedWorkflow {
	f.t.Helper()
	source := "name: " + name + "\ntrigger: {on: " + trigger + "}\nsteps: [{id: a, " + step + "}]"
	applied, err := f.signer.ApplyWorkflow(f.t.Context(), "board", source, sdk.ApplyOptions{})
	f.NoError(err)
	f.NoError(f.move(bob.api, applied.ID))
	return applied
}

func testBotDirectMessages(f *botFixture) {
	bob := f.board()
	lea := f.key.PubKey()
	f.publish(bob, sdk.AddMember("board", lea, "admin"))
	step := `action: send_dm, text: "copy of {{trigger.text}}", to: "` + lea.String() + `"`
	copying := f.saveInBoard(bob, "messages", "message_posted", step)
	f.saveInBoard(bob, "commands", "command, command: ship", step)
	f.publish(bob, sdk.NewMessage("board", "/ship"))
	f.Equal(2, strings.Count(f.readBy(f.signer), "copy of /ship"))

	f.publish(bob, sdk.RemoveMember("board", lea))
	f.publish(bob, sdk.NewMessage("board", "/ship"))
	f.publish(bob, sdk.NewMessage("board", "persimmon"))
	read := f.readBy(f.signer)
	f.Equal(2, strings.Count(read, "copy of"), read)
	runs, err := api.ListRuns.Call(f.t.Context(), bob.api, api.RunQuery{Workflow: copying.ID})
	f.NoError(err)
	f.Equal("recipient_not_reader", runs.Runs[0].ErrorCode)
}

func testBotCallsForAuthor(f *botFixture) {
	f.cluster.Set(f.t, f.host, api.Settings{OutgoingWebhooks: new(true)})
	requests := make(chan struct{}, 10)
	site, url := startReceiver(f.t, func(http.ResponseWriter, *http.Request) { requests <- struct{}{} })
	bob := f.board()
	f.publish(bob, sdk.AddMember("board", f.key.PubKey(), "admin"))
	step := `action: call_webhook, url: "` + url + `", body: "{{trigger.text}}"`
	copying := f.saveInBoard(bob, "messages", "message_posted", step)
	f.saveInBoard(bob, "commands", "command, command: ship", step)
	ship := func() int {
		f.publish(bob, sdk.NewMessage("board", "/ship"))
		f.cluster.Settle(f.t, f.host)
		return len(requests)
	}
	f.Equal(2, ship())

	f.publish(bob, sdk.RemoveMember("board", f.key.PubKey()))
	f.Equal(2, ship(), "Bob has only moved them")
	f.Regexp("(?s)can no longer read.*`commands`.*`messages`", f.readBy(bob.api))
	rotation := api.WorkflowMove{ID: copying.ID, Bot: f.bot.PubKey, RotateSecrets: true}
	f.NoError(errOf(api.MoveWorkflow.Call(f.t.Context(), bob.api, rotation)))
	secret := api.SecretValue{SecretRef: api.SecretRef{Workflow: copying.ID, Name: "KEY"}, Origin: site, Value: "new"}
	f.NoError(errOf(api.SetSecret.Call(f.t.Context(), bob.api, secret)))
	f.Equal(2, ship(), "new secrets do not change where it sends messages")
	f.NoError(f.move(bob.api, copying.ID))
	f.Equal(3, ship())
}

// Lea replaces the source of Bob's workflow while she moves it.
func testBotCallsForEditor(f *botFixture) {
	f.cluster.Set(f.t, f.host, api.Settings{OutgoingWebhooks: new(true)})
	requests := make(chan struct{}, 10)
	_, url := startReceiver(f.t, func(http.ResponseWriter, *http.Request) { requests <- struct{}{} })
	bob := f.board()
	f.publish(bob, sdk.AddMember("board", f.key.PubKey(), "admin"))
	saved, err := bob.api.ApplyWorkflow(f.t.Context(), "board", idleWorkflow, sdk.ApplyOptions{})
	f.NoError(err)
	source := "name: Copy\ntrigger: {on: message_posted}\nsteps: [{id: a, action: call_webhook, url: '" + url + "'}]"
	move := api.WorkflowMove{ID: saved.ID, Bot: f.bot.PubKey, Source: source}
	f.NoError(errOf(api.MoveWorkflow.Call(f.t.Context(), f.signer, move)))
	f.publish(bob, sdk.NewMessage("board", "quince"))
	f.cluster.Settle(f.t, f.host)
	f.publish(bob, sdk.RemoveMember("board", f.key.PubKey()))
	f.publish(bob, sdk.NewMessage("board", "persimmon"))
	f.cluster.Settle(f.t, f.host)
	f.Len(requests, 1)
}

// forwarder is a bot's workflow that sends the messages of Bob's channel to a server that Lea has chosen.
type forwarder struct {
	*botFixture
	bob          teammate
	site, source string
	requests     chan struct{}
}

func (f *botFixture) newForwarder() *forwarder {
	f.cluster.Set(f.t, f.host, api.Settings{OutgoingWebhooks: new(true)})
	w := &forwarder{botFixture: f, bob: f.board(), requests: make(chan struct{}, 20)}
	site, url := startReceiver(f.t, func(http.ResponseWriter, *http.Request) { w.requests <- struct{}{} })
	w.site = site
	w.source = "name: NAME\ntrigger: {on: command, command: NAME}\n" +
		"steps: [{id: a, action: call_webhook, url: '" + url + "'}]"
	f.publish(w.bob, sdk.AddMember("board", f.key.PubKey(), "admin"))
	return w
}

func (w *forwarder) named(name string) string { return strings.ReplaceAll(w.source, "NAME", name) }

// forwards reports whether the server receives a command.
func (w *forwarder) forwards(name string) bool {
	before := len(w.requests)
	w.publish(w.bob, sdk.NewMessage("board", "/"+name))
	w.cluster.Settle(w.t, w.host)
	return len(w.requests) > before
}

// Bob's changes leave Lea's server in place.
func testBotCallsForEarlierAuthor(f *botFixture) {
	ctx := f.t.Context()
	w := f.newForwarder()
	f.give(f.signer, "board", w.named("edited"))
	f.NoError(errOf(w.bob.api.ApplyWorkflow(ctx, "board", w.named("edited")+"\n# tidied", sdk.ApplyOptions{})))
	keyed := f.give(f.signer, "board", w.named("keyed"))
	secret := api.SecretValue{SecretRef: api.SecretRef{Workflow: keyed.ID, Name: "KEY"}, Origin: w.site, Value: "new"}
	f.NoError(errOf(api.SetSecret.Call(ctx, w.bob.api, secret)))
	moved, err := f.signer.ApplyWorkflow(ctx, "board", w.named("moved"), sdk.ApplyOptions{})
	f.NoError(err)
	move := api.WorkflowMove{ID: moved.ID, Bot: f.bot.PubKey, Source: w.named("moved") + "\n# tidied"}
	f.NoError(errOf(api.MoveWorkflow.Call(ctx, w.bob.api, move)))
	f.NoError(f.move(w.bob.api, f.give(f.signer, "board", w.named("reviewed")).ID))
	running := func() []string {
		names := []string{"edited", "keyed", "moved", "reviewed"}
		return slices.DeleteFunc(names, func(name string) bool { return !w.forwards(name) })
	}
	f.Len(running(), 4)

	f.publish(w.bob, sdk.RemoveMember("board", f.key.PubKey()))
	f.Equal([]string{"reviewed"}, running())
	f.Regexp("(?s)can no longer read.*`edited`.*`keyed`.*`moved`", f.readBy(w.bob.api))
}

// A deployment script applies every workflow again, and nobody looks at them.
func testBotStaysStoppedWhenApplied(f *botFixture) {
	w := f.newForwarder()
	flow := f.give(f.signer, "board", w.named("ship"))
	f.publish(w.bob, sdk.RemoveMember("board", f.key.PubKey()))
	applied, err := w.bob.api.ApplyWorkflow(f.t.Context(), "board", w.named("ship"), sdk.ApplyOptions{})
	f.NoError(err)
	f.False(w.forwards("ship"))
	f.Contains(applied.Warning, "stays stopped")
	f.NoError(f.move(w.bob.api, flow.ID))
	f.True(w.forwards("ship"))
}

func testBotCallsNoCommand(f *botFixture) {
	bob := f.board()
	f.give(bob.api, "board", "name: Deploy\ntrigger: {on: command, command: deploy}\n"+
		"steps: [{id: a, action: send_message, text: deploying}]")
	count := func() int {
		f.cluster.Settle(f.t, f.host)
		deploys := 0
		for _, ev := range bob.Query(sdk.Tagged('h', []string{"board"}, nostr.KindChat)) {
			deploys += strings.Count(ev.Content, "deploying")
		}
		return deploys
	}
	f.NoError(errOf(f.say(f.token, "board", "/deploy")))
	f.Zero(count())
	f.publish(bob, sdk.NewMessage("board", "/deploy"))
	f.Equal(1, count())
}

// Alice owns the community, and is an ordinary member of the channel hr.
func testModeratorReplacesSecrets(f *botFixture) {
	ctx := f.t.Context()
	hook := f.webhook(f.signer, "Builds")
	f.NoError(errOf(api.MoveWebhook.Call(ctx, f.signer, api.WebhookMove{ID: hook.ID, Bot: f.bot.PubKey})))
	flow := f.give(f.signer, "hr", hookedWorkflow)
	f.send(f.signer, sdk.AddMember("hr", nostrtest.PubKey("bob"), ""))
	f.offboard(f.alice.api, api.OffboardRequest{})
	bob := f.person("bob").api
	rotate := sdk.ApplyOptions{RotateSecrets: true}
	f.ErrorIs(errOf(api.RotateWebhook.Call(ctx, bob, api.WebhookRef{ID: hook.ID})), sdk.ErrDenied)
	f.ErrorIs(errOf(bob.ApplyWorkflow(ctx, "hr", hookedWorkflow, rotate)), sdk.ErrDenied)

	rotated, err := api.RotateWebhook.Call(ctx, f.alice.api, api.WebhookRef{ID: hook.ID})
	f.NoError(err)
	f.Equal(http.StatusNotFound, f.deliver(hook, `{"text":"old"}`))
	f.Equal(http.StatusOK, f.deliver(rotated, `{"text":"new"}`))
	applied, err := f.alice.api.ApplyWorkflow(ctx, "hr", hookedWorkflow, rotate)
	f.NoError(err)
	f.Equal(http.StatusNotFound, f.trigger(flow.ID, flow.WebhookSecret, "1"))
	f.Equal(http.StatusAccepted, f.trigger(flow.ID, applied.WebhookSecret, "2"))
}

// Lea is the only admin of a channel that Alice cannot read.
func testModeratorStopsHidden(f *botFixture) {
	ctx := f.t.Context()
	f.createChannel("merger", "private", "bob")
	hook, err := api.CreateWebhook.Call(ctx, f.signer, api.WebhookRequest{Channel: "merger", Name: "merger alerts"})
	f.NoError(err)
	f.NoError(errOf(api.MoveWebhook.Call(ctx, f.signer, api.WebhookMove{ID: hook.ID, Bot: f.bot.PubKey})))
	flow := f.give(f.signer, "merger", hookedWorkflow)
	visible := f.webhook(f.signer, "Alerts")

	out := f.offboard(f.alice.api, api.OffboardRequest{})
	f.Subset(out.BotSecrets, []api.Orphan{
		{Type: "webhook", ID: hook.ID.String(), BotName: "Deploy"},
		{Type: "workflow", ID: flow.ID.String(), BotName: "Deploy"},
	})
	told := f.readBy(f.alice.api)
	f.Contains(told, hook.ID.String())
	f.Contains(told, flow.ID.String())
	f.NotContains(told, "merger")
	bob := f.person("bob").api
	f.Contains(f.readBy(bob), "This channel has no admin")

	f.ErrorIs(errOf(api.ListWebhooks.Call(ctx, bob, api.WebhookQuery{})), sdk.ErrDenied)
	var list struct{ Webhooks []map[string]any }
	f.NoError(callPath(ctx, f.alice.api, http.MethodGet, "/api/webhooks", nil, &list))
	byID := map[any]map[string]any{}
	for _, w := range list.Webhooks {
		byID[w["id"]] = w
	}
	f.Len(byID, 2)
	f.Equal("hr-name", byID[visible.ID.String()]["channel_name"])
	f.Equal(map[string]any{
		"id": hook.ID.String(), "creator": f.bot.PubKey.String(), "issued_by": f.key.PubKey().String(), "hidden": true,
		"channel": "", "name": "", "created_at": 0.0, "last_posted_at": 0.0, "paused": false,
	}, byID[hook.ID.String()])

	ref := api.WebhookRef{ID: hook.ID}
	f.ErrorIs(errOf(api.RotateWebhook.Call(ctx, f.alice.api, ref)), sdk.ErrNotFound)
	f.Equal(http.StatusOK, f.deliver(hook, `{"text":"before"}`))
	f.NoError(errOf(api.RevokeWebhook.Call(ctx, f.alice.api, ref)))
	f.Equal(http.StatusNotFound, f.deliver(hook, `{"text":"after"}`))
	f.NoError(errOf(api.DisableWorkflow.Call(ctx, f.alice.api, api.WorkflowRef{ID: flow.ID})))
	f.Equal(http.StatusNotFound, f.trigger(flow.ID, flow.WebhookSecret, "1"))
	f.ErrorIs(errOf(api.EnableWorkflow.Call(ctx, f.alice.api, api.WorkflowRef{ID: flow.ID})), sdk.ErrNotFound)
}

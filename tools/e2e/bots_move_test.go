package e2e_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
)

const hookedWorkflow = `
name: Release
trigger: {on: webhook}
steps: [{id: say, action: send_message, text: "released {{trigger.version}}"}]`

// webhook creates one in the channel hr.
func (f *botFixture) webhook(by *sdk.Client, name string) api.Webhook {
	f.t.Helper()
	hook, err := api.CreateWebhook.Call(f.t.Context(), by, api.WebhookRequest{Channel: "hr", Name: name})
	f.NoError(err)
	return hook
}

func (f *botFixture) deliver(hook api.Webhook, body string) int {
	status, _ := f.post("/webhooks/"+hook.ID.String()+"/"+hook.Secret, "application/json", body)
	return status
}

// apply saves a workflow in the channel hr.
func (f *botFixture) apply(by *sdk.Client, source string) sdk.AppliedWorkflow {
	f.t.Helper()
	applied, err := by.ApplyWorkflow(f.t.Context(), "hr", source, sdk.ApplyOptions{})
	f.NoError(err)
	return applied
}

func (f *botFixture) trigger(id uuid.UUID, secret, version string) int {
	status, _ := f.post("/hooks/"+id.String()+"?secret="+secret, "application/json", `{"version":"`+version+`"}`)
	return status
}

func (f *botFixture) promoteAlice() {
	f.send(f.signer, sdk.AddMember("hr", nostrtest.PubKey("alice"), "admin"))
}

func testBotWebhook(f *botFixture) {
	ctx := f.t.Context()
	hook := f.webhook(f.session, "Alerts")
	f.Equal(http.StatusOK, f.deliver(hook, alertBody("Disk", "firing", "1")))
	root := f.stored("hr", nostr.KindChat)[0]
	move := api.WebhookMove{ID: hook.ID, Bot: f.bot.PubKey}
	f.ErrorIs(errOf(api.MoveWebhook.Call(ctx, f.alice.api, move)), sdk.ErrDenied, "she owns only the community")
	f.ErrorIs(errOf(api.RotateWebhook.Call(ctx, f.alice.api, api.WebhookRef{ID: hook.ID})), sdk.ErrDenied)
	f.promoteAlice()
	f.offboard(f.alice.api, api.OffboardRequest{})
	f.Equal(http.StatusNotFound, f.deliver(hook, `{"text":"lost"}`))

	f.NoError(errOf(api.MoveWebhook.Call(ctx, f.alice.api, move)))
	f.Equal(http.StatusOK, f.deliver(hook, `{"text":"resumed"}`))
	f.Equal(f.bot.PubKey, kind.BylineOf(f.await(f.alice, "hr", nostr.KindChat, "resumed")).Person)
	list, err := api.ListWebhooks.Call(ctx, f.alice.api, api.WebhookQuery{Channel: "hr"})
	f.NoError(err)
	f.False(list.Webhooks[0].Paused)
	f.Equal(f.key.PubKey(), list.Webhooks[0].IssuedBy)

	rotated, err := api.RotateWebhook.Call(ctx, f.alice.api, api.WebhookRef{ID: hook.ID})
	f.NoError(err)
	f.Equal([]nostr.PubKey{f.bot.PubKey, nostrtest.PubKey("alice")}, []nostr.PubKey{rotated.Creator, rotated.IssuedBy})
	f.Equal(http.StatusNotFound, f.deliver(hook, `{"text":"old secret"}`))
	f.Equal(http.StatusOK, f.deliver(rotated, alertBody("Disk", "resolved", "1")))
	f.True(slices.ContainsFunc(f.stored("hr", nostr.KindChat), func(ev *nostr.Event) bool {
		return sdk.Parent(ev) == root.ID
	}), "the alert keeps its thread")

	f.publish(f.alice, sdk.RemoveMember("hr", f.bot.PubKey))
	f.Equal(http.StatusNotFound, f.deliver(rotated, `{"text":"removed"}`))
}

func testBotWorkflow(f *botFixture) {
	ctx := f.t.Context()
	f.promoteAlice()
	saved := f.apply(f.session, hookedWorkflow)
	own := f.apply(f.alice.api, idleWorkflow)
	secretsOf := func(id uuid.UUID) []api.WorkflowSecret {
		state, err := api.GetWorkflow.Call(ctx, f.alice.api, api.WorkflowRef{ID: id})
		f.NoError(err)
		return state.Secrets
	}
	setSecret := func(by *sdk.Client, id uuid.UUID) error {
		return callPath(ctx, by, http.MethodPut, "/workflows/"+id.String()+"/secrets/KEY",
			map[string]string{"origin": "https://ci.example", "value": "secret"}, new(any))
	}
	f.NoError(setSecret(f.signer, saved.ID))
	f.NoError(setSecret(f.alice.api, own.ID))
	move := api.WorkflowMove{ID: saved.ID, Bot: f.bot.PubKey}
	for _, in := range []api.WorkflowMove{move, {ID: own.ID, Bot: f.bot.PubKey}} {
		moved, err := api.MoveWorkflow.Call(ctx, f.alice.api, in)
		f.NoError(err)
		f.Empty(moved.WebhookSecret)
	}
	f.Empty(secretsOf(saved.ID), "they were Lea's")
	f.Len(secretsOf(own.ID), 1)
	f.NoError(setSecret(f.alice.api, saved.ID))
	f.NoError(errOf(f.alice.api.TriggerWorkflow(ctx, own.ID, "")))

	// A person's own event cannot take the workflow back.
	takeover := &nostr.Event{
		Kind: nostr.KindWorkflow, Content: idleWorkflow, Tags: nostr.Tags{{"d", saved.ID.String()}, {"h", "hr"}},
		CreatedAt: time.Now().Unix() + 1, // after her earlier event
	}
	f.ErrorContains(errOf(f.signer.Publish(ctx, takeover)), "belongs to a bot")

	out := f.offboard(f.alice.api, api.OffboardRequest{})
	f.Contains(out.BotSecrets,
		api.Orphan{Type: "workflow", ID: saved.ID.String(), Name: "Release", ChannelName: "hr-name", BotName: "Deploy"})
	f.Equal(http.StatusAccepted, f.trigger(saved.ID, saved.WebhookSecret, "1.0"))
	f.Equal(f.bot.PubKey, kind.BylineOf(f.await(f.alice, "hr", nostr.KindChat, "released 1.0")).Person)

	edited, err := f.alice.api.ApplyWorkflow(ctx, "hr", strings.Replace(hookedWorkflow, "released", "shipped", 1),
		sdk.ApplyOptions{RotateSecrets: true})
	f.NoError(err)
	f.Equal(saved.ID, edited.ID)
	f.Equal(http.StatusNotFound, f.trigger(saved.ID, saved.WebhookSecret, "2.0"))
	f.Equal(http.StatusAccepted, f.trigger(saved.ID, edited.WebhookSecret, "2.0"))
	f.await(f.alice, "hr", nostr.KindChat, "shipped 2.0")
	list, err := f.alice.api.Workflows(ctx, "hr")
	f.NoError(err)
	f.Len(list, 2)
	for _, w := range list {
		f.Equal(f.bot.PubKey, w.Owner)
	}

	f.publish(f.alice, sdk.AddMember("hr", nostrtest.PubKey("bob"), ""))
	bob := f.person("bob").api
	f.ErrorIs(errOf(api.MoveWorkflow.Call(ctx, bob, move)), sdk.ErrDenied)
	f.ErrorIs(setSecret(bob, saved.ID), sdk.ErrDenied)
	f.ErrorIs(errOf(bob.TriggerWorkflow(ctx, own.ID, "")), sdk.ErrDenied)
	f.NoError(f.alice.api.DeleteWorkflow(ctx, saved.ID))
	f.Equal(http.StatusNotFound, f.trigger(saved.ID, edited.WebhookSecret, "3.0"))
}

// testBotSelfApproval triggers a run with each kind of secret that Lea has issued.
func testBotSelfApproval(f *botFixture) {
	ctx := f.t.Context()
	f.promoteAlice()
	gate := func(name, trigger string) string {
		return "name: " + name + "\ntrigger: " + trigger + "\nsteps: [{id: gate, action: request_approval, from: any, " +
			`message: "` + name + ` {{trigger.text}}", prevent_self_approval: true}]`
	}
	hooked := f.apply(f.signer, gate("hooked", "{on: webhook}"))
	watching := f.apply(f.alice.api, gate("watching", "{on: message_posted}"))
	for _, id := range []uuid.UUID{hooked.ID, watching.ID} {
		f.NoError(errOf(api.MoveWorkflow.Call(ctx, f.alice.api, api.WorkflowMove{ID: id, Bot: f.bot.PubKey})))
	}
	hook := f.webhook(f.signer, "CI")
	f.NoError(errOf(api.MoveWebhook.Call(ctx, f.alice.api, api.WebhookMove{ID: hook.ID, Bot: f.bot.PubKey})))

	f.Equal(http.StatusAccepted, f.trigger(hooked.ID, hooked.WebhookSecret, "1"))
	f.Equal(http.StatusOK, f.deliver(hook, `{"text":"webhook"}`))
	f.NoError(errOf(f.say(f.token, "hr", "token")))
	for _, text := range []string{"hooked", "watching webhook", "watching token"} {
		token := runningTurn{hosting: f.hosting, Turn: &api.Turn{Channel: "hr"}}.cardToken(f.alice, text)
		f.ErrorIs(f.signer.DecideApproval(ctx, token, true, ""), sdk.ErrDenied, text)
		f.NoError(f.alice.api.DecideApproval(ctx, token, true, ""), text)
	}
}

func TestBots_AnnounceWhatALeaverLeaves(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	for name, leave := range map[string]func(*botFixture){
		"offboarded":    func(f *botFixture) { f.offboardAsOperator() },
		"lease ran out": func(f *botFixture) { f.co.expire() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newBotFixture(t, newOffboardingCluster(t))
			f.promoteAlice()
			f.webhook(f.session, "Alerts")
			f.webhook(f.alice.api, "Unaffected")
			f.apply(f.session, hookedWorkflow)
			moved := f.webhook(f.session, "Builds")
			f.NoError(errOf(api.MoveWebhook.Call(t.Context(), f.session, api.WebhookMove{ID: moved.ID, Bot: f.bot.PubKey})))
			leave(f)
			for range 2 {
				f.cluster.Settle(t, f.host)
			}

			notices := f.stored("hr", nostr.KindChat)
			f.Len(notices, 1)
			notice := notices[0]
			stopped, exposed, _ := strings.Cut(notice.Content, "still work")
			f.Regexp("(?s)webhook `Alerts`.*workflow `Release`", stopped)
			f.Contains(exposed, "webhook `Builds`")
			f.NotContains(notice.Content, "Unaffected")
			f.True(notice.Tags.Has("p", nostrtest.PubKey("alice").String()), "it notifies the channel's admins")

			told := f.alice.Query(sdk.Tagged('p', []string{nostrtest.PubKey("alice").String()}, nostr.KindChat))
			f.Len(told, 2)
			f.Contains(told[0].Content+told[1].Content, "token `ci`")
			f.Empty(f.person("bob").Query(ofKinds(nostr.KindChat)), "he is in neither the channel nor the conversation")
		})
	}
}

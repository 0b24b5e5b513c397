package e2e_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
)

const hookedGate = `
name: Gate
trigger: {on: webhook}
steps:
  - {id: gate, action: request_approval, from: any, message: "ship {{trigger.version}}", prevent_self_approval: true}`

func TestBots_Secrets(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := newOffboardingCluster(t)
	for name, test := range map[string]func(*botFixture){
		"need a recent sign-in":             testBotSignIn,
		"of a workflow stop with a session": testBotWorkflowSuspension,
		"keep their issuer in a takeover":   testIssuerAfterTakeover,
		"never sign for a previous owner":   testBotSigningSecret,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newBotFixture(t, c))
		})
	}
}

func testBotSignIn(f *botFixture) {
	ctx := f.t.Context()
	hook := f.webhook(f.session, "Alerts")
	flow := f.give(f.session, "hr", hookedWorkflow)
	f.co.ageSessions(24 * time.Hour)
	for _, err := range []error{
		errOf(api.CreateBot.Call(ctx, f.session, api.BotRequest{Name: "Other"})),
		errOf(api.CreateBotToken.Call(ctx, f.session, api.BotTokenRequest{BotRef: f.ref(), Name: "other"})),
		errOf(api.KeepBotToken.Call(ctx, f.session, api.BotTokenRef{BotRef: f.ref(), ID: f.token.ID})),
		errOf(api.MoveWebhook.Call(ctx, f.session, api.WebhookMove{ID: hook.ID, Bot: f.bot.PubKey})),
		errOf(api.RotateWebhook.Call(ctx, f.session, api.WebhookRef{ID: hook.ID})),
		errOf(api.MoveWorkflow.Call(ctx, f.session, api.WorkflowMove{ID: flow.ID, Bot: f.bot.PubKey, RotateSecrets: true})),
		errOf(api.DeleteBot.Call(ctx, f.session, f.ref())),
	} {
		f.co.requireOld(err)
	}
}

func testBotWorkflowSuspension(f *botFixture) {
	f.promoteAlice()
	flow := f.give(f.session, "hr", hookedWorkflow)
	f.NoError(errOf(api.RevokeToken.Call(f.t.Context(), f.alice.api, f.sessionID(f.session))))
	f.Equal(http.StatusNotFound, f.trigger(flow.ID, flow.WebhookSecret, "1"))
	f.NoError(f.move(f.alice.api, flow.ID))
	f.Equal(http.StatusAccepted, f.trigger(flow.ID, flow.WebhookSecret, "2"))
}

func testIssuerAfterTakeover(f *botFixture) {
	ctx := f.t.Context()
	f.promoteAlice()
	saved := f.apply(f.signer, hookedGate)
	onlyOtherApproves := func(secret, version string, issuer, other *sdk.Client) {
		f.t.Helper()
		f.Equal(http.StatusAccepted, f.trigger(saved.ID, secret, version))
		card := runningTurn{hosting: f.hosting, Turn: &api.Turn{Channel: "hr"}}.cardToken(f.alice, "ship "+version)
		f.ErrorIs(issuer.DecideApproval(ctx, card, true, ""), sdk.ErrDenied, version)
		f.NoError(other.DecideApproval(ctx, card, true, ""), version)
	}
	f.apply(f.alice.api, hookedGate)
	onlyOtherApproves(saved.WebhookSecret, "taken", f.signer, f.alice.api)

	rotated, err := f.alice.api.ApplyWorkflow(ctx, "hr", hookedGate, sdk.ApplyOptions{RotateSecrets: true})
	f.NoError(err)
	onlyOtherApproves(rotated.WebhookSecret, "rotated", f.alice.api, f.signer)

	f.apply(f.signer, hookedGate)
	f.NoError(f.move(f.signer, saved.ID))
	onlyOtherApproves(rotated.WebhookSecret, "moved", f.alice.api, f.signer)
}

func testBotSigningSecret(f *botFixture) {
	f.promoteAlice()
	calling := func(name string) string {
		return "name: " + name + "\ntrigger: {on: manual}\nsteps: [{id: a, action: call_webhook, url: 'https://ci.example'}]"
	}
	for name, owner := range map[string]*sdk.Client{"own": f.alice.api, "other": f.signer} {
		move := api.WorkflowMove{ID: f.apply(owner, calling(name)).ID, Bot: f.bot.PubKey}
		moved, err := api.MoveWorkflow.Call(f.t.Context(), f.alice.api, move)
		f.NoError(err)
		f.Equal(name == "other", moved.SigningSecret != "", name)
	}
}

func TestBots_OutliveEveryDeparture(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := newOffboardingCluster(t)
	for name, leave := range map[string]func(*botFixture){
		"offboarded by an admin": func(f *botFixture) { f.offboard(f.alice.api, api.OffboardRequest{}) },
		"banned":                 func(f *botFixture) { f.publish(f.alice, sdk.Ban(f.key.PubKey(), 0, "left")) },
		"deactivated":            func(f *botFixture) { f.provision()(false) },
		"key replaced":           func(f *botFixture) { f.co.replaceKey(f.key.PubKey(), nostrtest.Key("successor")) },
		"erased":                 func(f *botFixture) { f.co.erase(f.key.PubKey()) },
		"removed": func(f *botFixture) {
			f.NoError(errOf(api.RemoveCommunityMember.Call(f.t.Context(), c.Operator(f.t), f.member())))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newBotFixture(t, c)
			f.promoteAlice()
			f.webhook(f.session, "Alerts")
			hook := f.webhook(f.session, "Builds")
			f.NoError(errOf(api.MoveWebhook.Call(t.Context(), f.session, api.WebhookMove{ID: hook.ID, Bot: f.bot.PubKey})))
			flow := f.give(f.session, "hr", hookedWorkflow)
			leave(f)
			f.cluster.Settle(t, f.host)

			told := f.readBy(f.alice.api)
			f.Regexp("have stopped.*\n\n- webhook `Alerts`", told)
			f.Regexp("still work.*\n\n- webhook `Builds`.*\n- workflow `Release`", told)
			f.Regexp("still work.*\n\n- token `ci`", told)
			f.True(f.works(f.token))
			f.Equal(http.StatusOK, f.deliver(hook, `{"text":"built"}`))
			f.Equal(http.StatusAccepted, f.trigger(flow.ID, flow.WebhookSecret, "1.0"))
			f.await(f.alice, "hr", nostr.KindChat, "released 1.0")
		})
	}
}

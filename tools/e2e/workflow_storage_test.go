package e2e_test

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func TestWorkflows_InPostgres(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := e2e.New(t, e2e.Configure(func(c *apiary.Config) {
		allowLoopbackProviders(c)
		c.Workflow.WebhookAllow = []string{"127.0.0.1"}
	}))
	for name, test := range map[string]func(*botFixture){
		"have encrypted secrets":      testSecretsAreSealed,
		"have a limit for one person": testUnfinishedRunsAreLimited,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newBotFixture(t, c))
		})
	}
}

// ofWorkflow selects the rows of workflow $1 by their column definition.
const ofWorkflow = ` WHERE definition = (SELECT key FROM workflow.definitions WHERE id = $1)`

func testSecretsAreSealed(f *botFixture) {
	ctx := f.t.Context()
	f.cluster.Set(f.t, f.host, api.Settings{OutgoingWebhooks: new(true)})
	requests := make(chan http.Header, 10)
	site, url := startReceiver(f.t, func(_ http.ResponseWriter, r *http.Request) { requests <- r.Header })
	flow := f.apply(f.signer, "name: Call\ntrigger: {on: manual}\n"+
		"steps: [{id: a, action: call_webhook, url: '"+url+"', headers: {X-Key: '{{secrets.KEY}}'}}]")
	signingKey, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(flow.SigningSecret, "whsec_"))
	f.NoError(err)
	setSecret := func() {
		secret := api.SecretValue{SecretRef: api.SecretRef{Workflow: flow.ID, Name: "KEY"}, Origin: site, Value: "hunter2"}
		f.NoError(errOf(api.SetSecret.Call(ctx, f.signer, secret)))
	}
	run := func() api.Run {
		f.NoError(errOf(f.signer.TriggerWorkflow(ctx, flow.ID, `{"nonce":"`+rand.Text()+`"}`)))
		f.cluster.Settle(f.t, f.host)
		runs, err := api.ListRuns.Call(ctx, f.signer, api.RunQuery{Workflow: flow.ID})
		f.NoError(err)
		return runs.Runs[0]
	}
	setSecret()

	var value, key []byte
	f.NoError(f.cluster.DB().QueryRow(ctx, `SELECT value, (SELECT signing_key FROM workflow.definitions WHERE id = $1)
		FROM workflow.secrets`+ofWorkflow, flow.ID).Scan(&value, &key))
	f.NotContains(string(value), "hunter2")
	f.NotContains(string(key), string(signingKey))
	f.Equal(api.StatusCompleted, run().Status)
	header := <-requests
	f.Equal("hunter2", header.Get("X-Key"))
	mac := hmac.New(sha256.New, signingKey)
	fmt.Fprintf(mac, "%s.%s.", header.Get("Webhook-Id"), header.Get("Webhook-Timestamp"))
	f.Equal("v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)), header.Get("Webhook-Signature"))

	f.NoError(errOf(f.cluster.DB().Exec(ctx, `UPDATE workflow.secrets SET value = value || '\x00'`+ofWorkflow, flow.ID)))
	f.Equal("secret_missing", run().ErrorCode)
	state, err := api.GetWorkflow.Call(ctx, f.signer, api.WorkflowRef{ID: flow.ID})
	f.NoError(err)
	f.Empty(state.Secrets)

	setSecret()
	const damageKey = `UPDATE workflow.definitions SET signing_key = signing_key || '\x00' WHERE id = $1`
	f.NoError(errOf(f.cluster.DB().Exec(ctx, damageKey, flow.ID)))
	f.Contains(run().ErrorMessage, "--rotate-secrets")
	f.Empty(requests)
}

func testUnfinishedRunsAreLimited(f *botFixture) {
	ctx := f.t.Context()
	f.promoteAlice()
	slow := func(by *sdk.Client, name, on string) sdk.AppliedWorkflow {
		return f.apply(by, "name: "+name+"\ntrigger: {on: "+on+"}\nsteps: [{id: a, action: delay, duration: 90d}, "+
			`{id: b, action: send_message, text: "{{trigger.version | truncate(9)}}"}]`)
	}
	hooked := slow(f.signer, "hooked", "webhook")
	manual := slow(f.signer, "manual", "manual")
	other := slow(f.alice.api, "other", "webhook")
	large := strings.Repeat("x", 40<<10)
	f.Equal(http.StatusAccepted, f.trigger(hooked.ID, hooked.WebhookSecret, large))
	f.NoError(errOf(f.signer.TriggerWorkflow(ctx, manual.ID, `{"version":"`+large+`"}`)))
	f.cluster.Settle(f.t, f.host)

	// With these copies, Lea's waiting runs hold 100 MiB.
	for _, flow := range []sdk.AppliedWorkflow{hooked, manual} {
		f.NoError(errOf(f.cluster.DB().Exec(ctx, `
INSERT INTO workflow.runs (id, community_id, definition, version, trigger, status, person, weight)
SELECT gen_random_uuid(), community_id, definition, version, '{}', status, person, weight
FROM workflow.runs, generate_series(1, 1280)`+ofWorkflow, flow.ID)))
	}
	f.Equal(http.StatusTooManyRequests, f.trigger(hooked.ID, hooked.WebhookSecret, "1"))
	f.ErrorContains(errOf(f.signer.TriggerWorkflow(ctx, manual.ID, "")), "unfinished runs")
	f.Equal(http.StatusAccepted, f.trigger(other.ID, other.WebhookSecret, "1"))

	const finish = `UPDATE workflow.runs SET status = 'canceled', completed_at = now()` + ofWorkflow
	f.NoError(errOf(f.cluster.DB().Exec(ctx, finish, manual.ID)))
	f.Equal(http.StatusAccepted, f.trigger(hooked.ID, hooked.WebhookSecret, "2"))
}

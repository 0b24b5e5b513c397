package e2e_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// webhookSuite tests the incoming webhooks that post without a workflow.
func webhookSuite(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	for _, tt := range []struct {
		name string
		test func(*webhookFixture)
	}{
		{"bot_marker", testWebhookBotMarker},
		{"alert_threads", testWebhookAlertThreads},
		{"retries", testWebhookRetries},
		{"similar_messages", testWebhookSimilarMessages},
		{"github_signature", testWebhookSignature},
		{"errors", testWebhookErrors},
		{"lost_record", testWebhookLostRecord},
		{"lifecycle", testWebhookLifecycle},
		{"vanish", testWebhookVanish},
		{"limits", testWebhookLimits},
		{"large_bodies", testWebhookLargeBodies},
		{"workflow_loop", testWebhookWorkflowLoop},
		{"self_approval", testWebhookSelfApproval},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := &webhookFixture{workflowFixture: newWorkflowFixture(t, c)}
			f.create("owner")
			tt.test(f)
		})
	}
}

// webhookFixture adds a webhook to a workflowFixture's channel.
type webhookFixture struct {
	*workflowFixture
	webhook api.Webhook
}

func (f *webhookFixture) create(creator string) {
	f.Helper()
	var err error
	f.webhook, err = api.CreateWebhook.Call(f.Context(), f.api(creator), api.WebhookRequest{Channel: f.id, Name: "Alerts"})
	require.NoError(f, err)
}

func (f *webhookFixture) barePath() string { return "/webhooks/" + f.webhook.ID.String() }

func (f *webhookFixture) path() string { return f.barePath() + "/" + f.webhook.Secret }

// request returns the status and the body, separated by a space. header holds names and values.
func (f *webhookFixture) request(path, body string, header ...string) string {
	h := http.Header{}
	for i := 0; i < len(header); i += 2 {
		h.Set(header[i], header[i+1])
	}
	status, response := e2e.HTTP(f, http.MethodPost, f.c.Gateway(0), "localhost", path, h, body)
	return fmt.Sprint(status, " ", response)
}

func (f *webhookFixture) deliver(body string, header ...string) {
	f.Helper()
	require.Equal(f, "200 ok", f.request(f.path(), body, header...))
}

func (f *webhookFixture) deliverConcurrently(n int, body string, header ...string) {
	f.Helper()
	var senders sync.WaitGroup
	responses := make([]string, n)
	for i := range responses {
		senders.Go(func() { responses[i] = f.request(f.path(), body, header...) })
	}
	senders.Wait()
	require.Equal(f, []string{"200 ok"}, slices.Compact(responses))
}

// post delivers a body and returns the channel's next message.
func (f *webhookFixture) post(body string, header ...string) *nostr.Event {
	f.Helper()
	f.deliver(body, header...)
	return f.await(nostr.KindChat)
}

func (f *webhookFixture) requireMessages(n int) {
	f.Helper()
	require.Len(f, f.owner.Query(f.chat()), n)
}

func (f *webhookFixture) sql(statement string, args ...any) (rows int64) {
	f.Helper()
	tag, err := f.c.DB().Exec(f.Context(), statement, args...)
	require.NoError(f, err)
	return tag.RowsAffected()
}

func alertBody(group, status, startsAt string) string {
	return fmt.Sprintf(`{"version":"4","groupKey":%[1]q,"status":%[2]q,"externalURL":"http://a",`+
		`"alerts":[{"status":%[2]q,"labels":{"alertname":%[1]q},"startsAt":%[3]q}]}`, group, status, startsAt)
}

func testWebhookBotMarker(f *webhookFixture) {
	message := f.post(`{"text":"*Deployed* <!channel>","username":"The CEO","channel":"#other"}`)
	require.Equal(f, "`The CEO`\n\n**Deployed** @channel", message.Content)
	require.Equal(f, "Alerts", kind.BylineOf(message).Name)
	require.Zero(f, message.Tags.Count("p"))
	f.requireRejected("only the relay may set", f.member, nostr.KindChat, nostrtest.Tag(kind.WebhookTag, "Alerts"))

	require.Equal(f, "form", f.post("payload="+url.QueryEscape(`{"text":"form"}`)).Content)
	require.Equal(f, "200 ok", f.request(f.barePath(), `{"text":"bearer"}`, "Authorization", "Bearer "+f.webhook.Secret))
	f.requireMessages(3)
}

func testWebhookAlertThreads(f *webhookFixture) {
	firing := alertBody("Disk", "firing", "1")
	root := f.post(firing)
	other := f.post(alertBody("Memory", "firing", "1"))
	require.Zero(f, sdk.Parent(root))
	require.Zero(f, sdk.Parent(other))
	f.deliver(strings.Replace(firing, "http://a", "http://peer", 1))
	f.requireMessages(2)

	f.sql(`UPDATE workflow.webhook_deliveries SET expires_at = expires_at - interval '61 seconds' WHERE webhook = $1`,
		f.webhook.ID)
	require.Equal(f, root.ID, sdk.Parent(f.post(firing)), "a repeat")
	resolution := f.post(alertBody("Disk", "resolved", "1"))
	require.Contains(f, resolution.Content, "RESOLVED")
	require.Equal(f, root.ID, sdk.Parent(resolution))
	f.deliver(firing)
	f.requireMessages(4)
	require.Zero(f, sdk.Parent(f.post(alertBody("Disk", "firing", "2"))), "a new incident")

	require.Equal(f, other.ID, sdk.Parent(f.post(alertBody("Memory", "firing", "3"))))
	f.mustPublish(f.owner, nostr.KindDeleteEvent, eTag(other))
	replacement := f.post(alertBody("Memory", "firing", "2"))
	require.Zero(f, sdk.Parent(replacement))
	require.Equal(f, replacement.ID, sdk.Parent(f.post(alertBody("Memory", "resolved", "2"))))
}

func testWebhookRetries(f *webhookFixture) {
	f.deliverConcurrently(6, `{"text":"down"}`, "Idempotency-Key", "a")
	f.requireMessages(1)
	for _, key := range []string{"b", "a"} {
		f.deliver(`{"text":"down"}`, "Idempotency-Key", key)
	}
	f.requireMessages(2)
}

func testWebhookSimilarMessages(f *webhookFixture) {
	require.Equal(f, "> 🔴 deploy shop", f.post(`{"attachments":[{"color":"danger","text":"deploy shop"}]}`).Content)
	require.Equal(f, "> 🟢 deploy shop", f.post(`{"attachments":[{"color":"good","text":"deploy shop"}]}`).Content)
	require.Equal(f, "`a`\n\ndown", f.post(`{"text":"down","username":"a"}`).Content)
	require.Equal(f, "`b`\n\ndown", f.post(`{"text":"down","username":"b"}`).Content)
	f.requireMessages(4)
	f.deliverConcurrently(6, `{"text":"down"}`)
	f.requireMessages(10)
	for range 2 {
		f.deliver(alertBody("No start time", "resolved", ""))
	}
	f.requireMessages(12)
}

func testWebhookSignature(f *webhookFixture) {
	const body = `{"action":"opened","issue":{"number":7,"title":"Crash"},"repository":{"id":1,"full_name":"a/b"}}`
	send := func(path, body, signed, delivery string) string {
		mac := hmac.New(sha256.New, []byte(f.webhook.Secret))
		mac.Write([]byte(signed))
		return f.request(path, body, "X-GitHub-Event", "issues", "X-GitHub-Delivery", delivery,
			"X-Hub-Signature-256", fmt.Sprintf("sha256=%x", mac.Sum(nil)))
	}
	require.Regexp(f, "^404 ", send(f.barePath(), body, "other", "1"))
	require.Regexp(f, "^403 .*Signature", send(f.path(), body, "other", "1"))
	require.Regexp(f, "^404 ", f.request(f.barePath(), body, "X-GitHub-Event", "issues", "X-Hub-Signature-256", "sha256="))
	f.requireMessages(0)

	require.Equal(f, "200 ok", send(f.barePath(), body, body, "1"))
	require.Equal(f, "200 ok", send(f.path(), body, body, "1"))
	form := "payload=" + url.QueryEscape(strings.Replace(body, "opened", "closed", 1))
	require.Equal(f, "200 ok", send(f.path(), form, form, "2"))
	root := f.await(nostr.KindChat)
	require.Equal(f, root.ID, sdk.Parent(f.await(nostr.KindChat)))
	f.requireMessages(2)
}

func testWebhookErrors(f *webhookFixture) {
	require.Regexp(f, "^400 .*malformed", f.request(f.path(), `{"text":`))
	require.Regexp(f, "^400 .*nothing to post", f.request(f.path(), `{"txet":"hi"}`))
	require.Regexp(f, "^413 .*too_large", f.request(f.path(), strings.Repeat(" ", 1<<20+1)))
	missing := f.request("/webhooks/"+uuid.New().String()+"/"+f.webhook.Secret, `{"text":"hi"}`)
	require.Regexp(f, "^404 ", missing)
	for _, path := range []string{f.barePath(), f.path() + "0", "/webhooks/x/y"} {
		require.Equal(f, missing, f.request(path, `{"text":"hi"}`))
	}
	require.Equal(f, missing, strings.TrimSpace(fmt.Sprintln(
		e2e.HTTP(f, http.MethodPost, f.c.Gateway(0), f.otherCommunity(), f.path(), http.Header{}, `{"text":"hi"}`))))
	f.requireMessages(0)

	for _, name := range []string{"", "a\x00", "a\u202e", strings.Repeat("a", 65)} {
		_, err := api.CreateWebhook.Call(f.Context(), f.api("owner"), api.WebhookRequest{Channel: f.id, Name: name})
		require.ErrorIs(f, err, sdk.ErrInvalid, name)
	}
	_, err := api.CreateWebhook.Call(f.Context(), f.api("member"), api.WebhookRequest{Channel: f.id, Name: "Mine"})
	require.ErrorIs(f, err, sdk.ErrDenied)
	_, err = api.ListWebhooks.Call(f.Context(), f.api("outsider"), api.WebhookQuery{Channel: f.id})
	require.ErrorIs(f, err, sdk.ErrNotFound)
	large := f.post(`{"text":"` + strings.Repeat("é", 40_000) + `"}`)
	require.True(f, strings.HasSuffix(large.Content, "é…"))
}

// The event is stored, but the transaction that records it fails, as in a crash.
func testWebhookLostRecord(f *webhookFixture) {
	f.sql(fmt.Sprintf(`ALTER TABLE workflow.webhook_threads ADD CONSTRAINT broken CHECK (webhook <> '%s')`, f.webhook.ID))
	require.Regexp(f, "^500 ", f.request(f.path(), alertBody("Disk", "firing", "1")))
	root := f.await(nostr.KindChat)
	const unidentified = `{"text":"no ID","thread_ts":"1"}`
	require.Regexp(f, "^500 ", f.request(f.path(), unidentified))
	f.await(nostr.KindChat)
	f.sql(`ALTER TABLE workflow.webhook_threads DROP CONSTRAINT broken`)
	f.deliver(unidentified)
	f.deliver(alertBody("Disk", "firing", "1"))
	require.Equal(f, root.ID, sdk.Parent(f.post(alertBody("Disk", "resolved", "1"))))
	f.requireMessages(3)
}

func testWebhookLifecycle(f *webhookFixture) {
	admin := f.api("owner")
	creator := pTag(user(f.T, "member"))
	require.NoError(f, errOf(api.RevokeWebhook.Call(f.Context(), admin, api.WebhookRef{ID: f.webhook.ID})))
	revoked := f.request(f.path(), `{"text":"hi"}`)
	require.Regexp(f, "^404 ", revoked)
	f.mustPublish(f.owner, nostr.KindPutUser, creator, nostrtest.Tag("role", "admin"))
	f.create("member")
	expect := func(response string, paused bool) {
		f.Helper()
		require.Regexp(f, response, f.request(f.path(), `{"text":"`+uuid.New().String()+`"}`))
		list, err := api.ListWebhooks.Call(f.Context(), admin, api.WebhookQuery{Channel: f.id})
		require.NoError(f, err)
		require.Len(f, list.Webhooks, 1)
		require.Equal(f, paused, list.Webhooks[0].Paused)
		require.NotZero(f, list.Webhooks[0].LastPostedAt)
		require.Empty(f, list.Webhooks[0].Secret+list.Webhooks[0].URL)
	}
	expect("200 ok", false)
	f.mustPublish(f.owner, nostr.KindEditMetadata, nostrtest.Tag("archived", "true"))
	expect("^403 .*archived", true)
	f.mustPublish(f.owner, nostr.KindEditMetadata, nostrtest.Tag("archived", "false"))
	expect("200 ok", false)
	f.mustPublish(f.owner, nostr.KindPutUser, creator, nostrtest.Tag("role", "member"))
	expect("^403 .*creator", true)
	f.mustPublish(f.owner, nostr.KindRemoveUser, creator)
	expect("^404 ", true)

	f.c.SetRole(f, "localhost", user(f.T, "moderator"), "admin")
	moderator := f.api("moderator")
	_, err := api.RotateWebhook.Call(f.Context(), moderator, api.WebhookRef{ID: f.webhook.ID})
	require.ErrorIs(f, err, sdk.ErrNotFound)
	f.mustPublish(f.owner, nostr.KindPutUser, pTag(user(f.T, "moderator")))
	_, err = api.CreateWebhook.Call(f.Context(), moderator, api.WebhookRequest{Channel: f.id, Name: "Mine"})
	require.ErrorIs(f, err, sdk.ErrDenied)
	f.mustPublish(f.owner, nostr.KindEditMetadata, nostrtest.Tag("archived", "true"), unique())
	require.NoError(f, errOf(api.RevokeWebhook.Call(f.Context(), moderator, api.WebhookRef{ID: f.webhook.ID})))
	f.requireMessages(2)
}

func testWebhookVanish(f *webhookFixture) {
	kept := f.path()
	f.mustPublish(f.owner, nostr.KindPutUser, pTag(user(f.T, "member")), nostrtest.Tag("role", "admin"))
	f.create("member")
	f.member.MustPublish(nostrtest.Kind(nostr.KindVanish), nostrtest.Tag("relay", "ALL_RELAYS"))
	jobtest.Eventually(f, func() bool {
		return f.sql(`SELECT FROM workflow.webhooks WHERE id = $1 AND made_by = 'removed'`, f.webhook.ID) == 1
	}, time.Minute, 50*time.Millisecond)
	require.Regexp(f, "^404 ", f.request(f.path(), `{"text":"hi"}`), "it stays for an admin to resume, and is stopped")
	require.Equal(f, "200 ok", f.request(kept, `{"text":"hi"}`))
}

func testWebhookLimits(f *webhookFixture) {
	response := ""
	for i := 0; i < 50 && !strings.HasPrefix(response, "429"); i++ {
		response = f.request(f.path(), strings.Repeat(" ", 1<<20))
	}
	require.Regexp(f, "^429 .*this webhook", response)
	for range 19 {
		f.create("owner")
	}
	f.deliver(`{"text":"another webhook has its own limit"}`)
	_, err := api.CreateWebhook.Call(f.Context(), f.api("owner"), api.WebhookRequest{Channel: f.id, Name: "One more"})
	require.ErrorContains(f, err, "at most 20")
}

// Fewer requests than a burst allows reach the limit if they are large.
func testWebhookLargeBodies(f *webhookFixture) {
	body := "{}" + strings.Repeat(" ", 1<<20-2)
	response := f.request(f.path(), body)
	require.Regexp(f, "^400 ", response)
	for i := 0; i < 100 && !strings.HasPrefix(response, "429"); i++ {
		response = f.request(f.path(), body)
	}
	require.Regexp(f, "^429 .*this webhook", response)
}

// Posting through an own webhook does not hide who asked, even if it is revoked at once.
func testWebhookSelfApproval(f *webhookFixture) {
	f.accepted(f.save(f.owner, `
name: Deploy
trigger: {on: message_posted}
steps: [{id: gate, action: request_approval, from: any, prevent_self_approval: true, message: Go}]`))
	f.mustPublish(f.owner, nostr.KindPutUser, pTag(user(f.T, "member")), nostrtest.Tag("role", "admin"))
	f.create("member")
	f.deliver(`{"text":"deploy"}`)
	require.NoError(f, errOf(api.RevokeWebhook.Call(f.Context(), f.api("member"), api.WebhookRef{ID: f.webhook.ID})))
	ref := f.await(nostr.KindApprovalRequested).DTag()
	f.rejected("someone else must approve", f.send(f.member, nostr.KindGrantApproval, ref))
	f.accepted(f.send(f.owner, nostr.KindGrantApproval, ref))
}

// A workflow that calls a webhook of its own channel is not triggered by the resulting message.
func testWebhookWorkflowLoop(f *webhookFixture) {
	address := strings.TrimPrefix(f.c.Gateway(0), "ws://")
	f.accepted(f.save(f.owner, `
name: Echo
trigger: {on: message_posted, filter: "trigger_webhook == 'Alerts'"}
steps: [{id: a, action: call_webhook, url: "http://`+address+f.path()+`", body: '{"text":"{{trigger.text}}!"}'}]`))
	f.mustPublish(f.member, nostr.KindChat)
	prompt := strings.Repeat("ab", 32)
	f.post(`{"text":"hi"}`, "Apiary-Chain", uuid.New().String()+" "+uuid.New().String()+" 1 "+prompt)
	echo := f.await(nostr.KindChat)
	require.Equal(f, "hi!", echo.Content)
	require.Contains(f, echo.Tags, nostr.Tag{"agent-reply", prompt}, "agents must not answer it")
	jobtest.EventuallyWithT(f, func(t *assert.CollectT) {
		list, err := api.ListRuns.Call(f.Context(), f.api("owner"), api.RunQuery{Workflow: uuid.MustParse(f.workflow)})
		require.NoError(t, err)
		require.Len(t, list.Runs, 1)
		require.Len(t, list.Skipped, 2)
		require.ElementsMatch(t, []string{"filter_false", "loop"}, []string{list.Skipped[0].Reason, list.Skipped[1].Reason})
	}, time.Minute, 100*time.Millisecond)
}

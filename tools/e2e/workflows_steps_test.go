package e2e_test

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"time"
	"uuid"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func testWorkflowActions(f *workflowFixture) {
	headers, bodies := make(chan http.Header, 1), make(chan []byte, 1)
	_, receiver := startReceiver(f.T, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		headers <- r.Header
		bodies <- body
		io.WriteString(w, "TICKET-7")
	})
	profile := f.member.MustPublish(nostrtest.Kind(nostr.KindMetadata), nostrtest.Content(`{"name":"Ada L"}`))
	saved := f.accepted(f.save(f.owner, `
name: Everything
trigger: {on: message_posted}
steps:
  - {id: react, action: add_reaction, emoji: "👀"}
  - {id: react_again, action: add_reaction, emoji: "👀"}
  - {id: call, action: call_webhook, url: "`+receiver+`", body: '{"text": "{{trigger.text}}"}'}
  - {id: wait, action: delay, duration: 10ms}
  - {id: topic, if: steps_call_output_status == 200, action: set_channel_topic, topic: "{{steps.call.output.body}}"}
  - {id: dm, action: send_dm, to: "{{trigger.author | npub}}", text: for the member}
  - {id: note, action: send_dm, to: "`+nostrtest.PubKey(user(f.T, "owner")).String()+`", text: for the owner}
  - {id: reply, action: send_message, reply_in_thread: true, text: "done, @ada l"}`))

	message := f.mustPublish(f.member, nostr.KindChat, nostrtest.Content(`", "admin": "true`))
	require.Contains(f, f.await(nostr.KindReaction).Tags, nostr.Tag{"e", message.ID.String()})
	require.Subset(f, f.await(nostr.KindChat).Tags,
		nostr.Tags{{"e", message.ID.String(), "", "reply"}, {"p", profile.PubKey.String()}})
	run := f.awaitRun(nostr.KindWorkflowCompleted)
	require.Contains(f, f.state(f.owner, nostr.KindChannelMetadata).Tags, nostr.Tag{"topic", "TICKET-7"})

	var dms nostr.Filter
	for _, step := range run.Trace[5:7] {
		id, err := nostr.ParseID(step.Output["event_id"].(string))
		require.NoError(f, err)
		dms.IDs = append(dms.IDs, id)
	}
	require.Len(f, f.owner.Query(dms), 2)
	require.Len(f, f.member.Query(dms), 1)
	require.Equal(f, "for the member", f.member.Query(dms)[0].Content)

	verifier, err := standardwebhooks.NewWebhook(saved["signing_secret"])
	require.NoError(f, err)
	body := <-bodies
	require.NoError(f, verifier.Verify(body, <-headers))
	require.JSONEq(f, `{"text": "\", \"admin\": \"true"}`, string(body))
}

func testReactionAndDiffTriggers(f *workflowFixture) {
	const steps = "\nname: Echo\nsteps: [{id: a, action: send_message, reply_in_thread: true, text: '{{trigger.text}}'}]"
	f.accepted(f.save(f.owner, "trigger: {on: diff_posted}"+steps))
	diff := f.mustPublish(f.member, nostr.KindMessageDiff, nostrtest.Content("+line"),
		nostrtest.Tag("repo", "https://example.com/repo"), nostrtest.Tag("commit", "abcdef1"))
	reply := f.await(nostr.KindChat)
	require.Equal(f, "+line", reply.Content)

	f.accepted(f.save(f.owner, "trigger: {on: reaction_added, emoji: '🎫'}"+steps))
	for _, emoji := range []string{"+", "🎫"} {
		f.member.MustPublish(nostrtest.Kind(nostr.KindReaction), nostrtest.Tag("e", reply.ID.String()),
			nostrtest.Content(emoji))
	}
	require.Contains(f, f.await(nostr.KindChat).Tags, nostr.Tag{"e", diff.ID.String(), "", "reply"})
	require.Len(f, f.awaitSkips("filter_false", 1).Runs, 2)
}

func testWorkflowLoops(f *workflowFixture) {
	for _, pair := range [][2]string{{"ping", "pong"}, {"pong", "ping"}} {
		f.workflow = uuid.New().String()
		f.accepted(f.save(f.owner, `
name: Loop
trigger: {on: message_posted, filter: "trigger_text == '`+pair[0]+`'"}
steps: [{id: a, action: send_message, text: `+pair[1]+`}]`))
	}
	f.requireRejected("only the relay", f.member, nostr.KindChat, nostrtest.Tag(kind.WorkflowTag, f.workflow, "3"))
	f.mustPublish(f.member, nostr.KindChat, nostrtest.Content("ping"))
	// The second workflow skips its own ping and the pong at depth 3.
	require.Len(f, f.awaitSkips("loop", 2).Runs, 1)
	require.Len(f, f.owner.Query(f.chat()), 4)
}

func (f *workflowFixture) hook(host, id, secret, key, body string) (int, string) {
	header := http.Header{"X-Webhook-Secret": {secret}, "Idempotency-Key": {key}}
	return e2e.HTTP(f, http.MethodPost, f.c.Gateway(0), host, "/hooks/"+id, header, body)
}

func testIncomingWebhook(f *workflowFixture) {
	const source = "name: Hook\ntrigger: {on: webhook}\nsteps: [{id: a, action: send_message, text: 'build " +
		"{{trigger.n}}'}]"
	secret := f.accepted(f.save(f.owner, source))["webhook_secret"]
	require.NotContains(f, f.accepted(f.save(f.owner, source)), "webhook_secret")
	call := func(want int, key, body string) (runID string) {
		f.Helper()
		status, response := f.hook("localhost", f.workflow, secret, key, body)
		require.Equal(f, want, status, response)
		var fields map[string]string
		require.NoError(f, json.Unmarshal([]byte(response), &fields))
		return fields["run_id"]
	}
	first := call(http.StatusAccepted, "key", `{"n": 1}`)
	require.Equal(f, "build 1", f.await(nostr.KindChat).Content)
	require.Equal(f, first, call(http.StatusAccepted, "key", `{"n": 1}`))
	call(http.StatusConflict, "key", `{"n": 2}`)
	call(http.StatusBadRequest, "", `[`)
	call(http.StatusRequestEntityTooLarge, "", strings.Repeat(" ", workflow.MaxPayloadSize+1))

	rotated := f.accepted(f.save(f.owner, source, nostrtest.Tag("rotate-secrets")))["webhook_secret"]
	call(http.StatusNotFound, "", "")
	secret = rotated
	second := call(http.StatusAccepted, "", "")

	var page api.RunList
	f.get("?limit=1", &page)
	require.Equal(f, second, page.Runs[0].ID.String())
	f.get("?limit=1&before="+page.Next.Before.Format(time.RFC3339Nano)+"&before_id="+page.Next.BeforeID.String(), &page)
	require.Equal(f, first, page.Runs[0].ID.String())
	require.Nil(f, page.Next)
}

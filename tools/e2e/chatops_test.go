package e2e_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// chatOps is a private channel with a webhook, whose member is named Sam. The community has the group oncall.
type chatOps struct {
	*webhookFixture
	sam nostr.PubKey
}

func TestChatOps(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := e2e.New(t, e2e.Traced())
	admin := user(t, "admin")
	c.SetRole(t, "localhost", admin, "admin")
	relay := sdk.New(sdk.Config{URL: c.Gateway(0), Key: nostrtest.Key(admin)})
	defer relay.Close()
	require.NoError(t, errOf(api.CreateGroup.Call(t.Context(), relay, api.GroupRequest{Handle: "oncall"})))
	for name, test := range map[string]func(*chatOps){
		"mentions work on every path":        mentionsOnEveryPath,
		"outside text mentions nobody":       outsidersMentionNobody,
		"webhooks and tokens tag no agent":   webhookMentionsNoAgent,
		"webhook mentions are limited":       webhookMentionsAreLimited,
		"a retry keeps its mentions":         retryKeepsMentions,
		"a webhook shows its last problem":   webhookShowsProblem,
		"a command gets its arguments":       commandGetsArguments,
		"a command is unique and private":    commandIsUniqueAndPrivate,
		"another admin updates the workflow": adminUpdatesWorkflow,
		"a takeover drops secrets and runs":  takeoverDropsSecrets,
		"traces name their messages":         tracesNameMessages,
		"a feed omits own messages":          feedOmitsOwnMessages,
	} {
		t.Run(name, func(t *testing.T) {
			f := &chatOps{webhookFixture: &webhookFixture{workflowFixture: newWorkflowFixture(t, c)}}
			f.sam = nostrtest.PubKey(user(t, "member"))
			f.create("owner")
			f.rename(f.member, "Sam", 0)
			test(f)
		})
	}
}

// rename returns once mentions can find the name. order makes a later profile replace an earlier one.
func (f *chatOps) rename(client *e2e.Client, name string, order int64) {
	profile := client.MustPublish(nostrtest.Kind(nostr.KindMetadata), nostrtest.Content(`{"name":"`+name+`"}`),
		nostrtest.CreatedAt(time.Now().Unix()+order))
	jobtest.Eventually(f, func() bool {
		return f.sql(`SELECT FROM ingest.names WHERE pubkey = $1 AND name = $2`, profile.PubKey[:], name) > 0
	}, time.Minute, 10*time.Millisecond)
}

// script returns a client of the owner whose token can only post.
func (f *chatOps) script() *sdk.Client {
	token, err := api.CreateToken.Call(f.Context(), f.api("owner"),
		api.TokenRequest{Name: "ci", Grant: api.Grant{Scopes: []string{api.ScopeMessagesWrite}}})
	require.NoError(f, err)
	relay := sdk.New(sdk.Config{URL: "http" + f.c.Gateway(0)[len("ws"):], Token: token.Secret})
	f.Cleanup(relay.Close)
	return relay
}

func (f *chatOps) postWithToken(text string) *nostr.Event {
	request := api.MessageRequest{Channel: "id:" + f.id, Text: text}
	require.NoError(f, errOf(api.PostMessage.Call(f.Context(), f.script(), request)))
	return f.await(nostr.KindChat)
}

// postWithWorkflow runs a workflow that sends text, with the JSON inputs.
func (f *chatOps) postWithWorkflow(text, inputs string) *nostr.Event {
	source := fmt.Sprintf("name: Say\ntrigger: {on: manual}\nsteps: [{id: a, action: send_message, text: %q}]", text)
	require.NoError(f, errOf(f.api("owner").TriggerWorkflow(f.Context(), f.apply("owner", source).ID, inputs)))
	return f.await(nostr.KindChat)
}

func (f *chatOps) apply(name, source string) sdk.AppliedWorkflow {
	applied, err := f.api(name).ApplyWorkflow(f.Context(), f.id, source, sdk.ApplyOptions{})
	require.NoError(f, err)
	f.workflow = applied.ID.String()
	return applied
}

// mentionsIn omits the first p tag of the relay's message, which says who it is from.
func mentionsIn(ev *nostr.Event) (tags nostr.Tags) {
	skip := ev.PubKey == nostrtest.PubKey(e2e.RelayKey)
	for _, tag := range ev.Tags {
		if tag.Key() == "p" && skip {
			skip = false
		} else if slices.Contains([]string{"p", api.GroupTag, "mention"}, tag.Key()) {
			tags = append(tags, tag)
		}
	}
	return tags
}

func (f *chatOps) lastProblem() string {
	list, err := api.ListWebhooks.Call(f.Context(), f.api("owner"), api.WebhookQuery{Channel: f.id})
	require.NoError(f, err)
	require.Equal(f, list.Webhooks[0].LastProblem == "", list.Webhooks[0].LastProblemAt == 0)
	return list.Webhooks[0].LastProblem
}

func mentionsOnEveryPath(f *chatOps) {
	const text = "@Sam @oncall @channel `@here` @nobody"
	typed := sdk.NewMessage(f.id, text)
	require.NoError(f, f.api("owner").MentionNames(f.Context(), typed))
	for path, ev := range map[string]*nostr.Event{
		"SDK":          typed,
		"token":        f.postWithToken(text),
		"workflow":     f.postWithWorkflow(text, ""),
		"webhook":      f.post(`{"text":"` + text + `"}`),
		"Slack labels": f.post(`{"text":"<@U1|sam> <!subteam^S1|@oncall> <!channel>"}`),
		"Slack IDs":    f.post(`{"text":"<@` + f.sam.String() + `> <!subteam^oncall> <!everyone>"}`),
		"Slack blocks": f.post(`{"blocks":[{"type":"rich_text","elements":[{"type":"rich_text_section","elements":[` +
			`{"type":"user","user_id":"` + f.sam.String() + `"},{"type":"text","text":" "},` +
			`{"type":"usergroup","usergroup_id":"oncall"},{"type":"text","text":" "},` +
			`{"type":"broadcast","range":"everyone"}]}]}]}`),
	} {
		want := nostr.Tags{{"p", f.sam.String()}, {api.GroupTag, "oncall"}, {"mention", "channel"}}
		require.ElementsMatch(f, want, mentionsIn(ev), path)
	}
	unread, err := api.GetUnread.Call(f.Context(), f.api("member"), api.UnreadQuery{})
	require.NoError(f, err)
	require.Contains(f, fmt.Sprintf("%+v", unread), "Mentions:6 ")
}

func outsidersMentionNobody(f *chatOps) {
	const text = "@Sam @oncall @channel"
	for source, ev := range map[string]*nostr.Event{
		"GitHub": f.post(`{"action":"opened","issue":{"number":7,"body":"`+text+`"}}`, "X-GitHub-Event", "issues"),
		"Gitea":  f.post(`{"text":"`+text+`"}`, "X-GitHub-Event", "issues", "X-Hub-Signature-256", "sha256="),
		"alert":  f.post(`{"status":"firing","alerts":[{"annotations":{"summary":"` + text + `"}}]}`),
		"value":  f.postWithWorkflow("{{inputs.a}} @{{inputs.b}}", `{"a":"`+text+`","b":"channel"}`),
	} {
		require.Contains(f, ev.Content, text, source)
		require.Empty(f, mentionsIn(ev), source)
	}
	// A value can complete the definition's mention, which prompts nobody, and cannot hide one in a code block.
	ev := f.postWithWorkflow("@{{inputs.who}}\n{{inputs.log}}\n@oncall", "{\"who\":\"Sam\",\"log\":\"```\"}")
	require.Equal(f, nostr.Tags{{"p", f.sam.String()}, {api.GroupTag, "oncall"}}, mentionsIn(ev))
	require.Zero(f, ev.Tags.Count(kind.PromptTag))
	require.True(f, f.postWithWorkflow("@Sam", "").Tags.Has(kind.PromptTag, f.sam.String()))
}

func webhookMentionsNoAgent(f *chatOps) {
	owner := nostrtest.PubKey(user(f.T, "owner"))
	f.sql(`INSERT INTO ingest.agents (community_id, pubkey, owner)
SELECT community_id, $2, $3 FROM workflow.webhooks WHERE id = $1`, f.webhook.ID, f.sam[:], owner[:])
	require.Equal(f, nostr.Tags{{api.GroupTag, "oncall"}}, mentionsIn(f.post(`{"text":"@Sam @oncall"}`)))
	require.Equal(f, nostr.Tags{{api.GroupTag, "oncall"}}, mentionsIn(f.postWithToken("@Sam @oncall")))
}

func webhookMentionsAreLimited(f *chatOps) {
	notified := 0
	for len(mentionsIn(f.post(`{"text":"@oncall"}`))) > 0 {
		notified++
		require.Less(f, notified, 100)
	}
	require.GreaterOrEqual(f, notified, 30)
	require.Contains(f, f.lastProblem(), "too many mentions")
}

func retryKeepsMentions(f *chatOps) {
	const body = `{"text":"@Sam","thread_ts":"1"}`
	f.sql(fmt.Sprintf(`ALTER TABLE workflow.webhook_threads ADD CONSTRAINT broken CHECK (webhook <> '%s')`, f.webhook.ID))
	require.Regexp(f, "^500 ", f.request(f.path(), body))
	f.sql(`ALTER TABLE workflow.webhook_threads DROP CONSTRAINT broken`)
	f.rename(f.member, "Samantha", 1)
	f.deliver(body)
	f.requireMessages(1)
}

func webhookShowsProblem(f *chatOps) {
	require.Equal(f, "**Disk**\nis full", f.post(`{"title":"Disk","message":"is full"}`).Content)
	require.Empty(f, f.lastProblem())
	require.Regexp(f, "^400 ", f.request(f.path(), `{"text":`))
	f.deliver(`{"text":"fine"}`)
	require.Contains(f, f.lastProblem(), "refused: the JSON is malformed")
	require.Regexp(f, "^404 ", f.request(f.path()+"0", `{"text":"hi"}`))
	require.Contains(f, f.lastProblem(), "secret")
	f.deliver(`{"text":"<@U024BE7LH>"}`)
	require.Contains(f, f.lastProblem(), "unknown to the community")
}

const deployCommand = `
name: Deploy
trigger: {on: command, command: deploy, arguments: [{name: service, values: [api, web]}, {name: version}]}
steps: [{id: a, action: send_message, text: "{{trigger.version}} of {{trigger.service}}"}]`

func commandGetsArguments(f *chatOps) {
	f.apply("owner", deployCommand)
	f.post(`{"text":"/deploy web 0"}`)
	f.mustPublish(f.member, nostr.KindChat, nostrtest.Content("/deployment api 1"))
	f.mustPublish(f.member, nostr.KindChat, nostrtest.Content("/deploy api 1.5"))
	require.Equal(f, "1.5 of api", f.await(nostr.KindChat).Content)

	mistake := f.mustPublish(f.member, nostr.KindChat, nostrtest.Content("/deploy db 1.5"))
	usage := f.await(nostr.KindChat)
	require.Contains(f, usage.Content, "`/deploy <api|web> <version>`")
	require.Equal(f, mistake.ID, sdk.Parent(usage))
	require.Equal(f, nostr.Tags{{"p", f.sam.String()}}, mentionsIn(usage))
	require.Contains(f, f.await(nostr.KindWorkflowFailed).Content, "invalid_command")
	var list api.RunList
	f.get("", &list)
	require.Len(f, list.Runs, 2)
	require.Empty(f, list.Skipped)
}

func commandIsUniqueAndPrivate(f *chatOps) {
	commands := func(name string) []api.Command {
		list, err := api.ListCommands.Call(f.Context(), f.api(name), api.CommandQuery{Channel: f.id})
		require.NoError(f, err)
		return list.Commands
	}
	f.apply("owner", deployCommand)
	id := f.apply("owner", deployCommand+"\ndescription: Release").ID
	require.Equal(f, "Release", commands("member")[0].Description)
	require.Empty(f, commands("outsider"))
	_, err := f.api("member").ApplyWorkflow(f.Context(), f.id, "name: Other"+deployCommand[len("\nname: Deploy"):],
		sdk.ApplyOptions{})
	require.ErrorContains(f, err, "already has the command /deploy")
	require.NoError(f, errOf(api.DisableWorkflow.Call(f.Context(), f.api("owner"), api.WorkflowRef{ID: id})))
	require.Empty(f, commands("member"))
}

func adminUpdatesWorkflow(f *chatOps) {
	first := f.apply("member", gatedWorkflow("any", "one"))
	second := f.apply("owner", gatedWorkflow("any", "two"))
	require.Equal(f, first.ID, second.ID)
	require.Empty(f, second.WebhookSecret, "senders keep theirs")
	require.Contains(f, second.Warning, "now yours")
	_, err := f.api("member").ApplyWorkflow(f.Context(), f.id, gatedWorkflow("any", "three"), sdk.ApplyOptions{})
	require.ErrorContains(f, err, "different owner")
	f.mustPublish(f.owner, nostr.KindPutUser, pTag(user(f.T, "member")), nostrtest.Tag("role", "admin"))
	require.Equal(f, first.ID, f.apply("member", gatedWorkflow("any", "three")).ID)
	list, err := f.api("owner").Workflows(f.Context(), f.id)
	require.NoError(f, err)
	require.Len(f, list, 1)
	require.Equal(f, f.sam, list[0].Owner)
	require.Regexp(f, fmt.Sprint("^", http.StatusAccepted),
		f.request("/hooks/"+f.workflow, "{}", "X-Webhook-Secret", first.WebhookSecret))

	f.workflow = "00000000-0000-4000-8000-000000000000"
	f.accepted(f.save(f.owner, gatedWorkflow("any", "twin")))
	_, err = f.api("owner").ApplyWorkflow(f.Context(), f.id, gatedWorkflow("any", "four"), sdk.ApplyOptions{})
	require.ErrorContains(f, err, f.workflow)
	require.ErrorContains(f, err, first.ID.String())
}

func takeoverDropsSecrets(f *chatOps) {
	f.mustPublish(f.owner, nostr.KindPutUser, pTag(user(f.T, "member")), nostrtest.Tag("role", "admin"))
	source := gatedWorkflow("any", "approved") + "\n  - {id: call, action: call_webhook, url: 'https://ci.example'}"
	first := f.apply("member", source)
	secret := api.SecretValue{Origin: "https://ci.example", Value: "secret"}
	secret.Workflow = first.ID
	secret.Name = "KEY"
	require.NoError(f, errOf(api.SetSecret.Call(f.Context(), f.api("member"), secret)))
	f.accepted(f.send(f.member, nostr.KindTriggerWorkflow, f.workflow))
	approval := f.await(nostr.KindApprovalRequested).DTag()

	require.NotContains(f, []string{"", first.SigningSecret}, f.apply("owner", source).SigningSecret)
	state, err := api.GetWorkflow.Call(f.Context(), f.api("owner"), api.WorkflowRef{ID: first.ID})
	require.NoError(f, err)
	require.Empty(f, state.Secrets)
	f.accepted(f.send(f.owner, nostr.KindGrantApproval, approval))
	require.Contains(f, f.await(nostr.KindWorkflowCanceled).Content, "changed its owner")
	f.requireMessages(0)
}

func tracesNameMessages(f *chatOps) {
	f.c.AwaitTraceOf(f, f.post(`{"text":"webhook"}`).ID)
	f.c.AwaitTraceOf(f, f.postWithToken("token").ID)
	f.c.AwaitTraceOf(f, f.postWithWorkflow("workflow", "").ID)
}

func feedOmitsOwnMessages(f *chatOps) {
	f.rename(f.owner, "Olga", 0)
	f.postWithWorkflow("for @Olga", "")
	f.postWithToken("token")
	f.postWithWorkflow("workflow", "")
	feed, err := f.api("owner").Feed(f.Context(), 2, "mentions")
	require.NoError(f, err)
	require.Len(f, feed, 1)
	require.Equal(f, "for @Olga", feed[0].Text)
}

package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/slack-go/slack"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func TestAlerts(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := newOffboardingCluster(t)
	for name, test := range map[string]func(*botFixture){
		"page a group by its Slack ID":          testGroupSlackID,
		"warn of a mention that reaches nobody": testMissedMention,
		"warn of @channel in a thread":          testEveryoneInThread,
		"warn of a mention that an update adds": testMentionInUpdate,
		"keep a private channel's members":      testMissedMentionInPrivate,
		"warn of a cut text or a dropped block": testLostContent,
		"show a token's last refusal":           testLastRefusal,
		"post once for each request":            testRepeatedRequests,
		"share an upload once":                  testRepeatedUpload,
		"end with the last update":              testManyUpdates,
		"keep what an update omits":             testPartialUpdate,
		"report a deleted message as missing":   testConcurrentDeletion,
		"take Mattermost's format":              testMattermostWebhook,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newBotFixture(t, c))
		})
	}
}

// slackReply holds the fields of a response that the tests read.
type slackReply struct {
	OK                                     bool
	Error, Warning, Channel, TS, Permalink string
	Metadata                               struct{ Messages, Warnings []string } `json:"response_metadata"`
}

// callWithKey calls a method with an idempotency key, which may be empty, and pairs of names and values.
func (f *botFixture) callWithKey(token api.BotToken, key, method string, pairs ...string) (reply slackReply) {
	f.t.Helper()
	args := url.Values{}
	for pair := range slices.Chunk(pairs, 2) {
		args.Set(pair[0], pair[1])
	}
	header := http.Header{"Authorization": {"Bearer " + token.Secret}, api.IdempotencyKeyHeader: {key}}
	status, body := e2e.HTTP(f.t, http.MethodPost, f.cluster.Gateway(0), f.host, api.SlackPath+method, header,
		args.Encode())
	f.Equal(http.StatusOK, status, body)
	f.NoError(json.Unmarshal([]byte(body), &reply))
	return reply
}

func (f *botFixture) method(method string, pairs ...string) slackReply {
	f.t.Helper()
	return f.callWithKey(f.token, "", method, pairs...)
}

// alert posts a text, which must succeed.
func (f *botFixture) alert(h, text string) slackReply {
	f.t.Helper()
	reply := f.method("chat.postMessage", "channel", h, "text", text)
	f.True(reply.OK, "%+v", reply)
	return reply
}

func (f *botFixture) eventAt(ts string) *nostr.Event {
	f.t.Helper()
	id, err := nostr.ParseID(ts)
	f.NoError(err)
	found := f.alice.Query(nostr.Filter{IDs: []nostr.ID{id}})
	f.Len(found, 1)
	return found[0]
}

// newHook returns a function that posts JSON to a new webhook of a channel, and returns its last problem.
func (f *botFixture) newHook(h string, mattermost bool) func(body string) string {
	owner := f.alice.api
	if h == "hr" {
		owner = f.signer
	}
	hook, err := api.CreateWebhook.Call(f.t.Context(), owner, api.WebhookRequest{Channel: h, Name: "Alerts"})
	f.NoError(err)
	path := "/webhooks/" + hook.ID.String() + "/"
	if mattermost {
		path += "hooks/"
	}
	return func(body string) string {
		f.t.Helper()
		status, response := f.post(path+hook.Secret, "application/json", body)
		f.Equal(http.StatusOK, status, response)
		list, err := api.ListWebhooks.Call(f.t.Context(), owner, api.WebhookQuery{Channel: h})
		f.NoError(err)
		return list.Webhooks[slices.IndexFunc(list.Webhooks, func(w api.Webhook) bool { return w.ID == hook.ID })].LastProblem
	}
}

func (f *botFixture) newGroup(handle string, members ...nostr.PubKey) {
	f.NoError(errOf(api.CreateGroup.Call(f.t.Context(), f.alice.api, api.GroupRequest{Handle: handle})))
	f.NoError(errOf(api.UpdateGroup.Call(f.t.Context(), f.alice.api, api.GroupUpdate{Handle: handle, Add: members})))
}

func testGroupSlackID(f *botFixture) {
	setID := func(handle, id string) error {
		return errOf(api.UpdateGroup.Call(f.t.Context(), f.alice.api, api.GroupUpdate{Handle: handle, SlackID: &id}))
	}
	f.newGroup("oncall", nostrtest.PubKey("alice"))
	f.newGroup("other")
	f.NoError(setID("oncall", "S0614TZR7"))
	const text = "<!subteam^S0614TZR7|@renamed> db down"
	reply := f.alert("hr", text)
	f.Empty(reply.Warning)
	f.Equal("@oncall db down", f.eventAt(reply.TS).Content)
	f.True(f.eventAt(reply.TS).Tags.Has(api.GroupTag, "oncall"))

	f.Empty(f.newHook("general", false)(`{"text":"` + text + `"}`))
	f.True(f.await(f.alice, "general", nostr.KindChat, "db down").Tags.Has(api.GroupTag, "oncall"))

	f.ErrorContains(setID("other", "S0614TZR7"), "@oncall")
	f.Error(setID("other", "oncall"))
	f.NoError(setID("oncall", ""))
	f.Equal("mention_not_found", f.alert("hr", text).Warning)
}

func testMissedMention(f *botFixture) {
	outsider := f.person("bob").api.PubKey()
	f.newGroup("absent", outsider)
	f.Empty(f.alert("general", "<@"+nostrtest.PubKey("alice").String()+"> <!here> `@code`").Warning)
	f.Empty(f.listed(f.token).LastProblem)
	hook := f.newHook("general", false)
	for text, named := range map[string]string{
		"<!subteam^S0614TZR7>":         "@s0614tzr7",
		"<!subteam^oncal>":             "@oncal",
		"<!subteam^absent>":            "@absent",
		"<@" + outsider.String() + ">": outsider.String(),
	} {
		reply := f.alert("general", text)
		f.Equal([]string{"mention_not_found"}, reply.Metadata.Warnings, text)
		f.Contains(reply.Metadata.Messages[0], named)
		f.Contains(f.listed(f.token).LastProblem, named)
		f.Contains(hook(`{"text":"`+text+`"}`), named)
	}
	f.NotZero(f.listed(f.token).LastProblemAt)

	f.NoError(errOf(f.say(f.token, "general", "@nobody")))
	f.Contains(f.listed(f.token).LastProblem, "@nobody", "the HTTP API records it too")
}

func testEveryoneInThread(f *botFixture) {
	root := f.alert("hr", "<!channel> db down")
	f.Empty(root.Warning)
	reply := func(pairs ...string) slackReply {
		return f.method("chat.postMessage", append(pairs, "channel", "hr", "thread_ts", root.TS)...)
	}
	f.Equal("mention_not_found", reply("text", "<!channel> still down").Warning)
	f.Empty(reply("text", "<!channel> still down", "reply_broadcast", "true").Warning)
	f.Empty(reply("text", "up").Warning)

	hook := f.newHook("hr", false)
	const body = `{"text":"<!here> db down","thread_ts":"db"}`
	f.Empty(hook(body))
	f.Contains(hook(body), "in a thread")
}

func testMentionInUpdate(f *botFixture) {
	f.newGroup("oncall", nostrtest.PubKey("alice"))
	ts := f.alert("hr", "<!here> deploying").TS
	update := func(text string) string {
		return f.method("chat.update", "channel", "hr", "ts", ts, "text", text).Warning
	}
	f.Empty(update("<!here> still deploying"))
	f.Equal("mention_not_found", update("<!here> <!subteam^oncall> failed"))
	f.Equal("mention_not_found", update("<@"+nostrtest.PubKey("alice").String()+"> failed"))
	f.Empty(update("done"))
}

func testMissedMentionInPrivate(f *botFixture) {
	outsider := f.person("bob").api.PubKey()
	f.newGroup("absent", outsider)
	for _, text := range []string{"<@" + outsider.String() + ">", "<!subteam^absent>"} {
		f.Empty(f.alert("hr", text).Warning, "a warning would tell who is no member")
	}
	reply := f.alert("hr", "<!subteam^layoffs>")
	f.Equal("mention_not_found", reply.Warning)
	for _, problem := range []string{reply.Metadata.Messages[0], f.listed(f.token).LastProblem} {
		f.Contains(problem, "unknown")
		f.NotRegexp(`layoffs|\bhr\b`, problem)
	}
	limited := false
	for range 100 {
		if limited = f.alert("hr", "<@"+outsider.String()+">").Warning == "mentions_ratelimited"; limited {
			break
		}
	}
	f.True(limited, "a budget that only members use up would tell who they are")
}

func testLostContent(f *botFixture) {
	for _, text := range []string{strings.Repeat("word ", 60_000), strings.Repeat(`\`, 150_000)} {
		reply := f.alert("hr", text)
		f.Equal("message_truncated", reply.Warning)
		f.True(strings.HasSuffix(f.eventAt(reply.TS).Content, "…"))
	}
	f.Contains(f.listed(f.token).LastProblem, "cut")

	image := func(id string) string {
		return `[{"type":"image","alt_text":"graph","slack_file":{"id":"` + id + `"}}]`
	}
	f.Equal("block_dropped", f.method("chat.postMessage", "channel", "hr", "blocks", image("F1")).Warning)
	reply := f.method("chat.postMessage", "channel", "hr", "blocks", image(f.uploadFile("a graph")))
	f.Empty(reply.Warning)
	f.Regexp(`^\[graph\]\(http.*/media/`, f.eventAt(reply.TS).Content)

	hook := f.newHook("hr", false)
	f.Contains(hook(`{"blocks":`+image("F1")+`}`), "block")
	f.Contains(hook(`{"text":"`+strings.Repeat("word ", 10_000)+`"}`), "cut")
}

// uploadFile returns the ID of a new file.
func (f *botFixture) uploadFile(content string) string {
	var upload slack.GetUploadURLExternalResponse
	body := f.slack(f.token, "files.getUploadURLExternal", url.Values{"filename": {"a.txt"}})
	f.NoError(json.Unmarshal([]byte(body), &upload))
	status, body := f.post(strings.TrimPrefix(upload.UploadURL, "http://"+f.host), "text/plain", content)
	f.Equal(http.StatusOK, status, body)
	return upload.FileID
}

func testLastRefusal(f *botFixture) {
	f.channel(f.alice, "random", "public")
	f.channel(f.alice, "hidden", "private")
	f.method("chat.postMessage", "channel", "random", "text", "a")
	f.Regexp(`chat.postMessage.*#random-name.*not_in_channel`, f.listed(f.token).LastProblem)
	f.method("chat.postMessage", "channel", "hidden-name", "text", "a")
	f.Contains(f.listed(f.token).LastProblem, "channel_not_found")
	f.NotContains(f.listed(f.token).LastProblem, "hidden")
	f.alert("hr", "fine")
	f.Contains(f.listed(f.token).LastProblem, "channel_not_found", "a success does not clear it")

	socketMode := f.callWithKey(api.BotToken{Secret: "xapp-1-2"}, "", "apps.connections.open")
	for _, reply := range []slackReply{socketMode, f.method("views.open"), f.method("conversations.history")} {
		f.Equal("unknown_method", reply.Error)
		f.Regexp(`not supported.*workflow.*agent`, reply.Metadata.Messages[0])
	}
}

func testRepeatedRequests(f *botFixture) {
	post := func(h, text string) slackReply {
		return f.callWithKey(f.token, "build-7", "chat.postMessage", "channel", h, "text", text)
	}
	first := post("hr", "built")
	f.Equal(first, post("hr", "built"))
	for _, other := range [][2]string{{"general", "built"}, {"hr", "failed"}} {
		message := f.eventAt(post(other[0], other[1]).TS)
		h, _ := message.Channel()
		got := [2]string{h, message.Content}
		f.Equal(other, got)
	}
	f.True(f.method("chat.delete", "channel", "hr", "ts", first.TS).OK)
	f.Equal("message_not_found", post("hr", "built").Error)
	f.Len(f.stored("hr", nostr.KindChat), 1)

	header := http.Header{"Authorization": {"Bearer " + f.token.Secret}, api.IdempotencyKeyHeader: {"build-8"}}
	for _, h := range []string{"hr", "general"} {
		e2e.HTTP(f.t, http.MethodPost, f.cluster.Gateway(0), f.host, api.PostMessage.Route.Path(), header,
			`{"channel":"`+h+`","text":"over HTTP"}`)
		f.Len(f.stored(h, nostr.KindChat), 2)
	}
}

func testRepeatedUpload(f *botFixture) {
	files := `[{"id":"` + f.uploadFile("a log") + `"}]`
	for range 3 {
		f.True(f.method("files.completeUploadExternal", "files", files, "channel_id", "hr").OK)
	}
	f.Len(f.stored("hr", nostr.KindChat), 1)
}

func testManyUpdates(f *botFixture) {
	ts := f.alert("hr", "step 0").TS
	for step := range 40 {
		f.True(f.method("chat.update", "channel", "hr", "ts", ts, "text", fmt.Sprint("step ", step)).OK)
		f.Equal(fmt.Sprint("step ", step), f.shown(ts).Text)
	}
	f.LessOrEqual(f.stored("hr", nostr.KindMessageEdit)[0].CreatedAt, time.Now().Unix()+nostr.MaxMessageLead)
}

func testPartialUpdate(f *botFixture) {
	ts := f.method("chat.postMessage", "channel", "hr", "text", "a", "attachments", `[{"text":"b"}]`).TS
	for _, step := range []struct{ name, value, want string }{
		{"text", "c", "c\n\n> b"},
		{"attachments", `[{"text":"d"}]`, "c\n\n> d"},
		{"attachments", `[]`, "c"},
		{"text", "e", "e"},
	} {
		f.True(f.method("chat.update", "channel", "hr", "ts", ts, step.name, step.value).OK)
		f.Equal(step.want, f.shown(ts).Text)
	}
}

func testConcurrentDeletion(f *botFixture) {
	for range 5 {
		ts := f.alert("hr", "temporary").TS
		refusals := make([]string, 12)
		var group sync.WaitGroup
		for i := range refusals {
			group.Go(func() { refusals[i] = f.method("chat.delete", "channel", "hr", "ts", ts).Error })
		}
		group.Wait()
		f.Contains(refusals, "")
		f.Subset([]string{"", "message_not_found"}, refusals)
	}
}

func testMattermostWebhook(f *botFixture) {
	f.Empty(f.newHook("hr", true)(`{"text":"#### Done\n*one* [log](https://ci.example/7) @all","icon_url":"x"}`))
	message := f.stored("hr", nostr.KindChat)[0]
	f.Equal("#### Done\n*one* [log](https://ci.example/7) @channel", message.Content)
	f.Len(mentionsIn(message), 1)
}

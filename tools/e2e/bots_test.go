package e2e_test

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// botFixture adds the bot Deploy to a leaver's community, which requires sign-in of its other members. Lea has created
// the bot and its token with her session. The bot is in the channels general and hr.
type botFixture struct {
	*leaver
	*require.Assertions
	bot   api.Bot
	token api.BotToken
}

func newBotFixture(t *testing.T, c *e2e.Cluster) *botFixture {
	t.Helper()
	f := &botFixture{leaver: newLeaver(t, c), Assertions: require.New(t)}
	var err error
	f.bot, err = api.CreateBot.Call(t.Context(), f.session, api.BotRequest{Name: "Deploy"})
	f.NoError(err)
	f.token = f.issue(f.session, "ci", api.ScopeChannelsWrite, api.ScopeUsersLookup)
	for _, h := range []string{"general", "hr"} {
		f.publish(f.alice, sdk.AddMember(h, f.bot.PubKey, ""))
	}
	return f
}

func (f *botFixture) ref() api.BotRef { return api.BotRef{Bot: f.bot.PubKey} }

func (f *botFixture) issue(by *sdk.Client, name string, scopes ...string) api.BotToken {
	f.t.Helper()
	in := api.BotTokenRequest{BotRef: f.ref(), Name: name, Scopes: scopes}
	token, err := api.CreateBotToken.Call(f.t.Context(), by, in)
	f.NoError(err)
	return token
}

// as returns a client that has only one of the bot's tokens.
func (f *botFixture) as(token api.BotToken) *sdk.Client {
	return f.connect(sdk.Config{Token: token.Secret, Issuer: f.bot.PubKey})
}

func (f *botFixture) say(token api.BotToken, h, text string) (nostr.ID, error) {
	posted, err := api.PostMessage.Call(f.t.Context(), f.as(token), api.MessageRequest{Channel: "id:" + h, Text: text})
	return posted.ID, err
}

func (f *botFixture) works(token api.BotToken) bool {
	return errOf(f.say(token, "general", rand.Text())) == nil
}

// listed returns what Alice is shown about a token.
func (f *botFixture) listed(token api.BotToken) api.BotToken {
	list, err := api.ListBots.Call(f.t.Context(), f.alice.api, api.Empty{})
	f.NoError(err)
	tokens := list.Bots[0].Tokens
	return tokens[slices.IndexFunc(tokens, func(t api.BotToken) bool { return t.ID == token.ID })]
}

// stored returns the events that Alice finds in a channel.
func (f *botFixture) stored(h string, kinds ...nostr.Kind) []*nostr.Event {
	return f.alice.Query(sdk.Tagged('h', []string{h}, kinds...))
}

func TestBots(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := newOffboardingCluster(t)
	for name, test := range map[string]func(*botFixture){
		"post under their own name":                   testBotPosts,
		"change only what the token posted":           testBotChanges,
		"give an admin no private message":            testBotReadsNothing,
		"add people only to their own unused channel": testBotInvites,
		"get no role and no successor":                testBotGainsNothing,
		"outlive the issuer of their token":           testBotOutlivesIssuer,
		"are suspended with the issuing session":      testBotSuspension,
		"stop when they are deleted":                  testBotDeletion,
		"take over a webhook":                         testBotWebhook,
		"take over a workflow":                        testBotWorkflow,
		"keep issuers from approving":                 testBotSelfApproval,
		"resolve the IDs of Slack's API":              testBotMentions,
		"have a rate limit for mentions":              testBotMentionLimit,
		"prompt no agent":                             testBotPromptsNoAgent,
		"serve slack-go":                              testSlackGo,
		"answer as Slack does":                        testSlackErrors,
		"take every encoding of Slack's clients":      testSlackEncodings,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newBotFixture(t, c))
		})
	}
}

func testBotPosts(f *botFixture) {
	ctx := f.t.Context()
	f.Zero(f.token.ExpiresAt)
	_, err := f.say(f.token, "hr", "Deployed")
	f.NoError(err)
	message := f.stored("hr", nostr.KindChat)[0]
	f.Equal(kind.Byline{Person: f.bot.PubKey}, kind.BylineOf(message))
	f.Equal(f.bot.PubKey, message.PubKey)

	names, err := api.LookUpNames.Call(ctx, f.alice.api, api.NameLookup{PubKeys: []nostr.PubKey{f.bot.PubKey}})
	f.NoError(err)
	f.Equal([]api.Name{{PubKey: f.bot.PubKey, Name: "Deploy", Bot: true}}, names.Names)
	f.Error(errOf(api.CreateBot.Call(ctx, f.alice.api, api.BotRequest{Name: "deploy"})), "the name is taken")

	f.channel(f.alice, "random", "public")
	requireRefusal(f.t, errOf(f.say(f.token, "random", "Hello")), http.StatusForbidden, errcode.ChannelMembershipRequired)

	list, err := api.ListBots.Call(ctx, f.person("bob").api, api.Empty{})
	f.NoError(err)
	f.Equal([]api.Bot{{PubKey: f.bot.PubKey, Name: "Deploy", Tokens: []api.BotToken{}}}, list.Bots)

	f.cluster.Set(f.t, f.host, api.Settings{TokenDays: new(1)})
	f.Zero(f.listed(f.token).ExpiresAt, "the limit is for people's tokens")
}

func testBotChanges(f *botFixture) {
	ctx := f.t.Context()
	other := f.issue(f.alice.api, "other")
	own, err := f.say(f.token, "hr", "Deploying")
	f.NoError(err)
	human := f.publish(f.alice, sdk.NewMessage("hr", "Thanks"))
	change := func(token api.BotToken, k nostr.Kind, id nostr.ID) error {
		ev := &nostr.Event{Kind: k, Content: rand.Text(), Tags: nostr.Tags{{"h", "hr"}, {"e", id.String()}}}
		return errOf(f.as(token).Publish(ctx, ev))
	}
	for _, k := range []nostr.Kind{nostr.KindMessageEdit, nostr.KindDeletion} {
		f.ErrorContains(change(other, k, own), "only what it has posted")
		f.ErrorContains(change(f.token, k, human.ID), "only what it has posted")
		f.NoError(change(f.token, k, own))
	}
	f.Len(f.stored("hr", nostr.KindChat), 1)
	f.ErrorIs(errOf(f.as(other).Publish(ctx, sdk.CreateChannel(sdk.ChannelOptions{Name: "new"}))), sdk.ErrDenied)
}

var pathWildcard = regexp.MustCompile(`\{[^}]*\}`)

// testBotReadsNothing gives Lea, an admin, the token of a bot that is in Bob's private channel and in a conversation
// with him. The bot also has a webhook and a workflow in that channel.
func testBotReadsNothing(f *botFixture) {
	ctx := f.t.Context()
	const word = "persimmon"
	bob := f.person("bob")
	f.channel(bob, "board", "private")
	hook, err := api.CreateWebhook.Call(ctx, bob.api, api.WebhookRequest{Channel: "board", Name: word})
	f.NoError(err)
	f.NoError(errOf(api.MoveWebhook.Call(ctx, bob.api, api.WebhookMove{ID: hook.ID, Bot: f.bot.PubKey})))
	echo, err := bob.api.ApplyWorkflow(ctx, "board", "name: "+word+"\ntrigger: {on: message_posted}\n"+
		`steps: [{id: a, action: send_dm, text: "{{trigger.text}}", to: "`+bob.api.PubKey().String()+`"}]`,
		sdk.ApplyOptions{})
	f.NoError(err)
	f.NoError(errOf(api.MoveWorkflow.Call(ctx, bob.api, api.WorkflowMove{ID: echo.ID, Bot: f.bot.PubKey})))
	f.publish(bob, sdk.AddMember("board", f.bot.PubKey, "member")) // the highest role that a bot can have
	f.publish(bob, sdk.UpdateChannel("board", sdk.ChannelUpdate{Topic: new(word), Purpose: new(word)}))
	file, err := bob.api.Upload(ctx, strings.NewReader(word), int64(len(word)), sdk.UploadOptions{})
	f.NoError(err)
	message := sdk.Mention(sdk.NewMessage("board", word), f.bot.PubKey)
	sdk.Attach(message, file, "notes.txt")
	f.publish(bob, message)
	f.NoError(errOf(bob.api.SendDM(ctx, word, f.bot.PubKey)))
	f.cluster.Settle(f.t, f.host)

	// The token is refused on every route that does not name bots, before the route reads its input.
	open := []string{}
	fill := strings.NewReplacer("{$}", "", "{channel}", "board", "{id}", echo.ID.String(), "{blob}", file.SHA256.String())
	for _, route := range api.Routes() {
		if route.Caller == api.Operator || route.Caller == api.Internal || !route.AcceptsSessions() {
			continue
		}
		_, pattern, _ := strings.Cut(route.Pattern, " ")
		header := http.Header{"Authorization": {"Bearer " + f.token.Secret}, "Content-Type": {"application/nostr+json+rpc"}}
		status, body := e2e.HTTP(f.t, route.Method(), f.cluster.Gateway(0), f.host,
			pathWildcard.ReplaceAllString(fill.Replace(pattern), "x"), header, "")
		f.NotContains(body, word, route.Pattern)
		if status != http.StatusUnauthorized && status != http.StatusForbidden {
			open = append(open, route.Pattern)
		}
	}
	f.ElementsMatch([]string{
		"POST /events", "POST /api/messages", "PUT /upload", "PUT /media", api.CallSlack.Pattern,
		api.CallSlackWithGet.Pattern, "GET /api/me",
	}, open)
	f.Error(errOf(f.co.dialSession(signedIn{f.as(f.token), f.token.Secret})), "a socket takes no token")

	// Slack's methods return nothing that Bob wrote, and none of them lets Lea in.
	lea := f.key.PubKey().String()
	for _, method := range []string{
		"auth.test", "conversations.list", "conversations.open", "conversations.invite", "conversations.history",
		"reactions.add", "reactions.remove", "chat.update", "chat.delete", "chat.postMessage",
	} {
		for _, h := range []string{"board", bob.api.PubKey().String()} {
			id := message.ID.String()
			args := url.Values{
				"channel": {h}, "users": {lea}, "types": {"private_channel,im,mpim"}, "ts": {id}, "timestamp": {id},
				"thread_ts": {id}, "name": {"eyes"}, "text": {"Hello"},
			}
			f.NotContains(f.slack(f.token, method, args), word, method)
		}
	}

	// The bot cannot pass the file on to a channel that Lea reads.
	leak := sdk.NewMessage("general", "")
	sdk.Attach(leak, file, "notes.txt")
	f.Error(errOf(f.as(f.token).Publish(ctx, leak)))
	_, err = f.say(f.token, "general", file.URL)
	f.NoError(err)
	_, _, err = f.signer.Download(ctx, blossom.Hash(sha256.Sum256([]byte(word))).String())
	f.ErrorIs(err, sdk.ErrNotFound)

	// Managing the bot gives Lea no power over what it runs there.
	move := api.WorkflowMove{ID: echo.ID, Bot: f.bot.PubKey, Source: idleWorkflow}
	for _, err := range []error{
		errOf(api.MoveWorkflow.Call(ctx, f.signer, move)),
		errOf(api.MoveWebhook.Call(ctx, f.signer, api.WebhookMove{ID: hook.ID, Bot: f.bot.PubKey})),
		errOf(api.RotateWebhook.Call(ctx, f.signer, api.WebhookRef{ID: hook.ID})),
		errOf(api.ListRuns.Call(ctx, f.signer, api.RunQuery{Workflow: echo.ID})),
	} {
		f.ErrorIs(err, sdk.ErrNotFound)
	}
	preview, err := api.Offboard.Call(ctx, f.signer,
		api.OffboardRequest{PubKeys: []nostr.PubKey{bob.api.PubKey(), f.bot.PubKey}, DryRun: true})
	f.NoError(err)
	described, _ := json.Marshal(preview)
	f.NotContains(string(described), word)

	f.cluster.Settle(f.t, f.host)
	seen := 0
	for ev, err := range f.signer.Events(ctx, nostr.Filter{}) {
		f.NoError(err)
		f.NotContains(string(ev.AppendJSON(nil)), word)
		seen++
	}
	f.NotZero(seen)
}

func testBotInvites(f *botFixture) {
	ctx := f.t.Context()
	bot := f.as(f.token)
	create := func(private bool) (created struct {
		H string `json:"channel_id"`
	},
	) {
		receipt, err := bot.Publish(ctx, sdk.CreateChannel(sdk.ChannelOptions{Name: rand.Text(), Private: private}))
		f.NoError(err)
		f.True(receipt.Response(&created))
		return created
	}
	add := func(h, name string) error {
		return errOf(bot.Publish(ctx, sdk.AddMember(h, nostrtest.PubKey(name), "")))
	}
	const closed = "only until a person has posted"
	f.ErrorContains(add("hr", "bob"), closed, "nobody has posted there, but the bot did not create it")

	incident := create(true).H
	f.NoError(errOf(f.say(f.token, incident, "The database is down")))
	promote := &nostr.Event{
		Kind: nostr.KindPutUser, Tags: nostr.Tags{{"h", incident}, {"p", nostrtest.PubKey("alice").String(), "member"}},
	}
	f.ErrorContains(errOf(bot.Publish(ctx, promote)), "cannot give roles")
	f.NoError(add(incident, "alice"))
	for _, ev := range []*nostr.Event{
		sdk.UpdateChannel(incident, sdk.ChannelUpdate{Topic: new("x")}), sdk.DeleteChannel(incident),
		sdk.RemoveMember(incident, nostrtest.PubKey("alice")),
	} {
		f.ErrorIs(errOf(bot.Publish(ctx, ev)), sdk.ErrDenied)
	}
	reply := f.publish(f.alice, sdk.NewMessage(incident, "Looking"))
	f.ErrorContains(add(incident, "bob"), closed)
	f.publish(f.alice, sdk.Delete(reply, reply.PubKey, ""))
	f.ErrorContains(add(incident, "bob"), closed, "a deletion does not open the channel again")
	f.publish(f.alice, sdk.AddMember(incident, nostrtest.PubKey("alice"), "owner")) // she stands in for the owner

	stale := create(true).H
	f.co.count(`UPDATE ingest.channels SET created_at = now() - interval '25 hours' WHERE community_id = @community`)
	f.ErrorContains(add(stale, "bob"), closed)

	public := create(false).H
	f.publish(f.alice, sdk.NewMessage(public, "Hello"))
	f.NoError(add(public, "bob"))
}

func testBotGainsNothing(f *botFixture) {
	ctx := f.t.Context()
	f.cluster.Set(f.t, f.host, api.Settings{AllowLoneTransfer: new(true)})
	f.channel(f.alice, "board", "private")
	f.ErrorContains(errOf(f.alice.api.Publish(ctx, sdk.AddMember("board", f.bot.PubKey, "owner"))), "a bot cannot be")
	join := &nostr.Event{Kind: nostr.KindRelayAddMember, Tags: nostr.Tags{{"p", f.bot.PubKey.String()}, {"role", "admin"}}}
	f.ErrorContains(errOf(f.alice.api.Publish(ctx, join)), "without a role")

	recovery := draft(nostr.KindIdentityArchiveRequest, nostrtest.Recovery(f.t, "nobody", rand.Text(), f.host)...)
	target := slices.IndexFunc(recovery.Tags, func(t nostr.Tag) bool { return t.Key() == "p" })
	recovery.Tags[target][1] = f.bot.PubKey.String()
	f.ErrorContains(errOf(f.alice.api.Publish(ctx, recovery)), "from or to a bot")

	f.co.configure(func(p *api.Provider) { p.Required = true })
	f.True(f.works(f.token), "a bot needs no sign-in")
}

func testBotOutlivesIssuer(f *botFixture) {
	f.False(f.listed(f.token).IssuerLeft)
	out := f.offboard(f.alice.api, api.OffboardRequest{})
	f.Equal([]api.Orphan{{Type: "token", ID: f.token.ID, Name: "ci", BotName: "Deploy"}}, out.BotSecrets)
	f.True(f.works(f.token))
	f.True(f.listed(f.token).IssuerLeft)

	f.NoError(errOf(api.RevokeToken.Call(f.t.Context(), f.alice.api, api.TokenRef{ID: f.token.ID})))
	f.False(f.works(f.token))
}

// sessionID returns the ID of the session that a client has.
func (f *botFixture) sessionID(session *sdk.Client) api.TokenRef {
	list, err := api.ListTokens.Call(f.t.Context(), session, api.TokenQuery{})
	f.NoError(err)
	return api.TokenRef{ID: list.Tokens[slices.IndexFunc(list.Tokens, func(t api.Token) bool { return t.Current })].ID}
}

func testBotSuspension(f *botFixture) {
	ctx := f.t.Context()
	session := f.sessionID(f.session)
	hook := f.webhook(f.session, "Alerts")
	f.NoError(errOf(api.MoveWebhook.Call(ctx, f.signer, api.WebhookMove{ID: hook.ID, Bot: f.bot.PubKey})))
	f.NoError(errOf(api.EndSession.Call(ctx, f.session, api.Empty{})))
	f.co.ageSessions(time.Hour)
	// This deletes the ended sessions that have made nothing.
	f.co.tokenOf(signedIn{Client: f.signer})
	f.True(f.works(f.token), "signing out changes nothing")
	f.Equal(http.StatusOK, f.deliver(hook, `{"text":"a"}`))

	f.NoError(errOf(api.RevokeToken.Call(ctx, f.alice.api, session)))
	f.False(f.works(f.token))
	f.True(f.listed(f.token).Suspended)
	f.Equal(http.StatusNotFound, f.deliver(hook, `{"text":"b"}`))

	f.NoError(errOf(api.KeepBotToken.Call(ctx, f.alice.api, api.BotTokenRef{BotRef: f.ref(), ID: f.token.ID})))
	f.True(f.works(f.token))
}

func testBotDeletion(f *botFixture) {
	ctx := f.t.Context()
	hook := f.webhook(f.signer, "Alerts")
	move := api.WebhookMove{ID: hook.ID, Bot: f.bot.PubKey}
	f.NoError(errOf(api.MoveWebhook.Call(ctx, f.signer, move)))
	f.True(f.works(f.token))
	f.NoError(errOf(api.DeleteBot.Call(ctx, f.alice.api, f.ref())))
	f.False(f.works(f.token))
	f.Len(f.stored("general", nostr.KindChat), 1)
	f.Equal(http.StatusNotFound, f.deliver(hook, `{"text":"a"}`))
	f.ErrorIs(errOf(api.MoveWebhook.Call(ctx, f.signer, move)), sdk.ErrNotFound)

	successor, err := api.CreateBot.Call(ctx, f.alice.api, api.BotRequest{Name: "Deploy"})
	f.NoError(err)
	f.NoError(errOf(api.MoveWebhook.Call(ctx, f.signer, api.WebhookMove{ID: hook.ID, Bot: successor.PubKey})))
	f.Equal(http.StatusOK, f.deliver(hook, `{"text":"a"}`))
	f.ErrorIs(errOf(api.MoveWebhook.Call(ctx, f.signer, api.WebhookMove{ID: uuid.New()})), sdk.ErrNotFound)
}

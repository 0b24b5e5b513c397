package e2e_test

import (
	"encoding/hex"
	"encoding/json"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/schema"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/oidctest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// markPattern matches the result of mark, and captures the place.
var markPattern = regexp.MustCompile(`zqmark([a-z]+)9`)

var byteaPattern = regexp.MustCompile(`\\x([0-9a-f]+)`)

// leaverScene is a company in which Bob has written a marker into everything that he can write. He started with a key
// of his own, which was replaced with a key in escrow.
type leaverScene struct {
	*company
	agents hosting
	olga   teammate // the owner
	bob    signedIn
	oldKey nostr.PubKey
	// places lists the arguments of mark.
	places []string

	// reply is Olga's reply to Bob. Both have uploaded shared.
	reply  *nostr.Event
	shared blossom.Descriptor
}

// mark returns a word that says where Bob wrote it.
func (o *leaverScene) mark(place string) string {
	o.places = append(o.places, place)
	return "zqmark" + place + "9"
}

// must requires the success of a call, and discards its result.
func (o *leaverScene) must(_ any, err error) {
	o.Helper()
	require.NoError(o, err)
}

func (o *leaverScene) publish(from *sdk.Client, ev *nostr.Event) *nostr.Event {
	o.Helper()
	o.must(from.Publish(o.Context(), ev))
	return ev
}

func (o *leaverScene) upload(from *sdk.Client, text string) blossom.Descriptor {
	o.Helper()
	d, err := from.Upload(o.Context(), strings.NewReader(text), int64(len(text)), sdk.UploadOptions{Original: true})
	require.NoError(o, err)
	return d
}

func newLeaverScene(co *company) *leaverScene {
	o := &leaverScene{company: co, agents: hosting{co.T, co.c, co.host}}
	o.olga = o.agents.person(user(co.T, "owner"))
	o.publish(o.olga.api, sdk.CreateChannel(sdk.ChannelOptions{ID: "team", Name: "team"}))
	o.writeWithOldKey()
	o.writeMessages()
	o.writeSettings()
	o.fillTrash()
	o.useWorkflows()
	o.useAgents()
	co.c.Settle(co, co.host)
	return o
}

func (o *leaverScene) writeWithOldKey() {
	claims := verified(o.mark("email") + "@corp.example")
	claims["name"] = o.mark("name")
	claims["groups"] = []string{o.mark("claim")}
	o.provider.SetAccount("bob", claims)
	key := o.key("bob")
	o.oldKey = key.PubKey()
	o.mustLink(key, "bob")
	o.c.AllowVanishing(o, o.host)
	old := signedIn{Client: o.as(key)}
	o.publish(old.Client, sdk.JoinChannel("team", ""))
	o.publish(old.Client, &nostr.Event{
		Kind: nostr.KindVanish, Content: o.mark("reason"),
		Tags: nostr.Tags{{"relay", "ALL_RELAYS"}}, CreatedAt: time.Now().Add(-time.Minute).Unix(),
	})
	o.c.Settle(o, o.host)
	o.mustLink(key, "bob")
	o.c.AllowVanishing(o, o.host)
	o.must(old.UpdateProfile(o.Context(), sdk.ProfileUpdate{Name: new(o.mark("oldprofile"))}))
	o.publish(old.Client, sdk.NewMessage("team", o.mark("oldmessage")))
	o.publish(o.tokenOf(old), sdk.NewMessage("team", o.mark("relaysigned")))
	o.upload(old.Client, o.mark("oldfile"))

	o.replaceKey(o.oldKey, nil)
	once := nostrtest.Key("once")
	finish := o.begin(once, false, "bob")
	finish.Device = o.mark("session")
	result, err := o.finish(once, finish)
	require.NoError(o, err)
	o.bob = signedIn{o.with(result.PubKey, result.Session), result.Session}
	var created struct{ ID string }
	require.NoError(o, o.call(o.owner, http.MethodPost, "/scim/v2/Users", oidctest.Claims{
		"schemas": []string{"urn:ietf:params:scim:schemas:core:2.0:User"}, "externalId": "bob",
		"userName": o.mark("scimuser"), "displayName": o.mark("scimname"),
	}, &created))
	group := scimBody("Group", `"displayName":"Union","members":[{"value":"`+created.ID+`"}]`)
	require.NoError(o, o.call(o.owner, http.MethodPost, "/scim/v2/Groups", json.RawMessage(group), new(any)))
	o.must(api.CreateGroup.Call(o.Context(), o.olga.api, api.GroupRequest{Handle: "chess"}))
	o.must(api.UpdateGroup.Call(o.Context(), o.olga.api,
		api.GroupUpdate{Handle: "chess", Add: []nostr.PubKey{result.PubKey}}))
}

func (o *leaverScene) writeMessages() {
	ctx := o.Context()
	bob := o.bob.Client
	o.must(bob.UpdateProfile(ctx, sdk.ProfileUpdate{Name: new(o.mark("profile")), About: new(o.mark("about"))}))
	o.must(bob.SetStatus(ctx, sdk.Status{Text: o.mark("status")}))
	message := sdk.NewMessage("team", o.mark("message"))
	sdk.Attach(message, o.upload(bob, o.mark("file")), o.mark("filename"))
	o.publish(bob, message)
	o.must(bob.EditMessage(ctx, message, o.mark("edit")))
	o.reply = o.publish(o.olga.api, sdk.Mention(sdk.Reply(message, "Olga's reply"), bob.PubKey()))
	o.publish(bob, sdk.Reply(o.reply, o.mark("reply")))
	o.publish(bob, sdk.React(o.reply, o.mark("reaction")))
	o.publish(bob, sdk.Report(o.reply, "other", o.mark("report")))
	o.publish(bob, &nostr.Event{
		Kind: nostr.KindGenericRepost, Content: string(o.reply.AppendJSON(nil)), Tags: nostr.Tags{{"h", "team"}},
	})
	o.must(nil, callPath(ctx, bob, http.MethodPost, "/api/read", json.RawMessage(`{"marks":[{"channel":"team"}]}`),
		new(any)))
	o.must(bob.Save(ctx, o.reply.ID, "encrypted", time.Now().Add(time.Hour)))
	o.must(bob.SendDM(ctx, o.mark("direct"), o.owner.PubKey()))
	o.publish(o.olga.api, newSystemChannel("config", bob.PubKey()))
	o.publish(bob, sdk.NewMessage("config", o.mark("system")))
	o.publish(bob, sdk.NewForumPost("team", o.mark("post")))
	o.publish(bob, &nostr.Event{Kind: nostr.KindCanvas, Content: o.mark("canvas"), Tags: nostr.Tags{{"h", "team"}}})
	o.publish(o.tokenOf(o.bob), sdk.NewMessage("team", o.mark("assistant")))
	ahead := sdk.NewMessage("team", o.mark("ahead"))
	ahead.CreatedAt = time.Now().Add(10 * time.Minute).Unix()
	o.publish(bob, ahead)

	address := o.mark("address")
	o.publish(bob, &nostr.Event{Kind: nostr.KindArticle, Tags: nostr.Tags{{"d", address}}})
	o.publish(bob, &nostr.Event{
		Kind: nostr.KindDeletion, Tags: nostr.Tags{{"a", "30023:" + bob.PubKey().String() + ":" + address}},
	})
	o.olga.MustPublish(nostrtest.Kind(nostr.KindGiftWrap), nostrtest.Tag("p", bob.PubKey().String()),
		nostrtest.Content("Olga's gift wrap "+o.mark("wrap")))

	shared := o.mark("sharedfile")
	o.upload(bob, shared)
	o.shared = o.upload(o.olga.api, shared)
}

// fillTrash has Olga delete some of Bob's work.
func (o *leaverScene) fillTrash() {
	bob := o.bob.Client
	removed := o.publish(bob, sdk.NewMessage("team", o.mark("removed")))
	o.must(bob.EditMessage(o.Context(), removed, o.mark("removededit")))
	o.olga.MustPublish(channelEvent(nostr.KindDeleteEvent, "team", eTag(removed))...)
	file := o.upload(bob, o.mark("blockedfile"))
	o.must(api.BlockBlob.Call(o.Context(), o.olga.api, api.BlobRef{Blob: file.SHA256.String()}))
	o.publish(o.olga.api, sdk.CreateChannel(sdk.ChannelOptions{ID: "gone", Name: "gone"}))
	o.publish(bob, sdk.JoinChannel("gone", ""))
	o.publish(bob, sdk.NewMessage("gone", o.mark("deletedchannel")))
	o.publish(o.olga.api, sdk.DeleteChannel("gone"))
}

func (o *leaverScene) writeSettings() {
	ctx := o.Context()
	bob := o.bob.Client
	o.publish(bob, sdk.CreateChannel(sdk.ChannelOptions{ID: "bobs", Name: o.mark("channel")}))
	o.publish(bob, sdk.AddMember("bobs", o.owner.PubKey(), ""))
	o.publish(bob, sdk.UpdateChannel("bobs", sdk.ChannelUpdate{Topic: new(o.mark("oldtopic"))}))
	o.publish(bob, sdk.UpdateChannel("bobs", sdk.ChannelUpdate{Topic: new(o.mark("topic"))}))
	o.publish(bob, &nostr.Event{Kind: nostr.KindGitRepository, Tags: nostr.Tags{
		{"d", o.mark("repository")}, {"buzz-channel", "bobs"}, {"description", o.mark("description")},
	}})
	o.must(api.CreateWebhook.Call(ctx, bob, api.WebhookRequest{Channel: "bobs", Name: "Alerts"}))
	grant := api.Grant{Scopes: []string{api.ScopeMessagesRead}}
	o.must(api.CreateToken.Call(ctx, bob, api.TokenRequest{Name: o.mark("token"), Grant: grant}))
	push := newDevice(o.T).subscription
	push.Name = o.mark("device")
	o.must(api.AddDevice.Call(ctx, bob, push))
	o.must(api.SetPreferences.Call(ctx, bob, api.PreferencesChange{Keywords: &[]string{o.mark("keyword")}}))
	o.must(api.SetEmail.Call(ctx, bob, api.EmailRequest{Address: o.mark("email") + "@corp.example"}))
	o.must(api.SetEmail.Call(ctx, bob, api.EmailRequest{Address: o.mark("unverified") + "@home.example"}))
}

func (o *leaverScene) useWorkflows() {
	ctx := o.Context()
	own, err := o.bob.ApplyWorkflow(ctx, "bobs",
		"{name: "+o.mark("workflow")+", trigger: {on: webhook}, steps: [{id: a, action: delay, duration: 1}]}",
		sdk.ApplyOptions{})
	require.NoError(o, err)
	o.must(api.SetSecret.Call(ctx, o.bob, api.SecretValue{
		SecretRef: api.SecretRef{Workflow: own.ID, Name: "KEY"}, Origin: "https://api.example", Value: o.mark("secret"),
	}))

	o.must(o.olga.api.ApplyWorkflow(ctx, "bobs", `
name: Review
trigger: {on: message_posted}
steps: [{id: gate, action: request_approval, from: any, message: "Publish {{trigger.text}}?"}]`, sdk.ApplyOptions{}))
	o.c.Settle(o, o.host)
	trigger := o.mark("trigger")
	o.publish(o.bob.Client, sdk.NewMessage("bobs", trigger))
	o.agents.await(o.olga, "bobs", nostr.KindApprovalRequested, trigger)
	o.publish(o.olga.api, sdk.NewMessage("bobs", "Olga's request"))
	token := runningTurn{hosting: o.agents, Turn: &api.Turn{Channel: "bobs"}}.cardToken(o.olga, "Olga's request")
	require.NoError(o, o.bob.DecideApproval(ctx, token, true, o.mark("note")))
}

func (o *leaverScene) useAgents() {
	bob := teammate{api: o.bob.Client}
	o.agents.create(bob, api.AgentSettings{Name: o.mark("agent"), Instructions: o.mark("instructions")})

	helper := o.agents.create(o.olga, api.AgentSettings{Name: "Helper", Anyone: true}, "team")
	asked := o.agents.ask(bob, helper, "team")
	asked.step(api.TurnStep{Title: o.mark("step"), Status: api.StepCompleted, Output: o.mark("output")})
	o.must(api.RequestApproval.Call(o.Context(), asked.model,
		api.ToolApprovalRequest{Tool: "shell", Arguments: o.mark("arguments")}))
	asked.finish("The agent's reply "+o.mark("quote"), 1)

	other := o.agents.ask(o.olga, helper, "team")
	other.step(api.TurnStep{Title: "Olga's step", Status: api.StepCompleted, Output: o.mark("read")})
	other.finish("Done", 1)
}

// findMarks searches every table and the object store. It returns where it has found the marker of each place.
func (o *leaverScene) findMarks() map[string][]string {
	found := map[string][]string{}
	search := func(where, text string) {
		for _, match := range markPattern.FindAllStringSubmatch(text, -1) {
			if place := match[1]; !slices.Contains(found[place], where) {
				found[place] = append(found[place], where)
				slices.Sort(found[place])
			}
		}
	}
	for _, table := range schema.Tables() {
		rows, err := o.c.DB().Query(o.Context(), `SELECT t::text FROM `+table.Name+` t`)
		require.NoError(o, err)
		texts, err := pgx.CollectRows(rows, pgx.RowTo[string])
		require.NoError(o, err)
		search(table.Name, byteaPattern.ReplaceAllStringFunc(strings.Join(texts, "\n"), func(value string) string {
			decoded, _ := hex.DecodeString(value[2:]) // returns what precedes an odd digit
			return string(decoded)
		}))
	}
	files := os.DirFS(o.c.DataDir())
	require.NoError(o, fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			data, _ := fs.ReadFile(files, name) // the collector may have deleted it
			search("objects", string(data))
		}
		return nil
	}))
	return found
}

// findIDs returns the columns that hold one of Bob's keys, or the ID of his account. A row without any text can
// still say something about him, such as that he was in a group.
func (o *leaverScene) findIDs() (columns []string) {
	key := o.bob.PubKey()
	var account string
	require.NoError(o, o.c.DB().QueryRow(o.Context(), `SELECT id::text FROM ingest.people WHERE pubkey = $1`, key[:]).
		Scan(&account))
	for _, table := range schema.Tables() {
		var found []string
		require.NoError(o, o.c.DB().QueryRow(o.Context(), `SELECT ARRAY(
			SELECT DISTINCT $2 || c.key FROM `+table.Name+` t, json_each_text(to_json(t.*)) AS c WHERE c.value ~ $1)`,
			account+"|"+key.String()+"|"+o.oldKey.String(), table.Name+".").Scan(&found))
		columns = append(columns, found...)
	}
	return columns
}

// requireAllMarks shows that findMarks would find each marker if an erasure missed it. A workflow's secret is
// encrypted, so only its row shows it.
func (o *leaverScene) requireAllMarks() {
	require.ElementsMatch(o, slices.Compact(slices.Sorted(slices.Values(o.places))),
		append(slices.Collect(maps.Keys(o.findMarks())), "secret"))
	require.EqualValues(o, 1, o.countSecrets())
}

func (o *leaverScene) countSecrets() int64 {
	return o.count(`SELECT FROM workflow.secrets WHERE @community > 0`)
}

// operator returns a client that calls the operator's operations through the gateway.
func (co *company) operator() api.Client {
	relay := sdk.New(sdk.Config{
		URL: "http://" + e2e.OperatorHost, Addr: strings.TrimPrefix(co.c.Gateway(0), "ws://"),
		Key: nostrtest.Key(e2e.OperatorKey),
	})
	co.Cleanup(relay.Close)
	return relay
}

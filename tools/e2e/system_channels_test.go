package e2e_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
)

// newSystemChannel returns the command that creates a private system channel, named h-name.
func newSystemChannel(h string, member nostr.PubKey) *nostr.Event {
	return sdk.Mention(sdk.CreateChannel(sdk.ChannelOptions{ID: h, Name: h + "-name", Type: "system"}), member)
}

func TestSystemChannels(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := newOffboardingCluster(t)
	for name, test := range map[string]func(*botFixture){
		"are not in Slack's lists":    testSlackOmitsSystemChannels,
		"are part of offboarding":     testOffboardingCoversSystemChannels,
		"serve the SDK's calls by ID": testSDKFindsSystemMessages,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newBotFixture(t, c))
		})
	}
}

func testSlackOmitsSystemChannels(f *botFixture) {
	f.publish(f.alice, newSystemChannel("config", nostrtest.PubKey("bob")))
	f.publish(f.alice, sdk.AddMember("config", f.bot.PubKey, ""))
	list := f.slack(f.token, "conversations.list", url.Values{"types": {"public_channel,private_channel"}})
	f.Contains(list, "hr-name")
	f.NotContains(list, "config")
	f.Equal("channel_not_found", f.method("chat.postMessage", "channel", "#config-name", "text", "a").Error)
	f.alert("config", "its ID names it")
}

func testOffboardingCoversSystemChannels(f *botFixture) {
	ctx := f.t.Context()
	f.send(f.signer, newSystemChannel("config", nostrtest.PubKey("alice")))
	hook, err := api.CreateWebhook.Call(ctx, f.signer, api.WebhookRequest{Channel: "config", Name: "Alerts"})
	f.NoError(err)
	callHook := func() int {
		status, _ := f.post("/webhooks/"+hook.ID.String()+"/"+hook.Secret, "application/json", `{"text":"hi"}`)
		return status
	}
	f.Equal(http.StatusOK, callHook())

	var orphans []string
	for _, o := range f.offboard(f.alice.api, api.OffboardRequest{}).Orphans {
		orphans = append(orphans, o.Type+" "+o.Name)
	}
	f.Subset(orphans, []string{"channel config-name", "webhook Alerts"})
	f.Equal(http.StatusNotFound, callHook())
	_, err = f.signer.Query(ctx, sdk.Tagged('h', []string{"config"}))
	f.ErrorIs(err, sdk.ErrDenied)

	query := api.OwnerlessQuery{HostQuery: api.HostQuery{Host: f.host}}
	page, err := api.ListOwnerlessChannels.Call(ctx, f.cluster.Operator(f.t), query)
	f.NoError(err)
	f.Contains(page.Channels, api.OwnerlessChannel{ID: "config", Name: "config-name", Private: true})
}

func testSDKFindsSystemMessages(f *botFixture) {
	ctx := f.t.Context()
	alice := f.alice.api
	f.publish(f.alice, newSystemChannel("config", f.key.PubKey()))
	id := f.publish(f.alice, sdk.NewMessage("config", "a")).ID
	found, err := alice.Event(ctx, id)
	f.NoError(err)
	f.ErrorIs(errOf(f.person("bob").api.Event(ctx, id)), sdk.ErrNotFound)

	for _, text := range []string{"b", "c", "d"} {
		f.NoError(errOf(alice.EditMessage(ctx, found.Event, text)))
	}
	f.publish(f.alice, sdk.React(found.Event, "+"))
	message, err := alice.Message(ctx, id)
	f.NoError(err)
	f.Equal("d", message.Text)
	f.Equal(map[string]int{"+": 1}, message.Reactions)
	f.NoError(errOf(alice.Unreact(ctx, found.Event, "+")))

	target, err := alice.ReplyTarget(ctx, id)
	f.NoError(err)
	reply := f.publish(f.alice, sdk.Reply(target, "e"))
	thread, err := alice.Thread(ctx, reply.ID, sdk.Page{Limit: 10})
	f.NoError(err)
	f.Len(thread.Messages, 2)
}

// mentionInBothChannels mentions Sam in a system channel, and then in a chat.
func (f *notifyFixture) mentionInBothChannels() {
	f.publish(f.owner, newSystemChannel("config", f.sam.PubKey()))
	f.publish(f.owner, sdk.Mention(sdk.NewMessage("config", "for programs"), f.sam.PubKey()))
	f.publish(f.owner, sdk.NewMessage("config", "for programs"), nostr.Tag{"mention", "channel"})
	f.mention("for people")
}

func testPushSkipsSystemChannels(f *notifyFixture) {
	f.mentionInBothChannels()
	f.requirePushes("Olga in #hall: for people")
}

func testEmailSkipsSystemChannels(f *emailFixture) {
	f.must(api.VerifyEmail.Call(f.Context(), f.sam, api.EmailVerification{Code: f.requestCode("kim@example.com")}))
	f.mentionInBothChannels()
	digest := f.one("digest").body
	require.Contains(f, digest, "for people")
	require.NotContains(f, digest, "for programs")
}

package e2e_test

import (
	"strings"
	"testing"

	"github.com/slack-go/slack"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
)

func TestCompanyBot(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := newOffboardingCluster(t)
	for name, test := range map[string]func(*botFixture){
		"posts in open channels with the scope": testPublicScope,
		"uses custom emoji":                     testBotEmoji,
		"sets a topic and gets a link":          testBotTopic,
		"pins, and archives its own channel":    testBotArchives,
		"shows admins its channels":             testBotChannels,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newBotFixture(t, c))
		})
	}
}

func testPublicScope(f *botFixture) {
	public := f.issue(f.alice.api, "public", api.ScopeChatWritePublic, api.ScopeChannelsWrite)
	call := func(method string, pairs ...string) slackReply { return f.callWithKey(public, "", method, pairs...) }
	f.channel(f.alice, "random", "public")
	f.channel(f.alice, "hidden", "private")
	f.channel(f.alice, "board", "public")
	f.publish(f.alice, &nostr.Event{Kind: nostr.KindEditMetadata, Tags: nostr.Tags{{"h", "board"}, {"restricted"}}})
	alice := nostrtest.PubKey("alice").String()

	reply := call("chat.postMessage", "channel", "#random-name", "text", "<@"+alice+">")
	f.True(reply.OK, "%+v", reply)
	f.True(f.eventAt(reply.TS).Tags.Has("p", alice))
	f.True(call("chat.update", "channel", "random", "ts", reply.TS, "text", "b").OK)
	f.NoError(errOf(f.say(public, "random", "over HTTP")))

	f.Equal("not_in_channel", f.method("chat.postMessage", "channel", "random", "text", "a").Error, "without the scope")
	f.False(call("chat.postMessage", "channel", "board", "text", "a").OK)
	f.Equal("channel_not_found", call("chat.postMessage", "channel", "hidden", "text", "a").Error)
	f.Equal("not_in_channel", call("conversations.setTopic", "channel", "random", "topic", "a").Error)
	f.Equal("not_in_channel", call("conversations.invite", "channel", "random", "users", f.key.PubKey().String()).Error)

	f.publish(f.alice, sdk.CreateChannel(sdk.ChannelOptions{ID: "decoy", Name: "hr-name"}))
	f.Equal("hr", call("chat.postMessage", "channel", "#hr-name", "text", "a").Channel, "its own channel comes first")
}

func testBotEmoji(f *botFixture) {
	file := "/media/" + strings.Repeat("ab", 32) + ".png"
	f.publish(f.alice, &nostr.Event{Kind: nostr.KindEmojiSet, Tags: nostr.Tags{
		{"d", "buzz:custom-emoji"}, {"emoji", "shipit", "https://tracker.example" + file},
	}})
	want := nostr.Tag{"emoji", "shipit", "http://" + f.host + file}
	ts := f.alert("hr", "done :shipit:").TS
	f.Contains(f.eventAt(ts).Tags, want)
	f.True(f.method("reactions.add", "channel", "hr", "timestamp", ts, "name", "shipit").OK)
	f.Contains(f.stored("hr", nostr.KindReaction)[0].Tags, want)
	f.True(f.method("reactions.remove", "channel", "hr", "timestamp", ts, "name", "shipit").OK)
	f.Empty(f.stored("hr", nostr.KindReaction))
}

func testBotTopic(f *botFixture) {
	client := f.slackGo(f.token.Secret)
	f.NoError(errOf(client.SetTopicOfConversation("hr", "Down: <https://status.example|status>")))
	metadata := f.alice.Query(sdk.Tagged('d', []string{"hr"}, nostr.KindChannelMetadata))[0]
	f.True(metadata.Tags.Has("topic", "Down: status (https://status.example)"), metadata.Tags)

	ts := f.alert("hr", "see").TS
	link, err := client.GetPermalink(&slack.PermalinkParameters{Channel: "hr", Ts: ts})
	f.NoError(err)
	f.Equal("http://"+f.host+"/m/"+ts, link)
	f.EqualError(errOf(client.GetPermalink(&slack.PermalinkParameters{Channel: "general", Ts: ts})), "message_not_found")
}

func testBotArchives(f *botFixture) {
	client := f.slackGo(f.token.Secret)
	incident, err := client.CreateConversation(slack.CreateConversationParams{ChannelName: "incident-7"})
	f.NoError(err)
	ts := f.alert(incident.ID, "status").TS
	isPinned := func() bool {
		return f.alice.Query(sdk.Tagged('d', []string{incident.ID}, nostr.KindChannelPins))[0].Tags.Has("e", ts)
	}
	f.NoError(client.AddPin(incident.ID, slack.NewRefToMessage(incident.ID, ts)))
	f.True(isPinned())
	f.NoError(client.RemovePin(incident.ID, slack.NewRefToMessage(incident.ID, ts)))
	f.False(isPinned())

	f.EqualError(client.ArchiveConversation("general"), "restricted_action")
	f.EqualError(f.slackGo(f.issue(f.alice.api, "plain").Secret).ArchiveConversation(incident.ID), "missing_scope")
	rename := sdk.UpdateChannel(incident.ID, sdk.ChannelUpdate{Name: new("other"), Archived: new(true)})
	f.ErrorContains(errOf(f.as(f.token).Publish(f.t.Context(), rename)), "can only set a channel's topic")
	f.NoError(client.ArchiveConversation(incident.ID))
	f.EqualError(client.ArchiveConversation(incident.ID), "already_archived")
	f.Equal("is_archived", f.method("chat.postMessage", "channel", incident.ID, "text", "a").Error)
	f.Error(errOf(f.as(f.token).Publish(f.t.Context(),
		sdk.UpdateChannel(incident.ID, sdk.ChannelUpdate{Archived: new(false)}))))
}

func testBotChannels(f *botFixture) {
	bob := f.person("bob")
	f.channel(bob, "union", "private")
	f.publish(bob, sdk.AddMember("union", f.bot.PubKey, ""))
	f.alert(nostrtest.PubKey("bob").String(), "a conversation is no channel")
	list, err := api.ListBots.Call(f.t.Context(), f.alice.api, api.Empty{})
	f.NoError(err)
	f.Equal([]api.BotChannel{{ID: "general", Name: "general-name"}, {ID: "hr", Name: "hr-name"}}, list.Bots[0].Channels)
	f.Equal(1, list.Bots[0].HiddenChannels)

	f.publish(bob, &nostr.Event{Kind: nostr.KindMetadata, Content: `{"name":"Robert"}`})
	f.ErrorContains(errOf(api.CreateBot.Call(f.t.Context(), f.alice.api, api.BotRequest{Name: "robert"})), "a member")
}

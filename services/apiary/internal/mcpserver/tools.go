package mcpserver

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

func (s *server) addTools() {
	add(s, "list_channels", reads, s.listChannels,
		"List the channels and direct message conversations that you can see. Use it to find channel IDs.")
	add(s, "get_channel", reads, s.getChannel,
		"Get a channel's description, members and canvas (its shared Markdown document).")
	add(s, "read_channel", reads, s.readChannel,
		"Read the latest top-level messages of a channel or conversation, oldest first. Use read_thread for replies.")
	add(s, "read_thread", reads, s.readThread,
		"Read the thread that contains a message: its first message and the latest replies, oldest first.")
	add(s, "search_messages", reads, s.searchMessages,
		"Search all messages that you can read, best match first. The query supports words, quoted phrases, OR, "+
			"-word, word*, from:NAME, in:CHANNEL, before:YYYY-MM-DD and after:YYYY-MM-DD.")
	add(s, "read_feed", reads, s.readFeed, "List recent items that need your action, and messages that mention you.")
	add(s, "find_users", reads, s.findUsers,
		"Find users by name and get their public keys and profiles. Names are not unique or verified.")
	add(s, "send_message", adds, s.sendMessage,
		"Post a new top-level message in a channel or conversation. Use reply to answer an existing message.")
	add(s, "reply", adds, s.reply, "Reply to a message in its thread. Its author is notified.")
	add(s, "send_dm", adds, s.sendDM, "Send a direct message to 1 to 8 users, opening the conversation if needed.")
	add(s, "react", adds, s.react, "Add an emoji reaction to a message.")
	add(s, "edit_message", overwrites, s.editMessage, "Replace the text of one of your own messages.")
	add(s, "set_canvas", overwrites, s.setCanvas,
		"Replace a channel's entire canvas. Read it with get_channel first, and include everything you want to keep.")
}

// Arguments shared by several tools.
type (
	channelArg struct {
		Channel string `json:"channel" jsonschema:"Channel ID, as returned by list_channels."`
	}
	messageArg struct {
		ID nostr.ID `json:"message_id" jsonschema:"ID of the message."`
	}
	textArg struct {
		Text string `json:"text" jsonschema:"Markdown text."`
	}
	mentionArg struct {
		Mention []nostr.PubKey `json:"mention,omitempty" jsonschema:"Public keys to notify. Writing @name is not enough."`
	}
	limitArg struct {
		Limit limit `json:"limit,omitempty"`
	}
	pageArg struct {
		limitArg
		Before nostr.ID `json:"before,omitempty" jsonschema:"To page back, the older value of the previous result."`
	}
)

func (p pageArg) page() sdk.Page { return sdk.Page{Limit: int(p.Limit), Before: p.Before} }

type channelList struct {
	Channels []sdk.Channel `json:"channels"`
}

func (s *server) listChannels(ctx context.Context, _ struct{}) (channelList, error) {
	channels, err := s.relay.Channels(ctx)
	return channelList{channels}, err
}

type channelDetails struct {
	sdk.Channel
	Members     []api.User `json:"members"`
	MoreMembers bool       `json:"more_members,omitempty" jsonschema:"Set if only the first 500 members are listed."`
	Canvas      string     `json:"canvas"`
}

func (s *server) getChannel(ctx context.Context, in channelArg) (d channelDetails, err error) {
	if d.Channel, err = s.relay.Channel(ctx, in.Channel); err != nil {
		return d, err
	}
	q := api.ChannelMemberQuery{Channel: in.Channel}
	q.Limit = api.MaxDirectoryLimit
	page, err := api.ListChannelMembers.Call(ctx, s.relay, q)
	if err != nil {
		return d, err
	}
	d.Members = page.Users
	d.MoreMembers = page.Next != ""
	d.Canvas, err = s.relay.Canvas(ctx, in.Channel)
	return d, err
}

type userList struct {
	Users []sdk.Profile `json:"users"`
}

type findUsersArgs struct {
	Name string `json:"name" jsonschema:"A name or its beginning."`
}

func (s *server) findUsers(ctx context.Context, in findUsersArgs) (userList, error) {
	users, err := s.relay.SearchProfiles(ctx, in.Name)
	return userList{users}, err
}

type readChannelArgs struct {
	channelArg
	pageArg
}

func (s *server) readChannel(ctx context.Context, in readChannelArgs) (sdk.Messages, error) {
	return s.relay.History(ctx, in.Channel, in.page())
}

type readThreadArgs struct {
	messageArg
	pageArg
}

func (s *server) readThread(ctx context.Context, in readThreadArgs) (sdk.Messages, error) {
	return s.relay.Thread(ctx, in.ID, in.page())
}

type searchMessagesArgs struct {
	limitArg
	Query string `json:"query" jsonschema:"Search terms and operators."`
}

func (s *server) searchMessages(ctx context.Context, in searchMessagesArgs) (sdk.Messages, error) {
	messages, err := s.relay.Search(ctx, in.Query, int(in.Limit))
	return sdk.Messages{Messages: messages}, err
}

func (s *server) readFeed(ctx context.Context, in limitArg) (sdk.Messages, error) {
	messages, err := s.relay.Feed(ctx, int(in.Limit))
	return sdk.Messages{Messages: messages}, err
}

type sendMessageArgs struct {
	channelArg
	textArg
	mentionArg
}

func (s *server) sendMessage(ctx context.Context, in sendMessageArgs) (sdk.Receipt, error) {
	return s.relay.Publish(ctx, sdk.Mention(sdk.NewMessage(in.Channel, in.Text), in.Mention...))
}

type replyArgs struct {
	messageArg
	textArg
	mentionArg
}

func (s *server) reply(ctx context.Context, in replyArgs) (sdk.Receipt, error) {
	target, err := s.relay.Event(ctx, in.ID)
	if err != nil {
		return sdk.Receipt{}, err
	}
	return s.relay.Publish(ctx, sdk.Mention(sdk.Reply(target.Event, in.Text), in.Mention...))
}

type sendDMArgs struct {
	textArg
	Users []nostr.PubKey `json:"users" jsonschema:"Public keys of the recipients, as returned by find_users."`
}

func (s *server) sendDM(ctx context.Context, in sendDMArgs) (sdk.Receipt, error) {
	return s.relay.SendDM(ctx, in.Text, in.Users...)
}

type reactArgs struct {
	messageArg
	Emoji string `json:"emoji" jsonschema:"One emoji character, or + for a like."`
}

func (s *server) react(ctx context.Context, in reactArgs) (sdk.Receipt, error) {
	target, err := s.relay.Event(ctx, in.ID)
	if err != nil {
		return sdk.Receipt{}, err
	}
	return s.relay.Publish(ctx, sdk.React(target.Event, in.Emoji))
}

type editMessageArgs struct {
	messageArg
	textArg
}

func (s *server) editMessage(ctx context.Context, in editMessageArgs) (sdk.Receipt, error) {
	target, err := s.relay.Event(ctx, in.ID)
	if err != nil {
		return sdk.Receipt{}, err
	}
	return s.relay.EditMessage(ctx, target.Event, in.Text)
}

type setCanvasArgs struct {
	channelArg
	textArg
}

func (s *server) setCanvas(ctx context.Context, in setCanvasArgs) (sdk.Receipt, error) {
	return s.relay.SetCanvas(ctx, in.Channel, in.Text)
}

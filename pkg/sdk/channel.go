package sdk

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// ChannelOptions describes a new channel. Only Name is required.
type ChannelOptions struct {
	// ID consists of letters, digits, - and _. If it is empty, the relay generates a UUID, which is
	// the only form that Buzz's clients accept.
	ID          string
	Name, About string
	// Type is "stream" (the default), "forum" or "workflow".
	Type string
	// Private hides the channel from non-members.
	Private bool
	// JoinRole is the role of those who join: "member" (the default), or "guest" for an announcement channel, in which
	// they only read and react.
	JoinRole string
	// UniqueName makes the relay reject the name if another channel that the user can see has the same
	// name.
	UniqueName bool
}

// CreateChannel builds a command that creates a channel (NIP-29). Its Receipt has the channel ID.
func CreateChannel(o ChannelOptions) *nostr.Event {
	event := newCommand(nostr.KindCreateChannel, "name", o.Name, "h", o.ID, "about", o.About, "channel_type", o.Type,
		"join_role", o.JoinRole)
	if o.Private {
		// NIP-29 relays read the first tag, and Buzz only the second.
		event.Tags = append(event.Tags, nostr.Tag{"private"}, nostr.Tag{"visibility", "private"})
	}
	if o.UniqueName {
		event.Tags = append(event.Tags, nostr.Tag{"unique_name"})
	}
	return event
}

// ChannelUpdate changes a channel. Nil fields stay unchanged.
type ChannelUpdate struct {
	Name, About, Topic, Purpose *string
	Archived                    *bool
	// JoinRole is as in [ChannelOptions]. It changes no member's role; see [Client.MakeReaders].
	JoinRole *string
	// UniqueName is as in [ChannelOptions].
	UniqueName bool
}

// UpdateChannel builds a command that changes a channel. Any member who posts can set the topic and purpose.
func UpdateChannel(channel string, u ChannelUpdate) *nostr.Event {
	event := newCommand(nostr.KindEditMetadata, "h", channel)
	set := func(name string, value *string) {
		if value != nil {
			event.Tags = append(event.Tags, nostr.Tag{name, *value})
		}
	}
	set("name", u.Name)
	set("about", u.About)
	set("topic", u.Topic)
	set("purpose", u.Purpose)
	set("join_role", u.JoinRole)
	if u.Archived != nil {
		set("archived", new(strconv.FormatBool(*u.Archived)))
	}
	if u.UniqueName {
		event.Tags = append(event.Tags, nostr.Tag{"unique_name"})
	}
	return event
}

// DeleteChannel builds a command that deletes a channel and its messages.
func DeleteChannel(channel string) *nostr.Event {
	return newCommand(nostr.KindDeleteChannel, "h", channel)
}

// JoinChannel builds a request to join a channel. code is empty for an open channel.
func JoinChannel(channel, code string) *nostr.Event {
	return newCommand(nostr.KindJoinRequest, "h", channel, "code", code)
}

// LeaveChannel builds a request to leave a channel.
func LeaveChannel(channel string) *nostr.Event {
	return newCommand(nostr.KindLeaveRequest, "h", channel)
}

// AddMember builds a command that adds a channel member or changes their role: "owner", "admin",
// "member", "bot" or "guest", who only reads. Without a role, a new member gets the channel's JoinRole.
func AddMember(channel string, user nostr.PubKey, role string) *nostr.Event {
	return newCommand(nostr.KindPutUser, "h", channel, "p", user.String(), "role", role)
}

// RemoveMember builds a command that removes a channel member.
func RemoveMember(channel string, user nostr.PubKey) *nostr.Event {
	return newCommand(nostr.KindRemoveUser, "h", channel, "p", user.String())
}

// OpenDM builds a command that opens the conversation with 1 to 8 other users. Its Receipt has the
// channel ID.
func OpenDM(users ...nostr.PubKey) *nostr.Event {
	return Mention(newCommand(nostr.KindOpenConversation), users...)
}

// AddToDM is like OpenDM but also includes the participants of an existing conversation.
func AddToDM(channel string, users ...nostr.PubKey) *nostr.Event {
	return Mention(newCommand(nostr.KindAddToConversation, "h", channel), users...)
}

// HideDM builds a command that hides a conversation until it is reopened.
func HideDM(channel string) *nostr.Event { return newCommand(nostr.KindHideConversation, "h", channel) }

// Channel describes a channel or a direct message conversation.
type Channel struct {
	ID   string `json:"id"`
	Name string `json:"name"`
	// Type is "stream", "forum", "workflow" or "dm".
	Type     string `json:"type"`
	About    string `json:"about,omitempty"`
	Topic    string `json:"topic,omitempty"`
	Purpose  string `json:"purpose,omitempty"`
	Private  bool   `json:"private"`
	Archived bool   `json:"archived"`
	// JoinRole is "guest" for an announcement channel, and otherwise empty.
	JoinRole string `json:"join_role,omitempty"`
	// Participants is set only for conversations.
	Participants []nostr.PubKey `json:"participants,omitempty"`
}

// IsDM reports whether the channel is a direct message conversation.
func (c Channel) IsDM() bool { return c.Type == "dm" }

func parseChannel(e Event) Channel {
	tag := func(name string) string {
		value, _ := e.Tags.First(name)
		return value
	}
	ch := Channel{
		ID: e.DTag(), Name: tag("name"), Type: tag("t"), About: tag("about"), Topic: tag("topic"),
		Purpose: tag("purpose"), Private: e.Tags.Count("private") > 0, Archived: tag("archived") == "true",
	}
	if role := tag("join_role"); role != "member" {
		ch.JoinRole = role
	}
	for tag := range e.Tags.All("p") {
		if key, err := nostr.ParsePubKey(tag.Value()); err == nil {
			ch.Participants = append(ch.Participants, key)
		}
	}
	return ch
}

// Channels returns the channels and conversations that the user can see, sorted by name. It omits
// the conversations that the user has hidden.
func (c *Client) Channels(ctx context.Context) ([]Channel, error) {
	hidden, anyHidden, err := c.latest(ctx, c.addressedToUser(nostr.KindHiddenConversations))
	if err != nil && !c.PubKey().IsZero() { // an anonymous client has no such list
		return nil, err
	}
	channels := []Channel{}
	for event, err := range c.Events(ctx, nostr.Filter{Kinds: []nostr.Kind{nostr.KindChannelMetadata}}) {
		if err != nil {
			return nil, err
		}
		if !anyHidden || !hidden.Tags.Has("h", event.DTag()) {
			channels = append(channels, parseChannel(event))
		}
	}
	slices.SortStableFunc(channels, func(a, b Channel) int { return cmp.Compare(a.Name, b.Name) })
	return channels, nil
}

func (c *Client) addressedToUser(kinds ...nostr.Kind) nostr.Filter {
	return Tagged('p', []string{c.PubKey().String()}, kinds...)
}

// Channel returns one channel, or ErrNotFound.
func (c *Client) Channel(ctx context.Context, id string) (Channel, error) {
	event, found, err := c.latest(ctx, Tagged('d', []string{id}, nostr.KindChannelMetadata))
	switch {
	case err != nil:
		return Channel{}, err
	case !found:
		return Channel{}, c.notFound("channel", id)
	}
	return parseChannel(event), nil
}

// Canvas is a version of a channel's shared Markdown document.
type Canvas struct {
	Channel string `json:"channel"`
	Text    string `json:"text"`
	// Revision is the ID of the event, or nostr.NoRevision if the channel has no canvas yet.
	Revision string `json:"revision"`

	createdAt int64
}

// Canvas returns a channel's shared document, which is initially empty, or ErrNotFound.
func (c *Client) Canvas(ctx context.Context, channel string) (Canvas, error) {
	event, found, err := c.latest(ctx, Tagged('h', []string{channel}, nostr.KindCanvas))
	if found {
		return Canvas{channel, event.Content, event.ID.String(), event.CreatedAt}, nil
	}
	if err == nil {
		_, err = c.Channel(ctx, channel)
	}
	return Canvas{Channel: channel, Revision: nostr.NoRevision}, err
}

// Edit returns the event that replaces the document's text. The relay rejects it with the code
// stale_version if the canvas has another revision by then.
func (c Canvas) Edit(markdown string) *nostr.Event {
	return &nostr.Event{
		Kind: nostr.KindCanvas, Content: markdown, CreatedAt: max(time.Now().Unix(), c.createdAt+1),
		Tags: nostr.Tags{{"h", c.Channel}, {nostr.RevisionTag, c.Revision}},
	}
}

func convert[From, To any](values []From, fn func(From) To) []To {
	converted := make([]To, len(values))
	for i, value := range values {
		converted[i] = fn(value)
	}
	return converted
}

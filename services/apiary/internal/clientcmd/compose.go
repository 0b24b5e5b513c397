package clientcmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// Reply returns an unsigned reply in the same channel and thread as its parent (NIP-10).
func Reply(to *nostr.Event, text string) *nostr.Event {
	reply := &nostr.Event{Kind: nostr.KindText, Tags: channelTags(to), Content: text}
	switch {
	case to.Kind == nostr.KindForumPost || to.Kind == nostr.KindForumComment:
		reply.Kind = nostr.KindForumComment
	case len(reply.Tags) > 0:
		reply.Kind = nostr.KindChat
	}
	parent := to.ID.String()
	if root, ok := markedEventID(to.Tags, "root"); ok {
		reply.Tags = append(reply.Tags, nostr.Tag{"e", root, "", "root"})
	} else if _, isReply := markedEventID(to.Tags, "reply"); !isReply {
		reply.Tags = append(reply.Tags, nostr.Tag{"e", parent, "", "root"})
	}
	reply.Tags = append(reply.Tags, nostr.Tag{"e", parent, "", "reply"}, nostr.Tag{"p", to.PubKey.String()})
	return reply
}

// React returns an unsigned reaction (NIP-25). reaction is "+", "-" or an emoji.
func React(to *nostr.Event, reaction string) *nostr.Event {
	return &nostr.Event{
		Kind:    nostr.KindReaction,
		Tags:    append(channelTags(to), nostr.Tag{"e", to.ID.String()}, nostr.Tag{"p", to.PubKey.String()}, kindTag(to)),
		Content: reaction,
	}
}

// Edit returns an unsigned edit (kind 40003) of a channel message. The relay accepts it only from
// the message's author.
func Edit(message *nostr.Event, text string) (*nostr.Event, error) {
	tags := channelTags(message)
	if len(tags) == 0 {
		return nil, errors.New("only channel messages can be edited; delete the event and publish a new one")
	}
	return &nostr.Event{
		Kind: nostr.KindMessageEdit, Tags: append(tags, nostr.Tag{"e", message.ID.String()}), Content: text,
	}, nil
}

// Delete returns an unsigned deletion request for signer to publish. Deleting another user's
// channel message is a NIP-29 admin command; anything else uses NIP-09.
func Delete(event *nostr.Event, signer nostr.PubKey, reason string) *nostr.Event {
	request := &nostr.Event{
		Kind: nostr.KindDeletion, Tags: append(channelTags(event), nostr.Tag{"e", event.ID.String()}), Content: reason,
	}
	if len(request.Tags) > 1 && event.PubKey != signer {
		request.Kind = nostr.KindDeleteEvent
		return request
	}
	request.Tags = append(request.Tags, kindTag(event))
	return request
}

// Report returns an unsigned report of an event and its author. reportType is a NIP-56 type such as
// "spam".
func Report(event *nostr.Event, reportType, text string) *nostr.Event {
	return &nostr.Event{
		Kind: nostr.KindReport,
		Tags: nostr.Tags{{"e", event.ID.String(), reportType}, {"p", event.PubKey.String()}}, Content: text,
	}
}

// channelTags returns the event's h tag, if it has one.
func channelTags(event *nostr.Event) nostr.Tags {
	if channel, ok := event.Channel(); ok {
		return nostr.Tags{{"h", channel}}
	}
	return nil
}

func kindTag(event *nostr.Event) nostr.Tag { return nostr.Tag{"k", strconv.Itoa(int(event.Kind))} }

// markedEventID returns the value of the first e tag with the given NIP-10 marker.
func markedEventID(tags nostr.Tags, marker string) (string, bool) {
	for t := range tags.All("e") {
		if len(t) >= 4 && t[3] == marker {
			return t[1], true
		}
	}
	return "", false
}

// CreatedChannel extracts the channel ID from the OK message for a command that creates a channel
// or conversation.
func CreatedChannel(message string) (string, error) {
	var response struct {
		Channel string `json:"channel_id"`
	}
	if text, ok := strings.CutPrefix(message, "response:"); ok {
		if err := json.Unmarshal([]byte(text), &response); err == nil && response.Channel != "" {
			return response.Channel, nil
		}
	}
	return "", fmt.Errorf("relay response contains no channel ID: %s", command.Printable(message))
}

package sdk

import (
	"context"
	"errors"
	"regexp"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/mention"
)

// maxMentions is the number of @names in one text that are looked up.
const maxMentions = 10

// atName matches the first word of a mention.
var atName = regexp.MustCompile(`[@＠]([\pL\pN]{1,32})`)

// MentionNames tags the members of an unsigned event's channel whom its text names as @Name. It looks up the
// first 10 names, and tags nobody if the user may not list the members.
func (c *Client) MentionNames(ctx context.Context, event *nostr.Event) error {
	channel, ok := event.Channel()
	if !ok || !mention.Any(event.Content) {
		return nil
	}
	var q api.ChannelMemberQuery
	q.Channel = channel
	keysByName := map[string][]nostr.PubKey{}
	for _, match := range atName.FindAllStringSubmatch(event.Content, maxMentions) {
		q.Search = match[1]
		list, err := api.ListChannelMembers.Call(ctx, c, q)
		if errors.Is(err, ErrDenied) || errors.Is(err, ErrNotFound) { // the write may still be allowed
			return nil
		}
		if err != nil {
			return err
		}
		for _, u := range list.Users {
			if !slices.Contains(keysByName[u.Name], u.PubKey) {
				keysByName[u.Name] = append(keysByName[u.Name], u.PubKey)
			}
		}
	}
	Mention(event, mention.Find(event.Content, keysByName)...)
	return nil
}

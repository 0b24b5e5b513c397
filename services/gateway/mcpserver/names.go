package mcpserver

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/sdk/lookup"
)

// maxMentions is the number of different @names in one text that are looked up.
const maxMentions = 10

// hasCode reports whether err is a rejection with the given code.
func hasCode(err error, code errcode.Code) bool {
	rejected, ok := errors.AsType[*client.RejectedError](err)
	return ok && rejected.Code == code
}

// channel returns the only channel that has text as its name or ID. The rules are those of [lookup.Channel],
// but the directory also serves a credential that is limited to channels.
func (w workspace) channel(ctx context.Context, text string) (api.Channel, error) {
	id, onlyID := strings.CutPrefix(text, lookup.IDPrefix)
	name := strings.TrimPrefix(text, "#")
	var queries []api.ChannelQuery
	if nostr.ValidChannelID(id) {
		queries = append(queries, api.ChannelQuery{IDs: []string{id}})
	}
	if !onlyID && uuid.Validate(text) != nil {
		queries = append(queries, api.ChannelQuery{Paging: api.Paging{Search: name, Limit: api.MaxDirectoryLimit}})
	}
	found := map[string]api.Channel{}
	matches := map[string]string{}
	for _, q := range queries {
		list, err := api.ListChannels.Call(ctx, w.relay, q)
		if hasCode(err, errcode.ScopeRequired) && q.IDs != nil { // the credential may still write
			return api.Channel{ID: id}, nil
		}
		if err != nil {
			return api.Channel{}, err
		}
		for _, c := range list.Channels {
			if q.IDs != nil || strings.EqualFold(c.Name, name) {
				found[c.ID] = c
				matches[c.ID] = lookup.IDPrefix + c.ID
			}
		}
	}
	id, err := lookup.Only("channel", text, matches)
	return found[id], err
}

// channelLabel returns the text by which a model can name c.
func channelLabel(c *api.Channel) string {
	if c.Type == "dm" || len(c.Name) > maxName || c.Name == "" {
		return lookup.IDPrefix + c.ID
	}
	return "#" + oneLine(c.Name, maxName)
}

// user returns the only user who has text as their name or hex key.
func (w workspace) user(ctx context.Context, text string) (nostr.PubKey, error) {
	if key, err := nostr.ParsePubKey(text); err == nil {
		return key, nil
	}
	name := strings.TrimPrefix(text, "@")
	list, err := api.FindUsers.Call(ctx, w.relay, api.Paging{Search: name, Limit: api.MaxDirectoryLimit})
	if err != nil {
		return nostr.PubKey{}, err
	}
	matches := map[nostr.PubKey]string{}
	for _, u := range list.Users {
		if strings.EqualFold(u.Name, name) {
			matches[u.PubKey] = u.PubKey.String()
		}
	}
	return lookup.Only("user", text, matches)
}

// messageID completes a short ID. It returns the zero ID for "".
func (w workspace) messageID(ctx context.Context, text string) (nostr.ID, error) {
	if id, err := nostr.ParseID(text); err == nil || text == "" {
		return id, nil
	}
	if !lookup.IsShortID(text) {
		return nostr.ID{}, fmt.Errorf("%.70q is not a message ID, which has 8 to 64 hex digits", text)
	}
	return lookup.Event(ctx, w.relay, text)
}

func (w workspace) message(ctx context.Context, text string) (sdk.Event, error) {
	id, err := w.messageID(ctx, text)
	if err != nil {
		return sdk.Event{}, err
	}
	return w.relay.Event(ctx, id)
}

// atName matches the first word of a mention.
var atName = regexp.MustCompile(`(?:^|[^\pL\pN])@([\pL\pN]{1,32})`)

// tagMentions tags the members of an event's channel whom its text names as @Name.
func (w workspace) tagMentions(ctx context.Context, event *nostr.Event) error {
	var q api.ChannelMemberQuery
	q.Channel, _ = event.Channel()
	members := map[string][]api.User{} // by first word
	for _, match := range atName.FindAllStringSubmatchIndex(event.Content, 10*maxMentions) {
		q.Search = event.Content[match[2]:match[3]]
		if _, known := members[q.Search]; !known && len(members) < maxMentions {
			list, err := api.ListChannelMembers.Call(ctx, w.relay, q)
			if errors.Is(err, sdk.ErrDenied) || errors.Is(err, sdk.ErrNotFound) { // the write may still be allowed
				return nil
			}
			if err != nil {
				return err
			}
			members[q.Search] = list.Users
		}
		if key, ok := named(event.Content[match[2]:], members[q.Search]); ok {
			sdk.Mention(event, key)
		}
	}
	return nil
}

// named returns the user with the longest name that starts text, unless two users have that name.
func named(text string, users []api.User) (nostr.PubKey, bool) {
	users = slices.DeleteFunc(slices.Clone(users), func(u api.User) bool {
		if u.Name == "" || len(u.Name) > len(text) || !strings.EqualFold(text[:len(u.Name)], u.Name) {
			return true
		}
		next, _ := utf8.DecodeRuneInString(text[len(u.Name):])
		return unicode.IsLetter(next) || unicode.IsDigit(next)
	})
	slices.SortFunc(users, func(a, b api.User) int { return len(b.Name) - len(a.Name) })
	if len(users) == 0 || len(users) > 1 && len(users[0].Name) == len(users[1].Name) {
		return nostr.PubKey{}, false
	}
	return users[0].PubKey, true
}

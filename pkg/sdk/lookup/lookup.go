// Package lookup resolves what people type: names, short IDs and invite links.
package lookup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/text/uuids"
)

const (
	// maxDirectory is the number of channels above which a name cannot be looked up.
	maxDirectory = 10_000
	// maxCandidates is the number of matches that the error for an ambiguous name lists.
	maxCandidates = 5
	// pageSize is the number of events or values in one request.
	pageSize = 500
)

// IDPrefix marks the text after it as a channel ID, which no name can make ambiguous.
const IDPrefix = nostr.ChannelIDPrefix

var shortID = regexp.MustCompile(`^[0-9a-f]{8,64}$`)

// IsShortID reports whether text can be the beginning of an event ID or key: at least 8 lowercase hex
// digits.
func IsShortID(text string) bool { return shortID.MatchString(text) }

// classError is an error that matches one of the SDK's classes.
type classError struct {
	class error
	text  string
}

func (e classError) Error() string { return e.text }
func (e classError) Unwrap() error { return e.class }

// Only returns the single key of matches, whose values describe them. It returns ErrNotFound if there
// is none, and ErrInvalid if there are several.
func Only[K comparable](noun, text string, matches map[K]string) (match K, err error) {
	switch len(matches) {
	case 0:
		return match, classError{sdk.ErrNotFound, fmt.Sprintf("no %s that you can see matches %q", noun, text)}
	case 1:
		return slices.Collect(maps.Keys(matches))[0], nil
	}
	listed := slices.Sorted(maps.Values(matches))[:min(len(matches), maxCandidates)]
	message := fmt.Sprintf("%d %ss match %q; use one of: %s", len(matches), noun, text, strings.Join(listed, ", "))
	return match, classError{sdk.ErrInvalid, message}
}

// allChannels returns the metadata of all channels. A partial list could make an ambiguous name look unique.
func allChannels(ctx context.Context, c *sdk.Client) ([]sdk.Event, error) {
	filter := nostr.Filter{Kinds: []nostr.Kind{nostr.KindChannelMetadata}, Limit: new(maxDirectory + 1)}
	events, err := sdk.Collect(c.Events(ctx, filter))
	if len(events) > maxDirectory {
		return nil, classError{sdk.ErrInvalid, "there are too many channels to search; use id:ID"}
	}
	return events, err
}

// Channel returns the ID of the only channel that text names. text is an ID, the first 8 or more
// hex digits of an ID, or a case-insensitive name. An ID does not win over a name, because any
// member can create a channel whose ID is another channel's name. Text after a "#" is only a name.
// A UUID is only an ID, and so is text after [IDPrefix], which is not looked up. The error is
// ErrNotFound if no channel matches, and ErrInvalid if several do.
func Channel(ctx context.Context, c *sdk.Client, text string) (string, error) {
	if id, ok := strings.CutPrefix(text, IDPrefix); ok && nostr.ValidChannelID(id) {
		return id, nil
	}
	// A generated ID must not lead elsewhere once its channel is hidden or deleted.
	if uuids.Valid(text) {
		if _, err := c.Channel(ctx, text); !errors.Is(err, sdk.ErrDenied) { // a token that cannot read may still post
			return text, err
		}
		return text, nil
	}
	events, err := allChannels(ctx, c)
	if errors.Is(err, sdk.ErrDenied) {
		return botChannel(ctx, c, text, err)
	} else if err != nil {
		return "", err
	}
	matches := map[string]string{}
	for _, e := range events {
		id := e.DTag()
		name, _ := e.Tags.First("name")
		named := strings.EqualFold(name, strings.TrimPrefix(text, "#"))
		if named || id == text || IsShortID(text) && strings.HasPrefix(id, text) {
			matches[id] = IDPrefix + id
		}
	}
	return Only("channel", text, matches)
}

// botChannel finds a channel for a bot's token, which cannot list events. It returns denied for any other caller.
func botChannel(ctx context.Context, c *sdk.Client, text string, denied error) (string, error) {
	query := url.Values{"channel": {text}}
	response, err := c.HTTP().Do(ctx, http.MethodGet, api.SlackPath+"conversations.open?"+query.Encode(), nil, nil)
	if err != nil {
		return "", err
	}
	var result struct {
		Error    string                      `json:"error"`
		Channel  struct{ ID string }         `json:"channel"`
		Metadata struct{ Messages []string } `json:"response_metadata"`
	}
	_ = json.Unmarshal(response.Body, &result) // the zero value is a refusal
	switch {
	case result.Channel.ID != "":
		return result.Channel.ID, nil
	case result.Error == "not_authed", result.Error == "invalid_auth", result.Error == "not_allowed_token_type",
		result.Error == "":
		return "", denied
	}
	class := sdk.ErrDenied
	if result.Error == "channel_not_found" {
		class = sdk.ErrNotFound
	}
	return "", classError{class, fmt.Sprintf("%q: %s", text, strings.Join(result.Metadata.Messages, "; "))}
}

// ChannelNames returns the names of channels by ID. It omits conversations, and channels that are
// missing or hidden.
func ChannelNames(ctx context.Context, c *sdk.Client, ids ...string) (map[string]string, error) {
	names := map[string]string{}
	for chunk := range slices.Chunk(slices.Compact(slices.Sorted(slices.Values(ids))), pageSize) {
		events, err := c.Query(ctx, sdk.Tagged('d', chunk, nostr.KindChannelMetadata))
		if err != nil {
			return names, err
		}
		for _, e := range events {
			if channelType, _ := e.Tags.First("t"); channelType != "dm" {
				names[e.DTag()], _ = e.Tags.First("name")
			}
		}
	}
	return names, nil
}

// User returns the only user whom text names. Text that satisfies [IsShortID] is the start of a
// key. Other text is a case-insensitive [sdk.Profile.Label], with an optional "@". Other profile
// fields do not count, because users would not notice a false claim in them. Keys are taken from
// profiles, the member list and the latest events. The errors are the same as for [Channel]. Users
// choose their own names, so a name proves nothing about who has it.
func User(ctx context.Context, c *sdk.Client, text string) (nostr.PubKey, error) {
	wanted := strings.TrimPrefix(text, "@")
	users, err := candidates(ctx, c, wanted)
	if err != nil {
		return nostr.PubKey{}, err
	}
	matches := map[nostr.PubKey]string{}
	var keys []nostr.PubKey
	for _, u := range users {
		keys = append(keys, u.PubKey)
		if u.Name != "" && strings.EqualFold(u.Name, wanted) && !IsShortID(text) {
			matches[u.PubKey] = u.PubKey.String()
		}
	}
	if matches, err = current(ctx, c, matches); err != nil {
		return nostr.PubKey{}, err
	}
	if IsShortID(text) {
		active, err := activeKeys(ctx, c)
		if err != nil {
			return nostr.PubKey{}, err
		}
		for _, key := range append(keys, active...) {
			if strings.HasPrefix(key.String(), text) {
				matches[key] = key.String()
			}
		}
	}
	return OnlyUser(ctx, c, text, matches)
}

// OnlyUser is like [Only] for the users that have a name. It also refuses the only match if that user has borrowed
// the name, because the person who had it first can spell it otherwise or have no profile.
func OnlyUser(ctx context.Context, c *sdk.Client, text string, matches map[nostr.PubKey]string) (nostr.PubKey, error) {
	key, err := Only("user", text, matches)
	if err != nil || IsShortID(text) {
		return key, err
	}
	names, err := c.Names(ctx, key)
	if err != nil {
		return nostr.PubKey{}, err
	}
	if mark := (api.Name{PubKey: key, Borrowed: true}).Label(); strings.HasSuffix(names[key], mark) {
		return nostr.PubKey{}, fmt.Errorf("%w: someone had a similar name before %.100q; if you mean %s, give that key",
			sdk.ErrInvalid, text, key)
	}
	return key, nil
}

// candidates returns at least the users who have the name. While all profiles fit in one request, it returns
// those, which adds banned users and names that the relay has not indexed yet. Otherwise only a moderator finds
// banned users, and only the latest api.MaxModerationLimit of them.
func candidates(ctx context.Context, c *sdk.Client, name string) ([]api.User, error) {
	users, err := usersWithProfiles(ctx, c, nil)
	if err != nil || len(users) < pageSize {
		return users, err
	}
	if users, err = bannedUsers(ctx, c); err != nil {
		return nil, err
	}
	for u, err := range c.FindUsers(ctx, api.Paging{Search: name}) {
		if err != nil {
			return nil, err
		}
		users = append(users, u)
	}
	return users, nil
}

// usersWithProfiles returns up to pageSize of the given users, or of all users if keys is nil.
func usersWithProfiles(ctx context.Context, c *sdk.Client, keys []nostr.PubKey) (users []api.User, err error) {
	filter := nostr.Filter{Kinds: []nostr.Kind{nostr.KindMetadata}, Authors: keys, Limit: new(pageSize)}
	events, err := sdk.Collect(c.Events(ctx, filter))
	for _, e := range events {
		var p sdk.Profile
		_ = json.Unmarshal([]byte(e.Content), &p) // keep the fields that are valid
		p.PubKey = e.PubKey
		users = append(users, api.User{PubKey: e.PubKey, Name: strings.TrimSpace(p.Label())})
	}
	return users, err
}

// bannedUsers returns the banned users, whom the directory omits. Without them, a moderator who names a leaver
// would get a colleague with the same name. It returns none if the caller is not a moderator.
func bannedUsers(ctx context.Context, c *sdk.Client) ([]api.User, error) {
	if c.PubKey().IsZero() {
		return nil, nil
	}
	list, err := api.ListRestrictions.Call(ctx, c, api.ModerationQuery{Limit: new(api.MaxModerationLimit)})
	if err != nil && !errors.Is(err, sdk.ErrDenied) {
		return nil, err
	}
	var keys []nostr.PubKey
	for _, r := range list {
		if r.Banned {
			keys = append(keys, r.PubKey)
		}
	}
	if len(keys) == 0 {
		return nil, nil
	}
	return usersWithProfiles(ctx, c, keys)
}

// current exchanges the replaced keys among matches for their replacements. It drops unclaimed
// imported authors, unless there is no other match.
func current(ctx context.Context, c *sdk.Client, matches map[nostr.PubKey]string) (map[nostr.PubKey]string, error) {
	retired, err := c.RetiredKeys(ctx, slices.Collect(maps.Keys(matches))...)
	people := map[nostr.PubKey]string{}
	for key := range matches {
		if entry, ok := retired[key]; !ok || !entry.ReplacedBy.IsZero() {
			person := cmp.Or(entry.ReplacedBy, key)
			people[person] = person.String()
		}
	}
	if len(people) == 0 {
		return matches, err
	}
	return people, err
}

// activeKeys returns the community's members and the authors of its latest events.
func activeKeys(ctx context.Context, c *sdk.Client) ([]nostr.PubKey, error) {
	events, err := c.Query(ctx, nostr.Filter{Limit: new(pageSize)})
	if err != nil {
		return nil, err
	}
	var keys []nostr.PubKey
	for _, e := range events {
		keys = append(keys, e.PubKey)
	}
	if c.PubKey().IsZero() {
		return keys, nil
	}
	for u, err := range c.ListMembers(ctx, api.UserQuery{}) {
		switch {
		case errors.Is(err, sdk.ErrDenied): // a token can be limited to channels
		case err != nil:
			return nil, err
		default:
			keys = append(keys, u.PubKey)
		}
	}
	return keys, nil
}

// Event returns the only readable event whose ID starts with prefix, which must satisfy
// [IsShortID]. The errors are the same as for [Channel].
func Event(ctx context.Context, c *sdk.Client, prefix string) (nostr.ID, error) {
	response, err := api.CompleteID.Call(ctx, c, api.IDPrefix{Prefix: prefix})
	if err != nil {
		return nostr.ID{}, err
	}
	matches := map[nostr.ID]string{}
	for _, id := range response.IDs {
		matches[id] = id.String()
	}
	return Only("event", prefix, matches)
}

var inviteLink = regexp.MustCompile(`^http(s?://[^?#]+?)(?:/#)?/invite/([^/?#]+)/?(?:\?.*)?$`)

// InviteLink returns the relay's WebSocket URL and the code in an invite link. It ignores a query.
func InviteLink(link string) (relay, code string, ok bool) {
	parts := inviteLink.FindStringSubmatch(link)
	if parts == nil {
		return "", "", false
	}
	return "ws" + parts[1], parts[2], true
}

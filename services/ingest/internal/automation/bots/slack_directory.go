package bots

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/text/uuids"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Page sizes of conversations.list.
const (
	defaultPage = 100
	maxPage     = 1000
)

// fromChannels selects the chats that bot $2 can see. It scans the community's channels, which the quota bounds.
var fromChannels = `
FROM (SELECT * FROM ingest.channels WHERE community_id = $1 AND participants IS NULL OFFSET 0) AS ch
WHERE ` + access.ReachedChannel("ch", "false") + ` AND ` + access.SeesChannel("$1", "ch", "$2")

var sqlNamed = stmt.Query3[tenant.ID, nostr.PubKey, string, destination](selectDestination+fromChannels+`
    AND ingest.fold_case(ch.name) = (SELECT ingest.fold_case($3))
ORDER BY member DESC, archived LIMIT 2`, stmt.Uses("channels_named"))

var sqlChannelsAfter = stmt.Query3[tenant.ID, nostr.PubKey, string, destination](selectDestination+fromChannels+`
    AND ch.h > $3 AND NOT EXISTS (SELECT FROM ingest.huddle_chats_by_channel_id($1, ch.id))
ORDER BY ch.h`, stmt.Uses("channels_named"))

var sqlAreMembers = stmt.Query3[tenant.ID, int64, [][]byte, bool](`
SELECT bool_and(` + access.InChannel("$1", "$2", "q.pubkey") + `) FROM unnest($3::bytea[]) AS q (pubkey)`)

type team struct{ ID, Name, Bot string }

var sqlTeam = stmt.Query2[tenant.ID, nostr.PubKey, team](`
SELECT c.uuid::text AS id, c.name,
    coalesce((SELECT b.name FROM ingest.bots b WHERE b.community_id = $1 AND b.pubkey = $2), '') AS bot
FROM ingest.communities c WHERE c.id = $1`)

type person struct {
	PubKey nostr.PubKey
	Name   string
}

// sqlByEmail finds the people with access, or who only need to sign in, whom the identity provider gives address $2.
var sqlByEmail = stmt.Query2[tenant.ID, string, person](`
SELECT p.pubkey, coalesce(nullif(`+nameOf("p.pubkey")+`, ''), p.name) AS name FROM ingest.people p
WHERE ingest.fold_case(coalesce(nullif(p.verified_email, ''), nullif(p.scim_email, ''))) = ingest.fold_case($2)
    AND p.community_id + 0 = $1 AND num_nulls(p.pubkey) = 0 AND NOT `+access.Deactivated("$1", "p.pubkey")+`
LIMIT 2`, stmt.Uses("names_pkey", "people_email"))

// recipient is like channel, and also takes a user's ID for the bot's conversation with that user.
func (c *slackCall) recipient(ctx context.Context, text string) (destination, error) {
	if user, err := nostr.ParsePubKey(strings.TrimPrefix(text, "@")); err == nil {
		if text, _, err = c.open(ctx, []nostr.PubKey{user}); err != nil {
			return destination{}, err
		}
	}
	return c.channel(ctx, text)
}

// channel returns the one of the bot's channels that has the given ID or name. Whoever creates a channel can choose
// both, so a value that could be either is ambiguous, unless it has the form of a generated ID.
func (c *slackCall) channel(ctx context.Context, text string) (ch destination, err error) {
	if strings.ContainsRune(text, 0) || strings.TrimPrefix(text, "#") == "" {
		return ch, errNoChannel
	}
	var named []destination
	var byID error
	err = c.read(ctx, func(r txn.Reader) (err error) {
		ch, byID = findJoined(ctx, r, text)
		if byID != nil && !errors.Is(byID, errNoChannel) && !errors.Is(byID, errNotInChannel) {
			return byID
		}
		if byID != nil || !uuids.Valid(text) {
			named, err = sqlNamed(r.Community, r.Actor, strings.TrimPrefix(text, "#")).All(ctx, r.Conn)
		}
		return err
	})
	if err != nil {
		return ch, err
	}
	own := slices.DeleteFunc(slices.Clone(named), func(d destination) bool {
		return !d.Member || byID == nil && d.Key == ch.Key
	})
	if byID == nil {
		own = slices.Insert(own, 0, ch)
	}
	switch {
	case len(own) > 1 && own[0].Archived == own[1].Archived, len(own) > 1 && own[0].Archived:
		return ch, refuse("channel_not_found", fmt.Sprintf("the bot is in several channels named %q; use an ID", text))
	case len(own) > 0:
		return own[0], nil
	case len(named) > 0:
		return ch, errNotInChannel
	}
	return ch, byID
}

// describe omits the topic and the purpose, which a private channel's members have written.
func (ch destination) describe() fields {
	direct := ch.Type == string(channel.Direct)
	return fields{
		"id": ch.H, "name": ch.Name, "name_normalized": ch.Name, "created": ch.CreatedAt, "is_channel": !direct,
		"is_im": direct, "is_private": ch.Private, "is_archived": ch.Archived, "is_member": ch.Member,
	}
}

// listChannels lists no conversations, because they would show whom the bot's other tokens have messaged.
func (c *slackCall) listChannels(ctx context.Context) (fields, error) {
	after, err := base64.RawURLEncoding.DecodeString(c.args.Text("cursor"))
	if err != nil || len(after) > 0 && !nostr.ValidChannelID(string(after)) {
		return nil, refuse("invalid_cursor", "use the next_cursor of the previous page")
	}
	limit, err := strconv.Atoi(cmp.Or(c.args.Text("limit"), "0"))
	if err != nil || limit < 0 {
		return nil, refuse("invalid_limit", "limit must be a positive number")
	}
	limit = min(cmp.Or(limit, defaultPage), maxPage)
	types := splitList(cmp.Or(c.args.Text("types"), "public_channel"))
	for _, name := range types {
		if !slices.Contains([]string{"public_channel", "private_channel", "mpim", "im"}, name) {
			return nil, refuse("invalid_types", "types can have public_channel and private_channel")
		}
	}
	var all []destination
	err = c.read(ctx, func(r txn.Reader) (err error) {
		all, err = sqlChannelsAfter(r.Community, r.Actor, string(after)).All(ctx, r.Conn)
		return err
	})
	all = slices.DeleteFunc(all, func(ch destination) bool {
		return ch.Archived && c.flag("exclude_archived") || ch.Private && !slices.Contains(types, "private_channel") ||
			!ch.Private && !slices.Contains(types, "public_channel")
	})
	next := ""
	if len(all) > limit {
		all = all[:limit]
		next = base64.RawURLEncoding.EncodeToString([]byte(all[limit-1].H))
	}
	page := []fields{}
	for _, ch := range all {
		page = append(page, ch.describe())
	}
	return fields{"channels": page, "response_metadata": fields{"next_cursor": next}}, err
}

func splitList(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' })
}

// users returns the distinct keys in the argument users.
func (c *slackCall) users() (keys []nostr.PubKey, _ error) {
	for _, id := range slices.Compact(slices.Sorted(slices.Values(splitList(c.args.Text("users"))))) {
		key, err := nostr.ParsePubKey(id)
		if err != nil {
			return nil, refuse("user_not_found", "a user's ID is a public key in hex, as users.lookupByEmail returns it")
		}
		keys = append(keys, key)
	}
	return keys, nil
}

func userTags(keys []nostr.PubKey) (tags nostr.Tags) {
	for _, key := range keys {
		tags = append(tags, nostr.Tag{"p", key.String()})
	}
	return tags
}

// opened is the response to a command that creates a channel or opens a conversation.
type opened struct {
	H       string `json:"channel_id"`
	Created bool   `json:"created"`
}

func (c *slackCall) command(ctx context.Context, k nostr.Kind, tags nostr.Tags) (out opened, _ error) {
	message, err := c.publish(ctx, &nostr.Event{Kind: k, Tags: tags})
	if err != nil {
		return out, err
	}
	return out, decodeResponse(message, &out)
}

func (c *slackCall) open(ctx context.Context, users []nostr.PubKey) (h string, created bool, _ error) {
	out, err := c.command(ctx, nostr.KindOpenConversation, userTags(users))
	return out.H, out.Created, err
}

func (c *slackCall) openConversation(ctx context.Context) (fields, error) {
	h := c.args.Text("channel")
	created := false
	users, err := c.users()
	switch {
	case err != nil:
	case len(users) > 0:
		h, created, err = c.open(ctx, users)
	case h == "":
		err = refuse("users_list_not_supplied", "give users or channel")
	}
	if err != nil {
		return nil, err
	}
	ch, err := c.channel(ctx, h)
	return fields{"channel": ch.describe(), "no_op": !created, "already_open": !created}, err
}

func (c *slackCall) createChannel(ctx context.Context) (fields, error) {
	name := strings.TrimSpace(strings.TrimPrefix(c.args.Text("name"), "#"))
	if name == "" {
		return nil, refuse("invalid_name_required", "give the channel's name")
	}
	ch := destination{Name: name, Private: c.flag("is_private"), Member: true, CreatedAt: time.Now().Unix()}
	tags := nostr.Tags{{"name", name}, {"unique_name"}}
	if ch.Private {
		tags = append(tags, nostr.Tag{"private"}, nostr.Tag{"visibility", "private"})
	}
	out, err := c.command(ctx, nostr.KindCreateChannel, tags)
	if rejected, ok := errors.AsType[*txn.RejectedError](err); ok && channel.IsNameTaken(rejected.Verdict) {
		return nil, refuse("name_taken", rejected.Verdict.Message)
	}
	ch.H = out.H
	return fields{"channel": ch.describe()}, err
}

func (c *slackCall) invite(ctx context.Context) (fields, error) {
	users, err := c.users()
	if err != nil {
		return nil, err
	}
	if len(users) == 0 {
		return nil, refuse("no_user", "give users")
	}
	ch, err := c.channel(ctx, c.args.Text("channel"))
	if err != nil {
		return nil, err
	}
	if ch.Type == string(channel.Direct) {
		return nil, refuse("method_not_supported_for_channel_type", "open a conversation with all of its users")
	}
	// The command is sent even if it changes nothing, so that only a token that may add members learns who is one.
	var present bool
	err = c.read(ctx, func(r txn.Reader) (err error) {
		present, err = sqlAreMembers(r.Community, ch.Key, nostr.ByteSlices(users)).One(ctx, r.Conn)
		return err
	})
	if err == nil {
		_, err = c.publish(ctx, &nostr.Event{Kind: nostr.KindPutUser, Tags: append(userTags(users), nostr.Tag{"h", ch.H})})
	}
	if err == nil && present {
		return nil, refuse("already_in_channel", "all of the users are members")
	}
	return fields{"channel": ch.describe()}, err
}

func (c *slackCall) lookUpByEmail(ctx context.Context) (fields, error) {
	email := c.args.Text("email")
	var found []person
	err := c.read(ctx, func(r txn.Reader) (err error) {
		found, err = sqlByEmail(r.Community, strings.ReplaceAll(email, "\x00", " ")).All(ctx, r.Conn)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("find person: %w", err)
	}
	if len(found) != 1 {
		return nil, refuse("users_not_found", "company sign-in gives this address to nobody with access, or to several")
	}
	p := found[0]
	return fields{"user": fields{
		"id": p.PubKey.String(), "name": p.Name, "real_name": p.Name, "deleted": false, "is_bot": false,
		"profile": fields{"email": email, "real_name": p.Name, "display_name": p.Name},
	}}, nil
}

package bots

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/text/mrkdwn"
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
	users, err := c.findUsers(ctx, strings.TrimPrefix(text, "@"))
	switch {
	case err == nil:
		text, _, err = c.open(ctx, users)
	case errors.Is(err, errNoUser) && !strings.HasPrefix(text, "@"):
		err = nil
	}
	if err != nil {
		return destination{}, err
	}
	return c.channel(ctx, text)
}

// findByAnyID is like findChannel, and also takes the ID that an imported channel had in Slack.
func findByAnyID(ctx context.Context, r txn.Reader, id string) (destination, error) {
	if slackID.MatchString(id) {
		if ch, err := sqlBySlackID(r.Community, r.Actor, id).One(ctx, r.Conn); !errors.Is(err, pgx.ErrNoRows) {
			return ch, err
		}
	}
	return findChannel(ctx, r, id)
}

// findMatches returns the channels with the given ID or name that the bot is in, or else those that it can see. Whoever
// creates a channel can choose both, so a value can be either, unless it is a generated ID or one of Slack's.
func findMatches(ctx context.Context, r txn.Reader, text string) (found []destination, err error) {
	switch ch, err := findByAnyID(ctx, r, text); {
	case errors.Is(err, errNoChannel):
	case err != nil, ch.H != text, uuids.Valid(text):
		return []destination{ch}, err
	default:
		found = append(found, ch)
	}
	named, err := sqlNamed(r.Community, r.Actor, strings.TrimPrefix(text, "#")).All(ctx, r.Conn)
	found = append(found, slices.DeleteFunc(named, func(ch destination) bool { return ch.H == text })...)
	if own := slices.DeleteFunc(slices.Clone(found), func(ch destination) bool { return !ch.Member }); len(own) > 0 {
		return own, err
	}
	return found, err
}

// realChannelID matches Slack's IDs of channels, and hardly any name.
var realChannelID = regexp.MustCompile(`^[CG][0-9][A-Z0-9]{7,}$`)

// channel returns the one channel with the given ID or name that the token can post in.
func (c *slackCall) channel(ctx context.Context, text string) (ch destination, err error) {
	if strings.ContainsRune(text, 0) || strings.TrimPrefix(text, "#") == "" {
		return ch, errNoChannel
	}
	var found []destination
	err = c.read(ctx, func(r txn.Reader) (err error) {
		found, err = findMatches(ctx, r, text)
		return err
	})
	c.result.channel = destination{}
	switch {
	case err != nil:
		return ch, fmt.Errorf("find channel: %w", err)
	case len(found) == 0:
		if realChannelID.MatchString(text) {
			c.unknownID = " in " + text
		}
		return ch, errNoChannel
	case !found[0].Member && !c.caller.Grant.HasScope(api.ScopeChatWritePublic):
		err = errNotInChannel
	case len(found) > 1 && (found[0].Archived || !found[1].Archived):
		return ch, refuse("channel_not_found", fmt.Sprintf("several channels are named %q; use an ID", text))
	}
	c.result.channel = found[0]
	return found[0], err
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

var errNoUser = refuse("user_not_found",
	"a user's ID is a public key in hex, as users.lookupByEmail returns it, or an imported user's ID in Slack")

// users returns the distinct keys in the argument users.
func (c *slackCall) users(ctx context.Context) ([]nostr.PubKey, error) {
	return c.findUsers(ctx, splitList(c.args.Text("users"))...)
}

// findUsers returns the distinct keys of the users with the given IDs, or errNoUser.
func (c *slackCall) findUsers(ctx context.Context, ids ...string) (keys []nostr.PubKey, err error) {
	var known map[string]string
	if slices.ContainsFunc(ids, isSlackUser) {
		err = c.read(ctx, func(r txn.Reader) (err error) {
			known, err = TranslateSlackIDs(ctx, r, ids[:min(len(ids), maxPage)])
			return err
		})
	}
	for _, id := range ids {
		if isSlackUser(id) {
			id = known[id]
		}
		key, invalid := nostr.ParsePubKey(id)
		if invalid != nil {
			return nil, cmp.Or(err, errNoUser)
		}
		keys = append(keys, key)
	}
	slices.SortFunc(keys, func(a, b nostr.PubKey) int { return bytes.Compare(a[:], b[:]) })
	return slices.Compact(keys), nil
}

func isSlackUser(id string) bool { return slackID.MatchString(id) && (id[0] == 'U' || id[0] == 'W') }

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
	users, err := c.users(ctx)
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
	users, err := c.users(ctx)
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

// editChannel changes one setting of the channel in the argument channel.
func (c *slackCall) editChannel(ctx context.Context, setting nostr.Tag) (destination, error) {
	ch, err := c.channel(ctx, c.args.Text("channel"))
	if err == nil {
		_, err = c.publish(ctx, &nostr.Event{Kind: nostr.KindEditMetadata, Tags: nostr.Tags{{"h", ch.H}, setting}})
	}
	return ch, err
}

func (c *slackCall) setTopic(ctx context.Context) (fields, error) {
	if !c.args.Has("topic") {
		return nil, refuse("invalid_arguments", "give topic, which may be empty")
	}
	topic := mrkdwn.Converter{}.PlainText(c.args.Text("topic"))
	ch, err := c.editChannel(ctx, nostr.Tag{"topic", topic})
	described := ch.describe()
	described["topic"] = fields{"value": topic, "creator": c.caller.PubKey.String(), "last_set": time.Now().Unix()}
	return fields{"channel": described}, err
}

func (c *slackCall) archive(ctx context.Context) (fields, error) {
	ch, err := c.editChannel(ctx, nostr.Tag{"archived", "true"})
	if err != nil && ch.Member && ch.Archived {
		return nil, refuse("already_archived", "the channel is archived")
	}
	return fields{}, err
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

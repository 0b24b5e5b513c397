package bots

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/text/mrkdwn"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// sqlRoot returns the root of the thread of message $3, if that is in channel $2.
var sqlRoot = stmt.Query3[tenant.ID, int64, nostr.ID, nostr.ID](`
SELECT coalesce((SELECT root_id FROM ingest.replies WHERE community_id = $1 AND id = $3), e.id)
FROM ingest.events_by_id($1, $3) AS e WHERE e.channel_id = $2 AND ` + access.Live("$1", "e", access.DatabaseTime))

var sqlParticipants = stmt.Query3[tenant.ID, int64, nostr.PubKey, nostr.PubKey](`
SELECT pubkey FROM ingest.channel_members WHERE community_id = $1 AND channel_id = $2 AND pubkey IS DISTINCT FROM $3`,
	stmt.Uses("channel_members_pkey"))

type reactionArgs struct {
	Community tenant.ID
	Target    nostr.ID
	Bot       nostr.PubKey
	Emoji     []byte
}

var sqlReaction = stmt.Query[reactionArgs, nostr.ID](`
SELECT id FROM ingest.reactions
WHERE community_id = @community AND target_id = @target AND pubkey = @bot AND emoji = @emoji`)

// publish commits ev as if the token had sent it to api.PublishEvent. It returns the text of the OK message, and
// leaves the stored event's ID in ev.
func (c *slackCall) publish(ctx context.Context, ev *nostr.Event) (string, error) {
	ev.PubKey = c.caller.PubKey
	ev.CreatedAt = time.Now().Unix()
	if !kind.IsMessage(ev.Kind) {
		ev.Tags = append(ev.Tags, nostr.NonceTag())
	}
	token := api.Token{ID: c.caller.Credential, Issuer: ev.PubKey, Grant: *c.caller.Grant}
	var request *credential.Request
	err := c.read(ctx, func(r txn.Reader) (err error) {
		request, err = c.Credentials.Admit(ctx, r, token, ev, cmp.Or(c.key, rand.Text()))
		return err
	})
	if err != nil {
		return "", err
	}
	if hasText(ev.Kind) {
		ev.Tags = append(ev.Tags, c.links...)
	}
	message, err := c.Write(ctx, c.caller.Community, ev, request)
	if repeated, ok := errors.AsType[*credential.RepeatedError](err); ok {
		ev.ID = repeated.First
		return "", nil
	}
	c.limited = c.limited || message == mentionsLimited
	return message, err
}

// maxLinks is the number of channels in one message whose names are looked up.
const maxLinks = 20

// text converts the arguments text, blocks and attachments, or returns markdown_text as it is. It sets c.links. It
// does not write a private channel's name, because the message's readers need not be in that channel.
func (c *slackCall) text(ctx context.Context) (string, error) {
	if text := c.args.Text("markdown_text"); text != "" {
		return text, nil
	}
	var ids []string
	text := mrkdwn.Converter{Notifies: true, Channel: func(id, _ string) string {
		if nostr.ValidChannelID(id) && len(ids) < maxLinks && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
		return ""
	}}.Message(c.args)
	if len(ids) == 0 {
		return text, nil
	}
	found := map[string]destination{}
	for _, id := range ids {
		err := c.read(ctx, func(r txn.Reader) (err error) {
			found[id], err = sqlDestination(r.Community, r.Actor, id).One(ctx, r.Conn)
			return err
		})
		switch {
		case errors.Is(err, pgx.ErrNoRows):
		case err != nil:
			return "", fmt.Errorf("read channel: %w", err)
		case !found[id].Private:
			c.links = append(c.links, nostr.Tag{"channel", id, found[id].Name})
		}
	}
	return mrkdwn.Converter{Notifies: true, Channel: func(id, label string) string {
		if found[id].Private {
			return cmp.Or(label, "private-channel")
		}
		return found[id].Name
	}}.Message(c.args), nil
}

// requiredText is like text, but refuses a message that shows nothing.
func (c *slackCall) requiredText(ctx context.Context) (string, error) {
	text, err := c.text(ctx)
	if err == nil && strings.TrimSpace(text) == "" {
		return "", refuse("no_text", "give text, markdown_text, blocks or attachments with something to show")
	}
	return text, err
}

// rootOf returns the root of the thread of the message with the given ts in ch. If there is no such message, the
// error has the name missing.
func (c *slackCall) rootOf(ctx context.Context, ch destination, ts, missing string) (id, root nostr.ID, err error) {
	notFound := refuse(missing, "the channel has no such message; use the ts that chat.postMessage returned")
	if id, err = nostr.ParseID(ts); err != nil {
		return id, root, notFound
	}
	err = c.read(ctx, func(r txn.Reader) (err error) {
		root, err = sqlRoot(r.Community, ch.Key, id).One(ctx, r.Conn)
		return err
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return id, root, notFound
	}
	return id, root, err
}

// compose builds a message in ch, in the thread that the argument thread_ts names.
func (c *slackCall) compose(ctx context.Context, ch destination, text string) (*nostr.Event, error) {
	ev := &nostr.Event{Kind: nostr.KindChat, Tags: nostr.Tags{{"h", ch.H}}, Content: text}
	thread := c.args.Text("thread_ts")
	if thread != "" {
		_, root, err := c.rootOf(ctx, ch, thread, "thread_not_found")
		if err != nil {
			return nil, err
		}
		ev.Tags = append(ev.Tags, nostr.ReplyTag(root.String()))
		if c.flag("reply_broadcast") {
			ev.Tags = append(ev.Tags, nostr.Tag{"broadcast", "1"})
		}
	}
	switch {
	case ch.Type == string(channel.Forum) && thread != "":
		ev.Kind = nostr.KindForumComment
	case ch.Type == string(channel.Forum):
		ev.Kind = nostr.KindForumPost
	case ch.Type == string(channel.Direct): // the tags notify the participants
		return ev, c.read(ctx, func(r txn.Reader) error {
			others, err := sqlParticipants(r.Community, ch.Key, r.Actor).All(ctx, r.Conn)
			ev.Tags = append(ev.Tags, userTags(others)...)
			return err
		})
	}
	return ev, nil
}

// describeMessage returns the response for a message that has just been posted or updated.
func (c *slackCall) describeMessage(ch destination, id nostr.ID) fields {
	bot := c.caller.PubKey.String()
	message := fields{"type": "message", "ts": id.String(), "user": bot, "bot_id": bot, "text": c.args.Text("text")}
	if thread := c.args.Text("thread_ts"); thread != "" {
		message["thread_ts"] = thread
	}
	return fields{"channel": ch.H, "ts": id.String(), "text": message["text"], "message": message}
}

func (c *slackCall) postMessage(ctx context.Context) (fields, error) {
	text, err := c.requiredText(ctx)
	if err != nil {
		return nil, err
	}
	ch, err := c.recipient(ctx, c.args.Text("channel"))
	if err != nil {
		return nil, err
	}
	ev, err := c.compose(ctx, ch, text)
	if err != nil {
		return nil, err
	}
	_, err = c.publish(ctx, ev)
	return c.describeMessage(ch, ev.ID), err
}

// target returns the channel and the message that the argument channel and the argument named ts select.
func (c *slackCall) target(ctx context.Context, ts string) (ch destination, id nostr.ID, err error) {
	if ch, err = c.recipient(ctx, c.args.Text("channel")); err != nil {
		return ch, id, err
	}
	id, _, err = c.rootOf(ctx, ch, c.args.Text(ts), "message_not_found")
	return ch, id, err
}

// refer publishes an event of kind k about the event with the given ID. If that needs the token to have posted it,
// and another has, the error has the name foreign.
func (c *slackCall) refer(
	ctx context.Context, k nostr.Kind, ch destination, id nostr.ID, content, foreign string,
) error {
	_, err := c.publish(ctx, &nostr.Event{Kind: k, Tags: nostr.Tags{{"h", ch.H}, {"e", id.String()}}, Content: content})
	if errors.Is(err, errNotPosted) {
		return refuse(foreign, errNotPosted.Message)
	}
	return err
}

func (c *slackCall) update(ctx context.Context) (fields, error) {
	text, err := c.requiredText(ctx)
	if err != nil {
		return nil, err
	}
	ch, id, err := c.target(ctx, "ts")
	if err != nil {
		return nil, err
	}
	return c.describeMessage(ch, id), c.refer(ctx, nostr.KindMessageEdit, ch, id, text, "cant_update_message")
}

func (c *slackCall) delete(ctx context.Context) (fields, error) {
	ch, id, err := c.target(ctx, "ts")
	if err != nil {
		return nil, err
	}
	return fields{"channel": ch.H, "ts": id.String()}, c.refer(ctx, nostr.KindDeletion, ch, id, "", "cant_delete_message")
}

// emoji returns the emoji that the argument name stands for.
func (c *slackCall) emoji() (string, error) {
	name := strings.Trim(c.args.Text("name"), ":")
	emoji := mrkdwn.Emoji(name)
	if strings.Contains(emoji, ":") {
		return "", refuse("invalid_name", fmt.Sprintf("%.64q is not the name of a standard emoji", name))
	}
	return emoji, nil
}

func (c *slackCall) addReaction(ctx context.Context) (fields, error) {
	emoji, err := c.emoji()
	if err != nil {
		return nil, err
	}
	ch, id, err := c.target(ctx, "timestamp")
	if err != nil {
		return nil, err
	}
	return fields{}, c.refer(ctx, nostr.KindReaction, ch, id, emoji, "")
}

func (c *slackCall) removeReaction(ctx context.Context) (fields, error) {
	emoji, err := c.emoji()
	if err != nil {
		return nil, err
	}
	ch, id, err := c.target(ctx, "timestamp")
	if err != nil {
		return nil, err
	}
	var reaction nostr.ID
	err = c.read(ctx, func(r txn.Reader) (err error) {
		args := reactionArgs{Community: r.Community, Target: id, Bot: r.Actor, Emoji: []byte(emoji)}
		reaction, err = sqlReaction(args).One(ctx, r.Conn)
		return err
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, refuse("no_reaction", "the bot has not added this reaction")
	} else if err != nil {
		return nil, err
	}
	return fields{}, c.refer(ctx, nostr.KindDeletion, ch, reaction, "", "no_reaction")
}

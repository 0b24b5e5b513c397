package bots

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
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

// publish commits ev as if the token had sent it to api.PublishEvent. extra holds tags that only the relay may set. It
// returns the text of the OK message, and leaves the stored event's ID in ev.
func (c *slackCall) publish(ctx context.Context, ev *nostr.Event, extra ...nostr.Tag) (string, error) {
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
	ev.Tags = append(ev.Tags, extra...)
	message, err := c.write(ctx, c.caller.Community, ev, request, &c.result)
	if repeated, ok := errors.AsType[*credential.RepeatedError](err); ok {
		ev.ID = repeated.First
		return "", c.checkFirst(ctx, repeated.First)
	}
	return message, err
}

// checkFirst refuses a repeated request if its message was deleted, because the caller could not use that ts.
func (c *slackCall) checkFirst(ctx context.Context, first nostr.ID) error {
	err := c.read(ctx, func(r txn.Reader) error { return checkPosted(ctx, r, first) })
	if errors.Is(err, errNotPosted) {
		return refuse("message_not_found",
			"this request has already posted a message, which was deleted; use another idempotency key to post it again")
	}
	return err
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

// compose builds a message without text in ch, in the thread that the argument thread_ts names.
func (c *slackCall) compose(ctx context.Context, ch destination) (*nostr.Event, error) {
	ev := &nostr.Event{Kind: nostr.KindChat, Tags: nostr.Tags{{"h", ch.H}}}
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
	text, err := c.convert(ctx)
	if err != nil || text.isBlank() {
		return nil, cmp.Or(err, errNoText)
	}
	ch, err := c.recipient(ctx, c.args.Text("channel"))
	if err != nil {
		return nil, err
	}
	ev, err := c.compose(ctx, ch)
	if err != nil {
		return nil, err
	}
	err = c.publishText(ctx, ev, text)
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

// about returns an event of kind k about the event with the given ID.
func about(k nostr.Kind, ch destination, id nostr.ID) *nostr.Event {
	return &nostr.Event{Kind: k, Tags: nostr.Tags{{"h", ch.H}, {"e", id.String()}}}
}

// explain gives errNotPosted the name foreign, unless another request has just deleted the message.
func (c *slackCall) explain(ctx context.Context, err error, foreign string) error {
	if !errors.Is(err, errNotPosted) {
		return err
	}
	_, _, err = c.target(ctx, "ts")
	return cmp.Or(err, refuse(foreign, errNotPosted.Message))
}

func (c *slackCall) update(ctx context.Context) (fields, error) {
	text, err := c.convert(ctx)
	if err != nil {
		return nil, err
	}
	ch, id, err := c.target(ctx, "ts")
	if err != nil {
		return nil, err
	}
	if err = c.keepOmitted(ctx, id, &text); err == nil {
		err = c.publishText(ctx, about(nostr.KindMessageEdit, ch, id), text)
	}
	return c.describeMessage(ch, id), c.explain(ctx, err, "cant_update_message")
}

func (c *slackCall) delete(ctx context.Context) (fields, error) {
	ch, id, err := c.target(ctx, "ts")
	if err != nil {
		return nil, err
	}
	_, err = c.publish(ctx, about(nostr.KindDeletion, ch, id))
	return fields{"channel": ch.H, "ts": id.String()}, c.explain(ctx, err, "cant_delete_message")
}

func (c *slackCall) getPermalink(ctx context.Context) (fields, error) {
	ch, id, err := c.target(ctx, "message_ts")
	return fields{"channel": ch.H, "permalink": c.caller.BaseURL() + "/m/" + id.String()}, err
}

func (c *slackCall) addPin(ctx context.Context) (fields, error) {
	return c.pin(ctx, nostr.KindPinMessage)
}

func (c *slackCall) removePin(ctx context.Context) (fields, error) {
	return c.pin(ctx, nostr.KindUnpinMessage)
}

// pin succeeds even if it changes nothing, so that the token does not learn what a private channel has pinned.
func (c *slackCall) pin(ctx context.Context, k nostr.Kind) (fields, error) {
	ch, id, err := c.target(ctx, "timestamp")
	if err == nil {
		_, err = c.publish(ctx, about(k, ch, id))
	}
	return fields{}, err
}

// emoji returns the standard emoji that the argument name stands for, or else the name between colons.
func (c *slackCall) emoji() string { return mrkdwn.Emoji(strings.Trim(c.args.Text("name"), ":")) }

func (c *slackCall) addReaction(ctx context.Context) (fields, error) {
	emoji := c.emoji()
	custom, err := c.emojiTags(ctx, emoji)
	if err != nil {
		return nil, err
	}
	if strings.Contains(emoji, ":") && (len(custom) != 1 || emoji != ":"+custom[0].Value()+":") {
		return nil, refuse("invalid_name", fmt.Sprintf("%.64q is neither a standard emoji nor one of the community's", emoji))
	}
	ch, id, err := c.target(ctx, "timestamp")
	if err != nil {
		return nil, err
	}
	ev := about(nostr.KindReaction, ch, id)
	ev.Content = emoji
	_, err = c.publish(ctx, ev, custom...)
	return fields{}, err
}

func (c *slackCall) removeReaction(ctx context.Context) (fields, error) {
	ch, id, err := c.target(ctx, "timestamp")
	if err != nil {
		return nil, err
	}
	var reaction nostr.ID
	err = c.read(ctx, func(r txn.Reader) (err error) {
		args := reactionArgs{Community: r.Community, Target: id, Bot: r.Actor, Emoji: []byte(c.emoji())}
		reaction, err = sqlReaction(args).One(ctx, r.Conn)
		return err
	})
	if err == nil {
		_, err = c.publish(ctx, about(nostr.KindDeletion, ch, reaction))
	}
	if errors.Is(err, pgx.ErrNoRows) || errors.Is(err, errNotPosted) {
		return nil, refuse("no_reaction", "the token has not added this reaction")
	}
	return fields{}, err
}

package entrust

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/mention"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/text/uuids"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/names"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// destination is a channel to post in.
type destination struct {
	H, Type string
	// Others are the other participants of a conversation.
	Others []nostr.PubKey
}

var sqlChannelByID = stmt.Query3[tenant.ID, nostr.PubKey, string, destination](`
SELECT ch.h, ch.type, ARRAY(SELECT m.pubkey FROM ingest.channel_members m
    WHERE ch.type = 'dm' AND m.community_id = $1 AND m.channel_id = ch.id AND m.pubkey IS DISTINCT FROM $2) AS others
FROM ingest.channels_by_h($1, $3) AS ch WHERE `+access.SeesChannel("$1", "ch", "$2"),
	stmt.Uses("channel_members_pkey"))

// sqlChannelsNamed scans the community's channels, which the quota bounds.
var sqlChannelsNamed = stmt.Query3[tenant.ID, nostr.PubKey, string, destination](`
SELECT ch.h, ch.type, '{}'::bytea[] AS others
FROM (SELECT * FROM ingest.channels WHERE community_id = $1 AND participants IS NULL OFFSET 0) AS ch
WHERE ingest.fold_case(ch.name) = (SELECT ingest.fold_case($3)) AND `+access.SeesChannel("$1", "ch", "$2")+`
    AND NOT EXISTS (SELECT FROM ingest.huddle_chats_by_channel_id($1, ch.id))`, stmt.Uses("channels_named"))

type parentRow struct {
	ID, Root nostr.ID
	H        string
	Body     commitlog.JSON
}

// sqlParent returns message $3, if user $2 can read it. For the deleted root of a thread, it returns a reply.
var sqlParent = stmt.Query3[tenant.ID, nostr.PubKey, nostr.ID, parentRow](`
SELECT e.id, coalesce((SELECT root_id FROM ingest.replies WHERE community_id = $1 AND id = e.id), e.id) AS root,
    ch.h, e.body
FROM unnest(ARRAY[$3::bytea] || ARRAY(SELECT id FROM ingest.replies WHERE community_id = $1 AND root_id = $3
    ORDER BY created_at, id LIMIT 1)) AS q (id)
CROSS JOIN ingest.events_by_id($1, q.id) AS e CROSS JOIN ingest.channels_by_id($1, e.channel_id) AS ch
WHERE e.audience IS NULL AND `+access.Live("$1", "e", access.DatabaseTime)+`
    AND `+access.SeesChannel("$1", "ch", "$2")+`
ORDER BY e.id <> $3 LIMIT 1`, stmt.Uses("replies_root"))

var (
	errNeedsCredential = fault.New(fault.AuthRequired, "this endpoint takes a bearer token instead of a signature")
	errNeedsRead       = fault.New(fault.Restricted, "the API token lacks the scope "+api.ScopeMessagesRead+
		", which a reply or a channel's name needs").WithCode(errcode.ScopeRequired)
)

func (s *Server) postMessage(
	ctx context.Context, c httpapi.Caller, in api.MessageRequest,
) (out api.PostedMessage, err error) {
	if c.Grant == nil {
		return out, errNeedsCredential
	}
	var d draft
	err = s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		token, err := credential.Usable(ctx, r, c.Credential)
		if err != nil {
			return err
		}
		token.Grant = *c.Grant // it has a turn's channels
		ev, err := compose(ctx, r, c.Grant, in)
		if err != nil {
			return err
		}
		ev.PubKey = c.PubKey
		ev.CreatedAt = s.Now().Unix()
		ev.ID = ev.ComputeID()
		holder := credential.Verified{Token: token, Origin: c.Origin}
		d, err = s.admit(ctx, r, holder, ev, cmp.Or(c.IdempotencyKey, rand.Text()))
		return err
	})
	if err != nil {
		return out, err
	}
	out.ID, _, err = s.publish(ctx, d)
	return out, err
}

// compose builds the message of r.Actor. It uses nothing from a channel that is outside the grant.
func compose(ctx context.Context, r txn.Reader, g *api.Grant, in api.MessageRequest) (ev *nostr.Event, err error) {
	var ch destination
	if in.Channel != "" {
		if ch, err = findChannel(ctx, r, g, in.Channel); err != nil {
			return nil, err
		}
	}
	switch {
	case !in.ReplyTo.IsZero():
		if ev, err = composeReply(ctx, r, g, in); err != nil {
			return nil, err
		}
		h, _ := ev.Channel()
		if in.Channel != "" && h != ch.H {
			return nil, fault.New(fault.Invalid, fmt.Sprintf("message %s is not in the channel", in.ReplyTo))
		}
		ch.H = h
	case ch.Type == string(channel.Forum):
		ev = newMessage(nostr.KindForumPost, ch.H, in.Text)
	default:
		ev = newMessage(nostr.KindChat, ch.H, in.Text)
		for _, key := range ch.Others {
			ev.Tags = append(ev.Tags, nostr.Tag{"p", key.String()})
		}
	}
	if g.IsScoped() && !g.IsTurn() || !g.HasChannel(ch.H) {
		return ev, nil // Admit tags a script's mentions
	}
	tags, _, err := names.Resolve(ctx, r, ch.H, r.Actor, in.Text)
	if g.IsTurn() { // an agent mentions only people
		tags = slices.DeleteFunc(tags, func(tag nostr.Tag) bool { return tag.Key() != "p" })
	}
	ev.Tags = mention.Add(ev.Tags, tags...)
	return ev, err
}

// findChannel returns the only channel that has text as its ID or name. It also accepts the ID of a channel that the
// credential cannot read, and leaves the decision about that to the commit.
func findChannel(ctx context.Context, r txn.Reader, g *api.Grant, text string) (destination, error) {
	id, onlyID := strings.CutPrefix(text, nostr.ChannelIDPrefix)
	reads := g.HasScope(api.ScopeMessagesRead)
	onlyID = onlyID || uuids.Valid(text) || !reads
	var found []destination
	var err error
	if nostr.ValidChannelID(id) {
		if found, err = sqlChannelByID(r.Community, r.Actor, id).All(ctx, r.Conn); err != nil {
			return destination{}, fmt.Errorf("read channel: %w", err)
		}
	}
	if !onlyID {
		named, err := sqlChannelsNamed(r.Community, r.Actor, strings.TrimPrefix(text, "#")).All(ctx, r.Conn)
		if err != nil {
			return destination{}, fmt.Errorf("find channel: %w", err)
		}
		found = append(found, slices.DeleteFunc(named, func(ch destination) bool { return ch.H == id })...)
	}
	found = slices.DeleteFunc(found, func(ch destination) bool { return !g.HasChannel(ch.H) })
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return destination{}, fault.New(fault.Invalid,
			fmt.Sprintf("%d channels match %q; use an ID, such as %s%s", len(found), text,
				nostr.ChannelIDPrefix, found[0].H))
	case onlyID && nostr.ValidChannelID(id):
		return destination{H: id}, nil
	case !reads:
		return destination{}, errNeedsRead
	}
	return destination{}, fault.New(fault.NotFound, fmt.Sprintf("no channel that you can see matches %.100q", text))
}

// composeReply builds a reply in the thread of in.ReplyTo.
func composeReply(ctx context.Context, r txn.Reader, g *api.Grant, in api.MessageRequest) (*nostr.Event, error) {
	if !g.HasScope(api.ScopeMessagesRead) {
		return nil, errNeedsRead
	}
	notFound := fault.New(fault.NotFound, fmt.Sprintf("message %s not found", in.ReplyTo))
	row, err := sqlParent(r.Community, r.Actor, in.ReplyTo).One(ctx, r.Conn)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, notFound
	} else if err != nil {
		return nil, fmt.Errorf("read parent: %w", err)
	}
	parent, err := wire.DecodeEvent(row.Body, wire.Limits{})
	if err != nil {
		return nil, fmt.Errorf("decode parent: %w", err)
	}
	if !g.HasChannel(row.H) || !g.MayRead(parent.Kind) {
		return nil, notFound
	}
	reply := newMessage(nostr.KindChat, row.H, in.Text)
	if parent.Kind == nostr.KindForumPost || parent.Kind == nostr.KindForumComment {
		reply.Kind = nostr.KindForumComment
	}
	reply.Tags = append(reply.Tags, nostr.ReplyTag(row.Root.String()))
	if row.ID == in.ReplyTo {
		reply.Tags = append(reply.Tags, nostr.Tag{"p", kind.AuthorOf(parent).String()})
	}
	return reply, nil
}

func newMessage(k nostr.Kind, channel, text string) *nostr.Event {
	return &nostr.Event{Kind: k, Tags: nostr.Tags{{"h", channel}}, Content: text}
}

package bots

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/names"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/signer"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// destination is a channel as it relates to a bot.
type destination struct {
	Key               int64
	H, Name, Type     string
	Private, Archived bool
	Member            bool
	CreatedAt         int64
}

// selectDestination describes the row ch of ingest.channels to bot $2.
var selectDestination = `
SELECT ch.id AS key, ch.h, ch.name, ch.type, ch.visibility = 'private' AS private,
    ch.archived_at IS NOT NULL AS archived, ` + access.InChannel("$1", "ch.id", "$2") + ` AS member,
    floor(extract(epoch FROM ch.created_at))::bigint AS created_at`

var sqlDestination = stmt.Query3[tenant.ID, nostr.PubKey, string, destination](selectDestination + `
FROM ingest.channels_by_h($1, $3) AS ch WHERE ` + access.SeesChannel("$1", "ch", "$2"))

var sqlOriginOf = stmt.Query2[tenant.ID, nostr.ID, origin.Origin](`
SELECT coalesce((SELECT e.origin FROM ingest.events_by_id($1, $2) AS e
    WHERE ` + access.Live("$1", "e", access.DatabaseTime) + `), '')`)

var sqlHasScope = stmt.Query3[tenant.ID, string, string, bool](`
SELECT EXISTS (SELECT FROM ingest.credentials_by_id($1, $2) AS t WHERE $3 = ANY (t.scopes))`)

type mayAddArgs struct {
	Community tenant.ID
	H         string
	Bot       nostr.PubKey
	Relay     nostr.PubKey
	Origin    origin.Origin
}

// sqlMayAdd is true if channel @h is open, or if the token in @origin created it and it holds nothing that another has
// written. Adding members does not count, and neither does the state that the relay signs. The bot's workflows do,
// because people wrote them. Retention can erase the evidence after a day, so an older channel always counts as used.
var sqlMayAdd = stmt.Query[mayAddArgs, bool](`
SELECT CASE WHEN ch.visibility = 'open' THEN true
    WHEN ch.created_by <> @bot OR ch.created_at < now() - interval '1 day' THEN false
    WHEN NOT EXISTS (SELECT FROM ingest.events e WHERE e.community_id = @community AND e.channel_id = ch.id
        AND nullif(e.kind, 9) = 9007 AND e.origin = @origin OFFSET 0) THEN false
    ELSE NOT EXISTS (SELECT FROM ingest.events e WHERE e.community_id = @community AND e.channel_id = ch.id
        AND (e.pubkey <> @bot OR e.kind = 30620) AND e.kind NOT IN (9000, 9021)
        AND (e.pubkey <> @relay OR e.kind = 9) OFFSET 0) END
FROM ingest.channels_by_h(@community, @h) AS ch`, stmt.Uses("events_channel", "events_channel_kind"))

// sqlAddsAgent is true if channel $2 is private and one of the hex keys $3 is an agent's, whose owner would read it.
var sqlAddsAgent = stmt.Query3[tenant.ID, string, []string, bool](`
SELECT ch.visibility = 'private' AND EXISTS (SELECT FROM unnest($3::text[]) AS q (key)
    CROSS JOIN ingest.agents_by_pubkey($1, decode(q.key, 'hex')))
FROM ingest.channels_by_h($1, $2) AS ch`)

var (
	errNoChannel    = fault.New(fault.NotFound, "channel not found; add the bot to it first")
	errNotInChannel = fault.New(fault.Restricted,
		"the bot is not in this channel; add it first, or post with a token that has the scope "+api.ScopeChatWritePublic).
		WithCode(errcode.ChannelMembershipRequired)
	errNotPosted = fault.New(fault.Restricted, "a bot's token can change only what it has posted").
			WithCode(errcode.TargetEventNotFound)
	errSettings = fault.New(fault.Restricted, "a bot can only set a channel's topic, or archive a channel that it created")
	errRole     = fault.New(fault.Restricted, "a bot cannot give roles; omit the role")
	errAgent    = fault.New(fault.Restricted, "a bot cannot add an agent to a private channel; ask one of its members")
	errInvite   = fault.New(fault.Restricted, "a bot can add people to a private channel only with the token that "+
		"created it, for one day, and only until a person has posted there").WithCode(errcode.ChannelAdminRequired)
)

// Write commits an unsigned event that the scopes of a bot's token allow. ctx must have the token's origin. It returns
// the text of the OK message.
func (s *Server) Write(
	ctx context.Context, community tenant.ID, ev *nostr.Event, post *credential.Request,
) (string, error) {
	var o outcome
	message, err := s.write(ctx, community, ev, post, &o)
	s.recordProblem(ctx, community, o.problem(fmt.Sprint("event of kind ", int(ev.Kind)), err))
	if err != nil {
		return "", err
	}
	return cmp.Or(o.summary(), message), nil
}

// write is Write without the record of a problem. It adds to o.
func (s *Server) write(
	ctx context.Context, community tenant.ID, ev *nostr.Event, post *credential.Request, o *outcome,
) (string, error) {
	var last edit
	var reach names.Reach
	err := s.DB.Precheck(ctx, community, ev.PubKey, func(r txn.Reader) (err error) {
		if ev.Kind == nostr.KindCreateChannel || ev.Kind == nostr.KindOpenConversation {
			return nil
		}
		h, _ := ev.Channel()
		if o.channel, err = findChannel(ctx, r, h); err != nil {
			return err
		}
		if err := checkMembership(ctx, r, o.channel, ev.Kind); err != nil {
			return err
		}
		if kind.IsMessage(ev.Kind) {
			reach, err = names.CheckReach(ctx, r, h, ev.PubKey, ev.Content)
			return err
		}
		last, err = prepare(ctx, r, ev)
		return err
	})
	if err != nil {
		return "", err
	}
	if reach.Problem != "" {
		o.warn(warnMissed, reach.Problem)
	}
	if kind.IsMessage(ev.Kind) && missesEveryone(ev) {
		o.warn(warnMissed, everyoneInThread)
	}
	if s.limitMentions(ctx, community, o.channel, ev, reach) {
		o.warn(warnLimited, mentionsLimited)
	}
	post.Complete(ev)
	if ev.Kind == nostr.KindMessageEdit {
		if err := supersede(ev, last, s.Signer.Now().Unix()); err != nil {
			return "", err
		}
	}
	var with func(*txn.Tx, policy.Verdict) error
	switch {
	case ev.Kind == nostr.KindPutUser:
		with = func(tx *txn.Tx, _ policy.Verdict) error { return checkInvite(ctx, tx, ev) }
	case post != nil:
		with = func(tx *txn.Tx, _ policy.Verdict) error { return post.Record(ctx, tx, ev) }
	}
	return s.commit(ctx, community, ev, with)
}

// findChannel returns the channel with the ID h, if the bot r.Actor can see it.
func findChannel(ctx context.Context, r txn.Reader, h string) (destination, error) {
	if !nostr.ValidChannelID(h) {
		return destination{}, errNoChannel
	}
	ch, err := sqlDestination(r.Community, r.Actor, h).One(ctx, r.Conn)
	if errors.Is(err, pgx.ErrNoRows) {
		return ch, errNoChannel
	} else if err != nil {
		return ch, fmt.Errorf("read channel: %w", err)
	}
	return ch, nil
}

// checkMembership requires the bot to be in ch, unless the token in the origin of ctx may write an event of kind k from
// outside. The commit then applies the channel's own rules for non-members.
func checkMembership(ctx context.Context, r txn.Reader, ch destination, k nostr.Kind) error {
	if ch.Member {
		return nil
	}
	if !hasText(k) && k != nostr.KindReaction && k != nostr.KindDeletion {
		return errNotInChannel
	}
	public, err := sqlHasScope(r.Community, origin.From(ctx).Last().Credential, api.ScopeChatWritePublic).One(ctx, r.Conn)
	if err != nil || !public {
		return cmp.Or[error](err, errNotInChannel)
	}
	return nil
}

// prepare applies the rules that need no lock to an event that is no message. For an edit, it returns the previous one.
func prepare(ctx context.Context, r txn.Reader, ev *nostr.Event) (last edit, err error) {
	switch ev.Kind {
	case nostr.KindReaction, nostr.KindPinMessage, nostr.KindUnpinMessage:
		return last, nil
	case nostr.KindPutUser:
		if slices.ContainsFunc(ev.Tags, func(tag nostr.Tag) bool { return tag.Key() == "p" && len(tag) > 2 }) {
			return last, errRole
		}
		return last, nil
	case nostr.KindEditMetadata:
		for _, tag := range ev.Tags {
			if !slices.Contains([]string{"h", "nonce", "topic", "archived"}, tag.Key()) {
				return last, errSettings
			}
		}
		return last, nil
	default:
		target := policy.FirstReference(ev)
		if target == nil || ev.Tags.Count("e") != 1 {
			return last, fault.New(fault.Invalid, "the event must have one e tag")
		}
		if err := checkPosted(ctx, r, *target); err != nil || ev.Kind != nostr.KindMessageEdit {
			return last, err
		}
		return latestEdit(ctx, r, *target)
	}
}

// checkPosted requires the token in the origin of ctx to have posted an event that still exists.
func checkPosted(ctx context.Context, r txn.Reader, id nostr.ID) error {
	stored, err := sqlOriginOf(r.Community, id).One(ctx, r.Conn)
	if err != nil {
		return fmt.Errorf("read origin: %w", err)
	}
	if by := stored.Last(); by.Means != origin.Token || by.Credential != origin.From(ctx).Last().Credential {
		return errNotPosted
	}
	return nil
}

// checkInvite runs under the community lock, so no message can commit between it and the new members.
func checkInvite(ctx context.Context, tx *txn.Tx, ev *nostr.Event) error {
	args := mayAddArgs{Community: tx.Community, Bot: ev.PubKey, Origin: origin.From(ctx)}
	args.H, _ = ev.Channel()
	if tx.Key != nil {
		args.Relay = tx.Key.PubKey()
	}
	allowed, err := sqlMayAdd(args).One(ctx, tx.Conn)
	if err != nil || !allowed {
		return cmp.Or[error](err, errInvite)
	}
	var keys []string
	for tag := range ev.Tags.All("p") {
		keys = append(keys, tag.Value())
	}
	agent, err := sqlAddsAgent(tx.Community, args.H, keys).One(ctx, tx.Conn)
	if agent {
		return errAgent
	}
	return err
}

// commit publishes ev with the key of its author, a bot, and the origin in ctx. with is as in signer.Write.
func (s *Server) commit(
	ctx context.Context, community tenant.ID, ev *nostr.Event, with func(*txn.Tx, policy.Verdict) error,
) (string, error) {
	w := signer.Write{Community: community, Event: ev, Origin: origin.From(ctx), With: with}
	err := s.DB.Precheck(ctx, community, ev.PubKey, func(r txn.Reader) (err error) {
		w.Key, err = s.Keys.AgentKey(ctx, r, ev.PubKey)
		return err
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return "", errNoBot
	} else if err != nil {
		return "", err
	}
	return s.Signer.Publish(ctx, w)
}

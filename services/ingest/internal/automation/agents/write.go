package agents

import (
	"cmp"
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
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

// maxHeldBytes limits a held event, which its card must show in full.
const maxHeldBytes = 64 << 10

var sqlThreadOf = stmt.Query2[tenant.ID, nostr.ID, nostr.ID](`
SELECT coalesce((SELECT root_id FROM ingest.replies WHERE community_id = $1 AND id = $2), $2)`)

// sqlIsQuietReply reports whether message $2 is a reply in thread $3 that is not also shown in the channel.
var sqlIsQuietReply = stmt.Query3[tenant.ID, nostr.ID, nostr.ID, bool](`
SELECT coalesce(
    (SELECT root_id = $3 AND NOT broadcast FROM ingest.replies WHERE community_id = $1 AND id = $2), false)`)

// toolNames names the tool that the card of a held event shows.
var toolNames = map[nostr.Kind]string{
	nostr.KindChat:             "send_message",
	nostr.KindForumPost:        "send_message",
	nostr.KindForumComment:     "send_message",
	nostr.KindReaction:         "add_reaction",
	nostr.KindCanvas:           "set_canvas",
	nostr.KindOpenConversation: "open_conversation",
}

var (
	errForbidden = fault.New(fault.Restricted, "a turn can do this only in its own thread")
	errHeld      = fault.New(fault.Restricted, "this is outside the turn's thread, so the agent's owner must approve it").
			WithCode(errcode.ApprovalRequired)
)

// Write handles an unsigned event that the scopes of a turn's credential allow. It commits one that is in the turn's
// thread, and holds others for approval. It returns the text of the OK message.
func (s *Server) Write(
	ctx context.Context, community tenant.ID, turnID string, ev *nostr.Event, post *credential.Request,
) (string, error) {
	var t *turn
	var inThread bool
	named := taggedKeys(ev, "p")
	err := s.DB.Precheck(ctx, community, ev.PubKey, func(r txn.Reader) (err error) {
		if t, err = findTurn(ctx, r, turnID); err != nil {
			return err
		}
		if inThread, err = t.contains(ctx, r, ev); err != nil || !inThread {
			return err
		}
		mentioned, _, err := names.Mentioned(ctx, r, t.Channel, ev.Content)
		named = append(named, mentioned...)
		return err
	})
	switch {
	case err != nil:
		return "", err
	case inThread:
		post.Complete(ev)
		return s.commitInTurn(ctx, t, ev, func(tx *txn.Tx) error {
			if !kind.IsMessage(ev.Kind) {
				return nil
			}
			if err := post.Record(ctx, tx, ev); err != nil {
				return err
			}
			return s.handOff(ctx, tx, t, ev, named, false)
		})
	case ev.Kind == nostr.KindMessageEdit: // a card could not show what it replaces
		return "", errForbidden
	}
	return s.hold(ctx, t, ev, post) // ev keeps its ID, by which the turn awaits the approval
}

// contains reports whether ev is a message, reaction or edit that only the readers of t's thread will see.
func (t *turn) contains(ctx context.Context, r txn.Reader, ev *nostr.Event) (bool, error) {
	if h, _ := ev.Tags.First("h"); h != t.H || t.H == "" {
		return false, nil
	}
	var target *nostr.ID
	switch {
	case ev.Kind == nostr.KindMessageEdit:
		target = policy.FirstReference(ev)
	case ev.Kind == nostr.KindReaction:
		if reaction, ok := policy.ReactionOf(ev); ok {
			target = &reaction.Target
		}
	case t.Direct && kind.IsMessage(ev.Kind) && policy.ReplyOf(ev) == nil:
		return true, nil
	case kind.IsMessage(ev.Kind):
		if reply := policy.ReplyOf(ev); reply != nil && !reply.Broadcast && cmp.Or(reply.Root, t.Thread) == t.Thread {
			target = &reply.Parent
		}
	}
	if target == nil {
		return false, nil
	}
	if t.Direct && ev.Kind == nostr.KindMessageEdit { // an edit's target is always in its channel
		return true, nil
	}
	if ev.Kind == nostr.KindMessageEdit { // the agent needed an approval to post a thread's root, or a broadcast
		return sqlIsQuietReply(r.Community, *target, t.Thread).One(ctx, r.Conn)
	}
	root, err := sqlThreadOf(r.Community, *target).One(ctx, r.Conn)
	return root == t.Thread, err
}

// permit checks, under the community lock, that t still runs and that ev shares no file from beyond its
// channels, which it returns.
func (t *turn) permit(ctx context.Context, tx *txn.Tx, ev *nostr.Event) ([]string, error) {
	channels, err := credential.TurnChannels(ctx, tx.Reader, t.Credential)
	if err != nil {
		return nil, err
	}
	token := api.Token{ID: t.Credential, Issuer: t.Agent, Grant: api.Grant{Channels: channels}}
	return channels, credential.CheckFiles(ctx, tx.Reader, token, ev)
}

// isIn reports whether tx commits to t's channel. The ID of a deleted channel can be given to another.
func (t *turn) isIn(tx *txn.Tx) bool {
	return tx.State.Channels[policy.ChannelKey{Community: t.Community, H: t.H}].ID == t.Channel
}

// acting returns a context for the writes that t makes.
func (t *turn) acting(ctx context.Context) context.Context {
	return origin.With(ctx, credential.TurnOrigin(t.Origin, t.Credential, t.Asker, t.Agent))
}

// commitInTurn stores ev and fn's changes if t permits it.
func (s *Server) commitInTurn(ctx context.Context, t *turn, ev *nostr.Event, fn func(*txn.Tx) error) (string, error) {
	with := func(tx *txn.Tx, _ policy.Verdict) error {
		if !t.isIn(tx) {
			return errForbidden
		}
		if _, err := t.permit(ctx, tx, ev); err != nil {
			return err
		}
		return fn(tx)
	}
	return s.publish(t.acting(ctx), t.Agent, signer.Write{Community: t.Community, Event: ev, With: with})
}

// publish completes w with an agent's key and the origin in ctx, and publishes it.
func (s *Server) publish(ctx context.Context, agent nostr.PubKey, w signer.Write) (_ string, err error) {
	if w.Key, err = s.key(ctx, w.Community, agent); err != nil {
		return "", err
	}
	w.Origin = origin.From(ctx)
	return s.Signer.Publish(ctx, w)
}

func (s *Server) key(ctx context.Context, community tenant.ID, agent nostr.PubKey) (key *nostr.SecretKey, err error) {
	err = s.DB.Precheck(ctx, community, agent, func(r txn.Reader) (err error) {
		key, err = s.Keys.AgentKey(ctx, r, agent)
		return err
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, errNoAgent
	}
	return key, err
}

// isRejection reports whether err is the relay's final answer to an event.
func isRejection(err error) bool {
	if _, ok := errors.AsType[*txn.RejectedError](err); ok {
		return true
	}
	e, ok := errors.AsType[*fault.Error](err)
	return ok && !fault.Retryable(e.Reason) && e.Reason != fault.InternalFault && e.Reason != fault.Canceled
}

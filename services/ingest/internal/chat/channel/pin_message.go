package channel

import (
	"context"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Buzz's apps know these texts (NIP-PM).
var (
	notPinnable = policy.Invalid("target is not a message in this channel").WithCode(errcode.TargetEventNotFound)
	pinsFull    = policy.Invalid("pin limit reached").WithCode(errcode.QuotaReached)
)

// pinNotice is the content of the system message about a new pin.
type pinNotice struct {
	Type    string       `json:"type"`
	Actor   nostr.PubKey `json:"actor"`
	Target  nostr.ID     `json:"target_event_id"`
	Command nostr.ID     `json:"command_event_id"`
}

// pinHandler handles kind 40010 or 40011 (NIP-PM), whose payload is one message. A batch has one command for each
// channel, so each reads the list that the previous one stored.
func pinHandler(
	k nostr.Kind, action audit.Action, change func(context.Context, *txn.Tx, *Channel, nostr.ID) (policy.Verdict, error),
) command.Handler[nostr.ID] {
	return command.Handler[nostr.ID]{
		Kind:  k,
		Rules: policy.CommandRules{NeedsKey: true, EmitBytes: policy.MaxEmitBytes},
		Parse: parsePinTarget,
		Execute: func(ctx context.Context, tx *txn.Tx, id nostr.ID) (policy.Verdict, error) {
			ch, err := Load(ctx, tx, tx.Channel, tx.Actor)
			if err != nil {
				return policy.Verdict{}, err
			}
			if v, err := ch.permit(ctx, tx, stepup.Pin, authorizePin); err != nil || !v.Accepted() {
				return v, err
			}
			return change(ctx, tx, ch, id)
		},
		Action: action,
		Object: func(tx *txn.Tx, id nostr.ID) audit.Object { return audit.Event(id).In(tx.Channel) },
	}
}

func parsePinTarget(ve *policy.ValidatedEvent) (nostr.ID, policy.Verdict) {
	value, _ := ve.Event.Tags.First("e")
	id, err := nostr.ParseID(value)
	switch {
	case err != nil, ve.Event.Tags.Count("e") != 1:
		return id, policy.Invalid("exactly one e tag must name the message")
	case ve.Event.Content != "":
		return id, policy.Invalid("the content must be empty")
	}
	return id, policy.Verdict{}
}

// authorizePin allows the members who post, and those who manage the channel from outside.
func authorizePin(ch *Channel) policy.Verdict {
	if v := ch.CheckVisible(); !v.Accepted() || ch.CanManage() {
		return v
	}
	return ch.CheckPoster()
}

func pinMessage(ctx context.Context, tx *txn.Tx, ch *Channel, id nostr.ID) (policy.Verdict, error) {
	if ch.Archived {
		return policy.ChannelArchived, nil
	}
	added, v, err := addPin(ctx, tx, ch, id)
	if added {
		EmitNotice(tx, ch, pinNotice{Type: "message_pinned", Actor: tx.Actor, Target: id, Command: tx.Event.ID})
	}
	return v, err
}

// addPin puts a message first unless it is pinned already, and drops the pins whose events are gone.
func addPin(ctx context.Context, tx *txn.Tx, ch *Channel, id nostr.ID) (added bool, v policy.Verdict, err error) {
	current, err := currentPins(ctx, tx, ch)
	if err != nil {
		return false, v, err
	}
	first := nostr.Tag{"e", id.String()}
	pins := append(Pins{first}, current...)
	found, err := pins.lookUp(ctx, tx, ch)
	if err != nil {
		return false, v, err
	}
	pins = slices.DeleteFunc(pins, func(pin nostr.Tag) bool { return pin.Key() == "e" && found[pin.Value()].Kind == nil })
	switch k := found[id.String()].Kind; {
	case k == nil, !kind.IsMessage(*k):
		return false, notPinnable, nil
	case current.has(first):
		return false, v, nil
	case len(pins) > MaxPins:
		return false, pinsFull, nil
	}
	pins.emit(tx, ch.H)
	return true, v, nil
}

// ImportPin pins or unpins a message of channel h, which must exist, without a notice. It returns a
// *txn.RejectedError if the message is missing or the list is full.
func ImportPin(ctx context.Context, tx *txn.Tx, h string, id nostr.ID, pinned bool) error {
	ch, err := Load(ctx, tx, h, tx.Actor)
	if err != nil {
		return err
	}
	if !pinned {
		tx.Audit(audit.EventUnpinned, audit.Event(id).In(h).With("cause", "import"))
		_, err := unpinMessage(ctx, tx, ch, id)
		return err
	}
	added, v, err := addPin(ctx, tx, ch, id)
	if !v.Accepted() {
		return &txn.RejectedError{Verdict: v}
	}
	if added {
		tx.Audit(audit.EventPinned, audit.Event(id).In(h).With("cause", "import"))
	}
	return err
}

// unpinMessage also works in an archived channel, like other commands that only remove something.
func unpinMessage(ctx context.Context, tx *txn.Tx, ch *Channel, id nostr.ID) (policy.Verdict, error) {
	pins, err := currentPins(ctx, tx, ch)
	if i := slices.IndexFunc(pins, func(pin nostr.Tag) bool { return pin.Value() == id.String() }); i >= 0 {
		slices.Delete(pins, i, i+1).emit(tx, ch.H)
	}
	return policy.Verdict{}, err
}

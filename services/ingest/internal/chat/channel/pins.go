package channel

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// sqlPins returns the pin list of channel $2, whose h value has the key $3. A deleted channel can have
// left a list with the same address.
var sqlPins = stmt.Query3[tenant.ID, int64, []byte, commitlog.JSON](`
SELECT e.body FROM ingest.relay_keys k
CROSS JOIN ingest.addresses_by_key($1, 39005, k.pubkey, $3) AS a
CROSS JOIN ingest.events_by_id($1, a.id) AS e
WHERE e.channel_id = $2
ORDER BY a.created_at DESC LIMIT 1`, stmt.Scans("relay_keys"))

// MaxPins is the maximum length of a channel's pin list.
const MaxPins = 100

// Pins is the payload of kind 9010: the e and a tags that replace a channel's pin list, in display
// order. The relay keeps the list only as the kind 39005 event that mirrors it (NIP-29).
//
// The references are not looked up. A list therefore stays valid after a pinned event is deleted,
// and a verdict does not reveal which events exist.
type Pins nostr.Tags

var pinsHandler = command.Handler[Pins]{
	Kind:    nostr.KindUpdatePinList,
	Rules:   policy.CommandRules{NeedsKey: true, EmitBytes: policy.MaxEmitBytes},
	Parse:   func(ve *policy.ValidatedEvent) (Pins, policy.Verdict) { return parsePins(ve.Event.Tags) },
	Execute: updatePins,
	Action:  audit.ChannelPinsUpdated,
	Object: func(tx *txn.Tx, p Pins) audit.Object {
		return audit.Channel(tx.Channel).With("count", strconv.Itoa(len(p)))
	},
}

// parsePins returns the distinct references in tags, without their relay hints.
func parsePins(tags nostr.Tags) (Pins, policy.Verdict) {
	var pins Pins
	for _, t := range tags {
		switch t.Key() {
		case "e":
			if _, err := nostr.ParseID(t.Value()); err != nil {
				return nil, policy.Invalid("a pinned e tag must be an event ID")
			}
		case "a":
			if _, _, ok := policy.ParseAddress(t.Value()); !ok {
				return nil, policy.Invalid("a pinned a tag must be an event address")
			}
		default:
			continue
		}
		if !slices.ContainsFunc(pins, func(pin nostr.Tag) bool { return pin.Value() == t.Value() }) {
			pins = append(pins, nostr.Tag{t.Key(), t.Value()})
		}
		if len(pins) > MaxPins {
			return nil, policy.Invalid(fmt.Sprintf("too many pins (maximum %d)", MaxPins)).WithCode(errcode.QuotaReached)
		}
	}
	return pins, policy.Verdict{}
}

// Authorize checks that the actor manages the channel. A conversation has no managers, so each of
// its participants may pin.
func (Pins) Authorize(ch *Channel) policy.Verdict {
	if v := ch.CheckVisible(); !v.Accepted() {
		return v
	}
	if ch.Type != Direct && !ch.CanManage() {
		return policy.Restricted("only the channel's owners and admins can change its pins").
			WithCode(errcode.ChannelAdminRequired)
	}
	return policy.Verdict{}
}

func updatePins(ctx context.Context, tx *txn.Tx, p Pins) (policy.Verdict, error) {
	ch, err := Load(ctx, tx, tx.Channel, tx.Actor)
	if err != nil {
		return policy.Verdict{}, err
	}
	if v, err := ch.permit(ctx, tx, stepup.Pin, p.Authorize); err != nil || !v.Accepted() {
		return v, err
	}
	if ch.Archived {
		current, err := PinTags(ctx, tx.Reader, ch)
		if err != nil {
			return policy.Verdict{}, err
		}
		if p.addsTo(current) {
			return policy.ChannelArchived, nil
		}
	}
	p.emit(tx, ch.H)
	return policy.Verdict{}, nil
}

// addsTo reports whether p has a pin that is not in current.
func (p Pins) addsTo(current nostr.Tags) bool {
	return slices.ContainsFunc(p, func(pin nostr.Tag) bool {
		return !slices.ContainsFunc(current, func(t nostr.Tag) bool { return slices.Equal(t, pin) })
	})
}

func (p Pins) emit(tx *txn.Tx, h string) {
	tx.Emit(txn.Draft{Kind: nostr.KindChannelPins, Channel: h, Tags: append(nostr.Tags{{"d", h}}, p...)})
}

// ImportPins gives a new channel the pin list among another relay's state events, which start with its
// metadata. It ignores a list that a command could not have set.
func ImportPins(tx *txn.Tx, state []*nostr.Event) {
	for _, list := range state {
		if pins, _ := parsePins(list.Tags); list.Kind == nostr.KindChannelPins && len(pins) > 0 {
			pins.emit(tx, state[0].DTag())
		}
	}
}

// PinTags returns the tags of ch's kind 39005 event, or nil if it has none. It needs no lock.
func PinTags(ctx context.Context, r txn.Reader, ch *Channel) (nostr.Tags, error) {
	var raw commitlog.JSON
	switch err := sqlPins(r.Community, ch.ID, postgres.TagKey(ch.H)).Scan(ctx, r.Conn, &raw); {
	case errors.Is(err, pgx.ErrNoRows):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read pin list: %w", err)
	}
	ev, err := wire.DecodeEvent(raw, wire.Limits{})
	if err != nil {
		return nil, fmt.Errorf("decode pin list: %w", err)
	}
	return ev.Tags, nil
}

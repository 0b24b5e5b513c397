package channel

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Kind 39005 (NIP-29) is the only store of a channel's pins. Kind 30623 (NIP-PM) is signed with it, and repeats its e
// tags.

type pinsArgs struct {
	Community tenant.ID
	ChannelID int64
	D         []byte
	Signer    nostr.PubKey
}

// sqlPins returns a channel's pin list under any relay key. A deleted channel can have left a list with the same
// address.
var sqlPins = stmt.Query[pinsArgs, commitlog.JSON](`
SELECT e.body FROM (SELECT @signer::bytea AS pubkey UNION SELECT pubkey FROM ingest.relay_keys) AS k
CROSS JOIN ingest.addresses_by_key(@community, 39005, k.pubkey, @d) AS a
CROSS JOIN ingest.events_by_id(@community, a.id) AS e
WHERE e.channel_id = @channel_id
ORDER BY a.created_at DESC LIMIT 1`, stmt.Scans("relay_keys"))

type pinnedRow struct {
	ID string
	// Kind is nil unless the event is in the channel.
	Kind *nostr.Kind
	// Removed is true if someone has asked to delete the event.
	Removed bool
}

// sqlPinned describes the events with the hex IDs $3 for channel $2.
var sqlPinned = stmt.Query3[tenant.ID, int64, []string, pinnedRow](`
SELECT q.id, e.kind, EXISTS (SELECT FROM ingest.banned_events_by_id($1, decode(q.id, 'hex')))
    OR EXISTS (SELECT FROM ingest.tombstones t WHERE t.community_id = $1 AND t.id = decode(q.id, 'hex') OFFSET 0)
    AS removed
FROM unnest($3::text[]) AS q (id)
LEFT JOIN ingest.events_by_id($1, decode(q.id, 'hex')) AS e
    ON e.channel_id = $2 AND `+access.Live("$1", "e", access.DatabaseTime), stmt.Uses("tombstones_pkey"))

// MaxPins is the maximum length of a channel's pin list.
const MaxPins = 250

// Pins is the payload of kind 9010: the e and a tags that replace a channel's pin list, in display
// order. It may name events that do not exist, so a verdict does not reveal which do.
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
		return policy.Restricted("only the channel's owners and admins can replace its pins").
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
		current, err := currentPins(ctx, tx, ch)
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
func (p Pins) addsTo(current Pins) bool {
	return slices.ContainsFunc(p, func(pin nostr.Tag) bool { return !current.has(pin) })
}

func (p Pins) has(pin nostr.Tag) bool {
	return slices.ContainsFunc(p, func(t nostr.Tag) bool { return slices.Equal(t, pin) })
}

// lookUp describes the events in p's e tags, by their IDs in hex.
func (p Pins) lookUp(ctx context.Context, tx *txn.Tx, ch *Channel) (map[string]pinnedRow, error) {
	var ids []string
	for tag := range nostr.Tags(p).All("e") {
		ids = append(ids, tag.Value())
	}
	found := map[string]pinnedRow{}
	if err := sqlPinned(tx.Community, ch.ID, ids).Each(ctx, tx.Conn, func(row pinnedRow) error {
		found[row.ID] = row
		return nil
	}); err != nil {
		return nil, fmt.Errorf("look up pinned events: %w", err)
	}
	return found, nil
}

func (p Pins) emit(tx *txn.Tx, h string) {
	tx.Emit(txn.Draft{Kind: nostr.KindChannelPins, Channel: h, Tags: append(nostr.Tags{{"d", h}}, p...)})
	tags := slices.AppendSeq(nostr.Tags{{"d", h}, {"h", h}}, nostr.Tags(p).All("e"))
	tx.Emit(txn.Draft{Kind: nostr.KindPinnedMessages, Channel: h, Tags: tags})
}

// refreshPins signs ch's pins again, if it has any, without the events that were deleted. Other missing events stay,
// because an import stores the pins before the messages.
func refreshPins(ctx context.Context, tx *txn.Tx, ch *Channel) error {
	pins, err := currentPins(ctx, tx, ch)
	if err != nil || len(pins) == 0 {
		return err
	}
	found, err := pins.lookUp(ctx, tx, ch)
	if err != nil {
		return err
	}
	slices.DeleteFunc(pins, func(pin nostr.Tag) bool {
		row := found[pin.Value()]
		return row.Kind == nil && row.Removed
	}).emit(tx, ch.H)
	return nil
}

func currentPins(ctx context.Context, tx *txn.Tx, ch *Channel) (Pins, error) {
	var signer nostr.PubKey
	if tx.Key != nil {
		signer = tx.Key.PubKey()
	}
	tags, err := readPinTags(ctx, tx.Reader, ch, signer)
	return Pins(slices.DeleteFunc(tags, func(t nostr.Tag) bool { return t.Key() == "d" })), err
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
	return readPinTags(ctx, r, ch, nostr.PubKey{})
}

// readPinTags also finds a list by signer, which need not be registered as a relay key.
func readPinTags(ctx context.Context, r txn.Reader, ch *Channel, signer nostr.PubKey) (nostr.Tags, error) {
	var raw commitlog.JSON
	args := pinsArgs{Community: r.Community, ChannelID: ch.ID, D: postgres.TagKey(ch.H), Signer: signer}
	switch err := sqlPins(args).Scan(ctx, r.Conn, &raw); {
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

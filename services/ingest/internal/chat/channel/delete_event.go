package channel

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type channelEventArgs struct {
	Community tenant.ID
	ID        nostr.ID
	ChannelID int64
	Actor     nostr.PubKey
}

type channelEventRow struct {
	Body       commitlog.JSON
	OwnsAuthor bool
}

// sqlChannelEvent returns an event in the channel that is visible, or that is hidden and by @actor, and whether an
// agent of @actor wrote it. A workflow that @actor has from a merged key counts as such an event.
var sqlChannelEvent = stmt.Query[channelEventArgs, channelEventRow](`
SELECT e.body, `+access.Owns("@community", "@actor", "e.pubkey")+` OR e.kind = 30620 AND EXISTS (
    SELECT FROM workflow.definitions d WHERE d.community_id = @community AND d.channel_id = @channel_id
        AND d.version = e.id AND d.owner IS NOT DISTINCT FROM @actor OFFSET 0) AS owns_author
FROM ingest.events e
WHERE e.community_id = @community AND e.id = @id AND e.channel_id IS NOT DISTINCT FROM @channel_id
    AND (`+access.Live("@community", "e", access.DatabaseTime)+`
        OR e.pubkey = @actor AND `+access.Hidden("e")+`)`, stmt.Uses("definitions_channel"))

type banChannelEventArgs struct {
	Community tenant.ID
	ID        nostr.ID
	Reason    string
	Actor     nostr.PubKey
}

// sqlBanChannelEvent keeps an existing ban unchanged.
var sqlBanChannelEvent = stmt.Exec[banChannelEventArgs](`
INSERT INTO ingest.banned_events (community_id, id, reason, decided_by) VALUES (@community, @id, @reason, @actor)
ON CONFLICT DO NOTHING`)

type tombstoneArgs struct {
	Community tenant.ID
	ID        nostr.ID
	PubKey    nostr.PubKey
	Deletion  nostr.ID
	Thread    []byte
}

var sqlTombstone = stmt.Exec[tombstoneArgs](`
INSERT INTO ingest.tombstones (community_id, id, pubkey, deletion_id, thread_id)
VALUES (@community, @id, @pubkey, @deletion, @thread)
ON CONFLICT DO NOTHING`)

// DeleteEvent is the payload of kind 9005, which deletes one event from a channel.
type DeleteEvent struct {
	Target nostr.ID
	reason removalReason

	cause string // "moderation" once another person's event has gone to the trash
}

var deleteEventHandler = command.Handler[*DeleteEvent]{
	Kind:    nostr.KindDeleteEvent,
	Rules:   policy.CommandRules{EmitBytes: policy.SummaryBytes + policy.EnvelopeOverhead + removalNoticeBytes},
	Parse:   parseDeleteEvent,
	Execute: deleteEvent,
	Action:  audit.EventDeleted,
	Object: func(tx *txn.Tx, d *DeleteEvent) audit.Object {
		return audit.Event(d.Target).In(tx.Channel).With("cause", d.cause)
	},
}

func parseDeleteEvent(ve *policy.ValidatedEvent) (*DeleteEvent, policy.Verdict) {
	if ve.Event.Tags.Count("e")+ve.Event.Tags.Count("a") != 1 {
		return nil, policy.Invalid("deletion events must reference exactly one target via e tag")
	}
	e, _ := ve.Event.Tags.First("e")
	id, err := nostr.ParseID(e)
	if err != nil {
		return nil, policy.Invalid("missing or invalid e tag")
	}
	reason, v := parseRemovalReason(ve.Event.Tags)
	return &DeleteEvent{Target: id, reason: reason}, v
}

// curationNotice is the content of the system message about a deletion.
type curationNotice struct {
	Type        string `json:"type"`
	Actor       string `json:"actor,omitempty"`
	TargetEvent string `json:"target_event_id"`
	removalReason
}

// removalReason is a moderator's public explanation for deleting a message.
type removalReason struct {
	ActionID string `json:"action_id,omitempty"`
	Code     string `json:"reason_code,omitempty"`
	Text     string `json:"public_reason,omitempty"`
}

const (
	maxReasonBytes = 1024
	// removalNoticeBytes allows for three fields in which every byte is escaped twice.
	removalNoticeBytes = 3*7*maxReasonBytes + 1024 + policy.EnvelopeOverhead
)

func parseRemovalReason(tags nostr.Tags) (r removalReason, v policy.Verdict) {
	field := func(name string) string {
		v = cmp.Or(v, policy.CheckOptionalTag(tags, name, maxReasonBytes))
		value, _ := tags.First(name)
		return value
	}
	r = removalReason{field("action_id"), field("reason_code"), field("public_reason")}
	return r, v
}

// TargetEvent describes the event to delete.
type TargetEvent struct {
	Author nostr.PubKey
	Kind   nostr.Kind
	// Owned reports whether the author is one of the actor's agents (NIP-OA).
	Owned bool
}

// notDeletable covers both missing and forbidden targets, so it does not reveal which events exist.
var notDeletable = policy.Invalid("target event not found or not yours to delete").WithCode(errcode.TargetEventNotFound)

// Authorize checks that actor may delete target, which is nil if the channel has no such event.
// Authors may delete their own events. An agent's owner and the channel's managers may delete only
// kinds that all members can read. Relay-signed events and commands cannot be deleted, except for
// workflow definitions.
func (d *DeleteEvent) Authorize(ch *Channel, actor nostr.PubKey, target *TargetEvent) policy.Verdict {
	if v := ch.CheckVisible(); !v.Accepted() {
		return v
	}
	if d.reason != (removalReason{}) && !ch.actingRole().Manages() {
		// Clients present the reason as a statement by the moderators.
		return policy.Invalid("only owners/admins may give a moderation reason").WithCode(errcode.ChannelAdminRequired)
	}
	if target == nil {
		return notDeletable
	}
	rules := kind.Of(target.Kind)
	switch {
	case rules.Sender == kind.Command && target.Kind != nostr.KindWorkflow, rules.Sender == kind.Relay:
		return notDeletable
	case target.Author == actor:
		return policy.Verdict{}
	case rules.Readers == kind.Public && (target.Owned || ch.actingRole().Manages()):
		return policy.Verdict{}
	}
	return notDeletable
}

// deleteEvent erases the target and leaves a tombstone if the actor is the author or the author's owner.
// Otherwise, it hides and bans the target.
func deleteEvent(ctx context.Context, tx *txn.Tx, d *DeleteEvent) (policy.Verdict, error) {
	actor := tx.Actor
	ch, err := Load(ctx, tx, tx.Channel, actor)
	if err != nil {
		return policy.Verdict{}, err
	}
	ev, owned, err := readEvent(ctx, tx, ch, d.Target)
	if err != nil {
		return policy.Verdict{}, err
	}
	var target *TargetEvent
	if ev != nil && !kind.IsAccessNotice(ev) {
		target = &TargetEvent{Author: ev.PubKey, Kind: ev.Kind, Owned: owned}
	}
	authorize := func(ch *Channel) policy.Verdict { return d.Authorize(ch, actor, target) }
	if v, err := ch.permit(ctx, tx, RemovalExemption(ev), authorize); err != nil || !v.Accepted() {
		return v, err
	}
	isOwn := target.Author == actor || target.Owned
	if !isOwn { // permit has checked this only for the community's moderators
		if err := tx.CheckSignIn(ctx, RemovalExemption(ev)); err != nil {
			return policy.Verdict{}, err
		}
	}
	if kind.Of(ev.Kind).Readers == kind.Public && ev.Kind != nostr.KindWorkflow {
		EmitNotice(tx, ch, curationNotice{
			Type: "message_deleted", Actor: actor.String(), TargetEvent: ev.ID.String(), removalReason: d.reason,
		})
	}
	if isOwn {
		tx.Erase(ev)
		return policy.Verdict{}, tx.Run(ctx, "insert tombstone", sqlTombstone(tombstoneArgs{
			Community: tx.Community, ID: ev.ID, PubKey: ev.PubKey, Deletion: tx.Event.ID, Thread: policy.ThreadOf(ev),
		}))
	}
	d.cause = "moderation"
	tx.Hide(ev)
	return policy.Verdict{}, tx.Run(ctx, "ban event", sqlBanChannelEvent(banChannelEventArgs{
		Community: tx.Community, ID: ev.ID, Reason: "deleted in channel " + ch.H, Actor: actor,
	}))
}

// RemovalExemption returns the exemption for a moderator who moves ev to the trash. ev may be nil. Commands,
// replaceable state and the relay's records are not messages. Removing one can stop a workflow, take away the
// community's emoji or hide who was added.
func RemovalExemption(ev *nostr.Event) stepup.Exemption {
	if ev == nil || kind.IsCommand(ev) || !ev.Kind.IsRegular() || kind.Of(ev.Kind).Sender == kind.Relay {
		return stepup.None
	}
	return stepup.Trash
}

// AnnounceRemoval tells the readers of channel h that a community moderator deleted ev, without
// naming the moderator. It announces only content that all of them could read. It requires the
// community lock.
func AnnounceRemoval(ctx context.Context, tx *txn.Tx, h string, ev *nostr.Event) error {
	rules := kind.Of(ev.Kind)
	if rules.Readers != kind.Public || rules.Sender == kind.Relay || rules.Sender == kind.Command {
		return nil
	}
	ch, err := Load(ctx, tx, h, tx.Actor)
	if err == nil && ch.Exists {
		EmitNotice(tx, ch, curationNotice{Type: "message_deleted", TargetEvent: ev.ID.String()})
	}
	return err
}

// readEvent returns an event in ch, or nil, and whether one of the actor's agents wrote it.
func readEvent(
	ctx context.Context, tx *txn.Tx, ch *Channel, id nostr.ID,
) (ev *nostr.Event, owned bool, err error) {
	args := channelEventArgs{Community: tx.Community, ID: id, ChannelID: ch.ID, Actor: tx.Actor}
	row, err := sqlChannelEvent(args).One(ctx, tx.Conn)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return nil, false, nil
	case err != nil:
		return nil, false, fmt.Errorf("look up target event: %w", err)
	}
	if ev, err = wire.DecodeEvent(row.Body, wire.Limits{}); err != nil {
		return nil, false, fmt.Errorf("decode stored event: %w", err)
	}
	return ev, row.OwnsAuthor, nil
}

// ImportRemoval applies a kind 9005 command that another relay authorized. It erases and bans the
// target if that is in channel h.
func ImportRemoval(ctx context.Context, tx *txn.Tx, h string, target nostr.ID) error {
	ch, err := Load(ctx, tx, h, tx.Actor)
	if err != nil {
		return err
	}
	ev, _, err := readEvent(ctx, tx, ch, target)
	if err != nil || ev == nil {
		return err
	}
	tx.Erase(ev)
	tx.Audit(audit.EventDeleted, audit.Event(target).In(h))
	return tx.Run(ctx, "ban event", sqlBanChannelEvent(banChannelEventArgs{
		Community: tx.Community, ID: target, Reason: "deleted in channel " + h, Actor: tx.Actor,
	}))
}

package moderation

import (
	"context"
	"fmt"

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
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/modlog"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type targetArgs struct {
	access.Reader
	ID nostr.ID
}

// eventTarget describes an event ID to a moderator.
type eventTarget struct {
	// Body is nil unless the event is stored, and the moderator may act on it.
	Body commitlog.JSON
	// H is the event's channel, if it has one.
	H              string
	Hidden, Banned bool
}

var sqlEventTarget = stmt.Query[targetArgs, eventTarget](access.ReaderCTE + `
SELECT CASE WHEN ` + access.ModeratedStoredEvent + `
        AND (` + access.Unexpired("e", "@now") + ` OR b.id IS NOT NULL) THEN e.body END AS body,
    coalesce(c.h, '') AS h, ` + access.Hidden("e") + ` AS hidden, b.id IS NOT NULL AS banned
FROM (SELECT) AS one
LEFT JOIN ingest.events_by_id(@community, @id) AS e ON true
LEFT JOIN ingest.banned_events_by_id(@community, @id) AS b ON true
LEFT JOIN ingest.channels_by_id(@community, e.channel_id) AS c ON true`)

type banEventArgs struct {
	Community tenant.ID
	ID        nostr.ID
	Reason    string
	Actor     nostr.PubKey
}

var sqlBanEvent = stmt.Exec[banEventArgs](`
INSERT INTO ingest.banned_events (community_id, id, reason, decided_by) VALUES (@community, @id, @reason, @actor)`)

var sqlUnbanEvent = stmt.Exec2[tenant.ID, nostr.ID](`
DELETE FROM ingest.banned_events WHERE community_id = $1 AND id = $2`)

// sqlExpireRemoval removes the command and the notice that told clients to drop the banned event $2. Only the
// notice's content names the event. A packed body holds that ID as bytes.
var sqlExpireRemoval = stmt.Exec2[tenant.ID, nostr.ID](`
UPDATE ingest.events SET expires_at = `+access.EraseNow+` WHERE ctid = ANY (ARRAY(
    SELECT (SELECT ctid FROM ingest.events WHERE community_id = $1 AND seq = t.seq) FROM ingest.event_tags t
    WHERE t.key = ingest.index_key($1, 'e', ingest.tag_key($2)) AND t.community_id = $1 AND t.kind = 9005
    UNION ALL
    SELECT (SELECT n.ctid FROM ingest.events n
        WHERE n.community_id = $1 AND n.channel_id = e.channel_id AND nullif(n.kind, 9) = 40099
            AND n.ord >= floor(extract(epoch FROM b.decided_at))::bigint << 30
            AND n.expires_at IS DISTINCT FROM `+access.EraseNow+`
            AND position(convert_to('"target_event_id\":\"', 'UTF8') || '\x00'::bytea || e.id IN n.body) > 0
        ORDER BY n.ord LIMIT 1)
    FROM ingest.events_by_id($1, $2) AS e CROSS JOIN ingest.banned_events_by_id($1, $2) AS b))`,
	stmt.Uses("event_tags_key", "events_channel_kind"))

var (
	// TargetNotFound rejects the removal of something that is missing, or that the moderator may not act on.
	TargetNotFound = policy.Invalid("target not found").WithCode(errcode.TargetEventNotFound)

	stateProtected = policy.Restricted("the relay's own state cannot be deleted; change what it describes")
)

// readTarget also returns the decoded Body, or nil.
func readTarget(ctx context.Context, tx *txn.Tx, id nostr.ID) (eventTarget, *nostr.Event, error) {
	reader := access.Reader{Community: tx.Community, Keys: []nostr.PubKey{tx.Actor}, Now: tx.Now}
	target, err := sqlEventTarget(targetArgs{Reader: reader, ID: id}).One(ctx, tx.Conn)
	if err != nil {
		return target, nil, fmt.Errorf("read target event: %w", err)
	}
	if target.Body == nil {
		return target, nil, nil
	}
	ev, err := wire.DecodeEvent(target.Body, wire.Limits{})
	return target, ev, err
}

// BanEvent hides an event, blocks its resubmission and closes the reports about it. It fails with TargetNotFound
// unless the event is banned already, the moderator can read it, or one of its readers has reported it.
func BanEvent(id nostr.ID) Change {
	return Change{
		entry:  modlog.Entry{Action: modlog.Delete, Event: id[:]},
		action: audit.EventBanned, object: audit.Event(id), exemption: stepup.Trash,
		apply: func(ctx context.Context, tx *changeTx) error {
			if err := asError(banEvent(ctx, tx, id)); err != nil {
				return err
			}
			return tx.Run(ctx, "close reports", sqlDecideReports(tx.Community, id, tx.Actor))
		},
	}
}

// readTarget also makes the event's channel that of the change, if the moderator may act on the event.
func (tx *changeTx) readTarget(ctx context.Context, id nostr.ID) (eventTarget, *nostr.Event, error) {
	target, ev, err := readTarget(ctx, tx.Tx, id)
	if ev != nil {
		tx.channel = target.H
	}
	return target, ev, err
}

func banEvent(ctx context.Context, tx *changeTx, id nostr.ID) (policy.Verdict, error) {
	target, ev, err := tx.readTarget(ctx, id)
	switch {
	case err != nil || target.Banned:
		return policy.Verdict{}, err
	case ev == nil:
		return TargetNotFound, nil
	case kind.Of(ev.Kind).Sender == kind.Relay && ev.Tags.Count("transfer") > 0 || kind.IsAccessNotice(ev):
		return AnnouncementProtected, nil
	case kind.Of(ev.Kind).Sender == kind.Relay && !ev.Kind.IsRegular():
		return stateProtected, nil
	}
	if err := tx.CheckSignIn(ctx, channel.RemovalExemption(ev)); err != nil {
		return policy.Verdict{}, err
	}
	args := banEventArgs{Community: tx.Community, ID: id, Reason: tx.reason, Actor: tx.Actor}
	if err := tx.Run(ctx, "ban event", sqlBanEvent(args)); err != nil {
		return policy.Verdict{}, err
	}
	tx.Hide(ev)
	return policy.Verdict{}, channel.AnnounceRemoval(ctx, tx.Tx, target.H, ev)
}

// AllowEvent closes the reports about an event, lifts its ban, and restores it unless it has been erased. It leaves
// a hidden event as it is if the moderator may not act on it.
func AllowEvent(id nostr.ID) Change {
	return Change{
		entry:  modlog.Entry{Action: modlog.AllowEvent, Event: id[:]},
		action: audit.EventAllowed, object: audit.Event(id),
		apply: func(ctx context.Context, tx *changeTx) error {
			if err := tx.Run(ctx, "close reports", sqlDecideReports(tx.Community, id, tx.Actor)); err != nil {
				return err
			}
			switch target, ev, err := tx.readTarget(ctx, id); {
			case err != nil, target.Hidden && ev == nil:
				return err
			case target.Hidden:
				return RestoreEvent(ctx, tx.Tx, ev)
			}
			return tx.Run(ctx, "lift event ban", sqlUnbanEvent(tx.Community, id))
		},
	}
}

// RestoreEvent undoes a moderator's removal of a hidden event. It authorizes nobody, and requires the community lock.
func RestoreEvent(ctx context.Context, tx *txn.Tx, ev *nostr.Event) error {
	if err := tx.Run(ctx, "withdraw notice of removal", sqlExpireRemoval(tx.Community, ev.ID)); err != nil {
		return err
	}
	tx.Show(ev)
	return tx.Run(ctx, "lift event ban", sqlUnbanEvent(tx.Community, ev.ID))
}

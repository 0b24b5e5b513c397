// Package modlog maintains the moderation log that owners and admins read through the relay. Unlike
// the audit log, it includes the moderator's free-text reason.
package modlog

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type appendArgs struct {
	Community tenant.ID
	Action    string
	Actor     nostr.PubKey
	CommandID []byte
	PubKey    []byte
	Event     []byte
	Report    []byte
	Subject   string
	Reason    string
	Until     int64
}

var sqlAppend = stmt.Exec[appendArgs](`
INSERT INTO ingest.moderation_actions (community_id, action, actor, command_id, pubkey, event_id, report_id, subject,
    reason, expires_at)
VALUES (@community, @action, @actor, @command_id, @pubkey, @event, @report, @subject, @reason,
    to_timestamp(nullif(@until::bigint, 0)))`)

// sqlPrune deletes up to $2 entries older than $1 but keeps each community's newest $3. It scans in ID
// order, which approximates time order.
var sqlPrune = stmt.Exec3[clock.Time, int, int](`
DELETE FROM ingest.moderation_actions a
USING (
    SELECT old.community_id, old.id
    FROM ingest.communities c
    CROSS JOIN LATERAL (
        SELECT m.id FROM ingest.moderation_actions m WHERE m.community_id = c.id ORDER BY m.id DESC OFFSET $3 LIMIT 1
    ) AS newest
    CROSS JOIN LATERAL (
        SELECT m.community_id, m.id, m.decided_at FROM ingest.moderation_actions m
        WHERE m.community_id = c.id AND m.id <= newest.id ORDER BY m.id LIMIT $2
    ) AS old
    WHERE old.decided_at < $1 AND NOT public.is_backdated(old.decided_at, $1)
    LIMIT $2
) AS q
WHERE a.ctid = (SELECT ctid FROM ingest.moderation_actions WHERE community_id = q.community_id AND id = q.id)`,
	stmt.Scans("communities"), stmt.Uses("moderation_actions_pkey"))

// Action names. Resolving a report logs the report's action instead.
const (
	Ban          = "ban"
	Unban        = "unban"
	Timeout      = "timeout"
	Untimeout    = "untimeout"
	Allow        = "allow"
	Kick         = "kick"
	Role         = "role"
	Delete       = "delete"
	AllowEvent   = "allow-event"
	AllowKind    = "allow-kind"
	DisallowKind = "disallow-kind"
	Block        = "block"
	Unblock      = "unblock"
	Describe     = "describe"
)

// Entry is one moderation decision.
type Entry struct {
	Action string
	// PubKey, Event and Report identify the targets. Unused ones are nil.
	PubKey, Event, Report []byte
	// Subject is an additional argument, such as a role, a kind or a network.
	Subject string
	// Reason is the moderator's explanation, if any.
	Reason string
	// Until is the expiration in Unix seconds, or 0 for none.
	Until int64
}

// Append logs a decision made by tx.Actor.
func Append(ctx context.Context, tx *txn.Tx, e Entry) error {
	var commandID []byte
	if tx.Event != nil {
		commandID = tx.Event.ID[:]
	}
	return tx.Run(ctx, "append to moderation log", sqlAppend(appendArgs{
		Community: tx.Community, Action: e.Action, Actor: tx.Actor, CommandID: commandID, PubKey: e.PubKey,
		Event: e.Event, Report: e.Report, Subject: e.Subject, Reason: e.Reason, Until: e.Until,
	}))
}

// Prune deletes up to limit entries older than before and returns the number deleted. It keeps each
// community's newest api.MaxModerationLimit entries.
func Prune(ctx context.Context, db txn.DB, before clock.Time, limit int) (int, error) {
	return db.Prune(ctx, "prune moderation log", sqlPrune(before, limit, api.MaxModerationLimit))
}

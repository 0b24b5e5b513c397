package store

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/eventlog"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/tenant"
)

// Report is a NIP-56 report and its outcome.
type Report struct {
	// Event is the signed report, as JSON.
	Event []byte
	// Channel is the reported event's channel, if the moderator can read it.
	Channel string
	// Status is open, resolved, dismissed or escalated.
	Status string
	// Action, DecidedBy and DecidedAt describe the report's resolution, if it has one.
	Action    string
	DecidedBy []byte
	DecidedAt *time.Time
}

// Action is an entry in the moderation log.
type Action struct {
	Action                                      string
	Actor, CommandID, PubKey, EventID, ReportID []byte
	Subject, Reason                             string
	ExpiresAt                                   *time.Time
	DecidedAt                                   time.Time
}

// Restriction is an active ban or timeout.
type Restriction struct {
	PubKey    []byte
	Banned    bool
	Reason    string
	DecidedBy []byte
	DecidedAt time.Time
	ExpiresAt *time.Time
}

var (
	// decisions selects the outcome of reports $2, given their first targets $3 and creation times $4.
	// A NIP-86 decision on a target resolves all reports about it up to that time. It also selects
	// each target's channel if user $5 can read it.
	//
	// Index: report_decisions_pkey, decided_reports_pkey, banned_events_pkey, events_id,
	// channels_pkey, channel_members_pkey.
	decisions = `
SELECT coalesce(r.status, CASE
        WHEN EXISTS (SELECT FROM ingest.decided_reports d
                WHERE d.community_id = $1 AND d.target_id = q.target
                    AND extract(epoch FROM d.decided_at) >= q.reported_at OFFSET 0)
            OR EXISTS (SELECT FROM ingest.banned_events b WHERE b.community_id = $1 AND b.id = q.target OFFSET 0)
        THEN 'resolved' ELSE 'open' END),
    coalesce(r.action, ''), r.decided_by, r.decided_at,
    coalesce((SELECT c.h FROM (SELECT e.channel_id FROM ingest.events e
            WHERE e.community_id = $1 AND e.id = q.target OFFSET 0) AS e
        JOIN ingest.channels c ON c.community_id = $1 AND c.id = e.channel_id
        WHERE ` + access.SeesChannel("$1", "c", "$5") + `), '')
FROM unnest($2::bytea[], $3::bytea[], $4::bigint[]) WITH ORDINALITY AS q (id, target, reported_at, n)
LEFT JOIN ingest.report_decisions r ON r.community_id = $1 AND r.report_id = q.id
ORDER BY q.n`

	// reports selects recent reports, newest first. A member and their agents share one quota. Reports
	// from banned users are included only if they were reviewed, so that the outcome stays visible.
	// The JSON is fetched only for the selected rows.
	//
	// The condition on ord is always true, and satisfies the predicate of events_kind. Postgres 17 and
	// newer would drop IS NOT NULL as redundant, and then read the community's whole log.
	//
	// Parameters: community, now, rows to scan, per-member count, per-member bytes, total bytes, total
	// count.
	//
	// Index: events_kind, agents_pkey, banned_pubkeys_pkey, report_decisions_pkey, events_id.
	reports = `
WITH newest AS MATERIALIZED (
    SELECT e.created_at, e.id, e.pubkey, e.size FROM ingest.events e
    WHERE e.community_id = $1 AND e.kind = 1984 AND e.ord >= 0 AND e.channel_id IS NULL
        AND (e.expires_at IS NULL OR e.expires_at > $2)
    ORDER BY e.ord DESC LIMIT $3
), reporter AS MATERIALIZED (
    SELECT k.pubkey,
        coalesce((SELECT a.owner FROM ingest.agents a WHERE a.community_id = $1 AND a.pubkey = k.pubkey),
            k.pubkey) AS member,
        ` + access.Banned("$1", "k.pubkey") + ` AS banned
    FROM (SELECT DISTINCT pubkey FROM newest) AS k
), shared AS (
    SELECT n.created_at, n.id, n.size, row_number() OVER own AS nth, sum(n.size) OVER own AS bytes
    FROM newest n JOIN reporter r ON r.pubkey = n.pubkey
    WHERE NOT r.banned
        OR EXISTS (SELECT FROM ingest.report_decisions d WHERE d.community_id = $1 AND d.report_id = n.id OFFSET 0)
    WINDOW own AS (PARTITION BY r.member ORDER BY n.created_at DESC, n.id ROWS UNBOUNDED PRECEDING)
), chosen AS MATERIALIZED (
    SELECT created_at, id FROM (
        SELECT created_at, id, sum(size) OVER (ORDER BY created_at DESC, id ROWS UNBOUNDED PRECEDING) AS bytes
        FROM shared WHERE nth <= $4 AND bytes <= $5) AS s
    WHERE bytes <= $6 ORDER BY created_at DESC, id LIMIT $7
)
SELECT e.body FROM chosen c
CROSS JOIN LATERAL (
    SELECT e.body FROM ingest.events e
    WHERE e.community_id = $1 AND e.id = c.id OFFSET 0) AS e
ORDER BY c.created_at DESC, c.id`

	// Index: moderation_actions_pkey.
	actions = `
SELECT action, actor, command_id, pubkey, event_id, report_id, subject, reason, expires_at, decided_at
FROM ingest.moderation_actions WHERE community_id = $1 ORDER BY id DESC LIMIT $2`

	// Index: each table's primary key, by community. The rows are then sorted.
	restrictions = `
SELECT pubkey, true, reason, decided_by, decided_at, expires_at FROM ingest.banned_pubkeys
WHERE community_id = $1 AND (expires_at IS NULL OR expires_at > now())
UNION ALL
SELECT pubkey, false, reason, decided_by, decided_at, expires_at FROM ingest.timeouts
WHERE community_id = $1 AND expires_at > now()
ORDER BY 5 DESC, 1 LIMIT $2`
)

// Limits on reading reports. The per-member quotas keep one member from burying other reports.
const (
	maxReportsScanned       = 100_000
	maxReportsPerMember     = 500
	maxReportBytesPerMember = 1 << 20
)

// readReports calls each for up to MaxEntries reports totaling at most maxBytes, newest first.
func readReports(
	ctx context.Context, tx pgx.Tx, community tenant.ID, now, maxBytes int64, each func(raw []byte, e *nostr.Event),
) error {
	rows, err := tx.Query(ctx, reports, int64(community), now, maxReportsScanned, maxReportsPerMember,
		min(maxReportBytesPerMember, maxBytes),
		maxBytes, MaxEntries)
	if err != nil {
		return fmt.Errorf("find reports: %w", err)
	}
	var raw eventlog.JSON
	if _, err := pgx.ForEachRow(rows, []any{&raw}, func() error {
		e, err := wire.DecodeEvent(raw, wire.Limits{})
		if err != nil {
			return fmt.Errorf("decode report: %w", err)
		}
		each(raw, e)
		return nil
	}); err != nil {
		return fmt.Errorf("read reports: %w", err)
	}
	return nil
}

// Reports returns up to limit reports, newest first, filtered by status unless it is empty. See
// ReportedEvents for now and maxBytes. It fails with Restricted unless actor is a moderator.
func (s *Store) Reports(
	ctx context.Context, community tenant.ID, actor nostr.PubKey, now, maxBytes int64, status string, limit int,
) (list []Report, err error) {
	err = s.asModerator(ctx, community, actor, func(ctx context.Context, tx pgx.Tx) error {
		list = nil
		var all []Report
		var ids, targets [][]byte
		var reported []int64
		err := readReports(ctx, tx, community, now, maxBytes, func(raw []byte, e *nostr.Event) {
			target := e.ID // fallback for a report without an e tag
			if text, ok := e.Tags.First("e"); ok {
				if id, err := nostr.ParseID(text); err == nil {
					target = id
				}
			}
			all = append(all, Report{Event: raw})
			ids = append(ids, append([]byte(nil), e.ID[:]...))
			targets = append(targets, append([]byte(nil), target[:]...))
			reported = append(reported, e.CreatedAt)
		})
		if err != nil {
			return err
		}
		rows, err := tx.Query(ctx, decisions, int64(community), ids, targets, reported, actor[:])
		if err != nil {
			return fmt.Errorf("find decisions: %w", err)
		}
		n := 0
		var r Report
		if _, err := pgx.ForEachRow(rows, []any{&r.Status, &r.Action, &r.DecidedBy, &r.DecidedAt, &r.Channel}, func() error {
			r.Event = all[n].Event
			n++
			if (status == "" || r.Status == status) && len(list) < limit {
				list = append(list, r)
			}
			r.DecidedBy = nil
			r.DecidedAt = nil
			return nil
		}); err != nil {
			return fmt.Errorf("read decisions: %w", err)
		}
		return nil
	})
	return list, err
}

// Actions returns up to limit moderation log entries, newest first. It fails with Restricted unless
// actor is a moderator.
func (s *Store) Actions(ctx context.Context, community tenant.ID, actor nostr.PubKey, limit int) ([]Action, error) {
	return listAsModerator[Action](ctx, s, community, actor, actions, limit)
}

// Restrictions returns up to limit active bans and timeouts, newest first. It fails with Restricted
// unless actor is a moderator.
func (s *Store) Restrictions(
	ctx context.Context, community tenant.ID, actor nostr.PubKey, limit int,
) ([]Restriction, error) {
	return listAsModerator[Restriction](ctx, s, community, actor, restrictions, limit)
}

func listAsModerator[T any](
	ctx context.Context, s *Store, community tenant.ID, actor nostr.PubKey, query string, limit int,
) (list []T, err error) {
	err = s.asModerator(ctx, community, actor, func(ctx context.Context, tx pgx.Tx) error {
		rows, err := tx.Query(ctx, query, int64(community), limit)
		if err == nil {
			list, err = pgx.CollectRows(rows, pgx.RowToStructByPos[T])
		}
		if err != nil {
			return fmt.Errorf("read moderation list: %w", err)
		}
		return nil
	})
	return list, err
}

package store

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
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
	// KeptSince is nil for a timeout, and for a ban that has removed the key's memberships.
	KeptSince  *time.Time
	Role, Rank string
}

type decisionsArgs struct {
	Community tenant.ID
	IDs       [][]byte
	Targets   [][]byte
	Reported  []int64
	Actor     nostr.PubKey
}

type decisionsRow struct {
	Status    string
	Action    string
	DecidedBy []byte
	DecidedAt *time.Time
	Channel   string
}

// sqlDecisions selects the outcome of reports @ids, given their first targets @targets and creation
// times @reported. A NIP-86 decision on a target resolves all reports about it up to that time. It also
// selects each target's channel if user @actor can read it.
var sqlDecisions = stmt.Query[decisionsArgs, decisionsRow](`
SELECT coalesce(r.status, CASE
        WHEN EXISTS (SELECT FROM ingest.decided_reports d
                WHERE d.community_id = @community AND d.target_id = q.target
                    AND extract(epoch FROM d.decided_at) >= q.reported_at)
            OR EXISTS (SELECT FROM ingest.banned_events_by_id(@community, q.target))
        THEN 'resolved' ELSE 'open' END) AS status,
    coalesce(r.action, '') AS action, r.decided_by, r.decided_at,
    coalesce((SELECT c.h FROM ingest.events e
        CROSS JOIN ingest.channels_by_id(@community, e.channel_id) AS c
        WHERE e.community_id = @community AND e.id = q.target
            AND ` + access.SeesChannel("@community", "c", "@actor") + `), '') AS channel
FROM unnest(@ids::bytea[], @targets::bytea[], @reported::bigint[]) WITH ORDINALITY AS q (id, target, reported_at, n)
LEFT JOIN ingest.report_decisions_by_report_id(@community, q.id) AS r ON true
ORDER BY q.n`)

type reportsArgs struct {
	Community               tenant.ID
	Now                     int64
	MaxScanned              int
	MaxReportsPerMember     int
	MaxReportBytesPerMember int64
	MaxBytes                int64
	Limit                   int
}

// sqlReports selects recent reports, newest first. A member and their agents share one quota. Reports
// from banned users are included if they were reviewed, so that the outcome stays visible. A closed community
// keeps them all, because its banned users are leavers and not throwaway keys. The JSON is fetched only for the
// selected rows.
//
// The condition on ord is always true, and satisfies the predicate of events_kind. Postgres 17 and newer
// would drop IS NOT NULL as redundant, and then read the community's whole log.
//
// Parameters: community, now, rows to scan, per-member count, per-member bytes, total bytes, total
// count.
var sqlReports = stmt.Query[reportsArgs, commitlog.JSON](`
WITH newest AS MATERIALIZED (
    SELECT e.created_at, e.id, e.pubkey, e.size FROM ingest.events e
    WHERE e.community_id = @community AND e.kind = 1984 AND e.ord >= 0 AND e.channel_id IS NULL
        AND `+access.Live("@community", "e", "@now")+`
    ORDER BY e.ord DESC LIMIT @max_scanned
), reporter AS MATERIALIZED (
    SELECT k.pubkey,
        coalesce((SELECT a.owner FROM ingest.agents a WHERE a.community_id = @community AND a.pubkey = k.pubkey),
            k.pubkey) AS member,
        `+access.LockedOut("@community", "k.pubkey")+` AS locked_out
    FROM (SELECT DISTINCT pubkey FROM newest) AS k
), shared AS (
    SELECT n.created_at, n.id, n.size, row_number() OVER own AS nth, sum(n.size) OVER own AS bytes
    FROM newest n JOIN reporter r ON r.pubkey = n.pubkey
    WHERE NOT r.locked_out
        OR (SELECT c.access = 'closed' FROM ingest.communities c WHERE c.id = @community)
        OR EXISTS (SELECT FROM ingest.report_decisions_by_report_id(@community, n.id))
    WINDOW own AS (PARTITION BY r.member ORDER BY n.created_at DESC, n.id ROWS UNBOUNDED PRECEDING)
), chosen AS MATERIALIZED (
    SELECT created_at, id FROM (
        SELECT created_at, id, sum(size) OVER (ORDER BY created_at DESC, id ROWS UNBOUNDED PRECEDING) AS bytes
        FROM shared WHERE nth <= @max_reports_per_member AND bytes <= @max_report_bytes_per_member) AS s
    WHERE bytes <= @max_bytes ORDER BY created_at DESC, id LIMIT @limit
)
SELECT e.body FROM chosen c
CROSS JOIN ingest.events_by_id(@community, c.id) AS e
ORDER BY c.created_at DESC, c.id`, stmt.Uses("events_kind"))

var sqlActions = stmt.Query2[tenant.ID, int, Action](`
SELECT action, actor, command_id, pubkey, event_id, report_id, subject, reason, expires_at, decided_at
FROM ingest.moderation_actions WHERE community_id = $1 ORDER BY id DESC LIMIT $2`,
	stmt.Uses("moderation_actions_pkey"))

// The rows are then sorted.
var sqlRestrictions = stmt.Query2[tenant.ID, int, Restriction](`
SELECT b.*, `+access.StoredRole("$1", "b.pubkey")+` AS role, `+access.Rank("$1", "b.pubkey")+` AS rank FROM (
    SELECT pubkey, true AS banned, reason, decided_by, decided_at, expires_at, kept_since FROM ingest.banned_pubkeys
    WHERE community_id = $1 AND (expires_at IS NULL OR expires_at > now())
    UNION ALL
    SELECT pubkey, false, reason, decided_by, decided_at, expires_at, NULL FROM ingest.timeouts
    WHERE community_id = $1 AND expires_at > now()
) AS b ORDER BY `+byOwnerLast+`, decided_at DESC, pubkey LIMIT $2`, stmt.ScansCommunity("banned_pubkeys", "timeouts"))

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
	args := reportsArgs{
		Community: community, Now: now, MaxScanned: maxReportsScanned,
		MaxReportsPerMember:     maxReportsPerMember,
		MaxReportBytesPerMember: min(maxReportBytesPerMember, maxBytes), MaxBytes: maxBytes,
		Limit: MaxEntries,
	}
	if err := sqlReports(args).Each(ctx, tx, func(raw commitlog.JSON) error {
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
		args := decisionsArgs{Community: community, IDs: ids, Targets: targets, Reported: reported, Actor: actor}
		n := 0
		var r Report
		if err := sqlDecisions(args).Each(ctx, tx, func(row decisionsRow) error {
			r.Status = row.Status
			r.Action = row.Action
			r.DecidedBy = row.DecidedBy
			r.DecidedAt = row.DecidedAt
			r.Channel = row.Channel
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
	return listAsModerator(ctx, s, community, actor, sqlActions(community, limit))
}

// Restrictions returns up to limit active bans and timeouts, newest first. It fails with Restricted
// unless actor is a moderator.
func (s *Store) Restrictions(
	ctx context.Context, community tenant.ID, actor nostr.PubKey, limit int,
) ([]Restriction, error) {
	return listAsModerator(ctx, s, community, actor, sqlRestrictions(community, limit))
}

func listAsModerator[T any](
	ctx context.Context, s *Store, community tenant.ID, actor nostr.PubKey, query *stmt.Rows[T],
) (list []T, err error) {
	err = s.asModerator(ctx, community, actor, func(ctx context.Context, tx pgx.Tx) error {
		list, err = query.All(ctx, tx)
		if err != nil {
			return fmt.Errorf("read moderation list: %w", err)
		}
		return nil
	})
	return list, err
}

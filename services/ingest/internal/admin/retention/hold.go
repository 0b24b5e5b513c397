package retention

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// HoldGrace is how long held events outlast the hold, so that an operator's mistake can be undone.
const HoldGrace = 30 * 24 * time.Hour

const (
	pageRecords = 1000
	pageBytes   = 2 << 20
)

type heldArgs struct {
	Community tenant.ID
	After     int64
	Deleted   bool
	Limit     int
	PageBytes int
}

type heldRow struct {
	api.HoldRecord
	Seq  int64
	Body commitlog.JSON
}

// sqlHeld returns up to @limit events after position @after, and stops after @page_bytes bytes. @deleted
// omits the stored ones, unless they are in the trash. One statement reads both tables, so an event that is
// deleted during an export appears once.
var sqlHeld = stmt.Query[heldArgs, heldRow](`
SELECT seq, committed_at AS received_at, deleted_at, body FROM (
    SELECT q.*, sum(size) OVER (ORDER BY seq) - size AS bytes_before FROM (
        SELECT e.seq, e.committed_at, coalesce(b.decided_at, c.deleted_at) AS deleted_at, e.size, e.body FROM (
            (SELECT seq FROM ingest.events
                WHERE community_id = @community AND seq > @after AND NOT @deleted ORDER BY seq LIMIT @limit)
            UNION
            SELECT seq FROM (
                SELECT seq FROM ingest.events WHERE community_id = @community AND expires_at < 0
                UNION ALL
                SELECT e.seq FROM ingest.channels c CROSS JOIN LATERAL (
                    SELECT seq FROM ingest.events WHERE community_id = @community AND channel_id = c.id OFFSET 0) AS e
                WHERE c.community_id = @community AND c.deleted_at IS NOT NULL
                OFFSET 0
            ) AS trash WHERE seq > @after AND @deleted
            ORDER BY seq LIMIT @limit
        ) AS k
        CROSS JOIN ingest.events_by_seq(@community, k.seq) AS e
        LEFT JOIN ingest.banned_events_by_id(@community, e.id) AS b ON true
        LEFT JOIN ingest.channels_by_id(@community, e.channel_id) AS c ON true
        UNION ALL
        (SELECT seq, committed_at, deleted_at, size, body FROM ingest.held_events
            WHERE community_id = @community AND seq > @after ORDER BY seq LIMIT @limit)
        ORDER BY seq LIMIT @limit
    ) AS q
) AS page
WHERE bytes_before < @page_bytes ORDER BY seq`,
	stmt.Uses("events_pkey", "held_events_pkey", "events_expiry", "events_channel", "channels_deleted"))

var sqlRelease = stmt.Exec2[clock.Time, int](`
DELETE FROM ingest.held_events WHERE ctid = ANY (ARRAY(
    SELECT h.ctid FROM ingest.communities c
    CROSS JOIN LATERAL (SELECT h.ctid FROM ingest.held_events h WHERE h.community_id = c.id LIMIT $2) AS h
    WHERE NOT c.legal_hold AND c.hold_changed_at < $1 AND NOT public.is_backdated(c.hold_changed_at, $1)
    LIMIT $2))`, stmt.Scans("communities"),
	stmt.Uses("held_events_pkey"))

var sqlCountHolds = stmt.Query0[int64](`
SELECT count(*) FROM ingest.communities WHERE legal_hold`, stmt.Scans("communities"))

// Holds exports and releases the events that a legal hold has kept (ADR 107). A trigger on
// ingest.events does the keeping. Holds is safe for concurrent use.
type Holds struct {
	DB          *events.Store
	Communities *communities.Store
	// OnExport is called with the number of records in each page. It is required.
	OnExport func(ctx context.Context, records int)
}

// Handle registers the export.
func (s *Holds) Handle(m *httpapi.Mux) { m.Handle(api.ExportHold, s.Export) }

// Export implements api.ExportHold. It returns a page only after its audit record is committed.
func (s *Holds) Export(ctx context.Context, c httpapi.Caller, in api.HoldQuery) (page api.HoldPage, err error) {
	community, err := s.Communities.Resolve(ctx, api.CommunityRef{Host: in.Host})
	if err != nil {
		return page, err
	}
	err = s.DB.Precheck(ctx, community, c.PubKey, func(r txn.Reader) (err error) {
		page, err = readHeld(ctx, r, in)
		return err
	})
	if err != nil || len(page.Records) == 0 {
		return page, err
	}
	_, err = s.DB.Modify(ctx, community, c.PubKey, func(tx *txn.Tx) error {
		tx.Audit(audit.HoldExported, audit.Community().With("deleted_only", strconv.FormatBool(in.Deleted)))
		return nil
	})
	if err != nil {
		return api.HoldPage{}, err
	}
	s.OnExport(ctx, len(page.Records))
	return page, nil
}

func readHeld(ctx context.Context, r txn.Reader, in api.HoldQuery) (page api.HoldPage, err error) {
	page.Next = in.After
	args := heldArgs{
		Community: r.Community, After: in.After, Deleted: in.Deleted, Limit: pageRecords, PageBytes: pageBytes,
	}
	page.Records = []api.HoldRecord{}
	err = sqlHeld(args).Each(ctx, r.Conn, func(row heldRow) error {
		row.Event = []byte(row.Body)
		page.Records = append(page.Records, row.HoldRecord)
		page.Next = row.Seq
		return nil
	})
	if err != nil {
		return page, fmt.Errorf("read records: %w", err)
	}
	return page, nil
}

// Release deletes up to limit events of the holds that ended before the given time, and returns their
// number.
func (s *Holds) Release(ctx context.Context, before clock.Time, limit int) (int, error) {
	return s.DB.Prune(ctx, "release held events", sqlRelease(before, limit))
}

// Count returns the number of communities that are under a hold.
func (s *Holds) Count(ctx context.Context) (n int64, err error) {
	if err := sqlCountHolds().Scan(ctx, s.DB.Pool, &n); err != nil {
		return 0, fmt.Errorf("count legal holds: %w", err)
	}
	return n, nil
}

package timeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/eventlog"
	"github.com/apiary-relay/apiary/pkg/fault"
)

// Events is an api.HistoryPage in the form that the RPC returns.
type Events struct {
	Messages, Related  [][]byte
	HasOlder, HasNewer bool
}

// maxSideBytes limits the JSON on each side of the anchor. The last event may cross it.
const maxSideBytes = 1 << 20

// readableChannel selects channel $4 if the reader can read it. Index: channels_h_key.
var readableChannel = `SELECT ch.id FROM ingest.channels ch
    WHERE ` + access.ReaderAdmitted + ` AND ch.community_id = @community AND ch.h = $4 AND ` + access.ReadableChannel

// sqlAnchor returns the position of event $5 in channel $4, which is NULL if the event is missing or
// hidden. It returns no row if the channel is. Index: events_id.
var sqlAnchor = statement(`
SELECT ` + arrival + `, e.seq FROM (` + readableChannel + ` OFFSET 0) AS ch
LEFT JOIN LATERAL (
    SELECT e.* FROM (SELECT * FROM ingest.events e WHERE e.community_id = @community AND e.id = $5 OFFSET 0) AS e
    WHERE e.channel_id = ch.id AND ` + visible + ` OFFSET 0
) AS e ON true`)

// side selects a statement that reads away from a position.
type side struct {
	thread    bool
	direction string
}

var sideStatements = map[side]string{
	{false, ascending}: sideStatement(scanChannel, ascending), {false, descending}: sideStatement(scanChannel, descending),
	{true, ascending}: sideStatement(scanThread, ascending), {true, descending}: sideStatement(scanThread, descending),
}

// sideStatement returns the bodies of the $9 events of kinds $8 that are nearest to the position
// ($6, $7) in the given direction, in channel $4 and thread $5. A body is NULL once $10 bytes precede
// it.
//
// Any $9 matches bound the page: the true nearest ones arrived no further away. The first scan finds
// that bound, and the second sorts everything within it.
func sideStatement(source scan, direction string) string {
	near := `$6::bigint - ` + window
	rough := source(near, endOfTime, direction)
	exact := source(near, `(SELECT max(arrived_at) FROM rough) + `+window, direction)
	beyond := ">"
	if direction == descending {
		near = `$6::bigint + ` + window
		rough = source("0", near, direction)
		exact = source(`(SELECT min(arrived_at) FROM rough) - `+window, near, direction)
		beyond = "<"
	}
	matches := func(events string) string {
		return `SELECT ` + arrival + ` AS arrived_at, e.seq FROM t CROSS JOIN LATERAL (` + events + ` OFFSET 0) AS e
    WHERE e.kind = ANY ($8::integer[]) AND (` + arrival + `, e.seq) ` + beyond + ` ($6, $7::bigint) AND ` + visible
	}
	order := `k.arrived_at ` + direction + `, k.seq ` + direction
	return statement(`,
t AS MATERIALIZED (
    SELECT ch.id AS channel_id, $5::bytea AS root_id FROM (` + readableChannel + ` OFFSET 0) AS ch
    WHERE $5 = '' OR ingest.thread_channel(@community, $5) = ch.id
),
rough AS MATERIALIZED (` + matches(rough) + ` LIMIT $9)
SELECT CASE WHEN sum(e.size) OVER (ORDER BY ` + order + ` ROWS UNBOUNDED PRECEDING) - e.size < $10 THEN e.body END
FROM (
    SELECT * FROM (` + matches(exact) + ` AND EXISTS (SELECT FROM rough)) AS k ORDER BY ` + order + ` LIMIT $9
) AS k` + lookup("e.seq = k.seq") + `
ORDER BY ` + order)
}

// position is a point in arrival order.
type position struct{ arrivedAt, seq int64 }

// pageReader reads one page.
type pageReader struct {
	api.HistoryRequest

	conn   *pgx.Conn
	reader access.Reader
}

// Page returns a page of JSON events without related ones. r has one key, and req must be valid. It
// fails with NotFound if the channel or the anchor is missing or hidden.
func Page(
	ctx context.Context, conn *pgx.Conn, r access.Reader, req api.HistoryRequest,
) (page Events, err error) {
	p := pageReader{HistoryRequest: req, conn: conn, reader: r}
	if len(p.Kinds) == 0 {
		p.Kinds = api.MessageKinds()
	}
	limit := cmp.Or(req.Limit, api.DefaultHistoryLimit)
	at, err := p.anchor(ctx)
	if err != nil {
		return page, err
	}
	switch {
	case !req.After.IsZero():
		page.HasOlder = true
		page.Messages, page.HasNewer, err = p.read(ctx, at, ascending, limit)
	case req.Around.IsZero():
		page.HasNewer = !req.Before.IsZero()
		page.Messages, page.HasOlder, err = p.read(ctx, at, descending, limit)
	default:
		if page.Messages, page.HasOlder, err = p.read(ctx, at, descending, limit/2); err != nil {
			return page, err
		}
		at.seq-- // includes the anchor
		var newer [][]byte
		newer, page.HasNewer, err = p.read(ctx, at, ascending, limit-len(page.Messages))
		page.Messages = append(page.Messages, newer...)
	}
	return page, err
}

// anchor returns the anchor's position, or the end of the timeline if there is no anchor.
func (p *pageReader) anchor(ctx context.Context) (position, error) {
	id := cmp.Or(p.Before, p.After, p.Around)
	var arrivedAt, seq *int64
	err := p.conn.QueryRow(ctx, sqlAnchor, arguments(p.reader, p.Channel, api.IDBytes(id))...).Scan(&arrivedAt, &seq)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return position{}, fault.New(fault.NotFound, "channel not found")
	case err != nil:
		return position{}, fmt.Errorf("read anchor: %w", err)
	case id.IsZero():
		return position{eventlog.MaxCreatedAt, math.MaxInt64}, nil
	case seq == nil:
		return position{}, fault.New(fault.NotFound, "message not found")
	}
	return position{*arrivedAt, *seq}, nil
}

// read returns up to limit events on one side of a position, oldest first, and whether there are more.
func (p *pageReader) read(
	ctx context.Context, at position, direction string, limit int,
) (events [][]byte, more bool, err error) {
	kinds := make([]int32, len(p.Kinds))
	for i, k := range p.Kinds {
		kinds[i] = int32(k)
	}
	rows, err := p.conn.Query(ctx, sideStatements[side{!p.Thread.IsZero(), direction}], arguments(p.reader,
		p.Channel, api.IDBytes(p.Thread), at.arrivedAt, at.seq, kinds, limit+1, maxSideBytes)...)
	if err != nil {
		return nil, false, fmt.Errorf("read timeline: %w", err)
	}
	found, err := pgx.CollectRows(rows, pgx.RowTo[eventlog.JSON])
	if err != nil {
		return nil, false, fmt.Errorf("read timeline: %w", err)
	}
	for _, raw := range found {
		if raw != nil && len(events) < limit {
			events = append(events, raw)
		}
	}
	if direction == descending {
		slices.Reverse(events)
	}
	return events, len(found) > len(events), nil
}

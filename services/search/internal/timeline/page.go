package timeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// Events is an api.HistoryPage in the form that the RPC returns.
type Events struct {
	Messages, Related  [][]byte
	HasOlder, HasNewer bool
}

// maxSideBytes limits the JSON on each side of the anchor. The last event may cross it.
const maxSideBytes = 1 << 20

// readableChannel selects @channel if the reader can read it.
var readableChannel = `SELECT ch.id FROM ingest.channels ch
    WHERE ` + access.ReaderAdmitted + ` AND ch.community_id = @community AND ch.h = @channel
        AND ` + access.ReadableChannel

type anchorArgs struct {
	access.Reader
	Channel string
	ID      []byte
}

type anchorRow struct{ ArrivedAt, Seq *int64 }

// sqlAnchor returns the position of an event in a channel, which is NULL if the event is missing or
// hidden. It returns no row if the channel is.
var sqlAnchor = stmt.Query[anchorArgs, anchorRow](access.ReaderCTE + `
SELECT ` + arrival + ` AS arrived_at, e.seq FROM (` + readableChannel + `) AS ch
LEFT JOIN LATERAL (
    SELECT e.* FROM ingest.events_by_id(@community, @id) AS e
    WHERE e.channel_id = ch.id AND ` + visible + ` OFFSET 0
) AS e ON true`)

// side selects a statement that reads away from a position.
type side struct {
	thread    bool
	direction string
}

type sideArgs struct {
	access.Reader
	position
	Channel         string
	Thread          []byte
	Kinds           []int32
	Limit, MaxBytes int
	Budget          int64
}

type sideRow struct {
	Body    commitlog.JSON
	Stopped bool
}

var sqlSides = map[side]func(sideArgs) *stmt.Rows[sideRow]{
	{false, ascending}:  declareSide(scanChannel, ascending, "events_channel"),
	{false, descending}: declareSide(scanChannel, descending, "events_channel"),
	{true, ascending}:   declareSide(scanThread, ascending, "replies_root"),
	{true, descending}:  declareSide(scanThread, descending, "replies_newest"),
}

// declareSide declares a query for the bodies of the @limit events that are nearest to a position in the
// given direction. A body is NULL once @max_bytes precede it.
//
// Any @limit matches bound the page: the true nearest ones arrived no further away. The first scan finds
// that bound, and the second sorts everything within it.
//
// The first scan gives up after @budget events, for example in the channel of a bot that is being erased. The
// last row then has stopped set, and no body.
func declareSide(source scan, direction, index string) func(sideArgs) *stmt.Rows[sideRow] {
	near := `@arrived_at::bigint - ` + window
	rough := source(near, endOfTime, direction)
	bound := `(SELECT max(arrived_at) FROM rough WHERE NOT stopped)`
	exact := source(near, bound+` + `+window, direction)
	beyond := ">"
	if direction == descending {
		near = `@arrived_at::bigint + ` + window
		rough = source("0", near, direction)
		bound = `(SELECT min(arrived_at) FROM rough WHERE NOT stopped)`
		exact = source(bound+` - `+window, near, direction)
		beyond = "<"
	}
	matches := `e.kind = ANY (@kinds::integer[])
        AND (` + arrival + `, e.seq) ` + beyond + ` (@arrived_at, @seq::bigint) AND ` + visible
	order := `k.arrived_at ` + direction + `, k.seq ` + direction
	return stmt.Query[sideArgs, sideRow](access.ReaderCTE+`,
t AS MATERIALIZED (
    SELECT ch.id AS channel_id, @thread::bytea AS root_id FROM (`+readableChannel+`) AS ch
    WHERE @thread = '' OR ingest.thread_channel(@community, @thread) = ch.id
),
rough AS MATERIALIZED (
    SELECT `+arrival+` AS arrived_at, e.n > @budget AS stopped FROM t CROSS JOIN LATERAL (
        SELECT *, row_number() OVER (ROWS UNBOUNDED PRECEDING) AS n FROM (`+rough+` OFFSET 0) AS e
    ) AS e
    WHERE e.n > @budget OR `+matches+` LIMIT @limit
)
(SELECT CASE WHEN sum(e.size) OVER (ORDER BY `+order+` ROWS UNBOUNDED PRECEDING) - e.size < @max_bytes
    THEN e.body END AS body, false AS stopped
FROM (
    SELECT * FROM (
        SELECT `+arrival+` AS arrived_at, e.seq FROM t CROSS JOIN LATERAL (`+exact+` OFFSET 0) AS e
        WHERE `+matches+` AND `+bound+` `+beyond+`= `+arrival+` AND EXISTS (SELECT FROM rough WHERE NOT stopped)
    ) AS k ORDER BY `+order+` LIMIT @limit
) AS k
CROSS JOIN ingest.events_by_seq(@community, k.seq) AS e
ORDER BY `+order+`)
UNION ALL SELECT NULL, true WHERE EXISTS (SELECT FROM rough WHERE stopped)`, stmt.Uses(index))
}

// position is a point in arrival order.
type position struct{ ArrivedAt, Seq int64 }

// pageReader reads one page.
type pageReader struct {
	api.HistoryRequest

	conn   *pgx.Conn
	reader access.Reader
	budget int64
}

var errNoMatchInBudget = fault.New(fault.Invalid, "incomplete result: too many events to examine, which are of "+
	"other kinds or are being erased; ask for other kinds, or try again later").WithCode(errcode.Incomplete)

// Page returns a page of JSON events without related ones. r has one key, and req must be valid. It
// fails with NotFound if the channel or the anchor is missing or hidden.
//
// It examines up to budget events on each side of the anchor. If that ends a side early, the page says that there
// are more. If the side has no event at all then, Page fails with errcode.Incomplete.
func Page(
	ctx context.Context, conn *pgx.Conn, r access.Reader, req api.HistoryRequest, budget int64,
) (page Events, err error) {
	p := pageReader{HistoryRequest: req, conn: conn, reader: r, budget: budget}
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
		at.Seq-- // includes the anchor
		var newer [][]byte
		newer, page.HasNewer, err = p.read(ctx, at, ascending, limit-len(page.Messages))
		page.Messages = append(page.Messages, newer...)
	}
	return page, err
}

// anchor returns the anchor's position, or the end of the timeline if there is no anchor.
func (p *pageReader) anchor(ctx context.Context) (position, error) {
	id := cmp.Or(p.Before, p.After, p.Around)
	row, err := sqlAnchor(anchorArgs{Reader: p.reader, Channel: p.Channel, ID: api.IDBytes(id)}).One(ctx, p.conn)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return position{}, fault.New(fault.NotFound, "channel not found")
	case err != nil:
		return position{}, fmt.Errorf("read anchor: %w", err)
	case id.IsZero():
		return position{commitlog.MaxCreatedAt, math.MaxInt64}, nil
	case row.Seq == nil:
		return position{}, fault.New(fault.NotFound, "message not found")
	}
	return position{*row.ArrivedAt, *row.Seq}, nil
}

// read returns up to limit events on one side of a position, oldest first, and whether there are more.
func (p *pageReader) read(
	ctx context.Context, at position, direction string, limit int,
) (events [][]byte, more bool, err error) {
	kinds := make([]int32, len(p.Kinds))
	for i, k := range p.Kinds {
		kinds[i] = int32(k)
	}
	found, err := sqlSides[side{!p.Thread.IsZero(), direction}](sideArgs{
		Reader: p.reader, position: at, Channel: p.Channel, Thread: api.IDBytes(p.Thread), Kinds: kinds,
		Limit: limit + 1, MaxBytes: maxSideBytes, Budget: p.budget,
	}).All(ctx, p.conn)
	if err != nil {
		return nil, false, fmt.Errorf("read timeline: %w", err)
	}
	if len(found) > 0 && found[0].Stopped {
		return nil, false, errNoMatchInBudget
	}
	for _, row := range found {
		if row.Body != nil && len(events) < limit {
			events = append(events, row.Body)
		}
	}
	if direction == descending {
		slices.Reverse(events)
	}
	return events, len(found) > len(events), nil
}

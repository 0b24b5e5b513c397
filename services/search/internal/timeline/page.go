package timeline

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// Rows is a part of a timeline, oldest first.
type Rows struct {
	List               []Row
	HasOlder, HasNewer bool
	// Root is the JSON of a thread's root, or nil if that is missing.
	Root []byte
	// ChannelID is the channel's surrogate key.
	ChannelID int64
	// Reader is valid in the snapshot that returned the rows.
	Reader access.Resolved
}

// Row is an event, or the placeholder of a thread's missing root.
type Row struct {
	ID        nostr.ID
	ArrivedAt int64
	// Body is nil for a placeholder.
	Body commitlog.JSON
	// MayBeRoot is false if the event has no replies.
	MayBeRoot bool
}

// maxSideBytes limits the JSON on each side of the anchor. The last event may cross it.
const maxSideBytes = 1 << 20

type channelArgs struct {
	access.Reader
	Channel string
}

type channelRow struct {
	ChannelID                int64
	Keys                     [][]byte
	IsModerator, HasVanished bool
}

// selectChannel selects a channelRow and the further columns of joins. It returns no row if the channel is missing or
// hidden.
func selectChannel(columns, joins string) string {
	return access.ReaderCTE + `
SELECT ch.id AS channel_id, reader.keys, reader.is_moderator, reader.has_vanished` + columns + `
FROM reader CROSS JOIN ingest.channels_by_h(@community, @channel) AS ch` + joins + `
WHERE reader.admitted AND ` + access.ReadableChannel
}

// sqlChannel is sqlAnchor for the end of a channel, where most pages start. Its plan has half as many nodes.
var sqlChannel = stmt.Query[channelArgs, channelRow](selectChannel(``, ``))

type anchorArgs struct {
	channelArgs
	ID, Thread []byte
}

type anchorRow struct {
	channelRow
	ArrivedAt, Seq *int64
	Root           commitlog.JSON
}

// sqlAnchor returns the position of an event or a placeholder in a channel, and the root of @thread. Each is NULL
// if it is missing or hidden. On the top level, a reply has the position of its thread, so that a client can find a
// thread that the reply's tags do not name.
var sqlAnchor = stmt.Query[anchorArgs, anchorRow](selectChannel(`, anchor.arrived_at, anchor.seq, (
    SELECT e.body FROM ingest.events_by_id(@community, nullif(@thread::bytea, '')) AS e
    WHERE e.channel_id = ch.id AND `+access.VisibleInChannel+`) AS root`, `
LEFT JOIN LATERAL (
    SELECT coalesce(thread.arrived_at, `+arrival+`) AS arrived_at, coalesce(thread.seq, e.seq) AS seq
    FROM ingest.events_by_id(@community, nullif(@id::bytea, '')) AS e
    LEFT JOIN LATERAL (
        SELECT place.arrived_at, place.seq FROM ingest.replies_by_id(@community, e.id) AS reply
        CROSS JOIN ingest.reply_counts_by_id(@community, reply.root_id) AS place
        WHERE e.in_thread AND @thread::bytea = '' OFFSET 0
    ) AS thread ON true
    WHERE e.channel_id = ch.id AND `+access.VisibleInChannel+`
    UNION ALL
    SELECT place.arrived_at, place.seq FROM ingest.reply_counts_by_id(@community, nullif(@id, '')) AS place
    WHERE place.channel_id = ch.id AND `+isPlaceholder+`
    LIMIT 1
) AS anchor ON true`), stmt.Uses("replies_root"))

// side selects a statement that reads away from a position.
type side struct {
	thread    bool
	direction direction
}

type sideArgs struct {
	access.Resolved
	ChannelID       int64
	Thread          []byte
	ArrivedAt, Seq  int64
	Kinds           []int32
	Limit, MaxBytes int
	Budget          int64
}

type sideRow struct {
	Row
	Omitted bool
}

var channelIndexes = []string{"events_arrival", "events_notice_arrival", "reply_counts_arrival"}

var sqlSides = map[side]func(sideArgs) *stmt.Rows[sideRow]{
	{false, ascending}:  declareSide(scanChannel(ascending), channelIndexes...),
	{false, descending}: declareSide(scanChannel(descending), channelIndexes...),
	{true, ascending}:   declareSide(scanThread(ascending), "replies_arrival"),
	{true, descending}:  declareSide(scanThread(descending), "replies_arrival"),
}

// declareSide declares a query for the first @limit rows of a scan. The reader must be able to read @channel_id.
//
// A row is omitted once @max_bytes precede it. So is everything after the first @budget entries, for example in
// the channel of a bot that is being erased. Those entries pass unchecked, so that the scan ends.
//
// A thread's place has the position of its root, so the scan passes the two together, and the page need not look for
// a thread under every message. Only an import can store a root after its replies, and so away from its place.
func declareSide(scan string, indexes ...string) func(sideArgs) *stmt.Rows[sideRow] {
	return stmt.Query[sideArgs, sideRow](access.ForResolved(`
SELECT id, arrived_at, may_be_root, omitted, CASE WHEN NOT omitted THEN body END AS body FROM (
    SELECT e.id, e.arrived_at, e.body,
        e.at_place IS TRUE OR e.imported IS NOT FALSE OR NOT @kinds::integer[] && `+messageKinds+` AS may_be_root,
        (e.n > @budget OR sum(e.size) OVER (ROWS UNBOUNDED PRECEDING) - e.size >= @max_bytes) IS TRUE AS omitted
    FROM (
        SELECT *, row_number() OVER w AS n, id = lag(id) OVER w OR id = lead(id) OVER w AS at_place
        FROM (`+scan+` OFFSET 0) AS entry WINDOW w AS (ROWS UNBOUNDED PRECEDING)
    ) AS e
    CROSS JOIN LATERAL (SELECT e.id, e.channel_id) AS place
    WHERE CASE WHEN e.n > @budget THEN true
        WHEN e.kind IS NULL THEN `+isPlaceholder+`
        ELSE e.channel_id = @channel_id AND e.kind = ANY (@kinds::integer[]) AND `+access.VisibleInChannel+` END
    LIMIT @limit
) AS page`), stmt.Uses(append(indexes, "replies_root")...))
}

var errNoMatchInBudget = fault.New(fault.Invalid, "incomplete result: too many events to examine, which are of "+
	"other kinds or are being erased; ask for other kinds, or try again later").WithCode(errcode.Incomplete)

// Page returns the rows that req selects. r has one key, and req must be valid. It fails with NotFound if
// the channel or the anchor is missing or hidden.
//
// It examines up to the snapshot's budget of events on each side of the anchor. If that ends a side early, the page
// says that there are more. If the side has no row at all then, Page fails with errcode.Incomplete.
func Page(ctx context.Context, s store.Snapshot, r access.Reader, req api.HistoryRequest) (page Rows, err error) {
	anchor, err := readAnchor(ctx, s, r, req)
	if err != nil {
		return page, err
	}
	page.Root = anchor.Root
	page.ChannelID = anchor.ChannelID
	page.Reader = anchor.resolve(r)
	from := sideArgs{
		Resolved: page.Reader, ChannelID: anchor.ChannelID, Thread: api.IDBytes(req.Thread), ArrivedAt: *anchor.ArrivedAt,
		Seq: *anchor.Seq, MaxBytes: maxSideBytes, Budget: s.Budget(),
	}
	if len(req.Kinds) == 0 {
		req.Kinds = api.MessageKinds()
	}
	for _, k := range req.Kinds {
		from.Kinds = append(from.Kinds, int32(k))
	}
	limit := cmp.Or(req.Limit, api.DefaultHistoryLimit)
	switch {
	case !req.After.IsZero():
		page.HasOlder = true
		page.List, page.HasNewer, err = readSide(ctx, s, from, ascending, limit)
	case req.Around.IsZero():
		page.HasNewer = !req.Before.IsZero()
		page.List, page.HasOlder, err = readSide(ctx, s, from, descending, limit)
	default:
		if page.List, page.HasOlder, err = readSide(ctx, s, from, descending, limit/2); err != nil {
			return page, err
		}
		from.Seq-- // includes the anchor
		var newer []Row
		newer, page.HasNewer, err = readSide(ctx, s, from, ascending, limit-len(page.List))
		page.List = append(page.List, newer...)
	}
	return page, err
}

func (row channelRow) resolve(r access.Reader) access.Resolved {
	r.Keys = make([]nostr.PubKey, len(row.Keys))
	for i, key := range row.Keys {
		r.Keys[i] = nostr.PubKey(key)
	}
	return access.Resolved{Reader: r, IsModerator: row.IsModerator, HasVanished: row.HasVanished}
}

// readAnchor returns the anchor's position, or the end of the timeline if there is no anchor.
func readAnchor(
	ctx context.Context, s store.Snapshot, r access.Reader, req api.HistoryRequest,
) (row anchorRow, err error) {
	id := cmp.Or(req.Before, req.After, req.Around)
	channel := channelArgs{Reader: r, Channel: req.Channel}
	err = s.Send(ctx, func(b *pgx.Batch) {
		if id.IsZero() && req.Thread.IsZero() {
			sqlChannel(channel).QueueEach(b, func(found channelRow) error {
				row.channelRow = found
				return nil
			})
			return
		}
		args := anchorArgs{channelArgs: channel, ID: api.IDBytes(id), Thread: api.IDBytes(req.Thread)}
		sqlAnchor(args).QueueEach(b, func(found anchorRow) error {
			row = found
			return nil
		})
	})
	switch {
	case err != nil:
		return row, fmt.Errorf("read anchor: %w", err)
	case row.ChannelID == 0:
		return row, fault.New(fault.NotFound, "channel not found")
	case id.IsZero():
		row.ArrivedAt = new(int64(math.MaxInt64))
		row.Seq = new(int64(0))
	case row.Seq == nil:
		return row, fault.New(fault.NotFound, "message not found")
	}
	return row, nil
}

// readSide returns up to limit rows on one side of a position, oldest first, and whether there are more.
func readSide(
	ctx context.Context, s store.Snapshot, from sideArgs, d direction, limit int,
) (rows []Row, more bool, err error) {
	from.Limit = limit + 1
	err = s.Send(ctx, func(b *pgx.Batch) {
		sqlSides[side{len(from.Thread) > 0, d}](from).QueueEach(b, func(row sideRow) error {
			more = more || row.Omitted || len(rows) == limit
			if !more {
				rows = append(rows, row.Row)
			}
			return nil
		})
	})
	switch {
	case err != nil:
		return nil, false, fmt.Errorf("read timeline: %w", err)
	case more && len(rows) == 0 && limit > 0:
		return nil, false, errNoMatchInBudget
	case d == descending:
		slices.Reverse(rows)
	}
	return rows, more, nil
}

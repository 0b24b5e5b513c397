package store

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"github.com/apiary-relay/apiary/pkg/auditlog"
)

const (
	// maxScan is the maximum number of entries that one query examines without an index.
	maxScan = 200_000
	// clockMargin is how far the clock that timed an entry may be ahead of the database's.
	clockMargin = time.Hour
)

// Query selects entries. Zero-valued filters match everything.
type Query struct {
	// From and To bound the sequence number. To is exclusive and required.
	From, To int64
	// Limit is the maximum number of entries and must be positive.
	Limit      int
	Descending bool

	// Actor is a public key in hex.
	Action, Actor, Object, Channel string
	// Since is inclusive and Until is exclusive.
	Since, Until time.Time
}

// indexed reports whether the entries_action index alone can answer q.
func (q Query) indexed() bool {
	return q.Action != "" && q.Action != auditlog.EventCreated && q.Actor+q.Object+q.Channel == "" && q.Until.IsZero()
}

// The planner removes unused filters because the statement is planned with its arguments.
const sqlList = `
SELECT seq, time, action, coalesce(encode(actor, 'hex'), ''), object_type, object_id, channel,
    coalesce(encode(event_id, 'hex'), ''), details, nonce, prev, hash
FROM audit.entries
WHERE community_id = $1 AND seq >= $2 AND seq < $3
    AND ($4 = '' OR action = $4) AND ($5 = '' OR actor = decode($5, 'hex'))
    AND ($6 = '' OR object_id = $6) AND ($7 = '' OR channel = $7)
    AND ($8::timestamptz IS NULL OR time >= $8) AND ($9::timestamptz IS NULL OR time < $9)
ORDER BY seq %s LIMIT $10`

// List returns a page of matching entries. If there may be more, the page's Next is the From of the
// next query, or its To if the order is descending.
func (l *Log) List(ctx context.Context, q Query) (page auditlog.Page, err error) {
	q.From = max(q.From, l.First)
	q.To = min(q.To, l.Size)
	if !q.Since.IsZero() {
		// An action cannot have been appended before it took place.
		older, err := l.sizeAt(ctx, q.Since.Add(-clockMargin))
		if err != nil {
			return page, err
		}
		q.From = max(q.From, older)
	}
	scan := q.To - q.From
	if q.Action+q.Actor+q.Object+q.Channel == "" && q.Since.IsZero() && q.Until.IsZero() {
		scan = min(scan, int64(q.Limit)) // sequence numbers have no gaps
	} else if !q.indexed() {
		scan = min(scan, maxScan)
	}
	order := "ASC"
	from := q.From
	to := q.From + scan
	if q.Descending {
		order = "DESC"
		from = q.To - scan
		to = q.To
	}
	rows, _ := l.db.Query(ctx, fmt.Sprintf(sqlList, order), replan, l.community, from, to, storable(q.Action), q.Actor,
		storable(q.Object), storable(q.Channel), zeronull.Timestamptz(q.Since), zeronull.Timestamptz(q.Until), q.Limit)
	var last int64
	page.Entries, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (json.RawMessage, error) {
		e, err := l.scanEntry(row)
		last = e.Seq
		return e.AppendJSON(make([]byte, 0, 512)), err
	})
	if err != nil {
		return page, fmt.Errorf("list entries: %w", err)
	}
	if len(page.Entries) == q.Limit {
		from = last
		to = last + 1
	}
	if q.Descending && from > q.From {
		page.Next = &from
	} else if !q.Descending && to < q.To {
		page.Next = &to
	}
	return page, nil
}

func (l *Log) scanEntry(row pgx.Row) (auditlog.Entry, error) {
	e := auditlog.Entry{Log: l.Name}
	var prev, hash []byte
	if err := row.Scan(&e.Seq, &e.Time, &e.Action, &e.Actor, &e.ObjectType, &e.ObjectID, &e.Channel, &e.EventID,
		&e.Details, &e.Nonce, &prev, &hash); err != nil {
		return e, fmt.Errorf("%w: entry %d: %w", ErrCorrupt, e.Seq, err)
	}
	copy(e.Prev[:], prev)
	copy(e.Hash[:], hash)
	return e, nil
}

// sizeAt returns the number of entries that were appended before t.
func (l *Log) sizeAt(ctx context.Context, t time.Time) (size int64, err error) {
	const sql = `
SELECT coalesce((SELECT size FROM audit.checkpoints
    WHERE community_id = $1 AND created_at < $2 ORDER BY created_at DESC LIMIT 1), 0)`
	if err := l.db.QueryRow(ctx, sql, replan, l.community, t).Scan(&size); err != nil {
		return 0, fmt.Errorf("find checkpoint by time: %w", err)
	}
	return size, nil
}

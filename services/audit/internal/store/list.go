package store

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/sdk/auditlog"
)

const (
	// maxScan limits the entries that one query decodes, and the blocks whose actions it examines.
	maxScan = 50_000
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
	// Exclude lists actions to omit.
	Exclude []string
	// Since is inclusive and Until is exclusive.
	Since, Until time.Time
}

// byAction reports whether the actions column finds the blocks for q.
func (q *Query) byAction() bool { return q.Action != "" && q.Action != auditlog.EventCreated }

func (q *Query) matches(e *auditlog.Entry) bool {
	return (q.Action == "" || e.Action == q.Action) && !slices.Contains(q.Exclude, e.Action) &&
		(q.Actor == "" || e.Actor == q.Actor) &&
		(q.Object == "" || e.ObjectID == q.Object) && (q.Channel == "" || e.Channel == q.Channel) &&
		(q.Since.IsZero() || !e.Time.Before(q.Since)) && (q.Until.IsZero() || e.Time.Before(q.Until))
}

// pass narrows q to the entries that come after seq in its order.
func (q *Query) pass(seq int64) {
	if q.Descending {
		q.To = seq
	} else {
		q.From = seq + 1
	}
}

// inRange selects the blocks that have entries from @from up to @to.
const inRange = `
FROM audit.blocks WHERE community_id = @community AND first_seq < @to AND first_seq >= coalesce(
    (SELECT max(first_seq) FROM audit.blocks WHERE community_id = @community AND first_seq <= @from), 0)`

type rangeArgs struct {
	Query
	Community tenant.ID
	Count     int
}

// blockScan selects a variant of sqlBlocks.
type blockScan struct{ descending, byAction bool }

const hasAction = `actions IS NOT NULL AND @action = ANY (actions)`

// sqlBlocks returns the leading blocks that hold @count entries.
var sqlBlocks = map[blockScan]func(rangeArgs) *stmt.Rows[block]{
	{}:                                 declareBlocks("ASC", "true"),
	{descending: true}:                 declareBlocks("DESC", "true"),
	{byAction: true}:                   declareBlocks("ASC", hasAction, "blocks_actions"),
	{descending: true, byAction: true}: declareBlocks("DESC", hasAction, "blocks_actions"),
}

func declareBlocks(order, condition string, indexes ...string) func(rangeArgs) *stmt.Rows[block] {
	return stmt.Query[rangeArgs, block](`
SELECT first_seq, size, pruned_before, actions, entries FROM (
    SELECT *, sum(size - first_seq) OVER (ORDER BY first_seq `+order+`) - (size - first_seq) AS earlier FROM (
        SELECT * `+inRange+` AND size > @from AND `+condition+`
        ORDER BY first_seq `+order+` LIMIT @count::bigint) AS b
) AS b WHERE earlier < @count::bigint ORDER BY first_seq `+order, stmt.Uses("blocks_pkey"), stmt.Uses(indexes...))
}

// sqlActionBound returns the start of the block with actions that follows @count others, or NULL. The key
// is Query.Descending.
var sqlActionBound = map[bool]func(rangeArgs) *stmt.Rows[*int64]{
	false: declareActionBound("ASC"),
	true:  declareActionBound("DESC"),
}

func declareActionBound(order string) func(rangeArgs) *stmt.Rows[*int64] {
	return stmt.Query[rangeArgs, *int64](`
SELECT (SELECT first_seq `+inRange+` AND actions IS NOT NULL ORDER BY first_seq `+order+` OFFSET @count LIMIT 1)`,
		stmt.Uses("blocks_pkey", "blocks_actions"))
}

// List returns a page of matching entries. If there may be more, the page's Next is the From of the
// next query, or its To if the order is descending. The work per page is limited, so a page can be
// empty and still have a Next.
func (l *Log) List(ctx context.Context, q Query) (api.AuditPage, error) {
	q.From = max(q.From, l.First)
	q.To = min(q.To, l.Size)
	q.Action = storable(q.Action)
	q.Object = storable(q.Object)
	q.Channel = storable(q.Channel)
	if !q.Since.IsZero() {
		// An action cannot have been appended before it took place.
		older, err := l.sizeAt(ctx, q.Since.Add(-clockMargin))
		if err != nil {
			return api.AuditPage{}, err
		}
		q.From = max(q.From, older)
	}
	rest := q
	if q.byAction() {
		if err := l.boundActions(ctx, &rest); err != nil {
			return api.AuditPage{}, err
		}
	}
	entries, err := l.scan(ctx, &rest)
	page := api.AuditPage{Entries: entries}
	if q.Descending && rest.To > q.From {
		page.Next = &rest.To
	} else if !q.Descending && rest.From < q.To {
		page.Next = &rest.From
	}
	return page, err
}

// boundActions shortens the far end of q's range, so that it has about maxScan blocks with actions.
func (l *Log) boundActions(ctx context.Context, q *Query) error {
	bound, err := sqlActionBound[q.Descending](rangeArgs{Query: *q, Community: l.community, Count: maxScan}).One(ctx, l.db)
	switch {
	case err != nil:
		return fmt.Errorf("limit search for action: %w", err)
	case bound != nil && q.Descending:
		q.From = max(q.From, *bound)
	case bound != nil:
		q.To = *bound
	}
	return nil
}

// scan returns the encodings of up to q.Limit matching entries, and narrows q to the entries that it
// has not examined.
func (l *Log) scan(ctx context.Context, q *Query) (lines []api.AuditLine, err error) {
	examined := 0
	// Without a filter, the first read fills the page.
	for wanted := q.Limit; q.From < q.To && examined < maxScan; wanted = api.MaxAuditPage {
		entries, err := l.readBlocks(ctx, q, wanted)
		if err != nil {
			return nil, err
		}
		if len(entries) == 0 && q.Descending {
			q.To = q.From
		} else if len(entries) == 0 {
			q.From = q.To
		}
		examined += len(entries)
		for i := range entries {
			e := &entries[i]
			if e.Seq < q.From || e.Seq >= q.To {
				continue
			}
			q.pass(e.Seq)
			if !q.matches(e) {
				continue
			}
			lines = append(lines, e.AppendJSON(make([]byte, 0, 512)))
			if len(lines) == q.Limit {
				return lines, nil
			}
		}
	}
	return lines, nil
}

// readBlocks returns, in q's order, all entries of the next blocks that can match it. It stops with
// the block that reaches the wanted number.
func (l *Log) readBlocks(ctx context.Context, q *Query, wanted int) ([]auditlog.Entry, error) {
	read := sqlBlocks[blockScan{descending: q.Descending, byAction: q.byAction()}]
	blocks, err := read(rangeArgs{Query: *q, Community: l.community, Count: wanted}).All(ctx, l.db)
	if err != nil {
		return nil, fmt.Errorf("list entries: %w", err)
	}
	var all []auditlog.Entry
	for _, b := range blocks {
		entries, err := b.decode(l.Name)
		if err != nil {
			return nil, err
		}
		if q.Descending {
			slices.Reverse(entries)
		}
		all = append(all, entries...)
	}
	return all, nil
}

var sqlSizeAt = stmt.Query2[tenant.ID, time.Time, int64](`
SELECT coalesce((SELECT size FROM audit.checkpoints
    WHERE community_id = $1 AND created_at < $2 ORDER BY created_at DESC LIMIT 1), 0)`, stmt.Uses("checkpoints_time"))

// sizeAt returns the number of entries that were appended before t.
func (l *Log) sizeAt(ctx context.Context, t time.Time) (size int64, err error) {
	if err := sqlSizeAt(l.community, t).Scan(ctx, l.db, &size); err != nil {
		return 0, fmt.Errorf("find checkpoint by time: %w", err)
	}
	return size, nil
}

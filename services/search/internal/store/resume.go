package store

import (
	"context"
	"maps"
	"math"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
)

// Resumed is a page of a resume.
type Resumed struct {
	Start
	// Events holds the JSON of the matching entries up to Position, in commit order.
	Events [][]byte
	// More is true if the log continues after Position.
	More bool
}

// Resume runs plans from plan.Resume, all for the window w, in one snapshot. It fails with NotFound
// if the community or the position's epoch is unknown.
func (s *Store) Resume(
	ctx context.Context, r access.Reader, channels []string, w plan.Window, plans []plan.Plan, observe Observer,
) (Resumed, error) {
	var events map[int64][]byte // by seq
	var complete int64          // the seq up to which no filter has left out a match
	h, err := s.runBatch(ctx, reading{
		reader: r, channels: channels, after: &w.After, plans: plans, observe: observe,
		reset: func() {
			events = map[int64][]byte{}
			complete = math.MaxInt64
		},
		scan: func(_ int, rows pgx.Rows, _ *head) (plan.Result, error) {
			var seq, size int64
			var raw commitlog.JSON
			n := 0
			_, err := pgx.ForEachRow(rows, []any{&seq, &raw}, func() error {
				events[seq] = raw
				size += int64(len(raw))
				n++
				return nil
			})
			if n == w.Rows || size >= w.Bytes {
				complete = min(complete, seq)
			}
			return plan.Result{Rows: int64(n)}, err
		},
	})
	if err != nil {
		return Resumed{}, err
	}
	if h.start == nil {
		return Resumed{}, errUnknownPosition
	}
	page := Resumed{Start: h.Start}
	if len(plans) > 0 {
		page.Seq = min(h.Seq, *h.start+w.Entries, complete)
	}
	page.More = page.Seq < h.Seq
	for _, seq := range slices.Sorted(maps.Keys(events)) {
		if seq <= page.Seq {
			page.Events = append(page.Events, events[seq])
		}
	}
	return page, nil
}

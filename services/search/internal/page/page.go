// Package page reads a page of a channel or thread: its messages, called rows, and the events and
// thread summaries that a client needs to display them.
//
// All statements share one snapshot. A reader who loses access meanwhile therefore gets the whole page
// or nothing, and the relay never signs the bounds of a partial page.
package page

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/listing"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
	"github.com/apiary-relay/apiary/services/search/internal/store"
	"github.com/apiary-relay/apiary/services/search/internal/timeline"
)

// Request is a valid searchv1.ReadPageRequest.
type Request struct {
	api.Timeline
	Reader access.Reader
	// At most one of History, Window and Replies selects the rows.
	History *api.HistoryRequest
	Window  *Window
	Replies *store.Page
	// ThreadsOf, if set, replaces the rows with the summaries of the threads that have or had these replies.
	ThreadsOf []nostr.ID

	Related, Summaries bool
	// MaxBytes limits the JSON of a window's rows. The last row may cross it.
	MaxBytes int64
}

// Window is a valid searchv1.WindowRows.
type Window struct {
	Filter *nostr.Filter
	After  []byte
}

// builder assembles one response.
type builder struct {
	Request
	snapshot store.Snapshot
	observe  store.Observer

	page *searchv1.ReadPageResponse
	// roots are the rows and placeholders that can have a thread. targets are the events whose related events belong
	// to the page.
	roots, targets []nostr.ID
	bytesLeft      int64
	// channelID is the surrogate key of a timeline's channel, which the resolved reader can read.
	channelID int64
	resolved  access.Resolved
}

// Read returns a page. Only a request with History fails with fault.NotFound.
func Read(
	ctx context.Context, snapshot store.Snapshot, req Request, observe store.Observer,
) (*searchv1.ReadPageResponse, error) {
	b := builder{
		Request: req, snapshot: snapshot, observe: observe,
		page: &searchv1.ReadPageResponse{}, bytesLeft: store.MaxPageBytes,
	}
	if err := b.readRows(ctx); err != nil {
		return nil, err
	}
	err := snapshot.End(ctx, func(batch *pgx.Batch) {
		b.queueRelated(batch)
		b.queueThreads(batch)
		b.queueStatus(batch)
	})
	if err != nil {
		return nil, fmt.Errorf("read related events, threads and status: %w", err)
	}
	return b.page, nil
}

// queueStatus adds the channel's status to a timeline, unless the client is only scrolling.
func (b *builder) queueStatus(batch *pgx.Batch) {
	if b.History != nil && b.History.Before.IsZero() && b.History.After.IsZero() {
		listing.QueueStatus(batch, b.Reader, b.channelID, func(status *searchv1.ChannelStatus) { b.page.Channel = status })
	}
}

func (b *builder) readRows(ctx context.Context) error {
	switch {
	case b.History != nil:
		return b.readHistory(ctx)
	case b.Window != nil:
		return b.readWindow(ctx)
	case len(b.ThreadsOf) > 0:
		return b.readRoots(ctx)
	}
	if !b.Thread.IsZero() {
		b.targets = append(b.targets, b.Thread)
	}
	if _, err := b.queryWithAccess(ctx); err != nil || b.Replies == nil {
		return err
	}
	replies, more, err := b.snapshot.Replies(ctx, b.Reader, *b.Replies)
	if err != nil {
		return err
	}
	b.page.More = more
	return b.decodeRows(replies)
}

func (b *builder) readHistory(ctx context.Context) error {
	found, err := timeline.Page(ctx, b.snapshot, b.Reader, *b.History)
	if err != nil {
		return err
	}
	b.page = &searchv1.ReadPageResponse{Admitted: true, Readable: true, HasOlder: found.HasOlder, More: found.HasNewer}
	b.channelID = found.ChannelID
	b.resolved = found.Reader
	for i, row := range found.List {
		if row.MayBeRoot {
			b.roots = append(b.roots, row.ID)
		}
		if row.Body != nil {
			b.addRow(row.ID, row.Body)
			continue
		}
		b.page.Placeholders = append(b.page.Placeholders,
			&searchv1.Placeholder{Id: row.ID[:], Index: uint32(i), ArrivedAt: row.ArrivedAt})
	}
	if found.Root != nil && b.Related {
		b.page.Related = append(b.page.Related, found.Root)
		b.targets = append(b.targets, b.Thread)
		b.bytesLeft -= int64(len(found.Root))
	}
	return nil
}

func (b *builder) readWindow(ctx context.Context) error {
	limit := *b.Window.Filter.Limit
	paging := plan.Page{After: b.Window.After, TopLevel: true}
	var plans []plan.Plan
	if p, ok := plan.PagedRows(b.Window.Filter, b.Reader, paging, limit+1, b.MaxBytes); ok {
		plans = append(plans, p)
	}
	found, err := b.queryWithAccess(ctx, plans...)
	if err != nil {
		return err
	}
	b.page.More = len(found) > limit || store.Size(found) >= b.MaxBytes
	if b.page.More && len(found) > 1 {
		found = found[:len(found)-1] // so that the next page is not empty
	}
	for _, e := range found {
		b.addRow(e.ID, e.Raw)
		b.roots = append(b.roots, e.ID)
	}
	return nil
}

// queryWithAccess runs at most one plan. The same statement says what the reader has access to.
func (b *builder) queryWithAccess(ctx context.Context, plans ...plan.Plan) ([]store.Event, error) {
	start, results, err := b.snapshot.Query(ctx, b.Reader, []string{b.Channel}, plans, b.observe)
	b.page.Admitted = start.Admitted
	b.page.Readable = len(start.Readable) > 0
	return slices.Concat(results...), err
}

func (b *builder) decodeRows(rows [][]byte) error {
	for _, raw := range rows {
		e, err := wire.DecodeEvent(raw, wire.Limits{})
		if err != nil {
			return fmt.Errorf("decode stored event: %w", err)
		}
		b.addRow(e.ID, raw)
		b.roots = append(b.roots, e.ID)
	}
	return nil
}

func (b *builder) addRow(id nostr.ID, raw []byte) {
	b.page.Rows = append(b.page.Rows, raw)
	b.targets = append(b.targets, id)
	b.bytesLeft -= int64(len(raw))
}

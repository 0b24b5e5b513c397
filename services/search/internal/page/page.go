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
	"sort"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
	"github.com/apiary-relay/apiary/services/search/internal/store"
	"github.com/apiary-relay/apiary/services/search/internal/timeline"
)

// Related events beyond these limits are omitted, oldest first, so that nobody can make a channel
// unreadable by adding reactions or edits.
const (
	maxRelated      = 4000
	maxRelatedBytes = 4 << 20
)

// relatedKinds change how another event is displayed. A related event that was deleted is erased, so a
// page needs no deletions of related events.
var relatedKinds = []nostr.Kind{nostr.KindDeletion, nostr.KindReaction, nostr.KindDeleteEvent, nostr.KindMessageEdit}

// Request is a valid searchv1.ReadPageRequest.
type Request struct {
	api.Timeline
	Reader access.Reader
	// At most one of History, Window and Replies selects the rows.
	History *api.HistoryRequest
	Window  *Window
	Replies *store.Page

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

	page      *searchv1.ReadPageResponse
	rows      []nostr.ID
	included  map[nostr.ID]bool
	bytesLeft int64
}

// Read returns a page. Only a request with History fails with fault.NotFound.
func Read(
	ctx context.Context, snapshot store.Snapshot, req Request, observe store.Observer,
) (*searchv1.ReadPageResponse, error) {
	b := builder{
		Request: req, snapshot: snapshot, observe: observe,
		page: &searchv1.ReadPageResponse{}, included: map[nostr.ID]bool{}, bytesLeft: store.MaxPageBytes,
	}
	err := b.readRows(ctx)
	if err == nil && req.Related {
		err = b.readRelated(ctx)
	}
	if err == nil && req.Summaries && len(b.rows) > 0 {
		err = b.readThreads(ctx)
	}
	return b.page, err
}

func (b *builder) readRows(ctx context.Context) error {
	switch {
	case b.History != nil:
		return b.readHistory(ctx)
	case b.Window != nil:
		return b.readWindow(ctx)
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
	conn, err := b.snapshot.Conn(ctx)
	if err != nil {
		return err
	}
	found, err := timeline.Page(ctx, conn, b.Reader, *b.History, b.snapshot.Budget())
	if err != nil {
		return err
	}
	b.page = &searchv1.ReadPageResponse{Admitted: true, Readable: true, HasOlder: found.HasOlder, More: found.HasNewer}
	return b.decodeRows(found.Messages)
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
	}
	return nil
}

func (b *builder) addRow(id nostr.ID, raw []byte) {
	b.page.Rows = append(b.page.Rows, raw)
	b.rows = append(b.rows, id)
	b.included[id] = true
	b.bytesLeft -= int64(len(raw))
}

// readRelated adds the related events of the rows and the root.
func (b *builder) readRelated(ctx context.Context) (err error) {
	b.bytesLeft = min(b.bytesLeft, maxRelatedBytes)
	var root []nostr.ID
	if !b.Thread.IsZero() {
		root = []nostr.ID{b.Thread}
	}
	if b.History != nil && root != nil {
		if root, err = b.addMatches(ctx, nostr.Filter{IDs: root}); err != nil {
			return err
		}
	}
	// Every reply names the root. A filter for the root alone uses an index that omits those replies.
	_, err = b.addMatches(ctx, relatedTo(b.rows), relatedTo(root))
	return err
}

// relatedTo selects the related events whose e tag names one of targets. Without targets, it selects none.
func relatedTo(targets []nostr.ID) nostr.Filter {
	tag := nostr.TagCondition{Name: 'e'}
	for _, id := range targets {
		tag.Values = append(tag.Values, id.String())
	}
	return nostr.Filter{Kinds: relatedKinds, Tags: []nostr.TagCondition{tag}}
}

// addMatches adds the channel's events that match any of filters to the related ones, and returns their IDs.
func (b *builder) addMatches(ctx context.Context, filters ...nostr.Filter) (ids []nostr.ID, err error) {
	var plans []plan.Plan
	for _, f := range filters {
		if b.Channel != "" {
			f.Tags = append(f.Tags, nostr.TagCondition{Name: 'h', Values: []string{b.Channel}})
		}
		if p, ok := plan.Rows(&f, b.Reader, maxRelated, b.bytesLeft); ok {
			plans = append(plans, p)
		}
	}
	if len(plans) == 0 || b.bytesLeft <= 0 {
		return nil, nil
	}
	_, results, err := b.snapshot.Query(ctx, b.Reader, nil, plans, b.observe)
	if err != nil {
		return nil, err
	}
	events := slices.Concat(results...)
	sort.Slice(events, func(i, j int) bool { return events[i].Before(&events[j]) })
	for _, e := range events[:min(len(events), maxRelated)] {
		if b.bytesLeft <= 0 {
			break
		}
		ids = append(ids, e.ID)
		if !b.included[e.ID] {
			b.included[e.ID] = true
			b.page.Related = append(b.page.Related, e.Raw)
			b.bytesLeft -= int64(len(e.Raw))
		}
	}
	return ids, nil
}

func (b *builder) readThreads(ctx context.Context) error {
	threads, err := b.snapshot.EndWithThreads(ctx, b.Reader, b.rows)
	if err != nil {
		return err
	}
	slices.SortFunc(threads, func(x, y store.Thread) int {
		return slices.Index(b.rows, x.Root) - slices.Index(b.rows, y.Root)
	})
	for _, t := range threads {
		thread := &searchv1.Thread{
			Root: t.Root[:], Replies: t.Replies, Descendants: t.Descendants, LastReplyAt: t.LastReplyAt, SummaryAt: t.SummaryAt,
		}
		for _, key := range t.Participants {
			thread.Participants = append(thread.Participants, key[:])
		}
		b.page.Threads = append(b.page.Threads, thread)
	}
	return nil
}

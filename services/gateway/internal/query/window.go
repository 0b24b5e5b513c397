package query

import (
	"context"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

const (
	defaultWindowLimit = 50
	maxWindowLimit     = 200
)

// Window requests a page of a channel's top-level messages, called rows.
type Window struct {
	// Filter has exactly one #h channel and no search term. Its limit defaults to 50 and is clamped to
	// the range 1 to 200.
	Filter nostr.Filter
	// After is the ID of the last row on the previous page, whose created_at is Filter.Until. It is
	// empty for the first page.
	After []byte
	// Aux adds the reactions, edits and deletions of the rows.
	Aux bool
	// Summaries adds a thread summary (kind 39005) for each row that has a thread.
	Summaries bool
}

// Window emits the rows newest first, then auxiliary events and summaries if requested, and finally
// a signed bounds event (kind 39006) with the next cursor.
//
// It emits nothing for a missing or unreadable channel. It may return ErrACLChanged after emitting
// events.
func (e *Executor) Window(ctx context.Context, c Caller, w Window, emit EmitFunc) error {
	channels, _ := w.Filter.Tag('h')
	if len(channels) != 1 {
		return fault.New(fault.Invalid, "top_level requires exactly one #h channel")
	}
	if err := e.Validate(c.Principal, []nostr.Filter{w.Filter}); err != nil {
		return err
	}
	page := e.newPageReader(c, emit)
	page.channel = channels[0]
	before, err := page.checkAccess(ctx)
	if err != nil || !before.readable {
		return err
	}
	rows, more, err := page.emitRows(ctx, w)
	if err != nil {
		return err
	}
	if w.Aux {
		if err := page.emitAux(ctx, rows); err != nil {
			return err
		}
	}
	var overlays []*ingestv1.Overlay
	if w.Summaries {
		if overlays, err = page.summaries(ctx, rows); err != nil {
			return err
		}
	}
	if err := page.recheckAccess(ctx, before, "channel"); err != nil {
		return err
	}
	return page.emitOverlays(ctx, append(overlays, windowBounds(channels[0], w, rows, more)))
}

// emitRows emits the rows and returns their cursors and whether another page follows.
func (r *pageReader) emitRows(ctx context.Context, w Window) (rows []cursor, more bool, err error) {
	limit := defaultWindowLimit
	if w.Filter.Limit != nil {
		limit = *w.Filter.Limit
	}
	limit = min(max(limit, 1), maxWindowLimit, max(r.exec.cfg.MaxLimit-1, 1))
	wanted := limit + 1 // the extra row detects a next page
	f := w.Filter
	f.Limit = &wanted
	var last []byte // emitted one step late, in case it is the extra row
	found := 0
	emitLast := func() error {
		row, err := r.emitOnce(last)
		rows = append(rows, row)
		return err
	}
	paging := &searchv1.Paging{AfterId: w.After, TopLevel: true}
	truncated, err := r.exec.StoredPage(ctx, r.caller, f, paging, func(raw []byte) (err error) {
		if found > 0 {
			err = emitLast()
		}
		found++
		last = raw
		return err
	})
	more = truncated || found > limit
	switch {
	case err != nil || found == 0:
		return rows, false, err
	case more && found > 1:
		return rows, true, nil // the last one is on the next page
	default:
		err = emitLast()
		return rows, more, err
	}
}

// summaries returns unsigned thread summaries in the order of rows.
func (r *pageReader) summaries(ctx context.Context, rows []cursor) ([]*ingestv1.Overlay, error) {
	req := &searchv1.DescribeThreadsRequest{Community: int64(r.caller.Community), Principal: r.caller.Principal}
	for i := range rows {
		req.Roots = append(req.Roots, rows[i].id[:])
	}
	var resp *searchv1.DescribeThreadsResponse
	err := r.withSlot(ctx, func(ctx context.Context) (err error) {
		resp, err = r.exec.Search.DescribeThreads(ctx, req)
		return err
	})
	if err != nil {
		return nil, err
	}
	byRoot := make(map[string]*searchv1.Thread)
	for _, t := range resp.GetThreads() {
		byRoot[hex.EncodeToString(t.GetRoot())] = t
	}
	var overlays []*ingestv1.Overlay
	for i := range rows {
		root := rows[i].id.String()
		t := byRoot[root]
		if t == nil {
			continue
		}
		participants := make([]string, len(t.GetParticipants()))
		for k, key := range t.GetParticipants() {
			participants[k] = `"` + hex.EncodeToString(key) + `"`
		}
		content := fmt.Sprintf(`{"reply_count":%d,"descendant_count":%d,"last_reply_at":%d,"participants":[%s]}`,
			t.GetReplies(), t.GetDescendants(), t.GetLastReplyAt(), strings.Join(participants, ","))
		overlays = append(overlays, &ingestv1.Overlay{
			Kind: uint32(nostr.KindThreadSummary), Content: content, MinCreatedAt: t.GetSummaryAt(),
			Tags: []*ingestv1.OverlayTag{
				{Values: []string{"e", root}}, {Values: []string{"d", root}}, {Values: []string{"h", r.channel}},
			},
		})
	}
	return overlays, nil
}

// windowBounds returns the unsigned bounds event of a page.
func windowBounds(channel string, w Window, rows []cursor, more bool) *ingestv1.Overlay {
	name := channel + ":head"
	if w.Filter.Until != nil && len(w.After) > 0 {
		name = channel + ":" + strconv.FormatInt(*w.Filter.Until, 10) + ":" + nostr.ID(w.After).String()
	}
	return &ingestv1.Overlay{
		Kind:    uint32(nostr.KindWindowBounds),
		Content: "{" + paginationFields(rows, more) + "}",
		Tags:    []*ingestv1.OverlayTag{{Values: []string{"d", name}}, {Values: []string{"h", channel}}},
	}
}

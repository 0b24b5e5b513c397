package query

import (
	"context"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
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
// It emits nothing for a missing or unreadable channel.
func (e *Executor) Window(ctx context.Context, c Caller, w Window, emit EmitFunc) error {
	channels, _ := w.Filter.Tag('h')
	if len(channels) != 1 {
		return fault.New(fault.Invalid, "top_level requires exactly one #h channel")
	}
	if err := e.Validate(c.Principal, []nostr.Filter{w.Filter}); err != nil {
		return err
	}
	limit := defaultWindowLimit
	if w.Filter.Limit != nil {
		limit = *w.Filter.Limit
	}
	w.Filter.Limit = new(min(max(limit, 1), maxWindowLimit, e.cfg.MaxLimit))
	req := &searchv1.ReadPageRequest{Channel: channels[0], Related: w.Aux, Summaries: w.Summaries}
	if !w.Filter.MatchesNothing {
		rows := &searchv1.WindowRows{Filter: nostrpb.FilterToProto(&w.Filter), AfterId: w.After}
		req.Rows = &searchv1.ReadPageRequest_Window{Window: rows}
	}
	page, err := e.readPage(ctx, c, req)
	if err != nil || !page.GetReadable() {
		return err
	}
	pagination, err := paginationFields(page)
	if err != nil {
		return err
	}
	return e.emitPage(ctx, page, append(summaries(channels[0], page), windowBounds(channels[0], w, pagination)), emit)
}

// ThreadsOf emits the summary of each thread in channel that has or had one of replies, even if the thread is
// now empty. It emits nothing for a missing or unreadable channel.
func (e *Executor) ThreadsOf(ctx context.Context, c Caller, channel string, replies []nostr.ID, emit EmitFunc) error {
	page, err := e.readPage(ctx, c, &searchv1.ReadPageRequest{
		Channel: channel, Summaries: true,
		Rows: &searchv1.ReadPageRequest_Threads{Threads: &searchv1.ThreadRoots{ReplyIds: nostr.ByteSlices(replies)}},
	})
	if err != nil {
		return err
	}
	return e.emitOverlays(ctx, emit, summaries(channel, page))
}

// summaries returns the unsigned thread summaries of a page.
func summaries(channel string, page *searchv1.ReadPageResponse) (overlays []*ingestv1.Overlay) {
	for _, t := range page.GetThreads() {
		root := hex.EncodeToString(t.GetRoot())
		participants := make([]string, len(t.GetParticipants()))
		for k, key := range t.GetParticipants() {
			participants[k] = `"` + hex.EncodeToString(key) + `"`
		}
		lastReplyAt := "null" // as in the summary that ingest publishes, which has the same created_at
		if len(participants) > 0 {
			lastReplyAt = strconv.FormatInt(t.GetLastReplyAt(), 10)
		}
		content := fmt.Sprintf(`{"reply_count":%d,"descendant_count":%d,"last_reply_at":%s,"participants":[%s]}`,
			t.GetReplies(), t.GetDescendants(), lastReplyAt, strings.Join(participants, ","))
		overlays = append(overlays, &ingestv1.Overlay{
			Kind: uint32(nostr.KindThreadSummary), Content: content, CreatedAt: t.GetSummaryAt(),
			Tags: []*ingestv1.OverlayTag{
				{Values: []string{"e", root}}, {Values: []string{"d", root}}, {Values: []string{"h", channel}},
			},
		})
	}
	return overlays
}

// windowBounds returns the unsigned bounds event of a page.
func windowBounds(channel string, w Window, pagination string) *ingestv1.Overlay {
	name := channel + ":head"
	if w.Filter.Until != nil && len(w.After) > 0 {
		name = channel + ":" + strconv.FormatInt(*w.Filter.Until, 10) + ":" + nostr.ID(w.After).String()
	}
	return &ingestv1.Overlay{
		Kind:    uint32(nostr.KindWindowBounds),
		Content: "{" + pagination + "}",
		Tags:    []*ingestv1.OverlayTag{{Values: []string{"d", name}}, {Values: []string{"h", channel}}},
	}
}

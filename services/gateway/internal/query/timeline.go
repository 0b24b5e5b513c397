package query

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// maxRelatedBytes limits the related events of a page. Those beyond it are omitted, so that nobody
// can make a channel unreadable by adding reactions or edits.
const maxRelatedBytes = 4 << 20

// Timeline returns a page of a channel or thread in arrival order. c has one key, and req must be
// valid.
func (e *Executor) Timeline(
	ctx context.Context, c Caller, req api.HistoryRequest,
) (api.HistoryPage, error) {
	page := api.HistoryPage{Messages: []api.RawEvent{}, Related: []api.RawEvent{}}
	r := e.newPageReader(c, func(raw []byte) error {
		page.Messages = append(page.Messages, raw)
		return nil
	})
	r.channel = req.Channel
	resp, err := r.readTimeline(ctx, req)
	if err != nil {
		return page, err
	}
	page.HasOlder = resp.GetHasOlder()
	page.HasNewer = resp.GetHasNewer()
	var rows []cursor
	addRow := func(raw []byte) error {
		row, err := r.emitOnce(raw)
		rows = append(rows, row)
		return err
	}
	for _, raw := range resp.GetEvents() {
		if err := addRow(raw); err != nil {
			return page, err
		}
	}
	size := 0
	r.emit = func(raw []byte) error {
		if size+len(raw) <= maxRelatedBytes {
			size += len(raw)
			page.Related = append(page.Related, raw)
		}
		return nil
	}
	if req.Thread.IsZero() {
		err = r.emitSummaries(ctx, rows)
	} else {
		inChannel := []nostr.TagCondition{{Name: 'h', Values: []string{req.Channel}}}
		err = e.Stored(ctx, c, []nostr.Filter{{IDs: []nostr.ID{req.Thread}, Tags: inChannel}}, addRow)
	}
	if err == nil {
		err = r.emitAux(ctx, rows)
	}
	return page, err
}

func (r *pageReader) readTimeline(
	ctx context.Context, req api.HistoryRequest,
) (resp *searchv1.ReadTimelineResponse, err error) {
	in := &searchv1.ReadTimelineRequest{
		Community: int64(r.caller.Community), Reader: r.caller.Principal.GetPubkeys()[0], Channel: req.Channel,
		Thread: api.IDBytes(req.Thread), Before: api.IDBytes(req.Before), After: api.IDBytes(req.After),
		Around: api.IDBytes(req.Around), Limit: uint32(req.Limit),
	}
	for _, k := range req.Kinds {
		in.Kinds = append(in.Kinds, uint32(k))
	}
	err = r.withSlot(ctx, func(ctx context.Context) error {
		resp, err = r.exec.Timelines.ReadTimeline(ctx, in)
		return err
	})
	return resp, err
}

// emitSummaries emits a signed summary for each row that has a thread.
func (r *pageReader) emitSummaries(ctx context.Context, rows []cursor) error {
	overlays, err := r.summaries(ctx, rows)
	if err != nil || len(overlays) == 0 {
		return err
	}
	return r.emitOverlays(ctx, overlays)
}

// Unread summarizes what c, which has one key, has not read. channels, unless empty, limits the
// result.
func (e *Executor) Unread(ctx context.Context, c Caller, channels []string) (api.UnreadSummary, error) {
	req := &searchv1.CountUnreadRequest{
		Community: int64(c.Community), Reader: c.Principal.GetPubkeys()[0],
		Channels: channels,
	}
	var resp *searchv1.CountUnreadResponse
	err := e.newPageReader(c, nil).withSlot(ctx, func(ctx context.Context) (err error) {
		resp, err = e.Timelines.CountUnread(ctx, req)
		return err
	})
	summary := api.UnreadSummary{
		Channels: []api.Unread{}, Threads: []api.Unread{}, Following: idsOf(resp.GetFollowing()),
		Unanswered: idsOf(resp.GetUnanswered()),
	}
	for _, t := range resp.GetTimelines() {
		unread := api.Unread{
			Timeline: api.Timeline{Channel: t.GetChannel(), Thread: api.IDOf(t.GetThread())},
			Count:    int(t.GetCount()), Mentions: int(t.GetMentions()), MentionIDs: idsOf(t.GetMentionIds()),
			First: api.IDOf(t.GetFirst()), Last: api.IDOf(t.GetLast()),
		}
		if unread.Thread.IsZero() {
			summary.Channels = append(summary.Channels, unread)
		} else {
			summary.Threads = append(summary.Threads, unread)
		}
	}
	return summary, err
}

// CompleteID returns the IDs that start with a hex prefix and that c, which has one key, can read.
func (e *Executor) CompleteID(ctx context.Context, c Caller, prefix string) ([]nostr.ID, error) {
	req := &searchv1.CompleteIDRequest{Community: int64(c.Community), Reader: c.Principal.GetPubkeys()[0], Prefix: prefix}
	var resp *searchv1.CompleteIDResponse
	err := e.newPageReader(c, nil).withSlot(ctx, func(ctx context.Context) (err error) {
		resp, err = e.Timelines.CompleteID(ctx, req)
		return err
	})
	return idsOf(resp.GetIds()), err
}

func idsOf(list [][]byte) []nostr.ID {
	ids := make([]nostr.ID, len(list))
	for i, b := range list {
		ids[i] = api.IDOf(b)
	}
	return ids
}

package query

import (
	"context"
	"encoding/json"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// Timeline returns a page of a channel or thread in arrival order. c has one key, and req must be
// valid.
func (e *Executor) Timeline(
	ctx context.Context, c Caller, req api.HistoryRequest,
) (api.HistoryPage, error) {
	rows := &searchv1.TimelineRows{
		Before: api.IDBytes(req.Before), After: api.IDBytes(req.After), Around: api.IDBytes(req.Around),
		Limit: uint32(req.Limit), Kinds: sortedKinds(&nostr.Filter{Kinds: req.Kinds}),
	}
	page, err := e.readPage(ctx, c, &searchv1.ReadPageRequest{
		Channel: req.Channel, Root: api.IDBytes(req.Thread), Rows: &searchv1.ReadPageRequest_Timeline{Timeline: rows},
		Related: true, Summaries: req.Thread.IsZero(),
	})
	if err != nil {
		return api.HistoryPage{}, err
	}
	out := api.HistoryPage{
		Messages: rawEvents(page.GetRows()), Related: rawEvents(page.GetRelated()),
		Placeholders: []api.Placeholder{}, Threads: []api.ThreadSummary{},
		HasOlder: page.GetHasOlder(), HasNewer: page.GetMore(), Channel: channelStatus(page.GetChannel()),
	}
	for _, p := range page.GetPlaceholders() {
		out.Placeholders = append(out.Placeholders,
			api.Placeholder{ID: api.IDOf(p.GetId()), Index: int(p.GetIndex()), ArrivedAt: p.GetArrivedAt()})
	}
	for _, t := range page.GetThreads() {
		summary := api.ThreadSummary{
			Root: api.IDOf(t.GetRoot()), Replies: int(t.GetDescendants()), LastReplyAt: t.GetLastReplyAt(),
			Version: t.GetSummaryAt(), Participants: keysOf(t.GetParticipants()),
		}
		out.Threads = append(out.Threads, summary)
	}
	return out, nil
}

func channelStatus(in *searchv1.ChannelStatus) *api.ChannelStatus {
	if in == nil {
		return nil
	}
	out := &api.ChannelStatus{
		Role: in.GetRole(), StandsIn: in.GetStandsIn(), MemberCount: int(in.GetMemberCount()), HasGuests: in.GetHasGuests(),
		Guests: keysOf(in.GetGuests()), Deactivated: keysOf(in.GetDeactivated()), HasTurns: in.GetHasTurns(),
		Version: in.GetVersion(),
	}
	for _, huddle := range in.GetHuddles() {
		peers := map[string]nostr.PubKey{}
		for admission, key := range huddle.GetPeers() {
			peers[admission] = nostr.PubKey(api.IDOf(key))
		}
		out.Huddles = append(out.Huddles, api.Huddle{ID: huddle.GetId(), Peers: peers})
	}
	return out
}

func keysOf(list [][]byte) (keys []nostr.PubKey) {
	for _, key := range list {
		keys = append(keys, nostr.PubKey(api.IDOf(key)))
	}
	return keys
}

func rawEvents(list [][]byte) []api.RawEvent {
	events := make([]api.RawEvent, len(list))
	for i, raw := range list {
		events[i] = raw
	}
	return events
}

// Unread summarizes what c, which has one key, has not read. channels, unless empty, limits the
// result.
func (e *Executor) Unread(ctx context.Context, c Caller, channels []string) (api.UnreadSummary, error) {
	req := &searchv1.CountUnreadRequest{
		Community: int64(c.Community), Reader: c.Principal.GetPubkeys()[0],
		Channels: channels,
	}
	var resp *searchv1.CountUnreadResponse
	err := e.withSlot(ctx, c, func(ctx context.Context) (err error) {
		resp, err = e.Timelines.CountUnread(ctx, req)
		return err
	})
	c.noteAccess(ctx, len(resp.GetTimelines()) > 0)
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
	err := e.withSlot(ctx, c, func(ctx context.Context) (err error) {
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

// EncodeStatus returns r.Status as JSON. That is null for a channel that is missing or hidden.
func (r Result) EncodeStatus() ([]byte, error) { return json.Marshal(r.Status) }

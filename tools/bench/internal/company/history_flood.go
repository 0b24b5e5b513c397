package company

import (
	"context"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/bench/internal/corpus"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

// The number of messages in a flood, and of replies. The young company's flood is small, so a page whose cost
// follows the flood counts as grown.
const (
	youngFlood   = 200
	oldFlood     = 10_000
	reducedFlood = 2500
)

// clearScratch deletes what earlier runs have posted in saved data, so that both ages have the same recent traffic.
func (h *ageRun) clearScratch(ctx context.Context) {
	_, err := h.db.Exec(ctx, `
WITH posts AS (
    DELETE FROM ingest.events e USING ingest.channels ch
    WHERE ch.h = $1 AND e.community_id = ch.community_id AND e.channel_id = ch.id AND e.kind = 9
    RETURNING e.community_id, e.id
), replies AS (DELETE FROM ingest.replies WHERE (community_id, id) IN (TABLE posts))
DELETE FROM ingest.reply_counts WHERE (community_id, id) IN (TABLE posts)`, h.Channels[corpus.Scratch].ID)
	h.check(err)
}

// readFlood floods a channel and the thread of its last message, as a storm of alerts would, and reads both.
func (h *ageRun) readFlood(ctx context.Context) {
	c := h.as(ctx, corpus.Colleague)
	channel := api.Timeline{Channel: h.Channels[corpus.Scratch].ID}
	thread := channel
	page := func(name string, in *api.Timeline) read {
		return counted(name, sim.PageSize, func(ctx context.Context) (int, error) {
			got, err := api.GetHistory.Call(ctx, c, api.HistoryRequest{Timeline: *in, Kinds: sim.PageKinds(in == &thread)})
			return len(got.Messages), err
		})
	}
	reads := []read{page("Web: page of a flooded channel", &channel), page("Web: a flooded thread", &thread)}
	reads = slices.DeleteFunc(reads, func(op read) bool { return !strings.Contains(op.name, h.flags.only) })
	size := oldFlood
	switch {
	case len(reads) == 0:
		return
	case h.age.Days < oldDays:
		size = youngFlood
	case h.reduced:
		size = reducedFlood
	}
	post := func(tags ...nostr.Tag) string {
		return c.publish(ctx, nostr.KindChat, "the disk is full", append(tags, nostr.Tag{"h", channel.Channel})...)
	}
	const inFlight = 16
	each(make([]int, size), inFlight, func(int) { post() })
	root := post()
	each(make([]int, size), inFlight, func(int) { post(nostr.Tag{"e", root, "", "reply"}) })
	h.check(thread.Thread.UnmarshalText([]byte(root)))
	h.settle(ctx)
	for _, op := range reads {
		h.outcomes = append(h.outcomes, h.measureRead(ctx, op))
	}
}

package fleet

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/internal/sim"
	"github.com/apiary-relay/apiary/tools/internal/sim/report"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

// view is the channel that a human has on screen, and where its next older page starts.
type view struct {
	channel string
	// older is nil if there are no older messages.
	older *cursor
	// anew loads the latest page even if the web app has kept the channel.
	anew bool
}

// startReading schedules what a human reads on purpose, as opposed to what the app reads by itself.
func (h *human) startReading(ctx context.Context) {
	rates := h.run.Human
	schedule := func(name, op string, perHour float64, read func(context.Context, *rand.Rand) error) {
		h.whileOnline(ctx, name, perHour, func(due time.Time, random *rand.Rand) error {
			return h.read(ctx, op, due, func(ctx context.Context) error { return read(ctx, random) })
		})
	}
	schedule("open", report.OpOpen, rates.Opens, func(ctx context.Context, random *rand.Rand) error {
		return h.show(ctx, view{channel: h.pickChannel(random)})
	})
	schedule("scroll", "scroll_back", rates.Scrolls, h.scrollBack)
	schedule("conversation", "open_conversation", rates.Conversations, h.openConversation)
	schedule("search", "search", rates.Searches, h.search)
	if h.web != nil {
		h.whileOnline(ctx, "return", rates.Opens, func(time.Time, *rand.Rand) error {
			_ = h.web.app.Return(ctx) // Measure has recorded the failure
			return nil
		})
	}
}

// read measures something that the human waits for. If that opens another channel, the web app marks it as read.
func (h *human) read(ctx context.Context, op string, due time.Time, do action) error {
	before := h.view.Load()
	err := h.try(ctx, op, due, requestTimeout, do)
	if v := h.view.Load(); h.web != nil && v != nil && (before == nil || v.channel != before.channel) {
		h.web.markRead(ctx, v.channel)
	}
	return err
}

// show loads the older page of v, or its latest page if it has none, and puts that page on screen.
func (h *human) show(ctx context.Context, v view) (err error) {
	if h.web != nil {
		v.older, err = h.web.loadPage(ctx, v)
	} else {
		v.older, err = h.loadWindow(ctx, v)
	}
	if err == nil {
		h.view.Store(&v)
	}
	return err
}

func (h *human) loadWindow(ctx context.Context, v view) (older *cursor, err error) {
	f := channelWindow(v.channel)
	if v.older != nil {
		f["until"] = v.older.CreatedAt
		f["before_id"] = v.older.ID
	}
	events, err := h.query(ctx, f)
	if err != nil {
		return nil, err
	}
	return windowCursor(events)
}

func (w *web) loadPage(ctx context.Context, v view) (older *cursor, err error) {
	var ids []string
	switch {
	case v.older != nil:
		ids, err = w.app.ScrollBack(ctx, v.channel, v.older.ID)
	case v.anew:
		ids, err = w.app.Open(ctx, v.channel, "")
	default:
		ids, err = w.app.Visit(ctx, v.channel)
	}
	if err != nil {
		return nil, err
	}
	if len(ids) == sim.PageSize {
		older = &cursor{ID: ids[0]}
	}
	return older, nil
}

// markRead assumes that people open a channel because it has unread messages. Measure records a failure.
func (w *web) markRead(ctx context.Context, channel string) {
	_ = w.app.MarkRead(ctx, channel, nostr.ID{})
}

// scrollBack opens another channel if the human has reached the start, so that each scroll costs a page.
func (h *human) scrollBack(ctx context.Context, random *rand.Rand) error {
	if v := h.view.Load(); v != nil && v.older != nil {
		return h.show(ctx, *v)
	}
	return h.show(ctx, view{channel: h.pickChannel(random), anew: true})
}

// openConversation shows the conversation with the human's partner.
func (h *human) openConversation(ctx context.Context, _ *rand.Rand) error {
	find := h.requestConversation
	if h.web != nil {
		find = h.web.findConversation
	}
	id, err := find(ctx)
	if err != nil {
		return err
	}
	return h.show(ctx, view{channel: id})
}

// findConversation is like requestConversation, but asks only once. The app then has it in its sidebar.
func (w *web) findConversation(ctx context.Context) (string, error) {
	if id := w.conversation.Load(); id != nil {
		return *id, nil
	}
	id, err := w.requestConversation(ctx)
	if err == nil {
		w.conversation.Store(&id)
	}
	return id, err
}

func (u *user) partner() string { return u.run.pubKey(u.run.Partner(u.Member)) }

// requestConversation asks the relay for the ID of the conversation with the user's partner.
func (u *user) requestConversation(ctx context.Context) (string, error) {
	request := sdk.OpenDM()
	request.Tags = append(request.Tags, nostr.Tag{"p", u.partner()})
	var receipt sdk.Receipt
	err := u.send(request, time.Now(), func() (err error) {
		receipt.Message, err = u.device.HTTP.Publish(ctx, request)
		return err
	})
	if err != nil {
		return "", err
	}
	var opened struct {
		Channel string `json:"channel_id"`
	}
	if !receipt.Response(&opened) {
		return "", fmt.Errorf("the relay named no conversation: %.100q", receipt.Message)
	}
	return opened.Channel, nil
}

func (h *human) search(ctx context.Context, random *rand.Rand) error {
	word := pick(random, scenario.SearchWords)
	if h.web == nil {
		return h.fetch(filter{"kinds": postKinds, "search": word, "limit": 20})(ctx)
	}
	_, err := api.SearchText.Call(ctx, h.web.app, api.SearchRequest{Query: word, Prefix: true})
	return err
}

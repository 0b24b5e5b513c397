package company

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

// read is an operation of the benchmark of age.
type read struct {
	name string
	// whole is true for a search that has so few matches that it must look through all history, and for a filter
	// whose parts both grow and have no index in common. The relay bounds each request instead.
	whole bool
	// next makes one request, and adds its response to a result. If it sets the cursor, it is called again.
	next  func(ctx context.Context, got *result) error
	check func(got *result) error
}

// result is what a read has received.
type result struct {
	messages []*message
	// items counts anything else, such as unread channels.
	items  int
	cursor string
}

func (r *result) size() int { return len(r.messages) + r.items }

// fetch makes the read's requests. around, unless it is nil, makes each by calling its argument.
func (op read) fetch(ctx context.Context, around func(request func())) (got *result, err error) {
	got = new(result)
	request := func() {
		ctx, cancel := context.WithTimeout(ctx, readTimeout)
		defer cancel()
		err = classify(op.next(ctx, got))
	}
	for range maxRequests {
		if around == nil {
			request()
		} else {
			around(request)
		}
		if err != nil || got.cursor == "" {
			return got, err
		}
	}
	return got, fmt.Errorf("still incomplete after %d requests", maxRequests)
}

// counted returns a read whose result is a number of items, which must be at least least.
func counted(name string, least int, do func(context.Context) (int, error)) read {
	return read{
		name: name,
		next: func(ctx context.Context, got *result) (err error) {
			got.items, err = do(ctx)
			return err
		},
		check: func(got *result) error {
			if got.items < least {
				return fmt.Errorf("%d results, want at least %d", got.items, least)
			}
			return nil
		},
	}
}

func (h *ageRun) add(got *result, events []api.Event) {
	for _, e := range events {
		got.messages = append(got.messages, h.convert(e, e.Content))
	}
}

// selection returns what a NIP-01 filter selects. Of the extensions, it knows only top_level.
func (h *ageRun) selection(user int, f sim.Filter) selection {
	plain := sim.Filter{}
	for key, value := range f {
		if key[0] == '#' || slices.Contains([]string{"ids", "authors", "kinds", "since", "until"}, key) {
			plain[key] = value
		}
	}
	text, err := json.Marshal(plain)
	filter, decodeErr := wire.DecodeFilter(text, wire.DefaultLimits())
	h.check(errors.Join(err, decodeErr))
	limit, limited := f["limit"].(int)
	if !limited {
		limit = 500
	}
	return selection{reader: user, limit: limit, match: func(m *message) bool {
		return filter.Match(m.Event.Event) && (f["top_level"] == nil || !m.isReply())
	}}
}

// query returns a read that sends filters to POST /query. No event may match two of them. It ignores the
// events that extensions of the filters add.
func (h *ageRun) query(ctx context.Context, name string, user int, filters ...sim.Filter) read {
	c := h.as(ctx, user)
	extended := filters[0]["include_aux"] != nil
	return read{
		name: name,
		next: func(ctx context.Context, got *result) error {
			var events []api.Event
			err := c.Call(ctx, http.MethodPost, api.QueryEvents.Route.Path(), filters, &events)
			h.add(got, events)
			return err
		},
		check: func(got *result) error {
			rest := slices.Clone(got.messages)
			for _, f := range filters {
				s := h.selection(user, f)
				own := slices.DeleteFunc(slices.Clone(rest), func(m *message) bool { return !s.match(m) })
				rest = slices.DeleteFunc(rest, s.match)
				if err := h.verify(s, own); err != nil {
					return err
				}
			}
			if len(rest) > 0 && !extended {
				return fmt.Errorf("%d results match no filter", len(rest))
			}
			return nil
		},
	}
}

// incomplete matches the message with which the relay closes a REQ that has used up its budget.
var incomplete = regexp.MustCompile(`incomplete result: .* continue with until (\d+)`)

// req is like query, but sends a REQ. If it has one filter, it continues an incomplete result.
func (h *ageRun) req(ctx context.Context, name string, user int, filters ...sim.Filter) read {
	c := h.as(ctx, user)
	op := h.query(ctx, name, user, filters...)
	op.next = func(ctx context.Context, got *result) error {
		filters := filters
		if got.cursor != "" {
			limit := h.selection(user, filters[0]).limit - len(got.messages)
			filters = []sim.Filter{filters[0].With("until", json.Number(got.cursor)).With("limit", limit)}
			got.cursor = ""
		}
		stored := make(chan []byte, 5000) // the hook must not block, and can run after a timeout
		err := c.Socket().Subscribe(ctx, &sim.Subscription{
			Filters: filters, OneShot: true,
			OnEvent: func(frame wire.RelayFrame, live bool) {
				if !live && len(stored) < cap(stored) {
					stored <- slices.Clone(frame.RawEvent)
				}
			},
		})
		if closed := incomplete.FindStringSubmatch(fmt.Sprint(err)); closed != nil && len(filters) == 1 {
			got.cursor = closed[1]
			err = nil
		}
		events := make([]api.Event, len(stored))
		for i := range events {
			err = errors.Join(err, json.Unmarshal(<-stored, &events[i]))
		}
		h.add(got, events)
		return err
	}
	return op
}

// page returns a read of the messages that POST /api/history returns for a channel or a thread. before is nil
// for the newest messages.
func (h *ageRun) page(ctx context.Context, name string, user, channel int, thread, before *message) read {
	c := h.as(ctx, user)
	ch := h.Channels[channel]
	request := api.HistoryRequest{Timeline: api.Timeline{Channel: ch.ID}, Limit: 50, Kinds: sim.PageKinds(thread != nil)}
	if thread != nil {
		request.Thread = thread.ID
	}
	if before != nil {
		request.Before = before.ID
	}
	match := func(m *message) bool {
		parent, _ := m.Tags.First("e")
		return m.Channel == ch && slices.Contains(request.Kinds, m.Kind) &&
			(before == nil || m.CreatedAt <= before.CreatedAt) &&
			m.isReply() == (thread != nil) && (thread == nil || parent == thread.ID.String())
	}
	return read{
		name: name,
		next: func(ctx context.Context, got *result) error {
			var page struct{ Messages []api.Event }
			err := c.Call(ctx, http.MethodPost, api.GetHistory.Route.Path(), request, &page)
			h.add(got, page.Messages)
			return err
		},
		check: func(got *result) error {
			// The order within the anchor's second is not known here.
			s := selection{reader: user, limit: request.Limit, match: func(m *message) bool {
				return match(m) && (before == nil || m.CreatedAt < before.CreatedAt || slices.Contains(got.messages, m))
			}}
			return h.verify(s, got.messages)
		},
	}
}

// search returns a read that sends request to POST /search, and follows the cursor until it has the given number
// of hits. A short page with a cursor is how the relay says that it has not looked through everything yet.
func (h *ageRun) search(
	ctx context.Context, name string, user int, request api.SearchRequest, hits int, match func(*message) bool,
) read {
	c := h.as(ctx, user)
	request.Kinds = []nostr.Kind{
		nostr.KindChat, 40002, 40008, nostr.KindForumPost, nostr.KindForumComment, nostr.KindCanvas,
	}
	s := selection{reader: user, limit: hits, ranked: request.Sort == "", match: func(m *message) bool {
		return slices.Contains(request.Kinds, m.Kind) && match(m)
	}}
	return read{
		name: name,
		next: func(ctx context.Context, got *result) error {
			request := request
			request.Cursor = got.cursor
			var page struct {
				Hits []struct{ Event, Edit *api.Event }
				Next string `json:"next_cursor"`
			}
			err := c.Call(ctx, http.MethodPost, api.SearchText.Route.Path(), request, &page)
			for _, hit := range page.Hits[:min(len(page.Hits), hits-len(got.messages))] {
				got.messages = append(got.messages, h.convert(*hit.Event, cmp.Or(hit.Edit, hit.Event).Content))
			}
			got.cursor = ""
			if len(got.messages) < hits {
				got.cursor = page.Next
			}
			return err
		},
		check: func(got *result) error { return h.verify(s, got.messages) },
	}
}

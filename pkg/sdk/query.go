package sdk

import (
	"bytes"
	"context"
	"encoding/json"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// pageSize is the number of events requested per page, and of values sent in one filter.
const pageSize = 500

// Tagged returns a filter for events of the given kinds that have one of the tag values, such as
// Tagged('h', channels, nostr.KindChat). Live channel events require a filter with the h tag.
func Tagged(name byte, values []string, kinds ...nostr.Kind) nostr.Filter {
	return nostr.Filter{Kinds: kinds, Tags: []nostr.TagCondition{{Name: name, Values: values}}}
}

// Query returns one page of the stored events that match filter, newest first, or by relevance for
// a search.
func (c *Client) Query(ctx context.Context, filter nostr.Filter) (events []Event, err error) {
	err = c.Retry(ctx, c.canRetryRead, func() error {
		t, err := c.transport(ctx, false)
		if err == nil {
			events, err = t.Query(ctx, filter)
		}
		return err
	})
	return slices.DeleteFunc(events, func(e Event) bool { return !matches(&filter, e.Event) }), err
}

// Events iterates over the stored events that match filter, newest first, fetching pages as needed.
// filter.Limit, if set, limits the total. A search yields only its first page; see [Client.Search].
// An error stops the iteration.
func (c *Client) Events(ctx context.Context, filter nostr.Filter) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		next := filter
		remaining := math.MaxInt
		if filter.Limit != nil {
			remaining = *filter.Limit
		}
		// Only an empty page marks the end, because the relay also truncates results by size.
		for remaining > 0 {
			next.Limit = new(min(remaining, pageSize))
			page, err := c.Query(ctx, next)
			if err != nil {
				yield(Event{}, err)
				return
			}
			page = slices.DeleteFunc(page, func(e Event) bool { return !followsCursor(&next, e) })
			for _, event := range page[:min(remaining, len(page))] {
				if !yield(event, nil) {
					return
				}
			}
			// The relay generates ephemeral results, such as presence, for each query.
			if len(page) == 0 || filter.Search != "" || page[0].Kind.IsEphemeral() {
				return
			}
			last := page[len(page)-1]
			next.Until = new(last.CreatedAt)
			next.BeforeID = new(last.ID)
			remaining -= len(page)
		}
	}
}

// followsCursor keeps paging from looping on a relay that ignores before_id.
func followsCursor(f *nostr.Filter, e Event) bool {
	return f.BeforeID == nil || f.Until == nil || e.CreatedAt < *f.Until || bytes.Compare(e.ID[:], f.BeforeID[:]) > 0
}

// Collect gathers the values of an iterator, stopping at the first error.
func Collect[T any](seq iter.Seq2[T, error]) ([]T, error) {
	var values []T
	for value, err := range seq {
		if err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	return values, nil
}

// Event returns the event with the given ID, or ErrNotFound.
func (c *Client) Event(ctx context.Context, id nostr.ID) (Event, error) {
	filter := nostr.Filter{IDs: []nostr.ID{id}}
	event, found, err := c.latest(ctx, filter)
	if err == nil && !found {
		event, found, err = c.latestInSystemChannels(ctx, filter)
	}
	if err == nil && !found {
		err = c.notFound("event", id)
	}
	return event, err
}

func (c *Client) latest(ctx context.Context, filter nostr.Filter) (_ Event, found bool, err error) {
	filter.Limit = new(1)
	events, err := c.Query(ctx, filter)
	if len(events) == 0 {
		return Event{}, false, err
	}
	return events[0], true, nil
}

// supersede publishes event with a later timestamp than any match of previous. Of two versions from
// the same second, the version with the lower ID would win.
func (c *Client) supersede(ctx context.Context, previous nostr.Filter, event *nostr.Event) (Receipt, error) {
	old, found, err := c.latest(ctx, previous)
	if err != nil {
		return Receipt{}, err
	}
	if found {
		event.CreatedAt = max(time.Now().Unix(), old.CreatedAt+1)
	}
	return c.Publish(ctx, event)
}

// queryExtended runs a filter that uses the extensions of POST /query.
func (c *Client) queryExtended(ctx context.Context, filter map[string]any) (events []Event, err error) {
	filters, err := json.Marshal([]any{filter})
	if err != nil {
		return nil, err
	}
	response, err := api.QueryEvents.Call(ctx, c, filters)
	if err == nil {
		err = json.Unmarshal(response, &events)
	}
	return events, err
}

// matches reports whether e is a legitimate result for f.
//
// Presence needs special handling. The relay signs it (kind 20001) with its own key and names the
// user in a p tag, even in response to a snapshot query (kind 40902). The client has no independent
// way to learn the relay's key, so it accepts any signer.
func matches(f *nostr.Filter, e *nostr.Event) bool {
	if f.Match(e) {
		return true
	}
	if hasImplicitChannel(e) {
		rest := *f
		rest.Tags = slices.DeleteFunc(slices.Clone(f.Tags), func(c nostr.TagCondition) bool { return c.Name == 'h' })
		return rest.Match(e)
	}
	if e.Kind != nostr.KindPresence {
		return false
	}
	p, _ := e.Tags.First("p")
	subject, err := nostr.ParsePubKey(p)
	if err != nil {
		return false
	}
	asUser := *e
	asUser.PubKey = subject
	if f.Match(&asUser) {
		return true
	}
	asUser.Kind = nostr.KindPresenceSnapshot
	return f.Match(&asUser)
}

// hasImplicitChannel reports whether the relay can match e by a channel that no h tag names.
// A reaction, for example, belongs to its target's channel, channel state to the channel that
// it describes, and a Git event to its repository's channel.
func hasImplicitChannel(e *nostr.Event) bool {
	scope := kind.Of(e.Kind).Scope
	hasSubject := kind.IsAnswer(e.Kind) || kind.Inherits(e.Kind) && slices.ContainsFunc(e.Tags, kind.IsSubjectTag)
	return kind.IsGit(e.Kind) || e.Tags.Count("h") == 0 && (scope == kind.Target || scope == kind.State || hasSubject)
}

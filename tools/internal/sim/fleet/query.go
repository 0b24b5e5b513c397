package fleet

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// query calls POST /query and does not verify the results.
func (u *user) query(ctx context.Context, filters ...filter) (events []json.RawMessage, err error) {
	response, err := u.queryJSON(ctx, filters)
	if err == nil {
		err = json.Unmarshal(response, &events)
	}
	return events, err
}

// events is like query, but decodes the results.
func (u *user) events(ctx context.Context, filters ...filter) (events []*nostr.Event, _ error) {
	found, err := u.query(ctx, filters...)
	for _, raw := range found {
		event, err := wire.DecodeEvent(raw, wire.Limits{})
		if err != nil {
			return nil, err
		}
		events = append(events, event)
	}
	return events, err
}

func (u *user) queryJSON(ctx context.Context, filters []filter) ([]byte, error) {
	if u.httpCooldown.remaining() > 0 {
		return nil, errPaused
	}
	body, err := json.Marshal(filters)
	if err != nil {
		return nil, err
	}
	response, err := api.QueryEvents.Call(ctx, u.device.HTTP, body)
	u.httpCooldown.afterResponse(err)
	return response, err
}

// fetch returns an action that runs a query and discards the results.
func (u *user) fetch(filters ...filter) action {
	return func(ctx context.Context) error {
		_, err := u.queryJSON(ctx, filters)
		return err
	}
}

// findRoots returns the seeded thread roots in a channel. Unless they are cached, it looks them up
// as the operation op, which fails if there are none.
func (u *user) findRoots(ctx context.Context, op, channel, tag string) (roots []*nostr.Event, err error) {
	cached, _ := u.roots.Load(channel)
	if roots, ok := cached.([]*nostr.Event); ok {
		return roots, nil
	}
	err = u.try(ctx, op, time.Now(), requestTimeout, func(ctx context.Context) (err error) {
		// Buzz applies #t after the limit, so the author has to select the roots. It posts nothing else.
		owner := u.run.Creator(u.Community, u.Channels[slices.Index(u.channels, channel)]).PubKey().String()
		roots, err = u.events(ctx, filter{
			"kinds": kinds(nostr.KindChat), "authors": []string{owner}, "#h": []string{channel}, "#t": []string{tag},
			"limit": 100,
		})
		if err == nil && roots == nil {
			return fmt.Errorf("no %s root found; run loadgen seed first", tag)
		}
		return err
	})
	if err == nil {
		u.roots.Store(channel, roots)
	}
	return roots, err
}

func channelWindow(channel string) filter {
	return filter{
		"kinds": kinds(nostr.KindChat), "#h": []string{channel}, "limit": 50,
		"top_level": true, "include_aux": true, "include_summaries": true,
	}
}

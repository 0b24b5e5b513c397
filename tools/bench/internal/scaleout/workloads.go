package scaleout

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/tools/internal/sim"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

// The companies. Each person is in one channel. All channels are in use with four replicas.
const (
	oneTeam = `
run_id = "team"
shape.channels_per_community = 16
population = {humans = 1280, channels_per_member = 1}`
	readers = `
run_id = "readers"
shape = {channels_per_community = 16, history_messages_per_channel = 100}
population = {humans = 16, channels_per_member = 1}`
	manyTeams = `
run_id = "teams"
target.community_host_template = "{run}-{i}.localhost"
shape = {communities = 128, channels_per_community = 1}
population = {humans = 256, channels_per_member = 1}`
)

// workload is the work that costs one service most. Every channel of the company repeats operate.
type workload struct {
	service string
	// cores is the cap of one replica. With four replicas, the uncapped processes and the clients must still
	// fit in two cores, so the cap is lowest for the service that does the least of the work.
	cores   float64
	company string
	// operate returns the number of units of work that it has completed.
	operate func(*room, context.Context) (int, error)
	unit    string
}

var workloads = []workload{
	{service: "gateway", cores: 0.1, company: oneTeam, operate: (*room).broadcast, unit: "deliveries"},
	{service: "fanout", cores: 0.02, company: manyTeams, operate: (*room).indicateTyping, unit: "typing events"},
	{service: "search", cores: 0.08, company: readers, operate: (*room).read, unit: "pages"},
	{service: "ingest", cores: 0.03, company: manyTeams, operate: (*room).write, unit: "messages"},
}

// room is a channel whose members are connected and subscribed. The first member acts.
type room struct {
	channel  string
	members  []*sim.User
	arrivals chan error // nil for each live event, or why a subscription was closed
}

// openRooms connects the people of a share of the company's channels. Like a balancer, it spreads each room's
// members evenly over the gateways. The caller must close the rooms, also after an error.
func openRooms(ctx context.Context, s *scenario.Scenario, share float64, gateways []string) (rooms []*room, _ error) {
	for community, rosters := range s.Rosters() {
		for channel, roster := range rosters {
			r := &room{channel: s.ChannelID(community, channel), arrivals: make(chan error, 2*len(roster))}
			rooms = append(rooms, r)
			for i, m := range roster {
				cfg := s.WebSocket(community, s.Key(m.Role, m.Index))
				cfg.Addr = gateways[(len(rooms)+i)%len(gateways)]
				cfg.DialContext = new(net.Dialer).DialContext
				r.members = append(r.members, sim.NewUser(cfg))
			}
		}
	}
	rooms = rooms[:int(share*float64(len(rooms)))]
	var group errgroup.Group
	for _, r := range rooms {
		group.Go(func() error { return r.connect(ctx) })
	}
	return rooms, group.Wait()
}

func (r *room) connect(ctx context.Context) error {
	live := sim.Messages(r.channel).With("kinds", []nostr.Kind{nostr.KindChat, nostr.KindTyping}).With("limit", 0)
	for _, u := range r.members {
		if err := u.Connect(ctx); err != nil {
			return err
		}
		err := u.Socket().Subscribe(ctx, &sim.Subscription{
			Filters:  []sim.Filter{live},
			OnEvent:  func(wire.RelayFrame, bool) { r.arrivals <- nil },
			OnClosed: func(err error, _ bool) { r.arrivals <- err },
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *room) close() {
	for _, u := range r.members {
		u.Close()
	}
}

// send publishes an event, and waits until every member has it.
func (r *room) send(ctx context.Context, kind nostr.Kind, content string) error {
	_, err := r.members[0].Publish(ctx, kind, content, nostr.Tag{"h", r.channel}, sim.Nonce())
	for i := 0; i < len(r.members) && err == nil; i++ {
		select {
		case err = <-r.arrivals:
		case <-ctx.Done():
			err = fmt.Errorf("only %d of %d members received an event: %w", i, len(r.members), ctx.Err())
		}
	}
	return err
}

func (r *room) broadcast(ctx context.Context) (int, error) {
	return len(r.members), r.send(ctx, nostr.KindChat, rand.Text())
}

func (r *room) write(ctx context.Context) (int, error) {
	return 1, r.send(ctx, nostr.KindChat, rand.Text())
}

// indicateTyping takes fanout the same path as a message, but spares Postgres.
func (r *room) indicateTyping(ctx context.Context) (int, error) {
	return 1, r.send(ctx, nostr.KindTyping, "")
}

func (r *room) read(ctx context.Context) (int, error) {
	const page = 50
	n, err := r.members[0].Query(ctx, sim.Messages(r.channel).With("limit", page))
	if err == nil && n != page {
		err = fmt.Errorf("a page has %d messages instead of %d", n, page)
	}
	return 1, err
}

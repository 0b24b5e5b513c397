package fanout

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	"github.com/apiary-relay/apiary/services/fanout/internal/deliver"
	"github.com/apiary-relay/apiary/services/fanout/internal/feed"
	"github.com/apiary-relay/apiary/services/fanout/internal/index"
)

// Request limits. These are a backstop: gateways enforce the limits advertised to clients.
const (
	maxCommands = 1024
	maxFilters  = nostrpb.MaxFilters
	maxKeys     = 16
	// maxValues limits the total number of IDs, authors, kinds and tag values in a subscription.
	maxValues = nostrpb.MaxValues
)

// Attach implements fanoutv1.FanoutServiceServer.
func (s *Service) Attach(stream grpc.BidiStreamingServer[fanoutv1.AttachRequest, fanoutv1.AttachResponse]) error {
	link := deliver.NewLink(s.cfg.link())
	if !s.links.add(link) {
		return fault.New(fault.Overloaded, "fanout replica is not serving")
	}
	ctx, cancel := context.WithCancel(stream.Context())
	r := &receiver{service: s, link: link}
	sent := make(chan error, 1)
	received := make(chan error, 1)
	var wg sync.WaitGroup
	wg.Go(func() { sent <- send(ctx, link, stream) })
	wg.Go(func() { received <- r.receive(ctx, stream) })
	// The sender and receiver may be blocked in stream calls that only return after this handler does,
	// so cleanup waits for them in a separate goroutine.
	defer func() {
		cancel()
		go func() {
			defer s.links.remove(link)
			wg.Wait()
			link.Close()
			for _, h := range link.UnregisterAll() {
				s.feeds.Unsubscribe(h)
			}
		}()
	}()
	select {
	case err := <-sent:
		if errors.Is(err, io.EOF) {
			return nil // the link is closed and flushed
		}
		return fault.Wrap(fault.Canceled, "", err)
	case err := <-received:
		if errors.Is(err, io.EOF) {
			return nil // the gateway closed its side of the stream
		}
		return err
	case <-s.links.killed:
		return fault.New(fault.Overloaded, "fanout replica has stopped")
	}
}

// send forwards batches from link to stream. It returns io.EOF once the link is closed and empty.
func send(ctx context.Context, link *deliver.Link, stream grpc.ServerStream) error {
	for {
		items, err := link.Next(ctx)
		if err != nil {
			return err
		}
		if err := stream.SendMsg(&fanoutv1.AttachResponse{Items: items}); err != nil {
			return fmt.Errorf("send to gateway: %w", err)
		}
	}
}

// receiver executes a gateway's commands. It is not safe for concurrent use.
type receiver struct {
	service *Service
	link    *deliver.Link
}

// receive executes commands until the stream ends. It stops reading while the link's queue is full,
// which applies backpressure to a gateway that is not reading responses.
func (r *receiver) receive(
	ctx context.Context, stream grpc.BidiStreamingServer[fanoutv1.AttachRequest, fanoutv1.AttachResponse],
) error {
	for {
		if err := r.link.WaitWritable(ctx); err != nil {
			return err
		}
		req, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return io.EOF
		}
		if err != nil {
			return fault.Wrap(fault.Canceled, "", err)
		}
		if n := len(req.GetCommands()); n > maxCommands {
			return fault.New(fault.Invalid, fmt.Sprintf("request has %d commands, maximum is %d", n, maxCommands))
		}
		if err := r.execute(req.GetCommands()); err != nil {
			return err
		}
	}
}

func (r *receiver) execute(commands []*fanoutv1.Command) error {
	for _, c := range commands {
		switch c := c.GetCommand().(type) {
		case *fanoutv1.Command_Subscribe:
			r.subscribe(c.Subscribe)
		case *fanoutv1.Command_Unsubscribe:
			r.unsubscribe(c.Unsubscribe.GetHandle())
		default:
			return fault.New(fault.Unsupported, "unknown command")
		}
	}
	return nil
}

func (r *receiver) unsubscribe(id uint64) {
	if h := r.link.Unregister(id); h != nil {
		r.service.feeds.Unsubscribe(h)
	}
}

func (r *receiver) subscribe(m *fanoutv1.Subscribe) {
	r.unsubscribe(m.GetHandle())
	if !r.service.links.isServing() {
		r.link.Reject(m.GetHandle(), fault.Overloaded, "replica is draining")
		return
	}
	c, err := parseSubscribe(m)
	if err != nil {
		r.link.Reject(m.GetHandle(), fault.Invalid, err.Error())
		return
	}
	c.Handle, err = r.link.Register(m.GetHandle(), tenant.ID(m.GetCommunity()))
	if err != nil {
		r.link.Reject(m.GetHandle(), fault.Overloaded, err.Error())
		return
	}
	r.service.feeds.Subscribe(c)
}

// parseSubscribe validates a Subscribe command and plans its filters.
func parseSubscribe(m *fanoutv1.Subscribe) (*feed.Subscribe, error) {
	keys := m.GetPrincipal().GetPubkeys()
	switch {
	case m.GetCommunity() <= 0:
		return nil, errors.New("community is required")
	case m.GetAfter() == nil:
		return nil, errors.New("position is required")
	case len(m.GetFilters()) > maxFilters:
		return nil, fmt.Errorf("subscription has %d filters, maximum is %d", len(m.GetFilters()), maxFilters)
	case len(keys) == 0 || len(keys) > maxKeys:
		return nil, fmt.Errorf("principal has %d keys, want 1 to %d", len(keys), maxKeys)
	}
	topics, err := planTopics(m.GetFilters())
	if err != nil {
		return nil, err
	}
	c := &feed.Subscribe{Topics: topics, Readable: make(map[string]bool), After: m.GetAfter(), Moved: m.GetMoved()}
	for _, channel := range m.GetReadableChannels() {
		c.Readable[channel] = true
	}
	for _, k := range keys {
		if len(k) != len(nostr.PubKey{}) {
			return nil, fmt.Errorf("public key has %d bytes, want 32", len(k))
		}
		c.Keys = append(c.Keys, nostr.PubKey(k))
	}
	return c, nil
}

// planTopics groups filters by topic. It removes their #h conditions, which the topic implies.
// Reactions, deletions and channel state belong to a channel even without the tag.
func planTopics(filters []*commonv1.Filter) (map[string]index.Plan, error) {
	topics := make(map[string]index.Plan)
	values := 0
	for _, encoded := range filters {
		f, err := nostrpb.FilterFromProto(encoded)
		if err != nil {
			return nil, err
		}
		values += len(f.IDs) + len(f.Authors) + len(f.Kinds)
		for _, t := range f.Tags {
			values += len(t.Values)
		}
		if values > maxValues {
			return nil, fmt.Errorf("filters have more than %d values", maxValues)
		}
		channels, scoped := f.Tag('h')
		if slices.ContainsFunc(channels, func(h string) bool { return !nostr.ValidChannelID(h) }) {
			return nil, errors.New("a value of #h is not a channel ID")
		}
		if !scoped {
			channels = []string{""}
		}
		f.Tags = slices.DeleteFunc(f.Tags, func(t nostr.TagCondition) bool { return t.Name == 'h' })
		plan := index.NewPlan([]nostr.Filter{*f})
		for _, channel := range channels {
			topics[channel] = topics[channel].Or(plan)
		}
	}
	return topics, nil
}

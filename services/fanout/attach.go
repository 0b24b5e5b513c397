package fanout

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nostrpb"
	"github.com/apiary-relay/apiary/pkg/placement"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	"github.com/apiary-relay/apiary/services/fanout/internal/deliver"
	"github.com/apiary-relay/apiary/services/fanout/internal/index"
	"github.com/apiary-relay/apiary/services/fanout/internal/partition"
)

// Request limits. These are a backstop: gateways enforce the limits advertised to clients.
const (
	maxCommands     = 1024
	maxFilters      = nostrpb.MaxFilters
	maxKeys         = 16
	maxChannelBytes = 64
	// maxValues limits the total number of IDs, authors, kinds and tag values in a subscription.
	maxValues = nostrpb.MaxValues
)

// Attach implements fanoutv1.FanoutServiceServer.
func (s *Service) Attach(stream grpc.BidiStreamingServer[fanoutv1.AttachRequest, fanoutv1.AttachResponse]) error {
	link := deliver.NewLink(s.cfg.link())
	if !s.links.add(link) {
		return fault.New(fault.Overloaded, "fan-out node is not serving")
	}
	ctx, cancel := context.WithCancel(stream.Context())
	r := &receiver{service: s, link: link, touched: make(map[uint32]struct{})}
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
			r.detach()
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
		return fault.New(fault.Overloaded, "fan-out node has stopped")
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
	touched map[uint32]struct{} // partitions that have received commands for this link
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
		if err := r.execute(ctx, req.GetCommands()); err != nil {
			return err
		}
	}
}

// execute sends each partition its commands as one ordered batch, so subscriptions that resume
// together share a replay.
func (r *receiver) execute(ctx context.Context, commands []*fanoutv1.Command) error {
	batches := make(map[uint32][]partition.Command)
	for _, c := range commands {
		switch c := c.GetCommand().(type) {
		case *fanoutv1.Command_Subscribe:
			r.subscribe(c.Subscribe, batches)
		case *fanoutv1.Command_Unsubscribe:
			addUnsubscribe(batches, r.link.Unregister(c.Unsubscribe.GetHandle()))
		default:
			return fault.New(fault.Unsupported, "unknown command")
		}
	}
	for n, batch := range batches {
		r.touched[n] = struct{}{}
		if err := r.service.partitions[n].Send(ctx, batch...); err != nil {
			return err
		}
	}
	return nil
}

func addUnsubscribe(batches map[uint32][]partition.Command, h *deliver.Handle) {
	if h != nil {
		batches[h.Partition()] = append(batches[h.Partition()], partition.Command{Unsubscribe: h})
	}
}

func (r *receiver) subscribe(m *fanoutv1.Subscribe, batches map[uint32][]partition.Command) {
	if !r.service.links.isServing() {
		addUnsubscribe(batches, r.link.Unregister(m.GetHandle()))
		r.link.Reject(m.GetHandle(), fault.Overloaded, "node is draining")
		return
	}
	c, err := parseSubscribe(m)
	if err != nil {
		addUnsubscribe(batches, r.link.Unregister(m.GetHandle()))
		r.link.Reject(m.GetHandle(), fault.Invalid, err.Error())
		return
	}
	n := placement.Partition(c.Community, c.Channel, r.service.cfg.Partitions)
	h, replaced, err := r.link.Register(m.GetHandle(), n)
	addUnsubscribe(batches, replaced)
	if err != nil {
		r.link.Reject(m.GetHandle(), fault.Overloaded, err.Error())
		return
	}
	c.Handle = h
	batches[n] = append(batches[n], partition.Command{Subscribe: c})
}

// parseSubscribe validates a Subscribe command and plans its filters.
func parseSubscribe(m *fanoutv1.Subscribe) (*partition.Subscribe, error) {
	keys := m.GetPrincipal().GetPubkeys()
	switch {
	case m.GetCommunity() <= 0:
		return nil, errors.New("community is required")
	case len(m.GetChannel()) > maxChannelBytes:
		return nil, fmt.Errorf("channel ID has %d bytes, maximum is %d", len(m.GetChannel()), maxChannelBytes)
	case len(m.GetFilters()) > maxFilters:
		return nil, fmt.Errorf("subscription has %d filters, maximum is %d", len(m.GetFilters()), maxFilters)
	case len(keys) == 0 || len(keys) > maxKeys:
		return nil, fmt.Errorf("principal has %d keys, want 1 to %d", len(keys), maxKeys)
	}
	c := &partition.Subscribe{
		Community: m.GetCommunity(), Channel: m.GetChannel(), ResumeAfter: m.GetResumeAfter(),
		ClientReplay: m.GetClientReplay(), Keys: make([]nostr.PubKey, 0, len(keys)),
	}
	filters := make([]nostr.Filter, 0, len(m.GetFilters()))
	values := 0
	for _, f := range m.GetFilters() {
		parsed, err := nostrpb.FilterFromProto(f)
		if err != nil {
			return nil, err
		}
		values += len(parsed.IDs) + len(parsed.Authors) + len(parsed.Kinds)
		for _, t := range parsed.Tags {
			values += len(t.Values)
		}
		filters = append(filters, *parsed)
	}
	if values > maxValues {
		return nil, fmt.Errorf("filters have %d values, maximum is %d", values, maxValues)
	}
	c.Plan = index.NewPlan(filters)
	for _, k := range keys {
		if len(k) != len(nostr.PubKey{}) {
			return nil, fmt.Errorf("public key has %d bytes, want 32", len(k))
		}
		c.Keys = append(c.Keys, nostr.PubKey(k))
	}
	return c, nil
}

// detach removes the link's subscriptions from all partitions. Call it after receive has returned.
func (r *receiver) detach() {
	for n := range r.touched {
		r.service.partitions[n].Detach(r.link)
	}
}

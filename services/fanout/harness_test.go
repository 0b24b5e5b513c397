package fanout

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	community   = 1
	waitTimeout = 20 * time.Second
	quietPeriod = 150 * time.Millisecond
)

var (
	alice = nostr.PubKey{0xa1}
	bob   = nostr.PubKey{0xb0}
)

// cluster runs fanout replicas against a real NATS server and a fake search service.
type cluster struct {
	t      testing.TB
	server *bustest.Server
	bus    *bus.Bus
	search *fakeSearch
	memory *rpc.Memory

	mu       sync.Mutex
	replicas int
	ids      uint64
}

func newCluster(tb testing.TB, opts ...bustest.Option) *cluster {
	tb.Helper()
	server := bustest.New(tb, opts...)
	b := server.Connect(tb)
	return &cluster{t: tb, server: server, bus: b, search: newFakeSearch(), memory: rpc.NewMemory()}
}

// replica is a running fanout replica, served over in-memory gRPC.
type replica struct {
	cluster *cluster
	service *Service
	conn    *grpc.ClientConn
	cancel  context.CancelFunc
	stopped chan struct{}
}

type replicaOption func(*Config, *Deps)

// startReplica starts a replica that polls often, and whose timeouts a stalled machine does not trigger.
func (c *cluster) startReplica(opts ...replicaOption) *replica {
	c.t.Helper()
	c.mu.Lock()
	c.replicas++
	name := fmt.Sprintf("fanout-%d", c.replicas)
	c.mu.Unlock()
	cfg := DefaultConfig()
	cfg.PollInterval = 20 * time.Millisecond
	cfg.DrainGrace = 0
	cfg.BusTimeout = waitTimeout
	cfg.AccessTimeout = waitTimeout
	cfg.AccessRetryTimeout = waitTimeout
	deps := Deps{Bus: c.bus, Search: c.search, Log: slog.New(slog.DiscardHandler)}
	for _, opt := range opts {
		opt(&cfg, &deps)
	}
	service, err := New(cfg, deps)
	require.NoError(c.t, err)
	server := rpc.NewServer(rpc.ServerConfig{}, rpc.ServerOptions{Deps: rpc.Deps{Memory: c.memory}, MemoryName: name})
	server.Register(service.Register)
	ctx, cancel := context.WithCancel(context.WithoutCancel(c.t.Context()))
	n := &replica{cluster: c, service: service, cancel: cancel, stopped: make(chan struct{})}
	var running sync.WaitGroup
	var ready sync.WaitGroup
	ready.Add(2)
	running.Go(func() { noError(c.t, service.Run(ctx, ready.Done)) })
	running.Go(func() { noError(c.t, server.Run(ctx, ready.Done)) })
	go func() { running.Wait(); close(n.stopped) }()
	ready.Wait()
	n.conn, err = rpc.Dial("mem:///"+name, rpc.Deps{Memory: c.memory})
	require.NoError(c.t, err)
	c.t.Cleanup(n.kill)
	return n
}

// noError is like require.NoError but is safe to call from any goroutine.
func noError(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Errorf("unexpected error: %v", err)
	}
}

// kill stops the replica without draining. It is idempotent.
func (n *replica) kill() {
	n.cancel()
	<-n.stopped
	_ = n.conn.Close()
}

// gateway is one Attach stream.
type gateway struct {
	search  *fakeSearch
	t       testing.TB
	stream  grpc.BidiStreamingClient[fanoutv1.AttachRequest, fanoutv1.AttachResponse]
	items   chan *fanoutv1.Item
	service *Service
	err     error // set when items is closed
	cancel  context.CancelFunc
}

// attach opens a stream and collects its items in the background.
func (n *replica) attach() *gateway {
	g := n.attachStalled()
	go g.collect()
	return g
}

// attachStalled opens a stream without reading from it.
func (n *replica) attachStalled() *gateway {
	t := n.cluster.t
	t.Helper()
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	stream, err := fanoutv1.NewFanoutServiceClient(n.conn).Attach(ctx)
	require.NoError(t, err)
	t.Cleanup(cancel)
	return &gateway{
		t: t, search: n.cluster.search, stream: stream,
		items: make(chan *fanoutv1.Item, 1<<16), service: n.service, cancel: cancel,
	}
}

func (g *gateway) collect() {
	defer close(g.items)
	for {
		resp, err := g.stream.Recv()
		if err != nil {
			g.err = err
			return
		}
		for _, item := range resp.GetItems() {
			g.items <- item
		}
	}
}

// send sends commands. A subscription without a position starts at the end of the log.
func (g *gateway) send(commands ...*fanoutv1.Command) {
	g.t.Helper()
	for _, c := range commands {
		if s := c.GetSubscribe(); s != nil && s.GetAfter() == nil {
			s.After = g.search.head(tenant.ID(s.GetCommunity()))
		}
	}
	require.NoError(g.t, g.stream.Send(&fanoutv1.AttachRequest{Commands: commands}))
}

type subOption func(*fanoutv1.Subscribe)

func asKeys(keys ...nostr.PubKey) subOption {
	return func(s *fanoutv1.Subscribe) {
		s.Principal = &commonv1.Principal{}
		for _, k := range keys {
			s.Principal.Pubkeys = append(s.Principal.Pubkeys, k[:])
		}
	}
}

func after(p *commonv1.Position) subOption { return func(s *fanoutv1.Subscribe) { s.After = p } }

func readable(channels ...string) subOption {
	return func(s *fanoutv1.Subscribe) { s.ReadableChannels = channels }
}

// moved makes a subscription join without a check.
func moved(s *fanoutv1.Subscribe) { s.Moved = true }

func inCommunity(id tenant.ID) subOption {
	return func(s *fanoutv1.Subscribe) { s.Community = int64(id) }
}

func subscribe(handle uint64, channel string, f nostr.Filter, opts ...subOption) *fanoutv1.Command {
	if channel != "" {
		f.Tags = append(slices.Clone(f.Tags), nostr.TagCondition{Name: 'h', Values: []string{channel}})
	}
	s := &fanoutv1.Subscribe{
		Handle: handle, Community: community, Filters: []*commonv1.Filter{nostrpb.FilterToProto(&f)},
		Principal: &commonv1.Principal{Pubkeys: [][]byte{alice[:]}},
	}
	for _, opt := range opts {
		opt(s)
	}
	return &fanoutv1.Command{Command: &fanoutv1.Command_Subscribe{Subscribe: s}}
}

func unsubscribe(handle uint64) *fanoutv1.Command {
	return &fanoutv1.Command{Command: &fanoutv1.Command_Unsubscribe{Unsubscribe: &fanoutv1.Unsubscribe{Handle: handle}}}
}

// next returns the next item that is not a watermark.
func (g *gateway) next() *fanoutv1.Item {
	g.t.Helper()
	timeout := time.After(waitTimeout)
	for {
		select {
		case item, ok := <-g.items:
			require.True(g.t, ok, "stream ended: %v", g.err)
			if item.GetWatermark() == nil {
				return item
			}
		case <-timeout:
			require.FailNow(g.t, "timed out waiting for an item")
		}
	}
}

// requireQuiet asserts that only watermarks arrive during quietPeriod.
func (g *gateway) requireQuiet() {
	g.t.Helper()
	timeout := time.After(quietPeriod)
	for {
		select {
		case item, ok := <-g.items:
			require.True(g.t, ok, "stream ended: %v", g.err)
			require.NotNil(g.t, item.GetWatermark(), "unexpected %v", item)
		case <-timeout:
			return
		}
	}
}

// requireCaughtUp asserts that only watermarks arrive until one lists exactly the given handle.
func (g *gateway) requireCaughtUp(handle uint64) {
	g.t.Helper()
	timeout := time.After(waitTimeout)
	for {
		select {
		case item := <-g.items:
			require.NotNil(g.t, item.GetWatermark(), "unexpected %v", item)
			if got := item.GetWatermark().GetCaughtUp(); len(got) > 0 {
				require.Equal(g.t, []uint64{handle}, got)
				return
			}
		case <-timeout:
			require.FailNow(g.t, "timed out waiting for a watermark")
		}
	}
}

// requireAttached asserts that the next item acknowledges handle.
func (g *gateway) requireAttached(handle uint64) {
	g.t.Helper()
	item := g.next()
	require.NotNil(g.t, item.GetAttached(), "unexpected %v", item)
	require.Equal(g.t, handle, item.GetAttached().GetHandle())
}

func (g *gateway) requireLost(reason commonv1.Reason, handles ...uint64) {
	g.t.Helper()
	item := g.next()
	require.NotNil(g.t, item.GetLost(), "unexpected %v", item)
	require.Equal(g.t, reason, item.GetLost().GetReason(), item.GetLost().GetMessage())
	require.ElementsMatch(g.t, handles, item.GetLost().GetHandles())
}

// requireDelivery asserts that the next item delivers e to exactly the given handles.
func (g *gateway) requireDelivery(e *event, handles ...uint64) *fanoutv1.Delivery {
	g.t.Helper()
	item := g.next()
	d := item.GetDelivery()
	require.NotNil(g.t, d, "unexpected %v", item)
	require.Equal(g.t, e.envelope.GetHeader().GetId(), d.GetEnvelope().GetHeader().GetId())
	require.Equal(g.t, e.envelope.GetRaw(), d.GetEnvelope().GetRaw())
	require.ElementsMatch(g.t, handles, d.GetHandles())
	return d
}

// event is a test event with its envelope. It is unsigned because fanout does not verify
// signatures.
type event struct {
	*nostr.Event
	envelope *commonv1.Envelope
}

type eventOption func(*event)

func from(author nostr.PubKey) eventOption { return func(e *event) { e.PubKey = author } }

func ofKind(k nostr.Kind) eventOption { return func(e *event) { e.Kind = k } }

func tagged(elements ...string) eventOption {
	return func(e *event) { e.Tags = append(e.Tags, elements) }
}

func content(s string) eventOption { return func(e *event) { e.Content = s } }

func versions(community, channel uint64) eventOption {
	return func(e *event) {
		e.envelope.Header.CommunityAclVersion, e.envelope.Header.ChannelAclVersion = community, channel
	}
}

func authorizedAt(at int64) eventOption {
	return func(e *event) { e.envelope.Header.AuthorizedAt = at }
}

func traced(parent string) eventOption {
	return func(e *event) { e.envelope.Header.Traceparent = parent }
}

func ofCommunity(id tenant.ID) eventOption {
	return func(e *event) { e.envelope.Header.Community = int64(id) }
}

// event builds an event in channel, or on the global topic if channel is empty.
func (c *cluster) event(channel string, opts ...eventOption) *event {
	c.mu.Lock()
	c.ids++
	id := c.ids
	c.mu.Unlock()
	e := &event{Event: &nostr.Event{PubKey: bob, Kind: nostr.KindChat, CreatedAt: 1_700_000_000}}
	binary.BigEndian.PutUint64(e.ID[:], id)
	e.envelope = &commonv1.Envelope{Header: &commonv1.Header{Community: community, Channel: channel}}
	for _, opt := range opts {
		opt(e)
	}
	h := e.envelope.Header
	h.Id, h.Pubkey, h.Kind, h.CreatedAt = e.ID[:], e.PubKey[:], uint32(e.Kind), e.CreatedAt
	e.envelope.Raw = e.AppendJSON(nil)
	return e
}

// publish commits events of one community and publishes them, as ingest does.
func (c *cluster) publish(events ...*event) {
	c.t.Helper()
	id := events[0].envelope.GetHeader().GetCommunity()
	ephemeral := &busv1.EnvelopeBatch{}
	var stored []*event
	for _, e := range events {
		if e.Kind.IsEphemeral() {
			ephemeral.Envelopes = append(ephemeral.Envelopes, e.envelope)
		} else {
			stored = append(stored, e)
		}
	}
	if len(stored) > 0 {
		c.notify(subject.Log(tenant.ID(id)), c.search.commit(stored...))
	}
	if len(stored) < len(events) {
		c.notify(subject.Ephemeral(tenant.ID(id)), ephemeral)
	}
}

func (c *cluster) notify(subject string, m proto.Message) {
	c.t.Helper()
	payload, err := proto.Marshal(m)
	require.NoError(c.t, err)
	require.NoError(c.t, c.bus.Notify(c.t.Context(), subject, payload))
}

// waitClosed waits for the stream to end and returns its error, or nil on EOF.
func (g *gateway) waitClosed() error {
	g.t.Helper()
	timeout := time.After(waitTimeout)
	for {
		select {
		case _, ok := <-g.items:
			if ok {
				continue
			}
			if errors.Is(g.err, io.EOF) {
				return nil
			}
			return g.err
		case <-timeout:
			require.FailNow(g.t, "stream did not end")
		}
	}
}

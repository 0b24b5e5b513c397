package ingest_test

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric"
	metricnoop "go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/trace"
	tracenoop "go.opentelemetry.io/otel/trace/noop"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest"
)

func TestMain(m *testing.M) {
	const nats = "github.com/nats-io/nats-server/v2/server"
	// The NATS server leaks these goroutines if it shuts down while creating a stream.
	goleak.VerifyTestMain(pgtest.Reuse{M: m},
		goleak.IgnoreTopFunction(nats+".(*fileStore).flushStreamStateLoop"),
		goleak.IgnoreTopFunction(nats+"/ats.Register.func1"))
}

// waitTimeout is generous so that tests pass on a busy machine.
const waitTimeout = 30 * time.Second

// harness provides a database and a NATS server for any number of replicas.
type harness struct {
	tb     testing.TB
	admin  *pgxpool.Pool
	nats   *bustest.Server
	memory *rpc.Memory

	stored, unstored *listener
}

func newHarness(tb testing.TB, nats ...bustest.Option) *harness {
	tb.Helper()
	h := &harness{tb: tb, admin: pgtest.New(tb), nats: bustest.New(tb, nats...), memory: rpc.NewMemory()}
	h.stored = h.listen(subject.AllLogs, (*listener).addLog)
	h.unstored = h.listen(subject.AllEphemeral, (*listener).addEphemeral)
	return h
}

// options change how a replica is started.
type options struct {
	cfg    ingest.Config
	db     postgres.Config
	log    *slog.Logger
	tracer trace.Tracer
	now    func() time.Time
	meter  metric.Meter
}

type option func(*options)

// replica is one running ingest and a connection to it.
type replica struct {
	*ingest.Service
	publisher ingestv1.IngestServiceClient
	tokens    ingestv1.TokenServiceClient
	operator  httpapi.Client
	relay     ingestv1.RelayServiceClient
	pool      *pgxpool.Pool
	// stop optionally drains the replica, then stops it and returns the result of Run.
	stop func(drain bool) error
}

// start runs a replica until the test ends.
func (h *harness) start(name string, opts ...option) *replica {
	h.tb.Helper()
	o := options{
		cfg: ingest.DefaultConfig(), db: pgtest.Config(h.tb), log: slog.New(slog.DiscardHandler),
		tracer: tracenoop.NewTracerProvider().Tracer(""), meter: metricnoop.Meter{},
	}
	o.cfg.CommitTimeout = 5 * time.Second
	for _, opt := range opts {
		opt(&o)
	}
	o.db.Role = ingest.Role
	pool, err := postgres.NewPool(h.tb.Context(), o.db, postgres.PoolOptions{})
	require.NoError(h.tb, err)
	b := h.nats.Connect(h.tb)
	draining := make(chan struct{})
	service, err := ingest.New(o.cfg, ingest.Deps{
		Draining: draining, Log: o.log,
		Meter: o.meter, Tracer: o.tracer, DB: pool, Bus: b, Now: o.now,
	})
	require.NoError(h.tb, err)
	ctx, cancel := context.WithCancel(jobtest.Control(context.WithoutCancel(h.tb.Context()), h.tb))
	server := rpc.NewServer(rpc.ServerConfig{}, rpc.ServerOptions{Deps: rpc.Deps{Memory: h.memory}, MemoryName: name})
	server.Register(service.Register)
	server.HandleHTTP(service)
	group := lifecycle.NewGroup(lifecycle.Config{OnDraining: func() { close(draining) }})
	group.Add("ingest", service)
	group.Add("grpc", server)
	ready, result := make(chan struct{}), make(chan error, 1)
	go func() { result <- group.Run(ctx, func() { close(ready) }) }()
	select {
	case <-ready:
	case err := <-result:
		require.NoError(h.tb, err, "replica ended before it was ready")
	case <-time.After(waitTimeout):
		require.FailNow(h.tb, "replica is not ready")
	}
	conn, err := rpc.Dial("mem:///"+name, rpc.Deps{Memory: h.memory})
	require.NoError(h.tb, err)
	transport, err := rpc.NewTransport("mem:///"+name, rpc.Deps{Memory: h.memory})
	require.NoError(h.tb, err)
	r := &replica{
		Service: service, publisher: ingestv1.NewIngestServiceClient(conn),
		relay: ingestv1.NewRelayServiceClient(conn), tokens: ingestv1.NewTokenServiceClient(conn), pool: pool,
		operator: httpapi.Client{Transport: transport, Caller: httpapi.Caller{Operator: true}},
	}
	var once sync.Once
	var stopErr error
	r.stop = func(drain bool) error {
		once.Do(func() {
			if drain {
				drainCtx, cancelDrain := context.WithTimeout(context.WithoutCancel(h.tb.Context()), waitTimeout)
				defer cancelDrain()
				stopErr = group.Drain(drainCtx)
			}
			cancel()
			if err := <-result; stopErr == nil {
				stopErr = err
			}
			_ = conn.Close()
			pool.Close()
		})
		return stopErr
	}
	h.tb.Cleanup(func() { _ = r.stop(false) })
	return r
}

// fillPool fills the replica's pool with idle connections.
func (r *replica) fillPool(tb testing.TB) {
	tb.Helper()
	for range r.pool.Config().MaxConns {
		conn, err := r.pool.Acquire(tb.Context())
		require.NoError(tb, err)
		defer conn.Release()
	}
}

func (h *harness) count(query string, args ...any) int {
	h.tb.Helper()
	var n int
	require.NoError(h.tb, h.admin.QueryRow(h.tb.Context(), query, args...).Scan(&n))
	return n
}

// createCommunity creates a community owned by "owner" and returns its ID.
func (h *harness) createCommunity(r *replica, host string, access api.Access) tenant.ID {
	h.tb.Helper()
	got, err := api.CreateCommunity.Call(h.tb.Context(), r.operator,
		api.CommunityRequest{Host: host, Access: access, Owner: nostrtest.PubKey("owner").String()})
	require.NoError(h.tb, err)
	return tenant.ID(h.count(`SELECT id FROM ingest.communities WHERE uuid = $1`, got.CommunityID))
}

func (h *harness) aclVersion(community tenant.ID) int {
	h.tb.Helper()
	return h.count(`SELECT acl_version FROM ingest.communities WHERE id = $1`, community)
}

// as returns a client for the named user, whom the gateway has admitted from 203.0.113.9.
func (r *replica) as(community tenant.ID, name string) api.Client {
	return httpapi.Client{Transport: r.operator.Transport, Caller: httpapi.Caller{
		Community: community, PubKey: nostrtest.PubKey(name), IP: netip.MustParseAddr("203.0.113.9"),
		Scheme: "https", Host: "team.example",
	}}
}

func memberRef(host, name string) api.MemberRef {
	return api.MemberRef{CommunityRef: api.CommunityRef{Host: host}, PubKey: nostrtest.PubKey(name).String()}
}

// putMember gives the named user a role, as the operator.
func (r *replica) putMember(ctx context.Context, host, name, role string) error {
	_, err := api.PutCommunityMember.Call(ctx, r.operator, api.MemberRequest{MemberRef: memberRef(host, name), Role: role})
	return err
}

func requireCode(tb testing.TB, want errcode.Code, err error, about ...any) {
	tb.Helper()
	require.Error(tb, err, about...)
	require.Equal(tb, want, fault.CodeOf(err), "%v %v", err, about)
}

// event returns a signed event with the current time.
func event(tb testing.TB, author string, opts ...nostrtest.Option) *nostr.Event {
	tb.Helper()
	return nostrtest.Event(tb, author, append([]nostrtest.Option{nostrtest.CreatedAt(time.Now().Unix())}, opts...)...)
}

// submitAs returns a submission from a client authenticated as the named users.
func submitAs(community tenant.ID, ev *nostr.Event, names ...string) *ingestv1.Submission {
	s := &ingestv1.Submission{Community: int64(community), Raw: nostrtest.Raw(ev), Principal: &commonv1.Principal{}}
	for _, n := range names {
		p := nostrtest.PubKey(n)
		s.Principal.Pubkeys = append(s.Principal.Pubkeys, p[:])
	}
	return s
}

// client is one Publish stream.
type client struct {
	tb       testing.TB
	stream   grpc.BidiStreamingClient[ingestv1.PublishRequest, ingestv1.PublishResponse]
	refs     uint64
	received map[uint64]*ingestv1.Verdict // verdicts not yet returned to the test
}

func (h *harness) openStream(r *replica) *client {
	h.tb.Helper()
	stream, err := r.publisher.Publish(h.tb.Context())
	require.NoError(h.tb, err)
	return &client{tb: h.tb, stream: stream, received: map[uint64]*ingestv1.Verdict{}}
}

// send sends submissions in one request and returns their refs.
func (c *client) send(list ...*ingestv1.Submission) []uint64 {
	c.tb.Helper()
	refs := make([]uint64, len(list))
	for i, s := range list {
		c.refs++
		s.Ref, refs[i] = c.refs, c.refs
	}
	require.NoError(c.tb, c.stream.Send(&ingestv1.PublishRequest{Submissions: list}))
	return refs
}

// verdicts waits for the verdicts of these refs and returns them in order.
func (c *client) verdicts(refs ...uint64) []*ingestv1.Verdict {
	c.tb.Helper()
	list := make([]*ingestv1.Verdict, len(refs))
	for i, ref := range refs {
		for c.received[ref] == nil {
			resp, err := c.stream.Recv()
			require.NoError(c.tb, err)
			for _, v := range resp.GetVerdicts() {
				require.Nil(c.tb, c.received[v.GetRef()], "two verdicts for one submission")
				c.received[v.GetRef()] = v
			}
		}
		list[i] = c.received[ref]
		delete(c.received, ref)
	}
	return list
}

// submit sends one submission and returns its verdict.
func (c *client) submit(s *ingestv1.Submission) *ingestv1.Verdict {
	c.tb.Helper()
	return c.verdicts(c.send(s)...)[0]
}

// mustAccept sends submissions one by one, each of which must be accepted.
func (c *client) mustAccept(list ...*ingestv1.Submission) {
	c.tb.Helper()
	for _, s := range list {
		requireVerdict(c.tb, commonv1.Reason_REASON_UNSPECIFIED, "", c.submit(s))
	}
}

func requireVerdict(tb testing.TB, reason commonv1.Reason, message string, got *ingestv1.Verdict) {
	tb.Helper()
	require.Equal(tb, reason.String()+": "+message, got.GetReason().String()+": "+got.GetMessage())
}

// listener collects what is published.
type listener struct {
	mu        sync.Mutex
	envelopes []*commonv1.Envelope
	entries   int   // the number of log entries that the batches covered
	omitted   int64 // the highest seq of a batch that was too large to publish
	arrived   chan struct{}
}

func (l *listener) addLog(data []byte) error {
	var batch busv1.LogBatch
	err := proto.Unmarshal(data, &batch)
	if batch.GetAfter() == nil {
		l.omitted = batch.GetUpto().GetSeq()
		return err
	}
	l.envelopes = append(l.envelopes, batch.GetEnvelopes()...)
	l.entries += int(batch.GetUpto().GetSeq() - batch.GetAfter().GetSeq())
	return err
}

func (l *listener) addEphemeral(data []byte) error {
	var batch busv1.EnvelopeBatch
	err := proto.Unmarshal(data, &batch)
	l.envelopes = append(l.envelopes, batch.GetEnvelopes()...)
	return err
}

// listen collects the messages on a subject until the test ends.
func (h *harness) listen(filter string, add func(*listener, []byte) error) *listener {
	h.tb.Helper()
	l := &listener{arrived: make(chan struct{}, 1)}
	b := h.nats.Connect(h.tb)
	ctx, cancel := context.WithCancel(context.WithoutCancel(h.tb.Context()))
	listening, subscribed := context.WithCancel(ctx)
	defer subscribed()
	var running sync.WaitGroup
	running.Go(func() {
		_ = b.Listen(ctx, filter, func(_ context.Context, m bus.Msg) {
			l.mu.Lock()
			defer l.mu.Unlock()
			if err := add(l, m.Data); err != nil {
				h.tb.Error(err)
			}
			select {
			case l.arrived <- struct{}{}:
			default:
			}
		}, func(context.Context) { subscribed() })
	})
	h.tb.Cleanup(func() {
		cancel()
		running.Wait()
	})
	<-listening.Done()
	return l
}

// await waits for at least n envelopes and returns all received so far.
func (l *listener) await(tb testing.TB, n int) []*commonv1.Envelope {
	tb.Helper()
	defer jobtest.Await(tb)()
	timeout := time.After(waitTimeout)
	for {
		l.mu.Lock()
		got := append([]*commonv1.Envelope{}, l.envelopes...)
		l.mu.Unlock()
		if len(got) >= n {
			return got
		}
		select {
		case <-l.arrived:
		case <-timeout:
			require.FailNow(tb, "not all events were published", "%d of %d", len(got), n)
		}
	}
}

// published waits until every log entry has been announced, and returns the envelopes in log order.
func (h *harness) published() (list []*commonv1.Envelope) {
	h.tb.Helper()
	entries := h.count(`SELECT sum(seq) FROM commitlog.heads`)
	jobtest.Eventually(h.tb, func() bool {
		h.stored.mu.Lock()
		defer h.stored.mu.Unlock()
		list = slices.Clone(h.stored.envelopes)
		return h.stored.entries >= entries
	}, waitTimeout, time.Millisecond)
	slices.SortStableFunc(list, func(a, b *commonv1.Envelope) int {
		return cmp.Compare(a.GetHeader().GetSeq(), b.GetHeader().GetSeq())
	})
	return list
}

// awaitBucket waits until a replica has connected to NATS and created the presence bucket.
func (h *harness) awaitBucket() {
	h.tb.Helper()
	b := h.nats.Connect(h.tb)
	jobtest.Eventually(h.tb, func() bool {
		_, err := b.BucketState(h.tb.Context(), subject.BucketPresence, time.Now())
		return err == nil
	}, waitTimeout, 10*time.Millisecond)
}

package search

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	"github.com/apiary-relay/apiary/pkg/testkit/apitest"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/fixture"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(pgtest.Reuse{M: m}) }

// testNow is later than any created_at that nostrtest generates.
const testNow = 1_800_000_000

// testConfig returns the default settings, with timeouts that a stalled machine does not trigger.
func testConfig() Config {
	cfg := DefaultConfig()
	cfg.AcquireTimeout = time.Minute
	cfg.QueryTimeout = time.Minute
	return cfg
}

// shortTimeout is for a timeout that a test waits for, and that its other calls must not reach. Postgres
// cannot run on a fake clock, so it outlasts a stall of the machine.
const shortTimeout = 4 * time.Second

// newService returns a service and a fixture that share the test's database.
func newService(tb testing.TB, cfg Config) (*Service, *fixture.DB) {
	tb.Helper()
	s, err := New(cfg, Deps{DB: pgtest.NewAs(tb, Role), Now: func() time.Time { return time.Unix(testNow, 0) }})
	require.NoError(tb, err)
	return s, fixture.New(tb.Context(), pgtest.New(tb))
}

// serve runs the service behind a gRPC server and returns a client.
func serve(tb testing.TB, s *Service) client {
	tb.Helper()
	deps := rpc.Deps{Memory: rpc.NewMemory()}
	server := rpc.NewServer(rpc.ServerConfig{}, rpc.ServerOptions{Deps: deps, MemoryName: "search"})
	server.Register(s.Register)
	group := lifecycle.NewGroup(lifecycle.Config{})
	group.Add("service", s)
	group.Add("grpc", server, "service")
	ctx, cancel := context.WithCancel(jobtest.Control(context.WithoutCancel(tb.Context()), tb))
	ready, done := make(chan struct{}), make(chan error, 1)
	go func() { done <- group.Run(ctx, func() { close(ready) }) }()
	tb.Cleanup(func() {
		cancel()
		require.NoError(tb, <-done)
	})
	<-ready
	conn, err := rpc.Dial("mem:///search", deps)
	require.NoError(tb, err)
	tb.Cleanup(func() { conn.Close() })
	return client{searchv1.NewSearchServiceClient(conn)}
}

// as returns a client for the service's HTTP operations.
func as(s *Service, community tenant.ID, key nostr.PubKey) api.Client {
	return apitest.Client(s, httpapi.Caller{Community: community, PubKey: key})
}

func principal(keys ...nostr.PubKey) *commonv1.Principal {
	p := &commonv1.Principal{}
	for _, k := range keys {
		p.Pubkeys = append(p.Pubkeys, k[:])
	}
	return p
}

func queryFor(community tenant.ID, reader *commonv1.Principal, filters ...nostr.Filter) *searchv1.QueryRequest {
	req := &searchv1.QueryRequest{Community: int64(community), Principal: reader}
	for i := range filters {
		req.Filters = append(req.Filters, nostrpb.FilterToProto(&filters[i]))
	}
	return req
}

func countFor(community tenant.ID, reader *commonv1.Principal, filters ...nostr.Filter) *searchv1.CountRequest {
	q := queryFor(community, reader, filters...)
	return &searchv1.CountRequest{Community: q.GetCommunity(), Principal: q.GetPrincipal(), Filters: q.GetFilters()}
}

type client struct{ searchv1.SearchServiceClient }

// Query returns all responses to req.
func (c client) Query(ctx context.Context, req *searchv1.QueryRequest) (list []*searchv1.QueryResponse, err error) {
	stream, err := c.SearchServiceClient.Query(ctx, req)
	for err == nil {
		var resp *searchv1.QueryResponse
		if resp, err = stream.Recv(); err == nil {
			list = append(list, resp)
		}
	}
	if errors.Is(err, io.EOF) {
		return list, nil
	}
	return list, err
}

// queryEvents runs a query and returns the JSON of its events.
func queryEvents(t *testing.T, c client, req *searchv1.QueryRequest) []string {
	t.Helper()
	responses, err := c.Query(t.Context(), req)
	require.NoError(t, err)
	list := []string{}
	for _, resp := range responses {
		for _, raw := range resp.GetEvents() {
			list = append(list, string(raw))
		}
	}
	return list
}

// rawJSON returns the stored JSON of each event.
func rawJSON(events ...*nostr.Event) []string {
	list := []string{}
	for _, e := range events {
		list = append(list, string(nostrtest.Raw(e)))
	}
	return list
}

func limitOf(n int) *int { return &n }

package querymux

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"
	statuspb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// Replicas chooses the connection for each attempt of a query. *rpc.Peers implements it.
type Replicas interface {
	Retry(ctx context.Context, call func(*grpc.ClientConn) error) error
}

// Client is the gateway end of the streams. It opens a replica's stream on first use, and the stream
// lasts until the replica or its connection is closed. A Client is safe for concurrent use.
type Client struct {
	replicas    Replicas
	observeWait rpc.WaitObserver

	mu      sync.Mutex
	lastID  uint64                             // guarded by mu
	streams map[*grpc.ClientConn]*clientStream // guarded by mu
}

// NewClient returns a Client. observeWait receives how long each query waited before its first response.
func NewClient(replicas Replicas, observeWait rpc.WaitObserver) *Client {
	return &Client{replicas: replicas, observeWait: observeWait, streams: map[*grpc.ClientConn]*clientStream{}}
}

type clientStream struct {
	waits    rpc.WaitMeter
	outgoing chan *searchv1.RunQueriesRequest
	// queries holds the responses that each caller has yet to consume. It is guarded by Client.mu.
	queries map[uint64]chan *searchv1.RunQueriesResponse
	// ended is closed after the last response has been queued and err has been set.
	ended chan struct{}
	err   error
}

// Query runs req, which must not be modified afterward, and passes each response to consume. It
// returns consume's error, if any. Until the first response, failures are retried on other replicas.
// The server learns of ctx's deadline, cancellation and trace.
func (c *Client) Query(
	ctx context.Context, req *searchv1.QueryRequest, consume func(*searchv1.QueryResponse) error,
) error {
	var final error
	err := c.replicas.Retry(ctx, func(conn *grpc.ClientConn) error {
		started := false
		err := c.attempt(ctx, conn, req, func(resp *searchv1.QueryResponse) error {
			started = true
			return consume(resp)
		})
		if started {
			final = err
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	return final
}

func (c *Client) attempt(
	ctx context.Context, conn *grpc.ClientConn, req *searchv1.QueryRequest, consume func(*searchv1.QueryResponse) error,
) error {
	responses := make(chan *searchv1.RunQueriesResponse, window+1) // with room for the final message
	st, id := c.register(ctx, conn, responses)
	done := false
	defer func() { c.unregister(st, id, done) }()
	start := &searchv1.RunQueriesRequest{
		Id: id, Query: req, TimeoutMs: math.MaxUint32, Traceparent: telemetry.TraceParent(ctx),
	}
	if deadline, ok := ctx.Deadline(); ok {
		start.TimeoutMs = uint32(min(max(time.Until(deadline).Milliseconds()+1, 0), math.MaxUint32))
	}
	sent := time.Now()
	st.enqueue(ctx, start)
	for consumed := 1; ; consumed++ {
		m, err := st.next(ctx, responses)
		if err != nil {
			return err
		}
		if consumed == 1 {
			c.observeWait(ctx, sent, st.waits.Wait(sent, m.GetWorkNanos()))
		}
		done = m.GetDone()
		if m.GetResponse() != nil {
			if err := consume(m.GetResponse()); err != nil {
				return err
			}
		}
		if done {
			return decodeStatus(m.GetStatus())
		}
		if consumed%ackSize == 0 {
			st.enqueue(ctx, &searchv1.RunQueriesRequest{Id: id, Consumed: ackSize})
		}
	}
}

// register adds a query to the stream of conn, which it opens if necessary.
func (c *Client) register(
	ctx context.Context, conn *grpc.ClientConn, responses chan *searchv1.RunQueriesResponse,
) (st *clientStream, id uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	st = c.streams[conn]
	if st == nil {
		st = &clientStream{
			outgoing: make(chan *searchv1.RunQueriesRequest, maxQueries),
			queries:  map[uint64]chan *searchv1.RunQueriesResponse{},
			ended:    make(chan struct{}),
		}
		c.streams[conn] = st
		// The stream outlives this query and is not part of its trace.
		go c.run(trace.ContextWithSpanContext(context.WithoutCancel(ctx), trace.SpanContext{}), conn, st)
	}
	c.lastID++
	st.queries[c.lastID] = responses
	return st, c.lastID
}

// unregister removes a query, and cancels it unless the server is done with it.
func (c *Client) unregister(st *clientStream, id uint64, done bool) {
	c.mu.Lock()
	delete(st.queries, id)
	c.mu.Unlock()
	if !done {
		select {
		case st.outgoing <- &searchv1.RunQueriesRequest{Id: id, Cancel: true}:
		default: // the stream has stalled, and the query's timeout still applies
		}
	}
}

// run owns a stream until the stream closes.
func (c *Client) run(ctx context.Context, conn *grpc.ClientConn, st *clientStream) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := searchv1.NewSearchServiceClient(conn).RunQueries(ctx, rpc.WaitsWhile(func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return len(st.queries) > 0
	}))
	if err == nil {
		go st.write(stream)
		err = c.read(st, stream)
	}
	c.mu.Lock()
	delete(c.streams, conn)
	c.mu.Unlock()
	// Closing a connection reports a cancellation, but the callers have not canceled.
	if fault.ReasonOf(err) == fault.Canceled {
		err = fault.Wrap(fault.Overloaded, "", err)
	}
	st.err = fmt.Errorf("run queries: %w", err)
	close(st.ended)
}

// read queues each response for its caller. It never waits for one.
func (c *Client) read(st *clientStream, stream searchv1.SearchService_RunQueriesClient) error {
	for {
		m, err := stream.Recv()
		if err != nil {
			return err
		}
		c.mu.Lock()
		responses := st.queries[m.GetId()]
		c.mu.Unlock()
		if responses == nil {
			continue
		}
		select {
		case responses <- m:
		default:
			return errors.New("the server exceeded a query's window")
		}
	}
}

func (st *clientStream) write(stream searchv1.SearchService_RunQueriesClient) {
	for {
		select {
		case m := <-st.outgoing:
			if stream.Send(m) != nil {
				return // read gets the cause
			}
		case <-st.ended:
			return
		}
	}
}

// enqueue queues m unless the stream is closed or ctx is done. In that case, next reports the
// error.
func (st *clientStream) enqueue(ctx context.Context, m *searchv1.RunQueriesRequest) {
	select {
	case st.outgoing <- m:
	case <-st.ended:
	case <-ctx.Done():
	}
}

// next waits for a query's next message. Messages that arrived before the stream closed are still
// returned.
func (st *clientStream) next(
	ctx context.Context, responses <-chan *searchv1.RunQueriesResponse,
) (*searchv1.RunQueriesResponse, error) {
	select {
	case m := <-responses:
		return m, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-st.ended:
		if len(responses) > 0 {
			return <-responses, nil
		}
		return nil, st.err
	}
}

// decodeStatus returns the error in a final message, or nil.
func decodeStatus(data []byte) error {
	if len(data) == 0 {
		return nil
	}
	var s statuspb.Status
	if err := proto.Unmarshal(data, &s); err != nil {
		return fmt.Errorf("decode query status: %w", err)
	}
	return status.ErrorProto(&s)
}

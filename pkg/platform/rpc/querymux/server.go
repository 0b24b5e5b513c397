package querymux

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

var errDraining = fault.New(fault.Overloaded, "shutting down, try another replica")

// SendFunc sends a response. It blocks while the caller is behind, and fails once the query has been
// canceled or has timed out.
type SendFunc func(*searchv1.QueryResponse) error

// Handler runs one query. It passes its responses to send, except that it may return the last
// response, which saves a message. It is called concurrently.
type Handler func(ctx context.Context, req *searchv1.QueryRequest, send SendFunc) (*searchv1.QueryResponse, error)

// Server is the search end of the streams.
type Server struct {
	handle   Handler
	draining <-chan struct{}
	report   grpc.UnaryServerInterceptor
	tracer   trace.Tracer
}

// NewServer returns a Server that starts to drain when draining, which may be nil, is closed. It
// logs errors and recovers from panics as a gRPC server does for other calls.
func NewServer(handle Handler, draining <-chan struct{}, log *slog.Logger, tracer trace.Tracer) *Server {
	return &Server{
		handle: handle, draining: draining, report: fault.UnaryServerInterceptor(telemetry.Sampled(log, time.Second)),
		tracer: tracer,
	}
}

// Serve implements searchv1.SearchServiceServer.RunQueries.
func (s *Server) Serve(stream searchv1.SearchService_RunQueriesServer) error {
	ctx, cancel := context.WithCancel(stream.Context())
	st := &serverStream{Server: s, stream: stream, queries: map[uint64]*serverQuery{}, idle: make(chan func())}
	defer func() {
		st.refuse()
		cancel()
		st.running.Wait()
	}()
	received := make(chan error, 1)
	go func() { received <- st.receive(ctx) }() // ends at the latest when Serve has returned
	select {
	case err := <-received:
		return err
	case <-s.draining:
		st.refuse()
		st.running.Wait()
		return errDraining
	}
}

// serverStream is the state of one stream.
type serverStream struct {
	*Server
	stream  searchv1.SearchService_RunQueriesServer
	idle    chan func() // received by the workers that have no query
	running sync.WaitGroup

	sendMu sync.Mutex // serializes stream.Send

	mu       sync.Mutex
	queries  map[uint64]*serverQuery // guarded by mu
	refusing bool                    // guarded by mu
}

type serverQuery struct {
	cancel context.CancelFunc
	// unacknowledged holds an element for each response in the window.
	unacknowledged chan struct{}
	started        time.Time
	waited         atomic.Int64 // nanoseconds; see NoteWait
}

func (q *serverQuery) workNanos() int64 {
	return rpc.WorkNanos(time.Since(q.started) - time.Duration(q.waited.Load()))
}

type queryKey struct{}

// NoteWait records that a Handler has waited for capacity that all clients share, which is not work
// on its query. It does nothing unless ctx derives from a Handler's context.
func NoteWait(ctx context.Context, wait time.Duration) {
	if q, ok := ctx.Value(queryKey{}).(*serverQuery); ok {
		q.waited.Add(int64(wait))
	}
}

// refuse rejects all further queries.
func (st *serverStream) refuse() {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.refusing = true
}

func (st *serverStream) receive(ctx context.Context) error {
	for {
		m, err := st.stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fault.Wrap(fault.Canceled, "", err)
		}
		if m.GetQuery() == nil {
			st.control(m)
		} else if err := st.start(ctx, m); err != nil {
			st.finish(&searchv1.RunQueriesResponse{Id: m.GetId()}, err)
		}
	}
}

// control applies a cancellation or an acknowledgment. The query may have finished.
func (st *serverStream) control(m *searchv1.RunQueriesRequest) {
	st.mu.Lock()
	q := st.queries[m.GetId()]
	st.mu.Unlock()
	if q == nil {
		return
	}
	if m.GetCancel() {
		q.cancel()
	}
	for range min(int(m.GetConsumed()), len(q.unacknowledged)) {
		<-q.unacknowledged
	}
}

// start hands a query to a worker.
func (st *serverStream) start(ctx context.Context, m *searchv1.RunQueriesRequest) error {
	st.mu.Lock()
	defer st.mu.Unlock()
	switch {
	case st.refusing:
		return errDraining
	case len(st.queries) >= maxQueries:
		return fault.New(fault.Overloaded, "")
	case st.queries[m.GetId()] != nil:
		return fault.New(fault.Invalid, "query ID is in use")
	}
	queryCtx, cancel := context.WithTimeout(ctx, time.Duration(m.GetTimeoutMs())*time.Millisecond)
	q := &serverQuery{cancel: cancel, unacknowledged: make(chan struct{}, window)}
	st.queries[m.GetId()] = q
	st.running.Add(1)
	job := func() {
		defer st.running.Done()
		defer cancel()
		q.started = time.Now()
		last, err := st.run(context.WithValue(queryCtx, queryKey{}, q), m, q)
		st.finish(&searchv1.RunQueriesResponse{Id: m.GetId(), Response: last, WorkNanos: q.workNanos()}, err)
		st.mu.Lock()
		defer st.mu.Unlock()
		delete(st.queries, m.GetId())
	}
	select {
	case st.idle <- job:
	default:
		go st.work(ctx, job)
	}
	return nil
}

// work runs job and then further jobs. Reusing a goroutine saves growing a stack for each query.
func (st *serverStream) work(ctx context.Context, job func()) {
	for {
		job()
		select {
		case job = <-st.idle:
		case <-ctx.Done():
			return
		}
	}
}

var queryMethod = &grpc.UnaryServerInfo{FullMethod: searchv1.SearchService_RunQueries_FullMethodName}

func (st *serverStream) run(
	ctx context.Context, m *searchv1.RunQueriesRequest, q *serverQuery,
) (last *searchv1.QueryResponse, err error) {
	ctx, span := st.tracer.Start(telemetry.WithTraceParent(ctx, m.GetTraceparent()), "search.query",
		trace.WithSpanKind(trace.SpanKindServer))
	defer span.End()
	send := func(resp *searchv1.QueryResponse) error {
		select {
		case q.unacknowledged <- struct{}{}:
			return st.send(&searchv1.RunQueriesResponse{Id: m.GetId(), Response: resp, WorkNanos: q.workNanos()})
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	_, err = st.report(ctx, nil, queryMethod, func(ctx context.Context, _ any) (_ any, err error) {
		last, err = st.handle(ctx, m.GetQuery(), send)
		return nil, err
	})
	if err != nil {
		span.SetStatus(codes.Error, fault.Label(fault.ReasonOf(err)))
	}
	return last, err
}

// finish sends the final message of a query, which does not count toward its window.
func (st *serverStream) finish(m *searchv1.RunQueriesResponse, err error) {
	m.Done = true
	if err != nil {
		s := status.Convert(err).Proto()
		s.Message = strings.ToValidUTF8(s.GetMessage(), "?")
		m.Response = nil
		m.Status, _ = proto.Marshal(s) // only invalid UTF-8 could fail
	}
	_ = st.send(m) // receive reports a broken stream
}

func (st *serverStream) send(m *searchv1.RunQueriesResponse) error {
	st.sendMu.Lock()
	defer st.sendMu.Unlock()
	if err := st.stream.Send(m); err != nil {
		return fault.Wrap(fault.Canceled, "", err)
	}
	return nil
}

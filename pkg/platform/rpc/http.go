package rpc

import (
	"context"
	"encoding/hex"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
)

const (
	// httpIdleTimeout is how long a server keeps an unused HTTP connection. Clients close theirs in
	// half that time, so a request does not race with the server's close.
	httpIdleTimeout = 2 * time.Minute
	// maxIdleHTTPConns is the size of the HTTP connection pool per replica.
	maxIdleHTTPConns = 64
	// grpcPrefix starts the HTTP/2 connection preface (RFC 9113 §3.4).
	grpcPrefix = "PRI "
)

// HandleHTTP serves h over HTTP/1.1 on the same listeners as gRPC, so one address and one health
// check cover both protocols. Clients reach it through [Peers.RoundTrip]. Request and response
// bodies have no deadline. Call it before Run.
func (s *Server) HandleHTTP(h http.Handler) {
	s.http = &http.Server{
		Handler:           fault.Handler(s.opts.Log, s.authorizeHTTP(s.traceHTTP(h))),
		ReadHeaderTimeout: httpIdleTimeout,
		IdleTimeout:       httpIdleTimeout,
		ErrorLog:          slog.NewLogLogger(s.opts.Log.Handler(), slog.LevelDebug),
	}
}

// traceHTTP continues the trace of the caller.
func (s *Server) traceHTTP(next http.Handler) http.HandlerFunc {
	tracer := s.opts.TracerProvider.Tracer(s.opts.Service)
	return func(w http.ResponseWriter, r *http.Request) {
		parent := r.Header.Get(telemetry.TraceParentHeader)
		if parent == "" {
			next.ServeHTTP(w, r)
			return
		}
		ctx, _ := telemetry.StartRequest(telemetry.WithTraceParent(r.Context(), parent), tracer, "HTTP", time.Now())
		telemetry.ServeHTTP(next, w, r.WithContext(ctx))
	}
}

// serve serves l until the gRPC server stops.
func (s *Server) serve(l net.Listener) error {
	grpcConns := newConnQueue(l.Addr())
	httpConns := newConnQueue(l.Addr())
	if mem, ok := l.(*memListener); ok {
		httpConns = mem.http
	}
	if s.http == nil {
		_ = httpConns.Close()
		return s.grpc.Serve(l)
	}
	var wg sync.WaitGroup
	wg.Go(func() { _ = s.http.Serve(httpConns) }) // returns only when closed
	wg.Go(func() {
		for {
			c, err := l.Accept()
			if err == nil {
				wg.Go(func() { dispatch(c, grpcConns, httpConns) })
			} else if !grpcConns.put(nil, err) { // gRPC backs off or stops, depending on the error
				return
			}
		}
	})
	err := s.grpc.Serve(grpcConns)
	_ = l.Close()
	_ = s.http.Close()
	wg.Wait()
	return err
}

// dispatch passes c to the server for its protocol.
func dispatch(c net.Conn, grpcConns, httpConns *connQueue) {
	ctx, cancel := context.WithTimeout(grpcConns.ctx, httpIdleTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	prefix := make([]byte, len(grpcPrefix))
	_, err := io.ReadFull(c, prefix)
	queue := httpConns
	if string(prefix) == grpcPrefix {
		queue = grpcConns
	}
	if err != nil || !queue.put(&prefixedConn{c, prefix}, nil) {
		c.Close()
	}
}

// connQueue is a net.Listener that is fed by put.
type connQueue struct {
	addr    net.Addr
	results chan acceptResult
	ctx     context.Context // canceled by Close
	cancel  context.CancelFunc
}

type acceptResult struct {
	conn net.Conn
	err  error
}

func newConnQueue(addr net.Addr) *connQueue {
	q := &connQueue{addr: addr, results: make(chan acceptResult)}
	q.ctx, q.cancel = context.WithCancel(context.Background()) //nolint:forbidigo // lives until Close
	return q
}

// put blocks until Accept returns c and err. It reports false if q is closed.
func (q *connQueue) put(c net.Conn, err error) bool {
	select {
	case q.results <- acceptResult{c, err}:
		return true
	case <-q.ctx.Done():
		return false
	}
}

func (q *connQueue) Accept() (net.Conn, error) {
	select {
	case r := <-q.results:
		return r.conn, r.err
	case <-q.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (q *connQueue) Addr() net.Addr { return q.addr }

func (q *connQueue) Close() error {
	q.cancel()
	return nil
}

// prefixedConn replays the bytes that dispatch consumed.
type prefixedConn struct {
	net.Conn
	prefix []byte
}

func (c *prefixedConn) Read(p []byte) (int, error) {
	if len(c.prefix) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.prefix)
	c.prefix = c.prefix[n:]
	return n, nil
}

// ReadFrom lets net/http serve files with sendfile.
func (c *prefixedConn) ReadFrom(r io.Reader) (int64, error) { return io.Copy(c.Conn, r) }

// newHTTPTransport returns a transport for URLs whose host is a hex-encoded peer name. The encoding
// is needed because mem and unix targets are not valid hosts.
func newHTTPTransport(deps Deps) *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			host, _, _ := net.SplitHostPort(addr)
			name, err := hex.DecodeString(host)
			if err != nil {
				return nil, err
			}
			if name, ok := strings.CutPrefix(string(name), schemeMem); ok {
				return deps.Memory.dialHTTP(name)
			}
			ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
			defer cancel()
			// gRPC dials again after connectTimeout, but a request would fail. One lost SYN takes that long (RFC 6298 §2.1).
			return (&link{deps: deps, timeout: handshakeTimeout}).dial(ctx, string(name))
		},
		DisableCompression:    true,
		MaxIdleConnsPerHost:   maxIdleHTTPConns,
		IdleConnTimeout:       httpIdleTimeout / 2,
		ExpectContinueTimeout: 5 * time.Second,
	}
}

// dialHTTP connects to an in-process HTTP server. It uses net.Pipe because net/http sets and clears
// read deadlines in quick succession, and a bufconn deadline can fire after it was cleared.
func (m *Memory) dialHTTP(name string) (net.Conn, error) {
	m.mu.Lock()
	l := m.listeners[name]
	m.mu.Unlock()
	client, server := net.Pipe()
	if l == nil || !l.http.put(server, nil) {
		return nil, ErrNoListener
	}
	return client, nil
}

// RoundTrip implements http.RoundTripper. It sends req to the HTTP handler of the next live replica
// (see [Server.HandleHTTP]), ignoring the URL's scheme and host.
//
// It fails over to the other replicas if no connection could be made, or if a GET or HEAD request
// without a body got no response. Other requests may have taken effect and are never resent. All
// errors have reason fault.Overloaded.
func (p *Peers) RoundTrip(req *http.Request) (*http.Response, error) {
	p.requests.Add(1)
	defer p.requests.Add(-1)
	var connected atomic.Bool
	ctx := httptrace.WithClientTrace(req.Context(), &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	})
	hasBody := req.Body != nil && req.Body != http.NoBody
	replayable := !hasBody && (req.Method == http.MethodGet || req.Method == http.MethodHead)
	var tried []string
	var lastErr error
	for ctx.Err() == nil && (replayable || !connected.Load()) {
		p.awaitFallback(ctx)
		peer, ok := p.Pick(tried...)
		if !ok {
			break
		}
		attempt := addressTo(ctx, req, peer.Name, p.deps)
		if hasBody {
			attempt.Body = failoverBody{req.Body, &connected}
		}
		resp, err := p.http.RoundTrip(attempt)
		if err == nil {
			return resp, nil
		}
		tried = append(tried, peer.Name)
		lastErr = err
	}
	if hasBody && !connected.Load() {
		req.Body.Close()
	}
	return nil, fault.Wrap(fault.Overloaded, "", lastErr)
}

// failoverBody is a request body that stays open after a failed dial.
type failoverBody struct {
	io.ReadCloser
	connected *atomic.Bool
}

func (b failoverBody) Close() error {
	if !b.connected.Load() {
		return nil
	}
	return b.ReadCloser.Close()
}

// Transport sends HTTP requests to one server. Use [Peers] to spread them over replicas.
type Transport struct {
	target string
	deps   Deps
	http   *http.Transport
}

// NewTransport returns a Transport for a target in any form that [Dial] accepts. It connects lazily, and
// keeps no idle connections, so it does not need to be closed.
func NewTransport(target string, deps Deps) (*Transport, error) {
	t := &Transport{target: strings.TrimPrefix(target, schemeDNS), deps: deps, http: newHTTPTransport(deps)}
	t.http.DisableKeepAlives = true
	return t, checkTarget(target)
}

// RoundTrip implements http.RoundTripper. It ignores the URL's scheme and host.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	return t.http.RoundTrip(addressTo(req.Context(), req, t.target, t.deps))
}

// addressTo returns a copy of req for the transport that newHTTPTransport returns.
func addressTo(ctx context.Context, req *http.Request, target string, deps Deps) *http.Request {
	req = req.Clone(ctx)
	req.URL.Scheme = "http"
	req.URL.Host = hex.EncodeToString([]byte(target))
	// This replaces a client's header, with which anyone could have all of their requests traced.
	req.Header.Set(telemetry.TraceParentHeader, telemetry.TraceParent(ctx))
	if deps.Credentials != nil {
		req.Header.Set(tokenHeader, deps.Credentials.Token(deps.Service))
	}
	return req
}

// Package admin serves a process's operational endpoints: /healthz, /readyz, /metrics, /statusz and
// /debug/pprof. The handlers respond from memory and never call a dependency.
//
// The listener is unauthenticated and exposes profiles and configuration (with secrets redacted),
// so it must not be reachable by clients. It refuses public hostnames, which a web page could point
// at it through DNS rebinding.
package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"runtime"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/buildinfo"
)

// Config configures the admin listener.
type Config struct {
	Listen string   `help:"Address to listen on for health checks, metrics and profiling. Do not expose it to clients. Empty disables it." default:"127.0.0.1:9090" hostport:"empty"`
	Hosts  []string `help:"Public hostnames at which the admin listener serves metrics and profiles. IP addresses and private names are always allowed." placeholder:"HOST" advanced:""`
}

const (
	readTimeout  = 5 * time.Second
	writeTimeout = 2 * time.Minute // a CPU profile takes 30 s by default
	maxHeader    = 16 << 10
	closeTimeout = 2 * time.Second
)

// Deps holds a Server's dependencies.
type Deps struct {
	Log    *slog.Logger
	Health *Health
	// Metrics serves /metrics. If it is nil, the path returns 404.
	Metrics http.Handler
	// Status, if set, returns the value of the "process" field in /statusz. The value is encoded as
	// JSON and must not contain secrets.
	Status func() any
}

// Server is the admin listener, a lifecycle.Service.
type Server struct {
	cfg       Config
	deps      Deps
	startedAt time.Time

	mu   sync.Mutex
	addr net.Addr // guarded by mu
}

// NewServer returns a server that starts listening when Run is called.
func NewServer(cfg Config, deps Deps) *Server {
	return &Server{cfg: cfg, deps: deps, startedAt: time.Now()}
}

// Addr returns the listen address, or nil if the server is not listening yet.
func (s *Server) Addr() net.Addr {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.addr
}

// Run listens and serves until ctx is done.
func (s *Server) Run(ctx context.Context, ready func()) error {
	if s.cfg.Listen == "" {
		ready()
		<-ctx.Done()
		return nil
	}
	var lc net.ListenConfig
	l, err := lc.Listen(ctx, "tcp", s.cfg.Listen)
	if err != nil {
		return fmt.Errorf("open admin listener on %s: %w", s.cfg.Listen, err)
	}
	s.mu.Lock()
	s.addr = l.Addr()
	s.mu.Unlock()
	s.deps.Log.LogAttrs(ctx, slog.LevelInfo, "admin listening", slog.String("addr", l.Addr().String()))

	srv := &http.Server{
		Handler: s.Handler(), ReadTimeout: readTimeout, WriteTimeout: writeTimeout, MaxHeaderBytes: maxHeader,
		ErrorLog: slog.NewLogLogger(s.deps.Log.Handler(), slog.LevelDebug),
	}
	served := make(chan error, 1)
	go func() { served <- srv.Serve(l) }()
	ready()
	select {
	case err := <-served:
		return fmt.Errorf("serve admin endpoints: %w", err)
	case <-ctx.Done():
	}
	shutdownCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	err = srv.Shutdown(shutdownCtx)
	if errors.Is(err, context.DeadlineExceeded) {
		err = srv.Close() // do not wait for a running profile
	}
	if serveErr := <-served; !errors.Is(serveErr, http.ErrServerClosed) {
		err = errors.Join(err, serveErr)
	}
	return err
}

// Handler returns the handler for all admin endpoints.
func (s *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		writeText(w, http.StatusOK, "ok")
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		code := http.StatusServiceUnavailable
		if s.deps.Health.Ready() {
			code = http.StatusOK
		}
		writeText(w, code, s.deps.Health.explain())
	})
	mux.HandleFunc("GET /statusz", s.checkHost(s.statusz))
	if s.deps.Metrics != nil {
		mux.HandleFunc("GET /metrics", s.checkHost(s.deps.Metrics.ServeHTTP))
	}
	mux.HandleFunc("GET /debug/pprof/", s.checkHost(pprof.Index))
	// pprof.Cmdline is omitted because flags can contain secrets.
	mux.HandleFunc("GET /debug/pprof/profile", s.checkHost(pprof.Profile))
	mux.HandleFunc("GET /debug/pprof/symbol", s.checkHost(pprof.Symbol))
	mux.HandleFunc("GET /debug/pprof/trace", s.checkHost(pprof.Trace))
	return mux
}

func writeText(w http.ResponseWriter, code int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(code)
	_, _ = io.WriteString(w, text+"\n") // fails only if the client disconnected
}

// status is the /statusz response.
type status struct {
	State        string       `json:"state"`
	Version      string       `json:"version"`
	Uptime       string       `json:"uptime"`
	Goroutines   int          `json:"goroutines"`
	Dependencies []Dependency `json:"dependencies"`
	Process      any          `json:"process,omitempty"`
}

func (s *Server) statusz(w http.ResponseWriter, r *http.Request) {
	doc := status{
		State: s.deps.Health.State(), Version: buildinfo.Read().String(),
		Uptime: time.Since(s.startedAt).Round(time.Second).String(), Goroutines: runtime.NumGoroutine(),
		Dependencies: s.deps.Health.Dependencies(),
	}
	if s.deps.Status != nil {
		doc.Process = s.deps.Status()
	}
	b, err := json.MarshalIndent(doc, "", "  ")
	if err != nil {
		s.deps.Log.LogAttrs(r.Context(), slog.LevelError, "encoding status failed", slog.Any("error", err))
		writeText(w, http.StatusInternalServerError, "internal")
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(append(b, '\n')) // fails only if the client disconnected
}

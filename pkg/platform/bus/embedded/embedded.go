// Package embedded runs a NATS server with JetStream inside the process, for the all-in-one binary
// and tests. By default it opens no port, and clients connect through InProcessConn.
//
// Unlike a standalone server, it never handles signals or exits the process, and it logs only to
// the given logger.
package embedded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

const (
	// defaultMaxPayload is the largest message size that NATS recommends.
	defaultMaxPayload = 8 << 20
	// maxPending limits the bytes buffered for a slow connection.
	maxPending       = 64 << 20
	defaultMaxMemory = 512 << 20
	startTimeout     = 30 * time.Second
	readyPoll        = 50 * time.Millisecond
)

// Config configures a Server.
type Config struct {
	// StoreDir is the JetStream directory. It is required and must not be shared. It stays empty,
	// because buckets are in memory.
	StoreDir string
	// Listen is an optional host:port for TCP clients. Port 0 picks a free port.
	Listen string
	// MaxMemory bounds the buckets in bytes; 512 MiB if 0.
	MaxMemory int64
	// MaxPayload bounds one message in bytes; 8 MiB if 0.
	MaxPayload int32
	// Extra holds additional settings in the server's configuration syntax.
	Extra string
	// Log receives the server's warnings and errors, and its notices at Debug.
	Log *slog.Logger
}

// Server is a running server. It implements nats.InProcessConnProvider and is safe for concurrent
// use.
type Server struct {
	nats   *server.Server
	listen bool
	stop   sync.Once
}

// Start starts a server and waits until it accepts connections.
func Start(ctx context.Context, cfg Config) (*Server, error) {
	if cfg.StoreDir == "" {
		return nil, errors.New("start embedded nats: StoreDir is required")
	}
	cfg.MaxMemory = cmp.Or(cfg.MaxMemory, defaultMaxMemory)
	cfg.MaxPayload = cmp.Or(cfg.MaxPayload, defaultMaxPayload)
	opts := &server.Options{
		ServerName: "apiary", DontListen: true, JetStream: true, StoreDir: cfg.StoreDir,
		JetStreamMaxMemory: cfg.MaxMemory, MaxPayload: cfg.MaxPayload, MaxPending: maxPending, NoSigs: true,
	}
	if cfg.Extra != "" {
		if err := opts.ProcessConfigString(cfg.Extra); err != nil {
			return nil, fmt.Errorf("configure embedded nats: %w", err)
		}
	}
	if cfg.Listen != "" {
		host, port, err := splitListen(cfg.Listen)
		if err != nil {
			return nil, err
		}
		opts.DontListen = false
		opts.Host = host
		opts.Port = port
	}
	ns, err := server.NewServer(opts)
	if err != nil {
		return nil, fmt.Errorf("create embedded nats: %w", err)
	}
	failed := make(chan string, 1)
	ns.SetLoggerV2(&logger{log: cfg.Log, ctx: context.WithoutCancel(ctx), failed: failed}, false, false, false)
	s := &Server{nats: ns, listen: cfg.Listen != ""}
	ns.Start() // returns when JetStream is running, or after a fatal error
	if err := s.awaitReady(ctx, failed); err != nil {
		s.shutdown()
		return nil, fmt.Errorf("start embedded nats: %w", err)
	}
	return s, nil
}

// awaitReady waits until the server accepts connections.
func (s *Server) awaitReady(ctx context.Context, failed <-chan string) error {
	deadline := time.NewTimer(startTimeout)
	defer deadline.Stop()
	for {
		select {
		case text := <-failed:
			return errors.New(text)
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-deadline.C:
			return fmt.Errorf("not ready after %s", startTimeout)
		default:
		}
		if s.nats.ReadyForConnections(readyPoll) {
			return nil
		}
	}
}

func splitListen(listen string) (host string, port int, err error) {
	host, text, err := net.SplitHostPort(listen)
	if err != nil {
		return "", 0, fmt.Errorf("parse nats listen address: %w", err)
	}
	port, err = strconv.Atoi(text)
	if err != nil || port < 0 || port > 65535 {
		return "", 0, fmt.Errorf("parse nats listen address %q: bad port", listen)
	}
	if port == 0 {
		port = server.RANDOM_PORT
	}
	return host, port, nil
}

// InProcessConn returns an in-memory connection to the server.
func (s *Server) InProcessConn() (net.Conn, error) {
	return s.nats.InProcessConn()
}

// URL returns the client URL, or "" if the server has no TCP listener.
func (s *Server) URL() string {
	if !s.listen {
		return ""
	}
	return s.nats.ClientURL()
}

// Stop shuts the server down and waits until it has stopped or ctx is done.
func (s *Server) Stop(ctx context.Context) error {
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.shutdown()
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("stop embedded nats: %w", context.Cause(ctx))
	}
}

func (s *Server) shutdown() {
	s.stop.Do(s.nats.Shutdown)
	s.nats.WaitForShutdown()
}

// logger adapts slog to server.Logger.
type logger struct {
	log *slog.Logger
	ctx context.Context // the server's log lines have no context of their own
	// failed receives the first fatal error.
	failed chan<- string
}

func (l *logger) write(level slog.Level, format string, args []any) {
	if l.log.Enabled(l.ctx, level) {
		l.log.LogAttrs(l.ctx, level, "nats", slog.String("text", fmt.Sprintf(format, args...)))
	}
}

// Noticef implements server.Logger.
func (l *logger) Noticef(format string, args ...any) { l.write(slog.LevelDebug, format, args) }

// Warnf implements server.Logger.
func (l *logger) Warnf(format string, args ...any) { l.write(slog.LevelWarn, format, args) }

// Errorf implements server.Logger.
func (l *logger) Errorf(format string, args ...any) { l.write(slog.LevelError, format, args) }

// Fatalf implements server.Logger. It does not exit the process.
func (l *logger) Fatalf(format string, args ...any) {
	l.write(slog.LevelError, format, args)
	select {
	case l.failed <- fmt.Sprintf(format, args...):
	default:
	}
}

// Debugf implements server.Logger.
func (l *logger) Debugf(format string, args ...any) { l.write(slog.LevelDebug, format, args) }

// Tracef implements server.Logger.
func (l *logger) Tracef(string, ...any) {}

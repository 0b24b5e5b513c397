package local

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/datadir"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

const (
	// stableUptime is how long the server must run before the crash count resets.
	stableUptime = 10 * time.Second
	// maxCrashes is the number of consecutive crashes after which the server is still restarted.
	maxCrashes = 5
	// minFreeSpace is the disk space that crash recovery needs, in bytes: two WAL segments.
	minFreeSpace = 32 << 20
)

// supervisor runs a goroutine that restarts the server after a crash. It closes done when the
// server shuts down cleanly, a restart fails, maxCrashes is exceeded, or stop is called. A full
// disk is none of these: the supervisor waits until there is space again.
type supervisor struct {
	restart func(context.Context) (*process, error) // nil disables restarts
	pgdata  string
	log     *slog.Logger
	ctx     context.Context // for restarts; canceled by stop
	cancel  context.CancelFunc
	done    chan struct{}
	err     error // exit reason; valid once done is closed

	mu      sync.Mutex
	server  *process // guarded by mu
	stopped bool     // guarded by mu
}

func supervise(
	ctx context.Context, server *process, pgdata string, restart func(context.Context) (*process, error),
	log *slog.Logger,
) *supervisor {
	s := &supervisor{restart: restart, pgdata: pgdata, log: log, done: make(chan struct{}), server: server}
	s.ctx, s.cancel = context.WithCancel(context.WithoutCancel(ctx))
	go s.loop(server)
	return s
}

func (s *supervisor) loop(server *process) {
	defer close(s.done)
	defer s.cancel()
	for crashes := 0; ; {
		startedAt := time.Now()
		<-server.done
		if time.Since(startedAt) >= stableUptime {
			crashes = 0
		}
		crashes++
		s.err = exitError(server)
		if s.restart == nil || server.err == nil {
			return
		}
		if s.awaitSpace() {
			crashes = 0
		}
		if crashes > maxCrashes || s.ctx.Err() != nil {
			return
		}
		s.log.LogAttrs(s.ctx, slog.LevelWarn, "postgres crashed, restarting", slog.Any("error", server.err))
		next, err := s.restart(s.ctx)
		for err != nil && s.awaitSpace() {
			next, err = s.restart(s.ctx)
		}
		if err != nil {
			s.err = errors.Join(s.err, err)
			return
		}
		s.log.LogAttrs(s.ctx, slog.LevelWarn, "postgres restarted", slog.Int("pid", next.process.Pid))
		server = next
		if !s.replace(server) {
			server.stop(s.ctx) // stop was called during the restart
		}
	}
}

// awaitSpace waits while the disk is too full for a restart. It reports whether the disk was full
// and now has space.
func (s *supervisor) awaitSpace() bool {
	for waited := false; ; waited = true {
		space, err := datadir.ReadSpace(s.pgdata)
		if err != nil || space.Free >= minFreeSpace {
			return waited
		}
		if !waited {
			s.log.LogAttrs(s.ctx, slog.LevelError, "postgres stopped on a full disk; free 32 MiB to restart it",
				slog.String("path", s.pgdata))
		}
		if !lifecycle.Sleep(s.ctx, time.Second) {
			return false
		}
	}
}

// exitError describes why server exited.
func exitError(server *process) error {
	if server.err == nil {
		return errors.New("local postgres was shut down externally")
	}
	return fmt.Errorf("local postgres exited: %w\n%s", server.err, server.stderr.tail())
}

// replace records the new server. It returns false if stop has been called.
func (s *supervisor) replace(server *process) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.server = server
	return !s.stopped
}

// stop disables restarts, shuts the server down, and waits for it to exit.
func (s *supervisor) stop(ctx context.Context) {
	s.mu.Lock()
	s.stopped = true
	server := s.server
	s.mu.Unlock()
	s.cancel()
	server.stop(ctx)
	<-s.done
}

// kill sends SIGKILL to the current server and waits for it to exit.
func (s *supervisor) kill() error {
	s.mu.Lock()
	server := s.server
	s.mu.Unlock()
	if err := server.process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("kill postgres: %w", err)
	}
	<-server.done
	return nil
}

package stall_test

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/stall"
)

const (
	timeout      = 15 * time.Second
	probeTimeout = 5 * time.Second
)

// server accepts connections and reads requests, and responds only when a test writes to peer.
type server struct {
	*stall.Guard
	thawed chan struct{} // closed once probes get a response
	probes atomic.Int32
	peer   net.Conn // of the latest connection
}

func newServer() *server {
	s := &server{thawed: make(chan struct{})}
	s.Guard = stall.NewGuard(func(context.Context, string, string) (net.Conn, error) {
		client, peer := net.Pipe()
		s.peer = peer
		go func() { _, _ = io.Copy(io.Discard, peer) }()
		return client, nil
	}, timeout, func(context.Context) error {
		s.probes.Add(1)
		select {
		case <-s.thawed:
			return nil
		case <-time.After(probeTimeout):
			return context.DeadlineExceeded
		}
	})
	return s
}

func (s *server) connect(t *testing.T) net.Conn {
	t.Helper()
	conn, err := s.Dial(t.Context(), "tcp", "server")
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

func call(conn net.Conn) error {
	if _, err := conn.Write([]byte{1}); err != nil {
		return err
	}
	_, err := conn.Read(make([]byte, 1))
	return err
}

func TestGuard_FailsAtOnceUntilServerResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer()
		idle := s.connect(t)
		start := time.Now()
		require.ErrorIs(t, call(s.connect(t)), stall.ErrStalled)
		require.Less(t, time.Since(start), timeout)

		start = time.Now()
		require.ErrorIs(t, call(idle), stall.ErrStalled)
		require.Zero(t, time.Since(start))
		for range 60 {
			_, err := s.Dial(t.Context(), "tcp", "server")
			require.ErrorIs(t, err, stall.ErrStalled)
			<-time.After(time.Second)
		}

		close(s.thawed)
		synctest.Wait()
		s.connect(t)
	})
}

func TestGuard_StopsProbingWithoutCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer()
		require.ErrorIs(t, call(s.connect(t)), stall.ErrStalled)
		<-time.After(time.Hour)
		require.EqualValues(t, 2, s.probes.Load())
		s.connect(t)
	})
}

func TestGuard_SlowRequestAffectsOnlyItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer()
		close(s.thawed)
		slow := s.connect(t)
		other := s.connect(t)
		start := time.Now()
		require.ErrorIs(t, call(slow), stall.ErrStalled)
		require.Equal(t, timeout, time.Since(start))
		go func() { _, _ = s.peer.Write([]byte{1}) }()
		require.NoError(t, call(other))
	})
}

func TestGuard_AllowsLongTransferThatMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer()
		conn := s.connect(t)
		response := make(chan error)
		go func() {
			_, err := conn.Read(make([]byte, 1))
			response <- err
		}()
		for range 100 {
			_, err := conn.Write([]byte{1})
			require.NoError(t, err)
			<-time.After(time.Second)
		}
		_, err := s.peer.Write([]byte{1})
		require.NoError(t, err)
		require.NoError(t, <-response)
		require.Zero(t, s.probes.Load())
	})
}

func TestGuard_KeepsAServerThatIsTooBusyForNewConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer()
		defer close(s.thawed)
		conn := s.connect(t)
		for range 10 {
			time.AfterFunc(3*time.Second, func() { _, _ = s.peer.Write([]byte{1}) })
			require.NoError(t, call(conn))
		}
	})
}

package rpc

import (
	"context"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

func startHTTP(t *testing.T, listen string, opts ServerOptions, h http.HandlerFunc) *Server {
	t.Helper()
	s := NewServer(ServerConfig{Listen: listen}, opts)
	s.HandleHTTP(h)
	ready, done := make(chan struct{}), make(chan error, 1)
	go func() { done <- s.Run(t.Context(), func() { close(ready) }) }()
	select {
	case <-ready:
	case err := <-done:
		require.NoError(t, err)
	}
	t.Cleanup(func() { require.NoError(t, <-done) })
	return s
}

// uncheckedPeers returns peers that consider every target live.
func uncheckedPeers(t *testing.T, targets ...string) *Peers {
	t.Helper()
	p := newPeers(t, Deps{}, targets...)
	var live []Peer
	for _, name := range targets {
		live = append(live, Peer{Name: name})
	}
	p.live.Store(&live)
	t.Cleanup(p.http.CloseIdleConnections)
	return p
}

func echoBody(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	w.Write(body)
}

func roundTrip(ctx context.Context, p *Peers, method string, body io.Reader) (string, error) {
	req, _ := http.NewRequestWithContext(ctx, method, "http://a.example/", body)
	resp, err := p.RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	return string(got), err
}

func TestHandleHTTP_SharesListenersWithGRPC(t *testing.T) {
	deps := Deps{Memory: NewMemory()}
	s := startHTTP(t, "127.0.0.1:0", ServerOptions{Deps: deps, MemoryName: "echo"}, echoBody)
	socket := "unix://" + filepath.Join(t.TempDir(), "s")
	startHTTP(t, socket, ServerOptions{}, echoBody)
	for _, target := range []string{s.Addr().String(), "mem:///echo", socket} {
		p := newPeers(t, deps, target)
		startPeers(t, p)
		require.NoError(t, p.Await(t.Context(), 1), "gRPC health check")
		for range 100 {
			got, err := roundTrip(t.Context(), p, http.MethodPut, strings.NewReader(target))
			require.NoError(t, err)
			require.Equal(t, target, got)
		}
	}
}

func TestRoundTrip_FailsOverWithBodyAfterDialError(t *testing.T) {
	dead := "unix://" + filepath.Join(t.TempDir(), "s")
	p := uncheckedPeers(t, dead, startHTTP(t, "127.0.0.1:0", ServerOptions{}, echoBody).Addr().String())
	r, w := io.Pipe() // unreadable once closed
	go func() {
		io.WriteString(w, "blob")
		w.Close()
	}()
	got, err := roundTrip(t.Context(), p, http.MethodPut, r)
	require.NoError(t, err)
	require.Equal(t, "blob", got)
}

func TestRoundTrip_ResendsOnlyReads(t *testing.T) {
	var attempts atomic.Int32
	crash := func(http.ResponseWriter, *http.Request) {
		attempts.Add(1)
		panic(http.ErrAbortHandler)
	}
	p := uncheckedPeers(t,
		startHTTP(t, "127.0.0.1:0", ServerOptions{}, crash).Addr().String(),
		startHTTP(t, "127.0.0.1:0", ServerOptions{}, crash).Addr().String())
	for method, want := range map[string]int32{http.MethodGet: 2, http.MethodPost: 1, http.MethodDelete: 1} {
		_, err := roundTrip(t.Context(), p, method, nil)
		require.Equal(t, fault.Overloaded, fault.ReasonOf(err))
		require.Equal(t, want, attempts.Swap(0), method)
	}
}

func TestDrain_WaitsForHTTPRequests(t *testing.T) {
	entered, draining := make(chan struct{}), make(chan struct{})
	s := startHTTP(t, "127.0.0.1:0", ServerOptions{}, func(w http.ResponseWriter, _ *http.Request) {
		close(entered)
		<-draining
		io.WriteString(w, "done")
	})
	s.http.RegisterOnShutdown(sync.OnceFunc(func() { close(draining) }))
	drained := make(chan error, 1)
	go func() {
		<-entered
		drained <- s.Drain(t.Context())
	}()
	got, err := roundTrip(t.Context(), uncheckedPeers(t, s.Addr().String()), http.MethodGet, nil)
	require.NoError(t, err)
	require.Equal(t, "done", got)
	require.NoError(t, <-drained)
}

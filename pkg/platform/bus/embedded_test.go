package bus_test

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/bus/embedded"
	"github.com/apiary-relay/apiary/pkg/testkit/syncbuf"
)

func startServer(t *testing.T, cfg embedded.Config) *embedded.Server {
	t.Helper()
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	s, err := embedded.Start(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { stopServer(t, s) })
	return s
}

func stopServer(t *testing.T, s *embedded.Server) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), time.Minute)
	defer cancel()
	require.NoError(t, s.Stop(ctx))
}

func connectJetStream(t *testing.T, url string, opts ...nats.Option) jetstream.JetStream {
	t.Helper()
	conn, err := nats.Connect(url, opts...)
	require.NoError(t, err)
	t.Cleanup(conn.Close)
	js, err := jetstream.New(conn)
	require.NoError(t, err)
	return js
}

func TestServer_ServesInProcess(t *testing.T) {
	t.Parallel()
	s := startServer(t, embedded.Config{StoreDir: filepath.Join(t.TempDir(), "new directory")})
	require.Empty(t, s.URL())
	js := connectJetStream(t, "", nats.InProcessServer(s), nats.NoReconnect())
	kv, err := js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "b", Storage: jetstream.MemoryStorage})
	require.NoError(t, err)
	_, err = kv.Put(t.Context(), "k", make([]byte, 2<<20)) // above the NATS default of 1 MiB
	require.NoError(t, err)
}

func TestServer_ListensOnTCP(t *testing.T) {
	t.Parallel()
	s := startServer(t, embedded.Config{StoreDir: t.TempDir(), Listen: "127.0.0.1:0"})
	require.True(t, strings.HasPrefix(s.URL(), "nats://127.0.0.1:"), s.URL())
	_, err := connectJetStream(t, s.URL()).AccountInfo(t.Context())
	require.NoError(t, err)
}

func TestStart_ReportsErrors(t *testing.T) {
	t.Parallel()
	taken := startServer(t, embedded.Config{StoreDir: t.TempDir(), Listen: "127.0.0.1:0"})
	aborted, cancel := context.WithCancelCause(t.Context())
	cancel(errors.New("startup aborted"))
	for name, c := range map[string]struct {
		ctx  context.Context
		cfg  embedded.Config
		want string
	}{
		"no directory": {t.Context(), embedded.Config{}, "StoreDir is required"},
		"bad address":  {t.Context(), embedded.Config{StoreDir: t.TempDir(), Listen: "nonsense"}, "listen address"},
		"bad port":     {t.Context(), embedded.Config{StoreDir: t.TempDir(), Listen: "127.0.0.1:70000"}, "bad port"},
		"port taken": {
			t.Context(),
			embedded.Config{StoreDir: t.TempDir(), Listen: strings.TrimPrefix(taken.URL(), "nats://")},
			"already in use",
		},
		"bad directory": {t.Context(), embedded.Config{StoreDir: "/dev/null/x"}, "nats"},
		"aborted":       {aborted, embedded.Config{StoreDir: t.TempDir()}, "startup aborted"},
	} {
		c.cfg.Log = slog.New(slog.DiscardHandler)
		s, err := embedded.Start(c.ctx, c.cfg)
		require.ErrorContains(t, err, c.want, name)
		require.Nil(t, s, name)
	}
}

func TestServer_UsesConfiguredLogger(t *testing.T) {
	t.Parallel()
	var out syncbuf.Buffer
	s := startServer(t, embedded.Config{
		StoreDir: t.TempDir(), Log: slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug})),
	})
	stopServer(t, s)
	require.Contains(t, out.String(), `level=DEBUG msg=nats text="Server is ready"`)
}

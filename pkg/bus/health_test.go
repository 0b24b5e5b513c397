package bus_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	natsserver "github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/bus/subject"
	"github.com/apiary-relay/apiary/pkg/config"
	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
	"github.com/apiary-relay/apiary/pkg/testkit/certtest"
)

func requireCheckFails(t *testing.T, b *bus.Bus, cause string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorContains(c, b.Check(ctx), cause)
	}, time.Minute, 20*time.Millisecond)
}

func TestCheck_NamesConnectionFailure(t *testing.T) {
	t.Parallel()
	cert, key := certtest.Write(t, t.TempDir(), "localhost")
	server := bustest.New(t, bustest.Listening(), bustest.Configured(fmt.Sprintf(
		"authorization {user: me, password: right}\ntls {cert_file: %q, key_file: %q, ca_file: %[1]q, verify: true}", cert,
		key)))
	login := func(password string) config.Secret {
		return config.NewSecret(strings.Replace(server.URL(), "127.0.0.1", "me:"+password+"@localhost", 1))
	}
	valid := bustest.Config()
	valid.URL, valid.CA, valid.Cert, valid.Key = login("right"), cert, cert, key
	for cause, change := range map[string]func(*bus.Config){
		"Authorization Violation": func(c *bus.Config) { c.URL = login("wrong") },
		"unknown authority":       func(c *bus.Config) { c.CA = "" },
		"certificate required":    func(c *bus.Config) { c.Cert, c.Key = "", "" },
		"connection refused":      func(c *bus.Config) { c.URL = config.NewSecret("nats://127.0.0.1:1") },
	} {
		cfg := valid
		change(&cfg)
		b := server.ConnectWith(t, cfg)
		requireCheckFails(t, b, cause)
		b.Close()
	}
	b := server.ConnectWith(t, valid)
	requireCheckFails(t, b, "stream is missing")
	bustest.EnsureStreams(t, b)
	require.NoError(t, b.Check(t.Context()))
}

func TestCheck_ReportsFailedPublish(t *testing.T) {
	t.Parallel()
	server := bustest.New(t)
	b := server.Connect(t)
	bustest.EnsureStreams(t, b)
	conn, err := nats.Connect("", nats.InProcessServer(server))
	require.NoError(t, err)
	defer conn.Close()
	js, err := jetstream.New(conn)
	require.NoError(t, err)
	_, err = js.UpdateStream(t.Context(), jetstream.StreamConfig{
		Name: subject.StreamEvents, Subjects: []string{subject.AllEvents}, MaxBytes: 1024, Discard: jetstream.DiscardNew,
	})
	require.NoError(t, err)

	_, err = b.Publish(t.Context(), subject.Events(0), "", make([]byte, 2048))
	require.Error(t, err)
	_, err = b.Publish(t.Context(), subject.Ephemeral(0), "", nil)
	require.NoError(t, err)
	require.ErrorContains(t, b.Check(t.Context()), "maximum bytes exceeded")
	_, err = b.Publish(t.Context(), subject.Events(0), "", nil)
	require.NoError(t, err)
	require.NoError(t, b.Check(t.Context()))
}

func TestCheck_ReportsLostQuorum(t *testing.T) {
	t.Parallel()
	var servers []*natsserver.Server
	seed := "nats://127.0.0.1:1" // JetStream requires a route, even on the first server
	for _, name := range []string{"a", "b"} {
		s, err := natsserver.NewServer(&natsserver.Options{
			ServerName: name, Host: "127.0.0.1", Port: -1, JetStream: true, StoreDir: t.TempDir(), NoSigs: true,
			Cluster: natsserver.ClusterOpts{Name: "test", Host: "127.0.0.1", Port: -1}, Routes: natsserver.RoutesFromStr(seed),
		})
		require.NoError(t, err)
		s.Start()
		t.Cleanup(s.Shutdown)
		require.True(t, s.ReadyForConnections(time.Minute))
		servers, seed = append(servers, s), "nats://"+s.ClusterAddr().String()
	}
	b, err := bus.Connect(t.Context(), bustest.Config(),
		bus.Options{InProcess: servers[0], Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer b.Close()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		opts := bus.StreamOptions{Replicas: 2, EventsMaxBytes: 1 << 20, EphemeralMaxBytes: 1 << 20}
		require.NoError(c, b.EnsureStreams(t.Context(), opts))
		require.NoError(c, b.Check(t.Context()))
	}, time.Minute, 100*time.Millisecond)
	servers[1].Shutdown()
	requireCheckFails(t, b, "quorum")
}

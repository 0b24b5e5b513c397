//go:build integration

package agent_test

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/boot"
	"github.com/apiary-relay/apiary/pkg/boot/database"
	"github.com/apiary-relay/apiary/pkg/config"
	"github.com/apiary-relay/apiary/pkg/rpc"
	"github.com/apiary-relay/apiary/pkg/telemetry"
	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/apiary"
)

const maxSubscriptions = 32

// startRelay runs the all-in-one with an open community until the test ends, and returns its URL.
func startRelay(t *testing.T) string {
	t.Helper()
	cfg := apiary.DefaultConfig()
	cfg.Gateway.Listen = config.Loopback(0)
	cfg.Gateway.MaxSubscriptions = maxSubscriptions
	cfg.Gateway.RelayPubkey = nostrtest.PubKey("relay").String()
	cfg.Ingest.RelayKey = config.NewSecret(nostrtest.Key("relay").Hex())
	cfg.Audit.SigningKey = config.NewSecret(nostrtest.Key("audit").Hex())
	services, err := apiary.New(t.Context(), cfg, newHost(t), nil)
	require.NoError(t, err)

	ready := make(chan struct{})
	done := make(chan error, 1)
	go func() { done <- services.Run(t.Context(), func() { close(ready) }) }()
	select {
	case <-ready:
	case err := <-done:
		t.Fatal(err)
	}
	t.Cleanup(func() {
		<-done
		services.Close()
	})

	ingest, err := services.Operator(api.Ingest)
	require.NoError(t, err)
	_, err = api.CreateCommunity.Call(t.Context(), ingest, api.CommunityRequest{Host: "localhost", Name: "localhost"})
	require.NoError(t, err)
	return "ws://" + services.Addr().String()
}

func newHost(t *testing.T) boot.Host {
	t.Helper()
	tel, err := telemetry.New(t.Context(), telemetry.Config{}, "test", "", t.Output())
	require.NoError(t, err)
	postgres := config.MustDefault(database.Connector{URL: config.NewSecret(pgtest.URL(t)), MaxConns: 3})
	return boot.Host{
		DataDir:      t.TempDir(),
		Postgres:     &postgres,
		NATS:         bustest.Config(),
		EmbeddedNATS: bustest.New(t),
		Metrics:      tel.Registry,
		RPC: rpc.Deps{
			Log: slog.New(slog.DiscardHandler), MeterProvider: tel.MeterProvider, TracerProvider: tel.TracerProvider,
		},
	}
}

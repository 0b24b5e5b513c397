//go:build integration

package main

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/tools/chaos/internal/checker"
	"github.com/apiary-relay/apiary/tools/chaos/internal/load"
	"github.com/apiary-relay/apiary/tools/chaos/internal/scenario"
	"github.com/apiary-relay/apiary/tools/internal/balance"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/programs"
)

// This is the check of deploy/k8s/e2e.sh, with local processes and shorter rounds.
func TestRebalance_FillsAddedGatewaysWithoutLoss(t *testing.T) {
	logger := slog.New(slog.NewTextHandler(t.Output(), nil))
	cluster, err := local.Start(t.Context(), local.Config{
		Bin: programs.Bin(t), NATSServer: programs.NATSServer(t), Data: t.TempDir(), DatabaseURL: pgtest.URL(t),
		Replicas: map[string]int{"gateway": 4}, Environment: []string{"APIARY_GATEWAY_REBALANCE_INTERVAL=200ms"}, Log: logger,
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, cluster.Close(t.Context())) })
	require.NoError(t, cluster.Kill("gateway-3"))
	require.NoError(t, cluster.Kill("gateway-4"))

	log := checker.New()
	size := scenario.Defaults()
	size.Subscribers = 160
	size.Rate = 10
	size.Private = 0
	clients := load.New(load.Config{
		Gateways: []load.Gateway{{Name: anyGateway, Address: startBalancer(t, cluster.Plan.Backends, logger)}},
		Host:     communityHost, Load: size, Restarts: true, Log: log, Logger: logger,
	})
	defer clients.Close()
	require.NoError(t, clients.Prepare(t.Context()))
	publishing, stop := context.WithCancel(t.Context())
	defer stop()
	published := make(chan error, 1)
	go func() { published <- clients.Run(publishing) }()

	require.NoError(t, cluster.Join(t.Context(), "gateway-3"))
	require.NoError(t, cluster.Join(t.Context(), "gateway-4"))
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var counts []float64
		var total float64
		for _, gateway := range cluster.Plan.Gateways {
			n := connections(t.Context(), c, gateway.Admin)
			counts = append(counts, n)
			total += n
		}
		require.GreaterOrEqual(c, total, float64(size.Subscribers))
		require.LessOrEqual(c, slices.Max(counts), 0.35*total, "%v", counts)
	}, 2*time.Minute, time.Second)

	stop()
	require.NoError(t, <-published)
	waitForCatchUp(t.Context(), log, catchUpTimeout)
	clients.Close()
	results := newTable()
	results.add("rebalance", log.Check())
	require.NoError(t, results.finish(t.Output()))
}

// startBalancer returns the address of a round-robin load balancer.
func startBalancer(t *testing.T, backends []string, logger *slog.Logger) string {
	t.Helper()
	b, err := balance.New(balance.Config{Listen: "127.0.0.1:0", Backends: backends, Log: logger})
	require.NoError(t, err)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	started := make(chan error, 2)
	running.Go(func() { started <- b.Run(t.Context(), func() { started <- nil }) })
	require.NoError(t, <-started)
	return b.Addr().String()
}

func connections(ctx context.Context, t require.TestingT, admin string) float64 {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+admin+"/metrics", http.NoBody)
	require.NoError(t, err)
	req.Close = true
	resp, err := new(http.Client).Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(resp.Body)
	require.NoError(t, err)
	return families["apiary_gateway_connections"].GetMetric()[0].GetGauge().GetValue()
}

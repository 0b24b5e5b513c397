package query_test

import (
	"context"
	"net/netip"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/query"
)

// slowSearch takes one second per count.
type slowSearch struct{ searchv1.SearchServiceClient }

func (slowSearch) Count(context.Context, *searchv1.CountRequest, ...grpc.CallOption) (*searchv1.CountResponse, error) {
	<-time.After(time.Second)
	return &searchv1.CountResponse{}, nil
}

func TestExecutor_SharesSlotsFairly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		reader := sdkmetric.NewManualReader()
		m, err := metrics.New(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test"))
		require.NoError(t, err)
		cfg := query.Config{MaxQueries: 1, RPCTimeout: time.Minute, QueryTimeout: time.Minute}
		e := query.New(cfg, query.Deps{Metrics: m, Search: slowSearch{}, ObserveWait: ignoreWait})

		finished := make(chan string, 6)
		count := func(community tenant.ID, network, user string) {
			key := nostrtest.PubKey(user)
			caller := query.Caller{
				Community: community,
				Network:   netip.MustParsePrefix(network),
				Principal: &commonv1.Principal{Pubkeys: [][]byte{key[:]}},
				Person:    key,
			}
			go func() {
				if _, _, err := e.Count(t.Context(), caller, []nostr.Filter{{}}); err != nil {
					t.Error(err)
				}
				finished <- user
			}()
			synctest.Wait()
		}
		for range 3 {
			count(1, "192.0.2.1/32", "flood")
		}
		count(1, "192.0.2.1/32", "other key")
		count(1, "192.0.2.2/32", "other IP")
		count(2, "192.0.2.1/32", "other community")
		for _, want := range []string{"flood", "flood", "other community", "other IP", "other key", "flood"} {
			require.Equal(t, want, <-finished)
		}

		var data metricdata.ResourceMetrics
		require.NoError(t, reader.Collect(t.Context(), &data))
		var totalWait float64
		for _, series := range data.ScopeMetrics[0].Metrics {
			if series.Name == "apiary_pool_wait_seconds" {
				totalWait = series.Data.(metricdata.Histogram[float64]).DataPoints[0].Sum
			}
		}
		require.InDelta(t, 1+2+3+4+5, totalWait, 1e-9)
	})
}

func TestExecutor_LeavesSlotsForOtherPeople(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, err := metrics.New(noop.Meter{})
		require.NoError(t, err)
		cfg := query.Config{MaxQueries: 8, RPCTimeout: time.Minute, QueryTimeout: time.Minute}
		e := query.New(cfg, query.Deps{Metrics: m, Search: slowSearch{}, ObserveWait: ignoreWait})
		count := func(user, person string) {
			key := nostrtest.PubKey(user)
			caller := query.Caller{
				Community: 1, Principal: &commonv1.Principal{Pubkeys: [][]byte{key[:]}}, Person: nostrtest.PubKey(person),
			}
			if _, _, err := e.Count(t.Context(), caller, []nostr.Filter{{}}); err != nil {
				t.Error(err)
			}
		}
		var flood sync.WaitGroup
		defer flood.Wait()
		for i := range 16 {
			flood.Go(func() { count("agent "+strconv.Itoa(i), "mallory") })
		}
		synctest.Wait()
		start := time.Now()
		count("alice", "alice")
		require.Equal(t, time.Second, time.Since(start), "the query must not wait for a slot")
	})
}

func ignoreWait(context.Context, time.Time, time.Duration) {}

package limit

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

func network(n byte) netip.Prefix { return netip.PrefixFrom(netip.AddrFrom4([4]byte{n}), 32) }

// quotaOwner returns the quota owner whose community, person and address are the first three letters of name.
func quotaOwner(name string) QuotaOwner {
	return QuotaOwner{Community: tenant.ID(name[0]), Person: nostr.PubKey{name[1]}, Network: network(name[2])}
}

func take(t *testing.T, s *Shares, name string, n int64) *Permit {
	t.Helper()
	g, refusal := s.TryAcquire(quotaOwner(name), n)
	require.Nil(t, refusal, name)
	return g
}

func refuse(t *testing.T, s *Shares, name string, n int64) Refusal {
	t.Helper()
	g, refusal := s.TryAcquire(quotaOwner(name), n)
	require.Nil(t, g, name)
	return *refusal
}

func requireUnused(t *testing.T, s *Shares) {
	t.Helper()
	for _, c := range s.caps {
		require.Empty(t, c.accounts, c.Per.Name)
	}
}

func TestShares_IsRoundRobinAtEachLevel(t *testing.T) {
	arrivals := []string{"Ax11", "Ax12", "Ax23", "Ay11", "Bx11", "Bx12"}
	for freeKeys, want := range map[bool][]string{
		false: {"Ax11", "Bx11", "Ay11", "Bx12", "Ax23", "Ax12"},
		true:  {"Ax11", "Bx11", "Ax23", "Bx12", "Ay11", "Ax12"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := NewShares(nil, "test", FairQueue(1))
			first := take(t, s, "Zz9", 1)
			var order []string
			for _, name := range arrivals {
				p := quotaOwner(name)
				p.FreeKeys = freeKeys
				go func() {
					if g, err := s.Acquire(t.Context(), p, 1); err == nil {
						order = append(order, name)
						g.Release()
					}
				}()
				synctest.Wait()
			}
			require.Empty(t, order)
			first.Release()
			synctest.Wait()
			require.Equal(t, want, order)
		})
	}
}

func TestShares_Overdraft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewShares(nil, "test", FairQueue(2))
		small := take(t, s, "Ax1", 1)
		large, err := s.Acquire(t.Context(), QuotaOwner{}, 5)
		require.NoError(t, err)
		acquired := make(chan error, 3)
		for range 3 {
			go func() {
				_, err := s.Acquire(t.Context(), QuotaOwner{}, 1)
				acquired <- err
			}()
		}
		small.Release()
		synctest.Wait()
		require.Empty(t, acquired, "the pool is still overdrawn")
		large.Release()
		large.Release() // must not free more
		synctest.Wait()
		require.Len(t, acquired, 2)
	})
}

func TestShares_ChargesAllCapsOrNone(t *testing.T) {
	s := NewShares(nil, "test", Capped(
		Cap{Per: PerPerson, Max: 2}, Cap{Per: PerAddress, Max: 3}, Cap{Per: PerCommunity, Max: 4}, Cap{Per: Total, Max: 6},
	))
	held := []*Permit{take(t, s, "Ax1", 2), take(t, s, "Ay1", 1), take(t, s, "Az2", 1)}
	require.Equal(t, Refusal{Scope: "person", Max: 2}, refuse(t, s, "Ax3", 1))
	require.Equal(t, Refusal{Scope: "address", Max: 3}, refuse(t, s, "Bx1", 1))
	require.Equal(t, Refusal{Scope: "community", Max: 4}, refuse(t, s, "Aw3", 2))
	growing := s.Open(quotaOwner("Bx3"))
	require.Nil(t, growing.Grow(1))
	require.Equal(t, "person", growing.Grow(2).Scope)
	require.Nil(t, growing.Grow(1), "a refusal must cost nothing")
	require.Equal(t, Refusal{Scope: "total", Max: 6}, refuse(t, s, "Cx4", 1))
	for _, g := range append(held, growing) {
		g.Release()
	}
	requireUnused(t, s)
}

func TestShares_UnitLimitsNumberAndSize(t *testing.T) {
	s := NewShares(nil, "test", Capped(Cap{Per: PerKnownPerson, Max: 4, Unit: 100}, Cap{Per: PerCommunity}))
	take(t, s, "Ax1", 250)
	take(t, s, "Ax1", 0)
	refuse(t, s, "Ax1", 0)
	take(t, s, "A\x001", 1000) // anonymous
}

func TestShares_KeepsReserveForLightUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewShares(nil, "test", Capped(Cap{Per: PerCommunity, Light: 1}, Cap{Per: Total, Max: 4, Reserve: 2}))
		heavy := take(t, s, "Ax1", 2)
		require.Equal(t, Refusal{Scope: "total", Max: 4, Reserved: true}, refuse(t, s, "Ax1", 1))
		light := take(t, s, "Bx1", 1)
		refuse(t, s, "Bx1", 1)
		take(t, s, "Cx1", 1)
		require.False(t, refuse(t, s, "Dx1", 1).Reserved)

		allowed := make(chan string, 3)
		for _, name := range []string{"Ax1", "Dx1", "Dy1"} {
			go func() {
				if _, err := s.Acquire(t.Context(), quotaOwner(name), 1); err == nil {
					allowed <- name
				}
			}()
			synctest.Wait()
		}
		light.Release()
		require.Equal(t, "Dx1", <-allowed, "a community's waiting requests do not make it heavy")
		heavy.Release()
		require.Equal(t, "Ax1", <-allowed)
		synctest.Wait()
		require.Empty(t, allowed)
	})
}

// A person's backlog waits at their own cap, so their many addresses get no larger share at the next one.
func TestShares_QueuesBacklogAtNarrowestCap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewShares(nil, "test", Capped(Cap{Per: PerPerson, Max: 1}, Cap{Per: Total, Max: 1}))
		first := take(t, s, "Bx1", 1)
		var order []string
		for _, name := range []string{"Ax1", "Ax2", "Ax3", "Ay4"} {
			p := quotaOwner(name)
			p.FreeKeys = true
			go func() {
				if g, err := s.Acquire(t.Context(), p, 1); err == nil {
					order = append(order, name)
					g.Release()
				}
			}()
			synctest.Wait()
		}
		first.Release()
		synctest.Wait()
		require.Equal(t, []string{"Ax1", "Ay4", "Ax2", "Ax3"}, order)
	})
}

// Timeouts and releases fall on the same instants, so permits race with cancellations.
func TestShares_CancellationLeaksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slots, communitySlots = 5, 3
		s := NewShares(nil, "test", Capped(
			Cap{Per: PerPerson, Max: 2}, Cap{Per: PerCommunity, Max: communitySlots, Light: 1},
			Cap{Per: Total, Max: slots, Reserve: 1},
		))
		var total atomic.Int32
		var byCommunity [3]atomic.Int32
		var wg sync.WaitGroup
		for i := range 500 {
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i%50)*time.Second)
				defer cancel()
				g, err := s.Acquire(ctx, QuotaOwner{Community: tenant.ID(i % 3), Person: nostr.PubKey{byte(i % 7)}}, 1)
				if err != nil {
					return
				}
				defer g.Release()
				if total.Add(1) > slots || byCommunity[i%3].Add(1) > communitySlots {
					t.Error("a cap is exceeded")
				}
				<-time.After(time.Second)
				total.Add(-1)
				byCommunity[i%3].Add(-1)
			})
		}
		wg.Wait()
		requireUnused(t, s)
	})
}

func TestShares_ReportsWaitsAndRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader := sdkmetric.NewManualReader()
		meter := sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test")
		s := NewShares(meter, "a", Capped(Cap{Per: PerPerson, Max: 1}, Cap{Per: Total, Max: 1}))
		rates := NewShares(meter, "b", Rated(Rate{Per: PerAddress, PerSecond: 1, Burst: 1}))
		require.NotNil(t, rates.Charge(QuotaOwner{}, 2, time.Now()))
		time.AfterFunc(3*time.Second, take(t, s, "Ax1", 1).Release)
		refuse(t, s, "Ax1", 1)
		refuse(t, s, "Ax1", 1)

		cause := errors.New("gave up")
		ctx, cancel := context.WithTimeoutCause(t.Context(), time.Second, cause)
		defer cancel()
		_, err := s.Acquire(ctx, quotaOwner("Ay1"), 1)
		require.ErrorIs(t, err, cause)
		ctx, cancel = context.WithCancel(t.Context())
		cancel()
		_, err = s.Acquire(ctx, quotaOwner("Ay1"), 1)
		require.ErrorIs(t, err, context.Canceled)
		_, err = s.Acquire(t.Context(), quotaOwner("Ay1"), 1)
		require.NoError(t, err)

		var data metricdata.ResourceMetrics
		require.NoError(t, reader.Collect(t.Context(), &data))
		got := map[string]float64{}
		for _, m := range data.ScopeMetrics[0].Metrics {
			switch series := m.Data.(type) {
			case metricdata.Histogram[float64]:
				got[m.Name] = series.DataPoints[0].Sum
			case metricdata.Sum[int64]:
				for _, point := range series.DataPoints {
					pool, _ := point.Attributes.Value("pool")
					scope, _ := point.Attributes.Value("scope")
					got[pool.AsString()+" "+scope.AsString()] = float64(point.Value)
				}
			}
		}
		require.Equal(t, map[string]float64{"apiary_pool_wait_seconds": 3, "a person": 2, "a total": 1, "b address": 1}, got)
	})
}

func TestShares_ChargesAllRatesOrNone(t *testing.T) {
	s := NewShares(nil, "test", Rated(
		Rate{Per: PerPerson, PerSecond: 1, Burst: 2}, Rate{Per: PerAddress}, Rate{Per: PerCommunity, PerSecond: 10, Burst: 3},
	))
	now := time.Now()
	require.Nil(t, s.Charge(quotaOwner("Ax1"), 2, now))
	require.Equal(t, &Refusal{Scope: "person", Max: 1, Wait: time.Second}, s.Charge(quotaOwner("Ax1"), 1, now))
	require.Equal(t, &Refusal{Scope: "community", Max: 10, Wait: time.Second / 10}, s.Charge(quotaOwner("Ay1"), 2, now))
	require.Nil(t, s.Charge(quotaOwner("Ay1"), 2, now.Add(time.Second/10)), "a refusal must cost nothing")
	require.Nil(t, s.Charge(quotaOwner("Bx1"), 2, now))
	require.Equal(t, 2*time.Second, s.Spend(quotaOwner("Bx1"), 1000, now), "the debt is capped at one burst")
}

func TestShares_MaxDebtKeepsWholeDebt(t *testing.T) {
	s := NewShares(nil, "test", Rated(Rate{Per: PerPerson, PerSecond: 1, Burst: 2, MaxDebt: time.Minute}))
	now := time.Now()
	p := quotaOwner("Ax1")
	require.Equal(t, 59*time.Second, s.Spend(p, 61, now))
	require.Nil(t, s.Charge(p, 1, now))
	require.NotNil(t, s.Charge(p, 1, now))
	require.Nil(t, s.Charge(p, 0, now))
	require.Equal(t, time.Hour+time.Minute, s.Spend(p, 3600, now))
	require.Equal(t, time.Hour, s.Charge(p, 0, now).Wait)
}

func BenchmarkShares_Acquire(b *testing.B) {
	meter := sdkmetric.NewMeterProvider(sdkmetric.WithReader(sdkmetric.NewManualReader())).Meter("test")
	s := NewShares(meter, "test", Capped(
		Cap{Per: PerPerson, Max: 1}, Cap{Per: PerCommunity, Max: 1}, Cap{Per: Total, Max: 1},
	))
	for b.Loop() {
		g, _ := s.Acquire(b.Context(), quotaOwner("Ax1"), 1)
		g.Release()
	}
}

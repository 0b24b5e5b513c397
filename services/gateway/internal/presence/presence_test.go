package presence

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/apiary-relay/apiary/pkg/nostr"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeIngest records reports. While down is set, it applies them and then returns an error.
type fakeIngest struct {
	mu      sync.Mutex
	down    bool
	present map[nostr.PubKey]bool
	reports []int         // number of keys in each report
	last    []time.Time   // when key 1 was reported
	block   chan struct{} // when set, a report waits for it
}

func (i *fakeIngest) ReportSessions(
	_ context.Context, req *ingestv1.ReportSessionsRequest, _ ...grpc.CallOption,
) (*ingestv1.ReportSessionsResponse, error) {
	i.mu.Lock()
	block := i.block
	i.mu.Unlock()
	if block != nil {
		<-block
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.reports = append(i.reports, len(req.GetSessions()))
	for _, s := range req.GetSessions() {
		k := nostr.PubKey(s.GetPubkey())
		if s.GetDisconnected() {
			delete(i.present, k)
		} else {
			i.present[k] = true
		}
		if k == key(1) {
			i.last = append(i.last, time.Now())
		}
	}
	if i.down {
		return nil, errors.New("down")
	}
	return &ingestv1.ReportSessionsResponse{Ttl: durationpb.New(30 * time.Second)}, nil
}

func (i *fakeIngest) fail(down bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.down = down
}

func (i *fakeIngest) has(n int) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.present[key(n)]
}

func key(n int) nostr.PubKey { return nostr.PubKey{byte(n), byte(n >> 8), 1} }

// run calls test with a running Roster and a fake clock.
func run(t *testing.T, test func(r *Roster, i *fakeIngest)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		i := &fakeIngest{present: make(map[nostr.PubKey]bool)}
		r := New(Config{
			Gateway: "G", BatchSize: 10, MinInterval: 100 * time.Millisecond, RetryDelay: time.Second, Timeout: time.Second,
			Refresh: time.Minute,
		}, i, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { r.Run(ctx) })
		synctest.Wait()
		test(r, i)
		cancel()
		running.Wait()
	})
}

// advance advances the fake clock by d and waits until all goroutines are idle.
func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func TestRoster_ReportsFirstJoinAndLastLeave(t *testing.T) {
	t.Parallel()
	run(t, func(r *Roster, i *fakeIngest) {
		r.Join(1, key(1))
		synctest.Wait()
		require.True(t, i.has(1), "the first report must not be delayed")
		r.Join(1, key(1))
		r.Leave(1, key(1))
		advance(time.Second)
		require.True(t, i.has(1))
		r.Leave(1, key(1))
		r.Leave(1, key(1)) // unmatched
		advance(time.Second)
		require.False(t, i.has(1))
		require.Empty(t, r.users)
		require.Equal(t, []int{1, 1}, i.reports)
		i.present[key(1)] = true // a status that was published before the first report
		r.Join(1, key(1))
		r.Leave(1, key(1))
		advance(time.Second)
		require.False(t, i.has(1))
		require.Empty(t, r.users)
	})
}

func TestRoster_RefreshesAndRetries(t *testing.T) {
	t.Parallel()
	run(t, func(r *Roster, i *fakeIngest) {
		r.Join(1, key(1))
		advance(35 * time.Second)
		require.Len(t, i.last, 4, "want one refresh per third of the TTL")
		for n := range 3 {
			require.InDelta(t, 10, i.last[n+1].Sub(i.last[n]).Seconds(), 0.5)
		}
		i.fail(true)
		advance(30 * time.Second)
		require.Greater(t, len(i.last), 20, "failed reports must be retried every second")
		i.fail(false)
		r.Leave(1, key(1))
		advance(2 * time.Second)
		require.False(t, i.has(1))
	})
}

func TestRoster_LimitsReportSizeAndRate(t *testing.T) {
	t.Parallel()
	run(t, func(r *Roster, i *fakeIngest) {
		for n := range 95 {
			r.Join(1, key(n))
		}
		advance(10 * time.Second)
		require.LessOrEqual(t, slices.Max(i.reports), 10)
		require.Len(t, i.present, 95)
		before := len(i.reports)
		for n := range 1000 {
			r.Leave(1, key(5))
			r.Join(1, key(5))
			if n%100 == 0 {
				advance(10 * time.Millisecond)
			}
		}
		advance(time.Second)
		require.LessOrEqual(t, len(i.reports)-before, 13, "want at most one report per interval")
		require.True(t, i.has(5))
	})
}

func TestRoster_ReportsChangesMadeDuringReport(t *testing.T) {
	t.Parallel()
	run(t, func(r *Roster, i *fakeIngest) {
		i.block = make(chan struct{})
		r.Join(1, key(1))
		synctest.Wait()
		r.Leave(1, key(1))
		r.Join(1, key(2))
		close(i.block)
		advance(time.Second)
		require.False(t, i.has(1))
		require.True(t, i.has(2))
		require.Len(t, r.users, 1)
	})
}

func TestRoster_SuppressesDisconnectsWhileDraining(t *testing.T) {
	t.Parallel()
	run(t, func(r *Roster, i *fakeIngest) {
		r.Join(1, key(1))
		r.Join(1, key(2))
		advance(time.Second)
		r.StartDraining()
		r.Leave(1, key(1))
		advance(25 * time.Second)
		require.True(t, i.has(1), "the record must be left to expire")
		require.Less(t, i.last[len(i.last)-1].Sub(i.last[0]), time.Second)
		require.Len(t, r.users, 1)
	})
}

func TestRoster_DelaysDisconnect(t *testing.T) {
	t.Parallel()
	run(t, func(r *Roster, i *fakeIngest) {
		r.cfg.DisconnectDelay = 2 * time.Second
		r.Join(1, key(1))
		r.Leave(1, key(1))
		advance(time.Second)
		require.True(t, i.has(1), "another gateway needs time to report its connection")
		advance(2 * time.Second)
		require.False(t, i.has(1))
	})
}

func TestRoster_SharesRefreshes(t *testing.T) {
	t.Parallel()
	run(t, func(r *Roster, i *fakeIngest) {
		for n := range 4 {
			r.Join(1, key(n))
			advance(200 * time.Millisecond)
		}
		advance(11 * time.Second)
		require.Equal(t, []int{1, 1, 1, 1, 4}, i.reports)
	})
}

func TestRoster_DoubtsStatuses(t *testing.T) {
	t.Parallel()
	learn := func(r *Roster, status string, at int64) {
		k := key(1)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.learnLocked([]*ingestv1.Announcement{{Community: 1, Pubkey: k[:], Status: status, AnnouncedAt: at}})
	}
	for name, event := range map[string]func(*Roster, *fakeIngest){
		"a newer status":             func(r *Roster, _ *fakeIngest) { learn(r, "away", 6) },
		"another at the same time":   func(r *Roster, _ *fakeIngest) { learn(r, "away", 5) },
		"an older one arrives later": func(r *Roster, _ *fakeIngest) { learn(r, "away", 4) },
		"a report names no status":   func(*Roster, *fakeIngest) { advance(11 * time.Second) },
		"reports stall": func(_ *Roster, i *fakeIngest) {
			i.mu.Lock()
			i.block = make(chan struct{})
			i.mu.Unlock()
			advance(21 * time.Second)
			time.AfterFunc(time.Second, func() { close(i.block) })
		},
	} {
		run(t, func(r *Roster, i *fakeIngest) {
			r.Join(1, key(1))
			advance(time.Second)
			learn(r, "online", 5)
			require.True(t, r.HasStatus(1, key(1), "online"))
			require.False(t, r.HasStatus(2, key(1), "online"))
			event(r, i)
			require.False(t, r.HasStatus(1, key(1), "online"), name)
		})
	}
}

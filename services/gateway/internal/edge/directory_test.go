package edge_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
	"github.com/apiary-relay/apiary/services/gateway/internal/edge"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type resolver struct {
	edge.Resolver

	calls atomic.Int32
	delay time.Duration
	err   error
	// respond, if set, replaces the default response.
	respond func(*searchv1.ResolveCommunityRequest) (*searchv1.ResolveCommunityResponse, error)
}

func (r *resolver) ResolveCommunity(
	ctx context.Context, in *searchv1.ResolveCommunityRequest, _ ...grpc.CallOption,
) (*searchv1.ResolveCommunityResponse, error) {
	r.calls.Add(1)
	if r.delay > 0 {
		timer := time.NewTimer(r.delay)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	if r.err != nil {
		return nil, r.err
	}
	if r.respond != nil {
		return r.respond(in)
	}
	return &searchv1.ResolveCommunityResponse{Community: 1, Name: in.GetHost(), Hosts: []string{"canonical.example"}}, nil
}

func directory(r *resolver, hosts int) *edge.Directory {
	return directoryWithLog(r, hosts, authz.NewRevocationLog())
}

func directoryWithLog(r *resolver, hosts int, revocations *authz.RevocationLog) *edge.Directory {
	return edge.NewDirectory(edge.DirectoryConfig{TTL: 5 * time.Second, Hosts: hosts, CallTimeout: 2 * time.Second}, r,
		revocations)
}

func TestResolve_CachesUntilTTL(t *testing.T) {
	for _, tt := range []struct {
		name string
		err  error
		want error
	}{
		{"a community", nil, nil},
		{"none", fault.New(fault.NotFound, ""), edge.ErrNoCommunity},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &resolver{err: tt.err}
				d := directory(r, 10)
				for range 3 {
					_, err := d.Resolve(t.Context(), "a.example")
					require.ErrorIs(t, err, tt.want)
				}
				require.Equal(t, int32(1), r.calls.Load())
				timer := time.NewTimer(5 * time.Second)
				<-timer.C
				_, err := d.Resolve(t.Context(), "a.example")
				require.ErrorIs(t, err, tt.want)
				require.Equal(t, int32(2), r.calls.Load())
			})
		})
	}
}

// A lagging search replica can still map a host to a community that has given it up.
func TestResolve_RetriesResponsesOlderThanRevocation(t *testing.T) {
	const host, lost, other = "a.example", 1, 2
	at := func(community tenant.ID, version uint64) *searchv1.ResolveCommunityResponse {
		return &searchv1.ResolveCommunityResponse{Community: int64(community), AclVersion: version, Hosts: []string{host}}
	}
	none := fault.New(fault.NotFound, "")
	for name, tt := range map[string]struct {
		known   bool // the host is already cached
		respond func(*searchv1.ResolveCommunityRequest) (*searchv1.ResolveCommunityResponse, error)
		want    tenant.ID // 0 for none
		calls   int32
	}{
		"uncached host was removed": {
			respond: func(r *searchv1.ResolveCommunityRequest) (*searchv1.ResolveCommunityResponse, error) {
				if r.GetCommunity() == lost && r.GetMinAclVersion() >= 7 {
					return nil, none
				}
				return at(lost, 6), nil
			}, calls: 2,
		},
		"cached host was removed": {
			known: true,
			respond: func(r *searchv1.ResolveCommunityRequest) (*searchv1.ResolveCommunityResponse, error) {
				if r.GetCommunity() == lost && r.GetMinAclVersion() >= 7 {
					return nil, none
				}
				return at(lost, 6), nil
			}, calls: 1,
		},
		"host is unchanged": {
			known: true,
			respond: func(*searchv1.ResolveCommunityRequest) (*searchv1.ResolveCommunityResponse, error) {
				return at(lost, 7), nil
			},
			want: lost, calls: 1,
		},
		"stale replica names another former community": {
			known: true,
			respond: func(r *searchv1.ResolveCommunityRequest) (*searchv1.ResolveCommunityResponse, error) {
				if r.GetCommunity() == other && r.GetMinAclVersion() >= 9 {
					return at(lost, 8), nil
				}
				return at(other, 8), nil
			}, want: lost, calls: 2,
		},
		"database lost the revocation": {
			respond: func(*searchv1.ResolveCommunityRequest) (*searchv1.ResolveCommunityResponse, error) {
				return at(lost, 6), nil
			},
			want: lost, calls: 2,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, revocations := &resolver{}, authz.NewRevocationLog()
			d := directoryWithLog(r, 10, revocations)
			if tt.known {
				_, err := d.Resolve(t.Context(), host)
				require.NoError(t, err)
			}
			revocations.Record(lost, 7)
			revocations.Record(other, 9)
			d.Invalidate(lost)
			r.respond = tt.respond
			r.calls.Store(0)
			c, err := d.Resolve(t.Context(), host)
			require.Equal(t, tt.calls, r.calls.Load())
			if tt.want == 0 {
				require.ErrorIs(t, err, edge.ErrNoCommunity)
				return
			}
			require.NoError(t, err)
			require.Equal(t, tt.want, c.ID)
		})
	}
}

func TestResolve_DoesNotCacheErrors(t *testing.T) {
	r := &resolver{err: fault.New(fault.Overloaded, "")}
	d := directory(r, 10)
	_, err := d.Resolve(t.Context(), "a.example")
	require.Equal(t, fault.Overloaded, fault.ReasonOf(err))
	r.err = nil
	c, err := d.Resolve(t.Context(), "a.example")
	require.NoError(t, err)
	require.Equal(t, []string{"canonical.example", "a.example"}, c.Hosts, "Hosts must include the requested host")
}

func TestResolve_SharesConcurrentLookups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &resolver{delay: time.Second}
		d := directory(r, 10)
		first, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() {
			_, err := d.Resolve(first, "a.example")
			require.ErrorIs(t, err, context.Canceled)
		})
		synctest.Wait()
		for range 20 {
			wg.Go(func() {
				_, err := d.Resolve(t.Context(), "a.example")
				require.NoError(t, err, "canceling the first caller must not fail the others")
			})
		}
		synctest.Wait()
		cancel()
		wg.Wait()
		require.Equal(t, int32(1), r.calls.Load())
	})
}

func TestResolve_EvictsKnownAndUnknownHostsSeparately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &resolver{}
		d := directory(r, 100)
		misses := func(domain string, hosts int) int {
			for i := range hosts {
				d.Resolve(t.Context(), fmt.Sprintf("%d.%s", i, domain))
			}
			return int(r.calls.Swap(0))
		}
		require.Equal(t, 101, misses("known.example", 101))
		require.Equal(t, 100, misses("known.example", 100))
		r.err = fault.New(fault.NotFound, "")
		require.Equal(t, 101, misses("unknown.example", 101))
		require.Equal(t, 100, misses("unknown.example", 100))
		require.Zero(t, misses("unknown.example", 100))
		require.Zero(t, misses("known.example", 100))
	})
}

func TestResolve_UnknownHostsDoNotDelayKnownHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &resolver{}
		d := directory(r, 1000)
		for i := range 20 {
			_, err := d.Resolve(t.Context(), fmt.Sprintf("known-%d.example", i))
			require.NoError(t, err)
		}
		<-time.After(6 * time.Second)
		calls := r.calls.Load()
		r.delay = time.Second
		var wg sync.WaitGroup
		for i := range 500 {
			wg.Go(func() { _, _ = d.Resolve(t.Context(), fmt.Sprintf("invented-%d.example", i)) })
		}
		synctest.Wait()
		require.Equal(t, calls+8, r.calls.Load())
		for i := range 20 {
			wg.Go(func() {
				start := time.Now()
				_, err := d.Resolve(t.Context(), fmt.Sprintf("known-%d.example", i))
				require.NoError(t, err)
				require.Equal(t, time.Second, time.Since(start))
			})
		}
		synctest.Wait()
		require.Equal(t, calls+8+20, r.calls.Load())
		wg.Wait()
	})
}

func TestResolve_DoesNotWaitForTheLookupsOfABusyHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &resolver{delay: time.Second}
		d := directory(r, 10)
		_, err := d.Resolve(t.Context(), "a.example")
		require.NoError(t, err)
		for range 20 {
			start := <-time.After(time.Second)
			_, err := d.Resolve(t.Context(), "a.example")
			require.NoError(t, err)
			require.Zero(t, time.Since(start))
		}
		<-time.After(r.delay)
		require.Greater(t, r.calls.Load(), int32(20/5), "no entry may outlive the TTL")
	})
}

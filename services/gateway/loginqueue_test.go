package gateway_test

import (
	"context"
	"encoding/binary"
	"log/slog"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
	"github.com/apiary-relay/apiary/services/gateway/internal/loginqueue"
)

func nobody(tenant.ID, nostr.PubKey) bool    { return false }
func everybody(tenant.ID, nostr.PubKey) bool { return true }

func genuine() bool { return true }
func forged() bool  { return false }

func newLoginQueue(t *testing.T, b bus.Broadcaster, connected func(tenant.ID, nostr.PubKey) bool) *loginqueue.Queue {
	t.Helper()
	q, err := loginqueue.New(loginqueue.Config{
		Bus: b, Connected: connected,
		Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{},
	})
	require.NoError(t, err)
	return q
}

func queueClient(community, address, key int) loginqueue.Client {
	ip := netip.AddrFrom4([4]byte{10, 0, byte(address >> 8), byte(address)})
	c := loginqueue.Client{Network: netip.PrefixFrom(ip, 32)}
	c.Community = tenant.ID(community)
	binary.BigEndian.PutUint32(c.Key[:], uint32(key))
	c.Key[len(c.Key)-1] = 1 // the zero key is nobody's
	c.Person = c.Key
	return c
}

// saturate makes the logins of community 1 wait until release is called.
func saturate(q *loginqueue.Queue) (release func()) {
	var reads []func()
	for i := 1000; i < 1100; i++ {
		reads = append(reads, q.Busy(queueClient(1, i, i)))
	}
	return func() {
		for _, done := range reads {
			done()
		}
	}
}

func TestLogin_HasNoFixedRate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := newLoginQueue(t, nil, nobody)
		start := time.Now()
		for i := range 10_000 {
			done, err := q.Login(t.Context(), queueClient(1, 1, i), genuine)
			require.NoError(t, err)
			done()
		}
		require.Less(t, time.Since(start), 2*time.Second)
	})
}

func TestLogin_IsNotDelayedByOneAddressWithManyKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := newLoginQueue(t, nil, nobody)
		for i := range 1000 {
			q.Busy(queueClient(1, 1, i))
		}
		for i := range 1000 {
			go q.Login(t.Context(), queueClient(1, 1, i), genuine)
		}
		synctest.Wait()
		_, err := q.Login(t.Context(), queueClient(1, 2, 5000), genuine)
		require.NoError(t, err)
		require.Equal(t, 1000, q.Waiting())
	})
}

func TestLogin_IsNotDelayedByOnePersonAtManyAddresses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := newLoginQueue(t, nil, nobody)
		for i := range 1000 {
			agent := queueClient(1, i, i)
			agent.Person = queueClient(1, 0, 0).Key
			q.Busy(agent)
		}
		_, err := q.Login(t.Context(), queueClient(1, 0, 5000), genuine)
		require.NoError(t, err)
	})
}

func TestLogin_IsNotDelayedByAnotherCommunity(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := newLoginQueue(t, nil, nobody)
		saturate(q)
		_, err := q.Login(t.Context(), queueClient(2, 1, 1), genuine)
		require.NoError(t, err)
	})
}

func TestLogin_IsReleasedWhileOthersStayBusy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := newLoginQueue(t, nil, nobody)
		saturate(q)
		time.AfterFunc(time.Second, func() {
			for range 256 {
				q.Busy(queueClient(1, 1000, 1000))()
			}
		})
		_, err := q.Login(t.Context(), queueClient(1, 1, 1), genuine)
		require.NoError(t, err)
	})
}

func TestLogin_WaitsLongerAfterARefusal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := newLoginQueue(t, nil, nobody)
		release := saturate(q)
		for _, want := range []time.Duration{2500 * time.Millisecond, 17500 * time.Millisecond} {
			start := time.Now()
			_, err := q.Login(t.Context(), queueClient(1, 1, 1), genuine)
			require.Equal(t, fault.Overloaded, fault.ReasonOf(err))
			require.Equal(t, want, time.Since(start))
		}
		time.AfterFunc(17*time.Second, release)
		_, err := q.Login(t.Context(), queueClient(1, 1, 1), genuine)
		require.NoError(t, err)
	})
}

func TestLogin_DoesNotStayAheadOfOthersAfterARefusal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := newLoginQueue(t, nil, nobody)
		saturate(q)
		_, err := q.Login(t.Context(), queueClient(1, 1, 1), genuine)
		require.Error(t, err)
		go q.Login(t.Context(), queueClient(1, 1, 1), genuine)
		time.AfterFunc(3*time.Second, func() {
			for range 256 { // one release
				q.Busy(queueClient(1, 1000, 1000))()
			}
		})
		<-time.After(2 * time.Second)
		_, err = q.Login(t.Context(), queueClient(1, 2, 2), genuine)
		require.NoError(t, err)
	})
}

func TestLogin_SpreadsTheReturnOfRefusedClients(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := newLoginQueue(t, nil, nobody)
		saturate(q)
		errs := make(chan error)
		for i := range 100 {
			go func() {
				_, err := q.Login(t.Context(), queueClient(1, i, i), genuine)
				errs <- err
			}()
		}
		hints := map[string]bool{}
		for range 100 {
			text := fault.Frame(<-errs)
			require.Regexp(t, `^error: overloaded; retry in ([1-9]|[12]\d|30)s$`, text)
			hints[text] = true
		}
		require.Greater(t, len(hints), 15)
		require.Zero(t, q.Waiting())
	})
}

func TestLogin_IsRefusedUnverified(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := newLoginQueue(t, nil, nobody)
		saturate(q)
		verified := false
		_, err := q.Login(t.Context(), queueClient(1, 1, 1), func() bool {
			verified = true
			return true
		})
		require.Error(t, err)
		require.False(t, verified)
	})
}

func TestLogin_UsesAPassThatComesWhileItWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := newLoginQueue(t, nil, nobody)
		saturate(q)
		c := queueClient(1, 1, 1)
		time.AfterFunc(time.Second, func() { q.Expect(t.Context(), c.User) })
		_, err := q.Login(t.Context(), c, genuine)
		require.NoError(t, err)
	})
}

func TestLogin_TakesNothingFromTheOwnerOfAClaimedKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := newLoginQueue(t, nil, nobody)
		saturate(q)
		owner := queueClient(1, 1, 1)
		impostor := queueClient(1, 2, 1)
		requireRefusal := func(c loginqueue.Client, verify func() bool) {
			t.Helper()
			start := time.Now()
			_, err := q.Login(t.Context(), c, verify)
			require.Error(t, err)
			require.Equal(t, 2500*time.Millisecond, time.Since(start))
		}
		q.Expect(t.Context(), owner.User)
		requireRefusal(impostor, forged) // as for a key without a pass
		_, err := q.Login(t.Context(), owner, genuine)
		require.NoError(t, err)
		requireRefusal(owner, genuine) // as if nobody had been refused before

		for address := 3; address < 6; address++ {
			go q.Login(t.Context(), queueClient(1, address, 1), forged)
		}
		synctest.Wait()
		require.Equal(t, 3, q.Waiting(), "logins must not share a place in the login queue")
	})
}

func TestRead_RefusesAConnectingAppButNotARecentReader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := newLoginQueue(t, nil, nobody)
		_, err := q.Read(t.Context(), queueClient(1, 1, 1))
		require.NoError(t, err)
		saturate(q)
		_, err = q.Read(t.Context(), queueClient(1, 2, 2))
		require.Equal(t, fault.RateLimited, fault.ReasonOf(err))
		_, err = q.Read(t.Context(), queueClient(1, 1, 1))
		require.NoError(t, err)
	})
}

func TestRead_AlsoReleasesOneLogin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := newLoginQueue(t, nil, nobody)
		time.AfterFunc(time.Second, saturate(q))
		_, err := q.Read(t.Context(), queueClient(1, 1, 1))
		require.NoError(t, err)
		synctest.Wait()
		saturate(q)
		_, err = q.Login(t.Context(), queueClient(1, 1, 1), genuine)
		require.NoError(t, err)
		_, err = q.Login(t.Context(), queueClient(1, 1, 1), genuine)
		require.Error(t, err)
	})
}

func TestRead_ReleasesAUserWithASocketOnAnotherGateway(t *testing.T) {
	t.Parallel()
	b := bustest.NewBus(t)
	here := newLoginQueue(t, b, nobody)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for _, q := range []*loginqueue.Queue{here, newLoginQueue(t, b, everybody)} {
		running.Go(func() { q.Run(t.Context()) })
	}
	saturate(here)
	require.Eventually(t, func() bool { // until both gates have subscribed
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		_, err := here.Read(ctx, queueClient(1, 1, 1))
		return err == nil
	}, time.Minute, time.Millisecond)
}

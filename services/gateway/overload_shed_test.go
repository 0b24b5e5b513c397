package gateway_test

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/bus/replicas"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
	"github.com/apiary-relay/apiary/services/gateway/internal/overload"
)

const shedMessage = "error: overloaded, try again later"

// setQueryWait makes each query wait in search, after a first one that shows the gateway the idle relay.
func setQueryWait(gw *gatewaytest.Harness, wait func() time.Duration) {
	gw.Post("first", "/query", `[{"kinds":[1]}]`)
	gw.Search.WithLock(func() { gw.Search.QueryWait = wait })
}

// causeOverload makes gw overloaded for the next ten seconds.
func causeOverload(gw *gatewaytest.Harness) {
	setQueryWait(gw, func() time.Duration { return time.Second })
	reader := gw.Login(gatewaytest.OpenHost, "reader")
	for i := range 12 {
		reader.Send(fmt.Sprintf(`["REQ","%d",{"kinds":[1]}]`, i))
		<-time.After(time.Second / 2)
	}
	gw.Search.WithLock(func() { gw.Search.QueryWait = nil })
	<-time.After(time.Second)
}

// Without enough CPU time, some requests are still lucky, and too few may be in flight to fill the slots.
func TestOverload_ShedsForAsLongAsTheClusterIsStarved(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t, 5*time.Millisecond)
		random := rand.New(rand.NewPCG(1, 2))
		setQueryWait(o.Harness, func() time.Duration {
			if random.IntN(3) == 0 {
				return 0
			}
			return time.Duration(random.Int64N(int64(time.Second)))
		})
		stop := o.read(o.people(gatewaytest.OpenHost, 20), 10)
		defer stop()
		<-time.After(8 * time.Second)
		require.Equal(t, 120, o.refusals(120), "a long overload must not become the norm")

		o.Search.WithLock(func() { o.Search.QueryWait = nil })
		require.InDelta(t, 10, o.refusals(12), 2)
		require.Zero(t, o.refusals(5))
	})
}

// A costly query's wait is reported with its response, long after the wait has ended.
func TestOverload_JoinsOnlyWaitsThatOverlap(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, err := overload.NewDetector(100*time.Millisecond, slog.New(slog.DiscardHandler), noop.Meter{})
		require.NoError(t, err)
		const wait = 900 * time.Millisecond
		first := time.Now()
		for range 7 {
			<-time.After(time.Second)
			d.ObserveWait(t.Context(), time.Now().Add(-wait), wait)
		}
		d.ObserveWait(t.Context(), first, wait)
		require.False(t, d.Overloaded())
		d.ObserveWait(t.Context(), first, time.Since(first))
		require.True(t, d.Overloaded())
	})
}

func TestOverload_IgnoresShortPeaks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, err := overload.NewDetector(100*time.Millisecond, slog.New(slog.DiscardHandler), noop.Meter{})
		require.NoError(t, err)
		peak := func(length time.Duration) {
			const wait = 200 * time.Millisecond
			for start := time.Now(); time.Since(start) < length; {
				<-time.After(wait / 2)
				d.ObserveWait(t.Context(), time.Now().Add(-wait), wait)
			}
		}
		for range 5 {
			peak(4 * time.Second)
			<-time.After(time.Second)
		}
		require.Zero(t, d.Duration())
		peak(6 * time.Second)
		require.True(t, d.Overloaded())
	})
}

// The dashboard would otherwise show shed work beside no overloaded gateway.
func TestOverload_IsMeasuredBetweenTwoScrapes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, err := overload.NewDetector(100*time.Millisecond, slog.New(slog.DiscardHandler), noop.Meter{})
		require.NoError(t, err)
		for start := time.Now(); !d.Overloaded(); {
			<-time.After(time.Second)
			d.ObserveWait(t.Context(), start, time.Since(start))
		}
		<-time.After(time.Second)
		require.Equal(t, time.Second, d.Duration())
		<-time.After(time.Minute)
		require.False(t, d.Overloaded())
		require.Equal(t, 10*time.Second, d.Duration())
	})
}

// Other gateways move no connections to a busy one.
func TestOverload_ReportsTheGatewayAsBusy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		set := replicas.NewSet("gateway", &gatewaytest.Bus{}, nil, slog.New(slog.DiscardHandler))
		gw := gatewaytest.New(t, gatewaytest.WithReplicas(set))
		require.False(t, set.Load().Busy)
		causeOverload(gw)
		require.True(t, set.Load().Busy)
	})
}

func TestOverload_EndsWithoutFurtherRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t, 0)
		causeOverload(o.Harness)
		require.Equal(t, 9, o.refusals(9))
		<-time.After(time.Second)
		require.Zero(t, o.refusals(1))
	})
}

func TestOverload_CountsTheWaitForIngestButNotItsCommits(t *testing.T) {
	t.Parallel()
	for name, isWork := range map[string]bool{"waiting to be verified": false, "committing": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := newOffice(t, 0)
				bob := o.Login(gatewaytest.OpenHost, "bob")
				o.Ingests[0].OnSubmit(func(*ingestv1.Submission) *ingestv1.Verdict {
					return &ingestv1.Verdict{WorkNanos: rpc.WorkNanos(0)}
				})
				require.True(t, publishKind(t, bob, "bob", nostr.KindChat).OK)
				// Each verdict comes just after the next event has been sent.
				const interval, delay = 300 * time.Millisecond, 310 * time.Millisecond
				due := time.Now().Add(delay - interval)
				o.Ingests[0].OnSubmit(func(*ingestv1.Submission) *ingestv1.Verdict {
					due = due.Add(interval)
					lifecycle.Sleep(t.Context(), time.Until(due))
					if isWork {
						return &ingestv1.Verdict{WorkNanos: rpc.WorkNanos(delay)}
					}
					return &ingestv1.Verdict{WorkNanos: rpc.WorkNanos(0)}
				})
				for i := range 20 {
					bob.Publish(nostrtest.Event(t, "bob", nostrtest.Content(strconv.Itoa(i))))
					<-time.After(interval)
				}
				require.Equal(t, isWork, o.refusals(1) == 0)
			})
		})
	}
}

// A client that reads its results slowly holds a slot, while search has nothing to do.
func TestOverload_IgnoresSlotsThatSlowClientsHold(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t, 0, gatewaytest.WithConfig(func(c *gateway.Config) {
			c.SendQueueFrames = 2
			c.HistoryBufferSize = 1
		}))
		large := gatewaytest.Envelope(t, "", nostrtest.Content(strings.Repeat("x", 60_000)))
		o.SetHistory(gatewaytest.Position(0), slices.Repeat([]*commonv1.Envelope{large}, 16)...)
		var slow []*client.Conn
		for i := range 10 * officeSlots {
			conn, err := o.LoginWithBuffer(t.Context(), strconv.Itoa(i), 0)
			require.NoError(t, err)
			slow = append(slow, conn)
		}
		for _, conn := range slow {
			require.NoError(t, conn.Write(t.Context(), []byte(`["REQ","s",{"kinds":[1]}]`)))
		}
		require.Zero(t, o.refusals(6))
		require.Less(t, len(o.Search.Queries()), len(slow), "some queries must still wait for a slot")
		require.Zero(t, o.refusals(3))
	})
}

// A refusal must not be a rate limit, after which Buzz's apps would also hold back messages.
func TestOverload_RefusesOnlyTypingOnASocket(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		causeOverload(gw)
		alice := gw.Login(gatewaytest.OpenHost, "alice")
		refusal := publishKind(t, alice, "alice", nostr.KindTyping)
		require.False(t, refusal.OK)
		require.Equal(t, shedMessage, refusal.Message)
		require.Empty(t, gw.Ingests[0].Received())
		for _, k := range []nostr.Kind{nostr.KindChat, nostr.KindPresence, nostr.KindDeletion} {
			require.True(t, publishKind(t, alice, "alice", k).OK, k)
		}
		for _, id := range []string{"live", "twin", "poll:1"} {
			start := time.Now()
			alice.Send(`["REQ","` + id + `",{"kinds":[9],"#h":["general"],"limit":0}]`)
			alice.ExpectEOSE(id)
			require.Zero(t, time.Since(start))
		}
	})
}

func TestOverload_RefusesTypingOverHTTP(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		causeOverload(gw)
		_, v := postEvent(gw, "alice", nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindTyping)))
		require.Equal(t, shedMessage, v.Error)
		require.Empty(t, gw.Ingests[0].Received())
	})
}

func TestOverload_RefusesAHeartbeatButNoChangeOfStatus(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		u := newOnlineUser(t)
		elapse(time.Minute)
		causeOverload(u.gw)
		u.client.Publish(u.heartbeat("alice"))
		require.Equal(t, shedMessage, u.client.Expect(wire.LabelOK).Message)
		require.Equal(t, 1, u.submissions(u.heartbeat("alice", nostrtest.Content("away"))))
	})
}

func TestOverload_RefusesOnlyQueriesForPresence(t *testing.T) {
	t.Parallel()
	self := nostrtest.PubKey("alice")
	presence := fmt.Sprintf(`{"kinds":[20001],"authors":["%s"],"limit":1}`, self)
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		causeOverload(gw)
		status, response := gw.Post("alice", "/query", "["+presence+"]")
		require.Equal(t, http.StatusServiceUnavailable, status)
		require.JSONEq(t, `{"code":"unavailable","error":"overloaded, try again later"}`, response)
		for _, filters := range []string{
			presence + `,{"kinds":[0]}`,
			fmt.Sprintf(`{"kinds":[39002],"#p":["%s"]}`, self),
			fmt.Sprintf(`{"kinds":[30078],"authors":["%s"],"#t":["read-state"]}`, self),
			`{"kinds":[9],"#h":["a","b"],"since":1}`,
		} {
			status, response := gw.Post("alice", "/query", "["+filters+"]")
			require.Equal(t, http.StatusOK, status, "%s: %s", filters, response)
		}
	})
}

package gateway_test

import (
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// onlineUser is alice with a connection, and the status "online" at ingest.
type onlineUser struct {
	t      *testing.T
	bus    gatewaytest.Bus
	gw     *gatewaytest.Harness
	client *gatewaytest.Client
}

func newOnlineUser(t *testing.T) *onlineUser {
	t.Helper()
	u := &onlineUser{t: t}
	u.gw = gatewaytest.New(t, gatewaytest.WithBus(&u.bus))
	u.client = u.gw.Login(gatewaytest.OpenHost, "alice")
	require.Equal(t, 1, u.submissions(u.heartbeat("alice")))
	u.announce("online")
	return u
}

// announce does what ingest does after any device has changed alice's status.
func (u *onlineUser) announce(status string) {
	notice := u.gw.Presence.Announce(nostrtest.PubKey("alice"), status)
	_ = u.bus.Notify(u.t.Context(), subject.Presence, notice) // a test may have stopped the bus
	synctest.Wait()
}

func (u *onlineUser) heartbeat(author string, opts ...nostrtest.Option) *nostr.Event {
	return nostrtest.Event(u.t, author, append([]nostrtest.Option{
		nostrtest.Kind(nostr.KindPresence), nostrtest.Content("online"), nostrtest.CreatedAt(time.Now().Unix()),
	}, opts...)...)
}

// submissions publishes ev, and returns the number of events that reach ingest.
func (u *onlineUser) submissions(ev *nostr.Event) int {
	before := len(u.gw.Ingests[0].Received())
	u.client.Publish(ev)
	require.True(u.t, u.client.Expect(wire.LabelOK).OK)
	return len(u.gw.Ingests[0].Received()) - before
}

func TestHeartbeat_EndsAtGateway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newOnlineUser(t)
		for range 20 {
			elapse(time.Minute)
			require.Zero(t, u.submissions(u.heartbeat("alice")))
		}
		elapse(time.Minute)
		fromSDK := sdk.SetPresence("online")
		fromSDK.CreatedAt = time.Now().Unix()
		require.NoError(t, fromSDK.Sign(nostrtest.Key("alice")))
		require.Zero(t, u.submissions(fromSDK))
	})
}

func TestHeartbeat_ReachesIngestIfInDoubt(t *testing.T) {
	unchanged := func(change func(*onlineUser)) func(*onlineUser) *nostr.Event {
		return func(u *onlineUser) *nostr.Event {
			change(u)
			return u.heartbeat("alice")
		}
	}
	with := func(opt nostrtest.Option) func(*onlineUser) *nostr.Event {
		return func(u *onlineUser) *nostr.Event { return u.heartbeat("alice", opt) }
	}
	for name, next := range map[string]func(*onlineUser) *nostr.Event{
		"another status": with(nostrtest.Content("away")),
		"in a channel":   with(nostrtest.Channel("general")),
		"expiring":       with(nostrtest.Tag("expiration", "1")),
		"old":            with(nostrtest.CreatedAt(1)),
		"another author": func(u *onlineUser) *nostr.Event { return u.heartbeat("bob") },
		"forged": func(u *onlineUser) *nostr.Event {
			ev := u.heartbeat("alice")
			ev.Sig[40]++
			return ev
		},
		"too soon": unchanged(func(u *onlineUser) { u.submissions(u.heartbeat("alice")) }),
		"replaced": unchanged(func(u *onlineUser) { u.announce("away") }),
		"replaced during an outage": unchanged(func(u *onlineUser) {
			u.bus.Set(gatewaytest.BusDown)
			u.announce("away")
			u.bus.Set(gatewaytest.BusUp)
			synctest.Wait()
		}),
		"replaced without notice": unchanged(func(u *onlineUser) {
			u.bus.Set(gatewaytest.BusMute)
			u.announce("away")
			elapse(time.Minute)
		}),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				u := newOnlineUser(t)
				elapse(time.Minute)
				require.Zero(t, u.submissions(u.heartbeat("alice")), "a plain heartbeat after this pause ends at the gateway")
				elapse(time.Minute)
				require.Equal(t, 1, u.submissions(next(u)))
			})
		})
	}
}

func TestHeartbeat_DoesNotOutlastAccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newOnlineUser(t)
		u.gw.Search.WithLock(func() { u.gw.Search.Allow = func([]byte) bool { return false } })
		elapse(2 * gateway.DefaultConfig().RevalidateInterval)
		_, reason := u.client.WaitClosed()
		require.Contains(t, reason, "banned")
	})
}

func presencePoll(name string) string {
	return fmt.Sprintf(`[{"kinds":[20001],"authors":["%s"]}]`, nostrtest.PubKey(name))
}

func TestPoll_SharesCallsAndHoldsNoSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const polls = 8
		b := &gatewaytest.Bus{}
		gw := gatewaytest.New(t, gatewaytest.WithBus(b),
			gatewaytest.WithConfig(func(c *gateway.Config) { c.MaxHTTPRequests = 1 }))
		name := func(i int) string { return "user" + strconv.Itoa(i) }
		for i := range polls {
			gw.Presence.Announce(nostrtest.PubKey(name(i)), name(i))
			gw.Post(name(i), "/query", presencePoll("nobody"))
		}
		elapse(61 * time.Second)
		var checks atomic.Int32
		gw.Search.WithLock(func() { gw.Search.BeforeCheck = func() { checks.Add(1) } })
		queries := gw.Presence.Queries()
		start := time.Now()
		_, response := gw.Post(name(0), "/query", presencePoll("nobody"))
		require.JSONEq(t, `[]`, response)

		responses := make([]string, polls)
		var waiting sync.WaitGroup
		for i := range polls {
			waiting.Go(func() { _, responses[i] = gw.Post(name(i), "/query", presencePoll(name(i))) })
		}
		synctest.Wait()
		status, _ := gw.Post(name(0), "/api/history", `{}`)
		require.NotEqual(t, http.StatusServiceUnavailable, status)
		require.Zero(t, time.Since(start), "a lone poll and other reads must not wait")

		// The last reader is banned while its poll waits.
		banned := nostrtest.PubKey(name(polls - 1))
		gw.Search.WithLock(func() {
			checks.Store(0)
			gw.Search.Allow = func(key []byte) bool { return nostr.PubKey(key) != banned }
		})
		waiting.Wait()
		for i := range polls - 1 {
			require.JSONEq(t, `["`+name(i)+`"]`, responses[i])
		}
		require.JSONEq(t, `{"code":"banned","error":"you are banned from this community"}`, responses[polls-1])
		require.EqualValues(t, 2, checks.Load(), "one for the batch, and one for the reason of the denial")
		require.Equal(t, 2, gw.Presence.Queries()-queries)
	})
}

func TestPoll_BatchesOnePollOfAPerson(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		gw.Post("bob", "/query", presencePoll("nobody")) // later polls wait for the next batch
		var waiting sync.WaitGroup
		waiting.Go(func() { gw.Post("alice", "/query", presencePoll("first")) })
		synctest.Wait()
		queries := gw.Presence.Queries()
		start := time.Now()
		gw.Post("alice", "/query", presencePoll("second"))
		require.Zero(t, time.Since(start), "the second poll takes one of Alice's own query slots")
		require.Equal(t, 1, gw.Presence.Queries()-queries)
		waiting.Wait()
	})
}

func TestPoll_ShowsAGuestOnlyItsPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		guest := nostrtest.PubKey("guest")
		peer := nostrtest.PubKey("peer")
		gw.Search.WithLock(func() { gw.Search.Guests = []*searchv1.Guest{{Pubkey: guest[:], Peers: [][]byte{peer[:]}}} })
		for name, want := range map[string]string{"peer": `["online"]`, "stranger": `[]`} {
			gw.Presence.Announce(nostrtest.PubKey(name), "online")
			_, response := gw.Post("guest", "/query", presencePoll(name))
			require.JSONEq(t, want, response, name)
		}
	})
}

func TestTyping_SharesSubmissions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		ingest := gw.Ingests[0]
		typing := nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindTyping))
		var clients []*gatewaytest.Client
		for range 10 {
			clients = append(clients, gw.Login(gatewaytest.OpenHost, "alice"))
		}
		start := time.Now()
		for _, c := range clients {
			c.Publish(typing)
		}
		synctest.Wait()
		require.Zero(t, ingest.Batches())

		message := nostrtest.Event(t, "alice")
		clients[0].Publish(message)
		require.Equal(t, typing.ID, clients[0].Expect(wire.LabelOK).EventID)
		require.Equal(t, message.ID, clients[0].Expect(wire.LabelOK).EventID)
		require.Zero(t, time.Since(start), "a message must not wait")
		require.Len(t, ingest.Received(), 2)
		require.False(t, ingest.Received()[0].GetBatched(), "the message would overtake the indicator in ingest")

		before := ingest.Batches()
		for _, c := range clients[1:] {
			require.True(t, c.Expect(wire.LabelOK).OK)
		}
		require.Equal(t, 1, ingest.Batches()-before)
		require.True(t, ingest.Received()[2].GetBatched())
	})
}

func TestTyping_WaitsOnlyInBroadSubscriptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		subscribe := func(channels string) *gatewaytest.Client {
			c := gw.Login(gatewaytest.OpenHost, "bob")
			c.Send(`["REQ","s",{"#h":[` + channels + `],"limit":0}]`)
			c.ExpectEOSE("s")
			synctest.Wait() // nothing is held while the write of EOSE is still in progress
			return c
		}
		narrow := subscribe(`"a"`)
		broad := subscribe(`"a","b"`)
		typing := func(n string) {
			gw.Fanouts[0].Publish(0, gatewaytest.Envelope(t, "a", nostrtest.Kind(nostr.KindTyping), nostrtest.Content(n)))
			synctest.Wait()
		}
		typing("1")
		require.Len(t, narrow.Frames, 1)
		require.Empty(t, broad.Frames)

		gw.Fanouts[0].Publish(1, gatewaytest.Envelope(t, "a", nostrtest.Kind(nostr.KindChat)))
		synctest.Wait()
		require.Len(t, broad.Frames, 2, "a message must not wait")

		typing("2")
		elapse(1100 * time.Millisecond)
		require.Len(t, broad.Frames, 3)
	})
}

package gateway_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/admission"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

const (
	slow = 500 * time.Millisecond
	fast = 5 * time.Millisecond
	// settleTime is longer than an app's start is exempt from shedding.
	settleTime = time.Minute
)

// observe reports a delay for each of the people from..to-1 of a community.
func observe(g *admission.Gate, community, from, to int, delay time.Duration) {
	for i := from; i < to; i++ {
		g.Observe(tenant.ID(community), gateClient(community, 0, i).Key, delay)
	}
}

// forSeconds calls report once in each of n seconds.
func forSeconds(n int, report func()) {
	for range n {
		report()
		<-time.After(time.Second)
	}
}

// shedWork returns the kinds of work that a community may currently lose.
func shedWork(g *admission.Gate, community tenant.ID) (list []admission.Work) {
	for _, w := range []admission.Work{admission.Typing, admission.PresencePoll, admission.Refresh} {
		if g.MayShed(community, w) {
			list = append(list, w)
		}
	}
	return list
}

func TestShedding_GivesUpWorkInOrderAndRestoresIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGate(t, nil, everybody)
		all := []admission.Work{admission.Typing, admission.PresencePoll, admission.Refresh}
		for _, want := range [][]admission.Work{nil, all[:1], all[:2], all} {
			forSeconds(1, func() { observe(g, 1, 0, 10, 200*time.Millisecond) })
			require.Equal(t, want, shedWork(g, 1))
		}
		forSeconds(10, func() { observe(g, 1, 0, 10, slow) })
		require.True(t, g.Sheds(gateClient(1, 1, 1).User, admission.Refresh))
		require.True(t, g.Saturated(), "other gateways must not move connections here")
		forSeconds(12, func() { observe(g, 1, 0, 10, fast) })
		require.Equal(t, all[:2], shedWork(g, 1))
		<-time.After(9 * time.Second)
		require.Empty(t, shedWork(g, 1))
	})
}

func TestShedding_NeedsAMajorityOfConnectedPeople(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		report func(*testing.T, *admission.Gate)
		sheds  bool // in community 1
	}{
		"most people are late": {sheds: true, report: func(_ *testing.T, g *admission.Gate) {
			observe(g, 1, 0, 6, slow)
			observe(g, 1, 6, 10, fast)
		}},
		"half of the people are late": {report: func(_ *testing.T, g *admission.Gate) {
			observe(g, 1, 0, 5, slow)
			observe(g, 1, 5, 10, fast)
		}},
		"two people are late a thousand times": {report: func(_ *testing.T, g *admission.Gate) {
			for range 1000 {
				observe(g, 1, 0, 2, slow)
			}
		}},
		"everybody also has a fast call": {report: func(_ *testing.T, g *admission.Gate) {
			observe(g, 1, 0, 10, fast)
			observe(g, 1, 0, 10, slow)
		}},
		"a large other community is late": {report: func(_ *testing.T, g *admission.Gate) {
			observe(g, 2, 0, 1000, slow)
		}},
		"most small communities are late": {sheds: true, report: func(_ *testing.T, g *admission.Gate) {
			for community := 2; community < 10; community++ {
				observe(g, community, 0, 1, slow)
			}
		}},
		"starting apps make most calls": {report: func(t *testing.T, g *admission.Gate) {
			t.Helper()
			observe(g, 1, 0, 10, slow)
			for i := 10; i < 15; i++ {
				g.LoggedIn(t.Context(), gateClient(1, 0, i).User)
			}
			for range 5 {
				observe(g, 1, 10, 15, slow)
			}
		}},
		"one person keeps starting": {sheds: true, report: func(t *testing.T, g *admission.Gate) {
			t.Helper()
			observe(g, 1, 0, 10, slow)
			g.LoggedIn(t.Context(), gateClient(1, 0, 10).User)
			for range 1000 {
				observe(g, 1, 10, 11, slow)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGate(t, nil, everybody)
				forSeconds(10, func() { tt.report(t, g) })
				require.Equal(t, tt.sheds, g.Sheds(gateClient(1, 0, 1).User, admission.Typing))
			})
		})
	}
}

func TestShedding_SlowsLoginsLast(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGate(t, nil, nobody)
		for i := range 10 {
			g.Busy(gateClient(1, i, i))
			g.Busy(gateClient(2, i, i))
		}
		login := func(community, key int) error {
			done, err := g.Login(t.Context(), gateClient(community, 100, key), genuine)
			if err == nil {
				done()
			}
			return err
		}
		forSeconds(2, func() { observe(g, 1, 0, 10, slow) })
		require.True(t, g.MayShed(1, admission.PresencePoll))
		require.NoError(t, login(1, 100))
		forSeconds(2, func() { observe(g, 1, 0, 10, slow) })
		require.NoError(t, login(2, 101))
		require.Error(t, login(1, 102))
	})
}

// strained returns a gateway that sheds everything it can for the next seconds, and alice's connection. act must
// make one slow request on a connection.
func strained(t *testing.T, act func(*gatewaytest.Harness, *gatewaytest.Client, string)) (
	*gatewaytest.Harness, *gatewaytest.Client,
) {
	t.Helper()
	gw := gatewaytest.New(t)
	alice := gw.Login(gatewaytest.OpenHost, "alice")
	people := loginOthers(gw)
	forSeconds(6, func() {
		for name, c := range people {
			act(gw, c, name)
		}
	})
	return gw, alice
}

// loginOthers returns a quorum of people by name, once their start is over.
func loginOthers(gw *gatewaytest.Harness) map[string]*gatewaytest.Client {
	people := map[string]*gatewaytest.Client{}
	for _, name := range []string{"bob", "carol", "dave"} {
		people[name] = gw.Login(gatewaytest.OpenHost, name)
	}
	<-time.After(settleTime)
	return people
}

func slowQuery(t *testing.T) func(*searchv1.QueryRequest, func(*searchv1.QueryResponse) error) error {
	t.Helper()
	return func(_ *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
		lifecycle.Sleep(t.Context(), slow)
		return send(&searchv1.QueryResponse{Position: gatewaytest.Position(0)})
	}
}

func strainedByReads(t *testing.T) (*gatewaytest.Harness, *gatewaytest.Client) {
	t.Helper()
	gw, alice := strained(t, func(gw *gatewaytest.Harness, c *gatewaytest.Client, _ string) {
		gw.Search.WithLock(func() { gw.Search.OnQuery = slowQuery(t) })
		c.Send(`["REQ","s",{"kinds":[1]}]`)
	})
	gw.SetHistory(gatewaytest.Position(0))
	return gw, alice
}

func publishKind(t *testing.T, c *gatewaytest.Client, name string, k nostr.Kind) wire.RelayFrame {
	t.Helper()
	c.Publish(nostrtest.Event(t, name, nostrtest.Kind(k), nostrtest.CreatedAt(time.Now().Unix())))
	return c.Expect(wire.LabelOK)
}

// A refusal must not be a rate limit, after which Buzz's apps would also hold back messages.
func TestShedding_RefusesOnlyTypingAndPollsOnASocket(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw, alice := strainedByReads(t)
		refusal := publishKind(t, alice, "alice", nostr.KindTyping)
		require.False(t, refusal.OK)
		require.Equal(t, "error: overloaded, try again later", refusal.Message)
		require.Empty(t, gw.Ingests[0].Received())
		for _, k := range []nostr.Kind{nostr.KindChat, nostr.KindPresence, nostr.KindDeletion} {
			require.True(t, publishKind(t, alice, "alice", k).OK, k)
		}
		alice.Send(`["REQ","probe",{"kinds":[1],"limit":0}]`)
		alice.ExpectEOSE("probe")
		const poll = `["REQ","poll:1",{"kinds":[1]}]`
		alice.Send(poll)
		require.Equal(t, refusal.Message, alice.Expect(wire.LabelClosed).Message)
		<-time.After(settleTime)
		alice.Send(poll)
		alice.ExpectEOSE("poll:1")
		require.True(t, publishKind(t, alice, "alice", nostr.KindTyping).OK)
	})
}

func TestShedding_KeepsOnlyPeriodicCursors(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		people := loginOthers(gw)
		alice := gw.Login(gatewaytest.OpenHost, "alice")
		startResumable(t, gw, alice)
		gw.Search.WithLock(func() { gw.Search.OnQuery = slowQuery(t) })
		strain := func() {
			for _, c := range people {
				c.Send(`["REQ","s",{"kinds":[1]}]`)
			}
		}
		forSeconds(6, strain)
		gw.Fanouts[0].Publish(15, gatewaytest.Envelope(t, ""))
		alice.ExpectEvent("s")
		forSeconds(3, strain)
		require.Empty(t, alice.Frames)

		forSeconds(60, strain)
		require.Len(t, alice.Frames, 2, "the web app reconnects after 75 seconds of silence")
		alice.Expect(wire.LabelCursor)
	})
}

func TestShedding_RefusesAHeartbeatButNoChangeOfStatus(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		u := newOnlineUser(t)
		people := loginOthers(u.gw)
		u.gw.Search.WithLock(func() { u.gw.Search.OnQuery = slowQuery(t) })
		forSeconds(6, func() {
			for _, c := range people {
				c.Send(`["REQ","s",{"kinds":[1]}]`)
			}
		})
		u.client.Publish(u.heartbeat("alice"))
		require.Equal(t, "error: overloaded, try again later", u.client.Expect(wire.LabelOK).Message)
		require.Equal(t, 1, u.submissions(u.heartbeat("alice", nostrtest.Content("away"))))
	})
}

func TestShedding_PostponesTheReplacementOfASubscription(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, alice := strainedByReads(t)
		waitFor := func(id, filter string) time.Duration {
			start := time.Now()
			alice.Send(`["REQ","` + id + `",` + filter + `]`)
			alice.ExpectEOSE(id)
			return time.Since(start)
		}
		const filter = `{"kinds":[9],"#h":["general"],"limit":0}`
		require.Zero(t, waitFor("old", filter))
		require.Zero(t, waitFor("old", filter), "the same ID leaves no other subscription")
		require.Zero(t, waitFor("other", `{"kinds":[9],"#h":["random"],"limit":0}`))
		require.Zero(t, waitFor("stored", `{"kinds":[9],"#h":["general"],"limit":5}`))
		alice.Send(`["CLOSE","stored"]`)

		time.AfterFunc(time.Second, func() { alice.Send(`["CLOSE","old"]`) })
		require.InDelta(t, 1, waitFor("new", filter).Seconds(), 0.3, "it is needed once the old one has ended")
		require.Greater(t, waitFor("newer", `{"kinds":[9],"#h":["general"],"limit":0,"since":5}`), 2*time.Second)
		require.Zero(t, waitFor("calm", filter))
	})
}

func TestShedding_FollowsTheDelayOfMessages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := 0
		_, alice := strained(t, func(gw *gatewaytest.Harness, c *gatewaytest.Client, name string) {
			// Each verdict follows at the next half second.
			due := time.Now().Add(slow)
			gw.Ingests[0].OnSubmit(func(*ingestv1.Submission) *ingestv1.Verdict {
				lifecycle.Sleep(t.Context(), time.Until(due))
				return &ingestv1.Verdict{}
			})
			n++
			c.Publish(nostrtest.Event(t, name, nostrtest.Content(strconv.Itoa(n))))
		})
		require.False(t, publishKind(t, alice, "alice", nostr.KindTyping).OK)
	})
}

func TestShedding_RefusesOnlyBackgroundQueries(t *testing.T) {
	t.Parallel()
	self := nostrtest.PubKey("alice")
	roster := fmt.Sprintf(`[{"kinds":[39002],"#p":["%s"]}]`, self)
	synctest.Test(t, func(t *testing.T) {
		gw, _ := strainedByReads(t)
		for _, body := range []string{
			fmt.Sprintf(`[{"kinds":[20001],"authors":["%s"],"limit":1}]`, self),
			roster,
			fmt.Sprintf(`[{"kinds":[30078],"authors":["%s"],"#t":["read-state"]}]`, self),
			`[{"kinds":[9],"#h":["a","b"],"since":1}]`,
		} {
			status, response := gw.Post("alice", "/query", body)
			require.Equal(t, http.StatusServiceUnavailable, status, body)
			require.JSONEq(t, `{"code":"unavailable","error":"overloaded, try again later"}`, response)
		}
		for _, body := range []string{
			`[{"kinds":[9],"#h":["a"],"since":1}]`,
			`[{"kinds":[9],"#h":["a","b"]}]`,
			`[{"kinds":[9],"#h":["a","b"],"since":1,"search":"x"}]`,
			`[{"kinds":[9],"#h":["a","b"],"since":1,"page":2}]`,
			`[{"kinds":[9],"#h":["a","b"],"since":1},{"kinds":[0]}]`,
			`[{"kinds":[39002],"#d":["a"]}]`,
			fmt.Sprintf(`[{"kinds":[39002],"#p":["%s"]}]`, nostrtest.PubKey("bob")),
		} {
			status, response := gw.Post("alice", "/query", body)
			require.Equal(t, http.StatusOK, status, "%s: %s", body, response)
		}
	})
}

func TestShedding_DoesNotRevealWhoIsOnline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw, _ := strainedByReads(t)
		for body, want := range map[string]int{
			`[{"kinds":[20001],"limit":1}]`:            http.StatusServiceUnavailable,
			`[{"kinds":[9],"#h":["a","b"],"since":1}]`: http.StatusUnauthorized,
		} {
			status, _ := gw.Post("alice", "/query", body)
			require.Equal(t, http.StatusServiceUnavailable, status)
			for _, name := range []string{"alice", "offline"} {
				forged := nostrtest.Event(t, "mallory", nostrtest.Kind(nostr.KindHTTPAuth))
				forged.PubKey = nostrtest.PubKey(name)
				header := http.Header{"Authorization": {"Nostr " + base64.StdEncoding.EncodeToString(nostrtest.Raw(forged))}}
				status, _, _ := gw.RequestWithBody(http.MethodPost, gatewaytest.OpenHost, "/query", header, body)
				require.Equal(t, want, status, "%s: %s", name, body)
			}
		}
	})
}

func TestShedding_SparesAnAppThatIsStarting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw, _ := strainedByReads(t)
		roster := func(name string) int {
			status, _ := gw.Post(name, "/query", fmt.Sprintf(`[{"kinds":[39002],"#p":["%s"]}]`, nostrtest.PubKey(name)))
			return status
		}
		require.Equal(t, http.StatusOK, roster("newcomer"), "the first read before a login")
		require.Equal(t, http.StatusOK, roster("newcomer"), "the second one")
		require.Equal(t, http.StatusServiceUnavailable, roster("alice"))
		gw.Login(gatewaytest.OpenHost, "alice")
		require.Equal(t, http.StatusOK, roster("alice"), "after a reconnect")
	})
}

package gateway_test

import (
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// stuckKeys is more than the number of busy people at which the logins of an address must wait.
const stuckKeys = 20

// stuckGateway returns a gateway whose counts and forwarded requests never finish. If owner is not empty, the keys
// "0", "1" and so on are the agents of that person.
func stuckGateway(t *testing.T, owner string) *gatewaytest.Harness {
	t.Helper()
	gw := gatewaytest.New(t, gatewaytest.WithHTTPBackend(func(_ http.ResponseWriter, r *http.Request) {
		<-r.Context().Done()
	}))
	gw.Search.WithLock(func() {
		gw.Search.OnCount = func(*searchv1.CountRequest) (uint64, error) {
			<-t.Context().Done()
			return 0, nil
		}
		gw.Search.Owners = map[string]nostr.PubKey{}
		for i := 0; i < stuckKeys && owner != ""; i++ {
			key := nostrtest.PubKey(strconv.Itoa(i))
			gw.Search.Owners[string(key[:])] = nostrtest.PubKey(owner)
		}
	})
	return gw
}

// startRequest sends a signed request, and returns once it is waiting for something.
func startRequest(t *testing.T, gw *gatewaytest.Harness, name, method, path, body string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+gw.Addr+path, strings.NewReader(body))
	require.NoError(t, err)
	r.Host = gatewaytest.OpenHost
	r.Header = gatewaytest.Token(t, name, path, body)
	if method == http.MethodGet {
		r.Header = gatewaytest.GetToken(t, name, path)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if resp, err := gw.HTTPClient().Do(r); err == nil {
			_ = resp.Body.Close()
		}
	}()
	synctest.Wait()
	select {
	case <-ended:
		require.FailNow(t, "the request has ended")
	default:
	}
}

func TestLoginQueue_CountsOnlyPeopleWhoHoldABackend(t *testing.T) {
	t.Parallel()
	get := func(path string) func(*testing.T, *gatewaytest.Harness, string) {
		return func(t *testing.T, gw *gatewaytest.Harness, name string) {
			t.Helper()
			startRequest(t, gw, name, http.MethodGet, path, "")
		}
	}
	for name, tt := range map[string]struct {
		owner string
		hold  func(t *testing.T, gw *gatewaytest.Harness, name string)
	}{
		"agents that wait for Git":  {"mal", get("/api/repositories/" + nostrtest.PubKey("mal").String() + "/honey")},
		"people who wait for Git":   {"", get("/api/repositories/" + nostrtest.PubKey("mal").String() + "/honey")},
		"agents that list channels": {"mal", get("/api/channels")},
		"agents that count over HTTP": {"mal", func(t *testing.T, gw *gatewaytest.Harness, name string) {
			t.Helper()
			startRequest(t, gw, name, http.MethodPost, "/count", `[{}]`)
		}},
		"agents that count on sockets": {"mal", func(t *testing.T, gw *gatewaytest.Harness, name string) {
			t.Helper()
			gw.Login(gatewaytest.OpenHost, name).Send(`["COUNT","c",{}]`)
			synctest.Wait()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				gw := stuckGateway(t, tt.owner)
				for i := range stuckKeys {
					tt.hold(t, gw, strconv.Itoa(i))
				}
				start := time.Now()
				gw.Login(gatewaytest.OpenHost, "colleague")
				require.Less(t, time.Since(start), time.Second)
			})
		})
	}
}

func TestLoginQueue_WaitsForASlowFanoutButNotForAnAbsentOne(t *testing.T) {
	t.Parallel()
	for name, absent := range map[string]bool{"slow": false, "absent": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				gw := gatewaytest.New(t)
				gw.Fanouts[0].OnSubscribe(func(*gatewaytest.Link, *fanoutv1.Subscribe) bool { return true })
				if absent {
					gw.Stop("fanout-0")
				}
				for i := range 16 {
					gw.Login(gatewaytest.OpenHost, strconv.Itoa(i)).Send(`["REQ","s",{"kinds":[1],"limit":0}]`)
				}
				synctest.Wait()
				c := gw.Dial(gatewaytest.OpenHost)
				c.Auth("newcomer")
				require.Equal(t, absent, gatewaytest.Receive(t, c.Frames).OK)
			})
		})
	}
}

// A stranger's requests wait for their access checks. The colleague's check must not wait behind all of them.
func TestLoginQueue_CountsTheUnknownKeysOfAnAddressOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := stuckGateway(t, "")
		gw.Search.WithLock(func() {
			gw.Search.BeforeCheck = func() { lifecycle.Sleep(t.Context(), 5*time.Second) }
		})
		for i := range stuckKeys {
			startRequest(t, gw, strconv.Itoa(i), http.MethodGet, "/api/channels", "")
		}
		gw.Search.WithLock(func() { gw.Search.BeforeCheck = nil })
		gw.Login(gatewaytest.OpenHost, "colleague")
	})
}

// Buzz's newer app reconnects if a login takes ten seconds.
func TestLoginQueue_AnswersALoginWithinTenSeconds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := stuckGateway(t, "")
		gw.Search.WithLock(func() { gw.Search.BeforeCheck = func() { <-t.Context().Done() } })
		start := time.Now()
		c := gw.Dial(gatewaytest.OpenHost)
		c.Auth("alice")
		require.Equal(t, wire.LabelUnknown, gatewaytest.Receive(t, c.Frames).Label, "no frame may precede the close")
		code, _ := c.WaitClosed()
		require.Equal(t, websocket.StatusTryAgainLater, code)
		require.Less(t, time.Since(start), 10*time.Second)
	})
}

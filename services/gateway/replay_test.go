package gateway_test

import (
	"encoding/binary"
	"encoding/json"
	"log/slog"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
	"github.com/apiary-relay/apiary/services/gateway/internal/replay"
)

// elapse advances the fake clock by d, and waits until all goroutines are idle.
func elapse(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// replayCluster is a set of gateways that share NATS and ingest's record of tokens.
type replayCluster struct {
	t        *testing.T
	bus      gatewaytest.Bus
	tokens   gatewaytest.Tokens
	gateways []*gatewaytest.Harness
}

func newReplayCluster(t *testing.T) *replayCluster {
	t.Helper()
	c := &replayCluster{t: t}
	c.addGateway()
	c.addGateway()
	elapse(2 * time.Second)
	return c
}

func (c *replayCluster) addGateway() {
	shareTokens := func(h *gatewaytest.Harness, _ *gateway.Config) { h.Tokens = &c.tokens }
	c.gateways = append(c.gateways, gatewaytest.New(c.t, gatewaytest.WithBus(&c.bus), shareTokens))
}

func (c *replayCluster) token() http.Header { return gatewaytest.Token(c.t, "alice", "/count", `[{}]`) }

func (c *replayCluster) read(i int, token http.Header) int {
	status, _, _ := c.gateways[i].RequestWithBody(http.MethodPost, gatewaytest.OpenHost, "/count", token, `[{}]`)
	return status
}

func (c *replayCluster) commits() (n int) {
	c.tokens.WithLock(func() { n = len(c.tokens.Used) })
	return n
}

// readOnce checks that a new token works only once, and returns the number of commits that this took.
func (c *replayCluster) readOnce() int {
	before := c.commits()
	token := c.token()
	require.Equal(c.t, http.StatusOK, c.read(0, token))
	for i := range c.gateways {
		require.Equal(c.t, http.StatusUnauthorized, c.read(i, token), "replayed at gateway %d", i)
	}
	return c.commits() - before
}

func TestReplay_ReadCommitsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReplayCluster(t)
		require.Zero(t, c.readOnce())

		early := nostrtest.CreatedAt(time.Now().Add(auth.HTTPWindow).Unix())
		token := gatewaytest.Token(t, "alice", "/count", `[{}]`, early)
		require.Equal(t, http.StatusOK, c.read(0, token))
		elapse(2 * auth.HTTPWindow)
		require.Equal(t, http.StatusUnauthorized, c.read(1, token), "the memory must outlive the token")
	})
}

func TestReplay_OneOfConcurrentReadsWins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReplayCluster(t)
		token := c.token()
		statuses := make([]int, len(c.gateways))
		slowCount := func(*searchv1.CountRequest) (uint64, error) {
			<-time.After(time.Second)
			return 0, nil
		}
		var reads sync.WaitGroup
		for i, gw := range c.gateways {
			gw.Search.WithLock(func() { gw.Search.OnCount = slowCount })
			reads.Go(func() { statuses[i] = c.read(i, token) })
		}
		reads.Wait()
		require.ElementsMatch(t, []int{http.StatusOK, http.StatusUnauthorized}, statuses)
	})
}

func TestReplay_UsesPostgresWithoutNATS(t *testing.T) {
	for name, state := range map[string]gatewaytest.BusState{"down": gatewaytest.BusDown, "mute": gatewaytest.BusMute} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newReplayCluster(t)
				before := c.token()
				require.Equal(t, http.StatusOK, c.read(0, before))
				synctest.Wait() // a gateway that is cut off before the claim reaches it accepts the token
				c.bus.Set(state)
				require.Equal(t, http.StatusUnauthorized, c.read(1, before))
				require.Equal(t, 1, c.readOnce())
				start := time.Now()
				during := c.token()
				require.Equal(t, http.StatusOK, c.read(0, during))
				require.Zero(t, time.Since(start), "only the first read waits for NATS")

				c.tokens.WithLock(func() { c.tokens.Down = true })
				require.Equal(t, http.StatusServiceUnavailable, c.read(0, c.token()), "replay protection must fail closed")
				c.tokens.WithLock(func() { c.tokens.Down = false })

				c.bus.Set(gatewaytest.BusUp)
				require.Equal(t, http.StatusOK, c.read(1, c.token()))
				synctest.Wait()
				require.Equal(t, http.StatusUnauthorized, c.read(1, during))
				elapse(auth.HTTPWindow + time.Second)
				require.Equal(t, http.StatusOK, c.read(0, c.token()))
				elapse(auth.HTTPWindow + time.Second)
				require.Zero(t, c.readOnce())
			})
		})
	}
}

func TestReplay_NewGatewayRefusesEarlierTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReplayCluster(t)
		token := c.token()
		require.Equal(t, http.StatusOK, c.read(0, token))
		elapse(time.Second)
		c.addGateway()
		require.Equal(t, http.StatusServiceUnavailable, c.read(2, token))
		require.Equal(t, http.StatusOK, c.read(2, c.token()))
	})
}

// An attestation in a header is not signed, and turns a read into a write.
func TestReplay_TokenWorksOnceWithOrWithoutAttestation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReplayCluster(t)
		attested := func(token http.Header) http.Header {
			attestation, err := auth.Attest(nostrtest.Key("bob"), nostrtest.PubKey("alice"), "")
			require.NoError(t, err)
			tag, err := json.Marshal(attestation)
			require.NoError(t, err)
			token = token.Clone()
			token.Set("X-Auth-Tag", string(tag))
			return token
		}
		// At gateway 1, alice needs the attestation for her first access check of each request.
		gw := c.gateways[1]
		checks := 0
		gw.Search.WithLock(func() {
			gw.Search.Hosts[gatewaytest.OpenHost].Community = gatewaytest.ClosedCommunity
			gw.Search.Allow = func([]byte) bool {
				checks++
				return checks > 1
			}
		})
		other := c.gateways[0].Search
		other.WithLock(func() {
			other.Hosts[gatewaytest.OpenHost].Community = gatewaytest.ClosedCommunity
			other.Allow = func([]byte) bool { return true }
		})

		read := c.token()
		require.Equal(t, http.StatusOK, c.read(0, read))
		require.Equal(t, http.StatusUnauthorized, c.read(1, attested(read)))
		require.Empty(t, gw.Agents.Reset(nil))

		gw.Search.WithLock(func() { checks = 0 })
		write := c.token()
		require.Equal(t, http.StatusOK, c.read(1, attested(write)))
		require.Len(t, gw.Agents.Reset(nil), 1)
		require.Equal(t, 1, c.commits())
		require.Equal(t, http.StatusUnauthorized, c.read(0, write))
	})
}

// claimNumber claims the nth token of now, and reports whether that needs no commit.
func claimNumber(t *testing.T, g *replay.Guard, community tenant.ID, n uint64) (sufficient bool, err error) {
	t.Helper()
	token := &nostr.Event{CreatedAt: time.Now().Unix()}
	binary.BigEndian.PutUint64(token.ID[:], n)
	confirm, err := g.Claim(community, token)
	if err != nil {
		return false, err
	}
	return confirm(t.Context())
}

func TestReplay_FullCommunityAloneUsesPostgres(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := replay.NewGuard("G", nil, slog.New(slog.DiscardHandler))
		remembered := 0
		for n := range uint64(300_000) {
			if sufficient, _ := claimNumber(t, g, 1, n); sufficient {
				remembered++
			}
		}
		require.Equal(t, 1<<18, remembered)
		_, err := claimNumber(t, g, 1, 0)
		require.ErrorIs(t, err, httpapi.ErrReplayed, "nothing may be evicted")
		sufficient, err := claimNumber(t, g, 2, 0)
		require.NoError(t, err)
		require.True(t, sufficient)
	})
}

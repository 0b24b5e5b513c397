package presence

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"pgregory.net/rapid"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var (
	alice = userKey{community: 1, pubkey: [32]byte{1}}
	start = time.Unix(1_700_000_000, 0)
)

func announced(status string, at int64) *busv1.PresenceRecord {
	return &busv1.PresenceRecord{Status: status, AnnouncedAt: at}
}

func statusIn(reg *registry, k userKey) string {
	status, _ := reg.status(k)
	return status
}

func TestRegistry_LatestAnnouncementWins(t *testing.T) {
	t.Parallel()
	reg := newRegistry()
	reg.record(alice, "a", announced("", 0), 1, start)
	require.Empty(t, statusIn(reg, alice))
	reg.record(alice, "a", announced("online", 10), 2, start)
	reg.record(alice, "b", announced("away", 20), 3, start)
	reg.record(alice, "a", announced("online", 10), 4, start) // stale refresh
	require.Equal(t, "away", statusIn(reg, alice))
	require.Empty(t, statusIn(reg, userKey{community: 2, pubkey: alice.pubkey}))

	_, departed := reg.remove(alice, "b", 5, start)
	require.False(t, departed)
	require.Equal(t, "away", statusIn(reg, alice), "the status must last while any session remains")
	d, departed := reg.remove(alice, "a", 6, start)
	require.True(t, departed)
	require.Equal(t, departure{userKey: alice, revision: 6}, d)
	_, departed = reg.remove(alice, "a", 7, start)
	require.False(t, departed, "a departure must be reported only once")
	reg.record(alice, "c", announced("", 0), 8, start)
	require.Empty(t, statusIn(reg, alice), "the status must end with the last session")
}

func TestRegistry_TracksRevisions(t *testing.T) {
	t.Parallel()
	reg := newRegistry()
	require.Zero(t, reg.revision(alice, "a"))
	reg.record(alice, "a", announced("", 0), 1, start)
	reg.record(alice, "a", announced("online", 10), 2, start)
	reg.record(alice, "b", announced("online", 10), 3, start)
	require.Equal(t, []uint64{2, 3}, []uint64{reg.revision(alice, "a"), reg.revision(alice, "b")})
	reg.remove(alice, "a", 4, start)
	reg.remove(alice, "c", 5, start) // unknown session
	require.Equal(t, []uint64{4, 3, 5},
		[]uint64{reg.revision(alice, "a"), reg.revision(alice, "b"), reg.revision(alice, "c")})
	reg.record(alice, "a", announced("", 0), 6, start.Add(time.Minute))
	require.EqualValues(t, 6, reg.revision(alice, "a"))

	require.True(t, reg.hasExpired(start.Add(1)))
	reg.expire(start.Add(1))
	require.Equal(t, []uint64{6, 0, 0},
		[]uint64{reg.revision(alice, "a"), reg.revision(alice, "b"), reg.revision(alice, "c")})
	require.Empty(t, reg.tombstones)
	require.Zero(t, reg.tombstoneList.Len())
	reg.remove(alice, "c", 7, start)
	reg.epoch = 2 // the bucket was recreated
	require.Equal(t, []uint64{0, 0}, []uint64{reg.revision(alice, "a"), reg.revision(alice, "c")})
}

func TestRegistry_InvalidatesCachedEvent(t *testing.T) {
	t.Parallel()
	reg := newRegistry()
	reg.record(alice, "a", announced("online", 10), 1, start)
	reg.cacheEvent(alice, 10, []byte("online"), 100)
	require.Equal(t, "online", string(reg.cachedEvent(alice, 95)))
	require.Nil(t, reg.cachedEvent(alice, 101), "too old")
	reg.record(alice, "b", announced("online", 10), 2, start)
	require.NotNil(t, reg.cachedEvent(alice, 95))
	reg.record(alice, "b", announced("away", 20), 3, start)
	require.Nil(t, reg.cachedEvent(alice, 95))
	reg.cacheEvent(alice, 10, []byte("online"), 100) // signed while the status changed
	require.Nil(t, reg.cachedEvent(alice, 95))
	reg.cacheEvent(userKey{}, 10, []byte("unknown user"), 100)
	require.Nil(t, reg.cachedEvent(userKey{}, 95))
}

func TestRegistry_OnlyOnlineUsersDepart(t *testing.T) {
	t.Parallel()
	for status, leaves := range map[string]bool{"": false, "offline": false, "online": true, "somewhere": true} {
		reg := newRegistry()
		reg.record(alice, "a", announced(status, 1), 1, start)
		_, departed := reg.remove(alice, "a", 2, start)
		require.Equal(t, leaves, departed, status)
		require.Empty(t, reg.users)
	}
}

func TestRegistry_ExpiresUnrefreshedSessions(t *testing.T) {
	t.Parallel()
	reg := newRegistry()
	reg.epoch = 7
	reg.record(alice, "a", announced("online", 1), 1, start)
	reg.record(alice, "b", announced("online", 1), 2, start.Add(time.Second))
	reg.record(alice, "a", announced("online", 1), 3, start.Add(3*time.Second))
	// A restarted watch replays revision 2, which must not refresh it.
	reg.record(alice, "b", announced("online", 1), 2, start.Add(4*time.Second))
	require.False(t, reg.hasExpired(start.Add(time.Second)))
	require.True(t, reg.hasExpired(start.Add(2*time.Second)))
	require.Empty(t, reg.expire(start.Add(2*time.Second)))
	require.Equal(t, []departure{{userKey: alice, epoch: 7, revision: 3}}, reg.expire(start.Add(time.Minute)))
	require.Empty(t, reg.users)
	require.Zero(t, reg.recorded.Len())
}

func TestRegistry_ReplicasConverge(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		one, other := newRegistry(), newRegistry()
		var departed, otherDeparted []departure
		sessions := make(map[userKey]map[string]bool)
		for i := range uint64(rapid.IntRange(0, 50).Draw(t, "entries")) {
			k := userKey{
				community: tenant.ID(rapid.Int64Range(1, 2).Draw(t, "community")),
				pubkey:    [32]byte{rapid.Byte().Draw(t, "key") % 3},
			}
			gateway := rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "gateway")
			if rapid.Bool().Draw(t, "deleted") {
				for reg, list := range map[*registry]*[]departure{one: &departed, other: &otherDeparted} {
					if d, ok := reg.remove(k, gateway, i, start); ok {
						*list = append(*list, d)
					}
				}
				delete(sessions[k], gateway)
				continue
			}
			r := announced(rapid.SampledFrom([]string{"online", "away", "offline"}).Draw(t, "status"),
				rapid.Int64Range(0, 5).Draw(t, "at"))
			one.record(k, gateway, r, i, start)
			other.record(k, gateway, r, i, start)
			other.record(k, gateway, r, i, start) // twice, as after a lost connection
			if sessions[k] == nil {
				sessions[k] = make(map[string]bool)
			}
			sessions[k][gateway] = true
		}
		require.Equal(t, departed, otherDeparted)
		total := 0
		for k, gateways := range sessions {
			require.Equal(t, statusIn(one, k), statusIn(other, k))
			for gateway := range gateways {
				require.NotNil(t, one.session(k, gateway))
			}
			total += len(gateways)
		}
		require.Equal(t, total, one.recorded.Len())
		require.Len(t, other.expire(start.Add(1)), len(one.expire(start.Add(1))))
		require.Empty(t, one.users)
	})
}

func TestParseStatus_ExtractsAndTruncates(t *testing.T) {
	t.Parallel()
	for content, want := range map[string]string{
		"": "", " online\n": "online", "offline": "offline", `{"status":"away","text":"lunch"}`: "away",
		`{"status":1}`: `{"status":1}`,
		`{}`:           "", `{"status":" "}`: "", "{": "{",
		strings.Repeat("x", 200):                                 strings.Repeat("x", 128),
		"x" + strings.Repeat("é", 100):                           "x" + strings.Repeat("é", 63),
		fmt.Sprintf(`{"status":"%s"}`, strings.Repeat("y", 200)): strings.Repeat("y", 128),
	} {
		require.Equal(t, want, parseStatus(content), content)
	}
}

func TestDepartures_AreLimited(t *testing.T) {
	t.Parallel()
	s := &Service{departures: make([]departure, maxDepartures-1), lastDeparture: map[userKey]int64{}}
	s.Key = nostrtest.Key("relay")
	s.Now = func() time.Time { return start }
	s.queueDepartureLocked(departure{})
	s.queueDepartureLocked(departure{})
	require.Zero(t, len(s.departures)-maxDepartures)

	for community := range tenant.ID(maxDepartures - 1) {
		s.lastDeparture[userKey{community: community}] = start.Unix()
	}
	s.prune()
	require.Contains(t, s.lastDeparture, userKey{})
	s.lastDeparture[alice] = start.Unix()
	s.prune()
	_, kept := s.lastDeparture[alice]
	require.False(t, kept)
}

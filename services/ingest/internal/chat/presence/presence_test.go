package presence

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// fakeStore reports that every community exists, except noCommunity.
type fakeStore struct{ StateReader }

// noCommunity is a community that does not exist.
const noCommunity = 404

func (fakeStore) ReadState(_ context.Context, validated []*policy.ValidatedEvent) (*policy.State, error) {
	state := &policy.State{Communities: map[tenant.ID]policy.Community{}}
	for _, c := range validated {
		if c.Community != noCommunity {
			state.Communities[c.Community] = policy.Community{}
		}
	}
	return state, nil
}

// startReplica runs a service on the server until the test ends.
func startReplica(tb testing.TB, server *bustest.Server, key *nostr.SecretKey) *Service {
	tb.Helper()
	return startReplicaWithClock(tb, server, key, time.Now)
}

// startReplicaWithClock is like startReplica but uses the given clock.
func startReplicaWithClock(tb testing.TB, server *bustest.Server, key *nostr.SecretKey, now func() time.Time) *Service {
	tb.Helper()
	b := server.Connect(tb)
	return startReplicaWithBus(tb, b, b, key, now)
}

// startReplicaWithBus creates the bucket through b and runs a service that uses serviceBus.
func startReplicaWithBus(
	tb testing.TB, b *bus.Bus, serviceBus Bus, key *nostr.SecretKey, now func() time.Time,
) *Service {
	tb.Helper()
	s := New(Config{TTL: time.Minute}, Deps{
		Bus: serviceBus, Store: fakeStore{}, Key: key, Now: now, Log: slog.New(slog.DiscardHandler),
	})
	ctx, cancel := context.WithCancel(tb.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx, func() {}) }()
	tb.Cleanup(func() {
		cancel()
		require.NoError(tb, <-done)
	})
	require.NoError(tb, b.EnsureBucket(tb.Context(), bus.BucketOptions{
		Name: subject.BucketPresence, TTL: time.Minute, MaxBytes: 32 << 20, Replicas: 1,
	}))
	return s
}

func announcement(name, gateway, status string) *policy.ValidatedEvent {
	ve := &policy.ValidatedEvent{
		Event: &nostr.Event{PubKey: nostrtest.PubKey(name), Kind: nostr.KindPresence, Content: status},
	}
	ve.Community, ve.Gateway = 1, gateway
	return ve
}

func report(tb testing.TB, s *Service, gateway string, disconnected bool, names ...string) {
	tb.Helper()
	req := &ingestv1.ReportSessionsRequest{Gateway: gateway}
	for _, name := range names {
		key := nostrtest.PubKey(name)
		req.Sessions = append(req.Sessions, &ingestv1.Session{Community: 1, Pubkey: key[:], Disconnected: disconnected})
	}
	resp, err := s.ReportSessions(tb.Context(), req)
	require.NoError(tb, err)
	require.Equal(tb, time.Minute, resp.GetTtl().AsDuration())
}

// getStatuses returns the statuses of the named users who are online.
func getStatuses(tb testing.TB, s *Service, names ...string) map[string]string {
	tb.Helper()
	req := &ingestv1.GetPresenceRequest{Community: 1}
	byKey := make(map[nostr.PubKey]string)
	for _, name := range names {
		key := nostrtest.PubKey(name)
		req.Pubkeys, byKey[key] = append(req.Pubkeys, key[:]), name
	}
	resp, err := s.GetPresence(tb.Context(), req)
	require.NoError(tb, err)
	statuses := make(map[string]string)
	for _, status := range resp.GetStatuses() {
		ev, err := wire.DecodeEvent(status.GetEvent(), wire.DefaultLimits())
		require.NoError(tb, err)
		require.NoError(tb, ev.Verify())
		require.Equal(tb, nostrtest.PubKey("relay"), ev.PubKey)
		statuses[byKey[nostr.PubKey(status.GetPubkey())]] = ev.Content
	}
	return statuses
}

func TestGetPresence_SeesWritesFromOtherReplicas(t *testing.T) {
	t.Parallel()
	server := bustest.New(t)
	one, other := startReplica(t, server, nostrtest.Key("relay")), startReplica(t, server, nostrtest.Key("relay"))
	for range 20 {
		report(t, one, "G1", false, "alice")
		require.Empty(t, getStatuses(t, other, "alice", "bob"))
		other.Announce(t.Context(), []*policy.ValidatedEvent{
			announcement("alice", "G1", "online"), announcement("bob", "G2", "away"), announcement("carol", "", "nowhere"),
		})
		require.Equal(t, map[string]string{"alice": "online", "bob": "away"},
			getStatuses(t, one, "alice", "bob", "alice", "carol"))
		report(t, one, "G3", false, "alice")
		report(t, other, "G1", true, "alice", "bob")
		require.Equal(t, map[string]string{"alice": "online", "bob": "away"}, getStatuses(t, one, "alice", "bob"))
		report(t, one, "G3", true, "alice")
		report(t, one, "G2", true, "bob")
		require.Empty(t, getStatuses(t, other, "alice", "bob"))
	}
}

// hookBus calls beforeUpdate once, before the next conditional write of a record.
type hookBus struct {
	Bus
	beforeUpdate func()
}

func (b *hookBus) UpdateKey(
	ctx context.Context, bucket, key string, value []byte, revision uint64,
) (*bus.Future, error) {
	isClaim := value == nil // departures are claimed on another goroutine
	if !isClaim && b.beforeUpdate != nil {
		beforeUpdate := b.beforeUpdate
		b.beforeUpdate = nil
		beforeUpdate()
	}
	return b.Bus.UpdateKey(ctx, bucket, key, value, revision)
}

func TestReportSessions_KeepsConcurrentAnnouncement(t *testing.T) {
	t.Parallel()
	server := bustest.New(t)
	conn := server.Connect(t)
	b := &hookBus{Bus: conn}
	one, other := startReplicaWithBus(t, conn, b, nostrtest.Key("relay"), time.Now),
		startReplica(t, server, nostrtest.Key("relay"))
	for _, status := range []string{"online", "away", "online"} {
		b.beforeUpdate = func() { other.Announce(t.Context(), []*policy.ValidatedEvent{announcement("alice", "G1", status)}) }
		report(t, one, "G1", false, "alice", "bob")
		require.Nil(t, b.beforeUpdate)
		require.Equal(t, map[string]string{"alice": status},
			getStatuses(t, startReplica(t, server, nostrtest.Key("relay")), "alice"))
		if status == "away" { // the next round starts from a tombstone
			report(t, other, "G1", true, "alice")
			require.Empty(t, getStatuses(t, one, "alice"))
		}
	}
}

// Records can expire in the bucket before they expire in a replica that received them late.
func TestReportSessions_RecreatesRecordsExpiredInBucket(t *testing.T) {
	t.Parallel()
	server := bustest.New(t)
	b := server.Connect(t)
	one := startReplica(t, server, nostrtest.Key("relay"))
	names := []string{"alice", "bob"}
	for i := range 3 * maxInFlight {
		names = append(names, fmt.Sprint("user ", i))
	}
	report(t, one, "G1", false, names...)
	one.Announce(t.Context(), []*policy.ValidatedEvent{announcement("alice", "G1", "away")})
	report(t, one, "G1", true, "bob") // leaves a tombstone, which is also purged
	require.Equal(t, map[string]string{"alice": "away"}, getStatuses(t, one, names...))
	conn, err := nats.Connect("", nats.InProcessServer(server))
	require.NoError(t, err)
	defer conn.Close()
	js, err := jetstream.New(conn)
	require.NoError(t, err)
	bucket, err := js.Stream(t.Context(), "KV_"+subject.BucketPresence)
	require.NoError(t, err)
	require.NoError(t, bucket.Purge(t.Context()))
	one.Announce(t.Context(), []*policy.ValidatedEvent{announcement("carol", "G1", "online")}) // the bucket is not empty
	report(t, one, "G1", false, append(names, "carol")...)
	require.Equal(t, map[string]string{"alice": "away", "carol": "online"},
		getStatuses(t, startReplica(t, server, nostrtest.Key("relay")), append(names, "carol")...))
	state, err := b.BucketState(t.Context(), subject.BucketPresence, time.Now())
	require.NoError(t, err)
	require.EqualValues(t, len(names)+1, state.Messages)
}

func TestReportSessions_CopiesStatusToOtherGateways(t *testing.T) {
	t.Parallel()
	server := bustest.New(t)
	one := startReplica(t, server, nostrtest.Key("relay"))
	one.Announce(t.Context(), []*policy.ValidatedEvent{announcement("alice", "G1", "online")})
	report(t, one, "G2", false, "alice")
	report(t, one, "G1", true, "alice")
	require.Equal(t, map[string]string{"alice": "online"},
		getStatuses(t, startReplica(t, server, nostrtest.Key("relay")), "alice"))
}

// watchDepartures returns a function that waits until the replicas have handled everything in the
// bucket, and returns all offline events so far.
func watchDepartures(t *testing.T, server *bustest.Server, replicas ...*Service) func() []*commonv1.Envelope {
	t.Helper()
	listener := server.Connect(t)
	received := make(chan bus.Msg, 1<<16)
	active := make(chan struct{})
	var listening sync.WaitGroup
	t.Cleanup(listening.Wait)
	activate := sync.OnceFunc(func() { close(active) })
	listening.Go(func() {
		_ = listener.Listen(t.Context(), subject.AllEphemeral, func(_ context.Context, m bus.Msg) { received <- m },
			func(context.Context) { activate() })
	})
	<-active
	var all []*commonv1.Envelope
	return func() []*commonv1.Envelope {
		for _, s := range replicas {
			require.Eventually(t, func() bool { return s.sync(t.Context()) == nil && len(s.nextPage()) == 0 },
				time.Minute, time.Millisecond)
			// The marker follows the replica's own messages.
			require.NoError(t, s.Bus.Notify(t.Context(), subject.Ephemeral(0), nil))
			for m := range received {
				if len(m.Data) == 0 {
					break
				}
				var batch busv1.EnvelopeBatch
				require.NoError(t, proto.Unmarshal(m.Data, &batch))
				all = append(all, batch.GetEnvelopes()...)
			}
		}
		return all
	}
}

func TestDeparture_PublishedOnceAcrossReplicas(t *testing.T) {
	t.Parallel()
	server := bustest.New(t)
	one := startReplica(t, server, nostrtest.Key("relay"))
	other := startReplica(t, server, nostrtest.Key("relay"))
	departures := watchDepartures(t, server, one, other)
	one.Announce(t.Context(), []*policy.ValidatedEvent{
		announcement("alice", "G1", "online"), announcement("bob", "G1", "online"),
	})
	require.Empty(t, departures())
	report(t, one, "G1", true, "alice")
	report(t, other, "G1", true, "bob")
	require.Len(t, departures(), 2)
}

func TestPurge_DeletesRecordsWithoutDepartures(t *testing.T) {
	t.Parallel()
	server := bustest.New(t)
	one, other := startReplica(t, server, nostrtest.Key("relay")), startReplica(t, server, nostrtest.Key("relay"))
	departures := watchDepartures(t, server, one, other)
	kept, purgedAlice := announcement("alice", "G1", "online"), announcement("alice", "G1", "online")
	purgedAlice.Community = noCommunity
	purgedBob := announcement("bob", "G2", "online")
	purgedBob.Community = noCommunity
	one.Announce(t.Context(), []*policy.ValidatedEvent{kept, purgedAlice, purgedBob})
	require.NoError(t, other.Purge(t.Context(), noCommunity))
	for _, s := range []*Service{one, other} {
		require.NoError(t, s.sync(t.Context()))
		s.mu.Lock()
		users := len(s.registry.users)
		s.mu.Unlock()
		require.Equal(t, 1, users)
	}
	require.NoError(t, one.Purge(t.Context(), noCommunity), "Purge must be idempotent")
	require.Empty(t, departures())
}

func TestDeparture_EventsInSameSecondAreDistinct(t *testing.T) {
	t.Parallel()
	const times = 3
	server := bustest.New(t)
	now := time.Now()
	one := startReplicaWithClock(t, server, nostrtest.Key("relay"), func() time.Time { return now })
	departures := watchDepartures(t, server, one)
	var created []int64
	for i := range times {
		one.Announce(t.Context(), []*policy.ValidatedEvent{announcement("alice", "G1", "online")})
		report(t, one, "G1", true, "alice")
		created = append(created, departures()[i].GetHeader().GetCreatedAt())
	}
	require.Equal(t, []int64{now.Unix(), now.Unix() + 1, now.Unix() + 2}, created)
}

func TestService_ReturnsErrorReasons(t *testing.T) {
	t.Parallel()
	server := bustest.New(t)
	s := startReplica(t, server, nostrtest.Key("relay"))
	key := nostrtest.PubKey("alice")
	for name, req := range map[string]*ingestv1.ReportSessionsRequest{
		"no gateway":  {Sessions: []*ingestv1.Session{{Community: 1, Pubkey: key[:]}}},
		"bad gateway": {Gateway: "a.*", Sessions: []*ingestv1.Session{{Community: 1, Pubkey: key[:]}}},
		"community":   {Gateway: "G", Sessions: []*ingestv1.Session{{Pubkey: key[:]}}},
		"key":         {Gateway: "G", Sessions: []*ingestv1.Session{{Community: 1, Pubkey: key[1:]}}},
		"too many":    {Gateway: "G", Sessions: make([]*ingestv1.Session, maxSessions+1)},
	} {
		_, err := s.ReportSessions(t.Context(), req)
		require.Equal(t, fault.Invalid, fault.ReasonOf(err), name)
	}
	for name, req := range map[string]*ingestv1.GetPresenceRequest{
		"community": {Pubkeys: [][]byte{key[:]}},
		"key":       {Community: 1, Pubkeys: [][]byte{nil}},
		"too many":  {Community: 1, Pubkeys: make([][]byte, maxKeys+1)},
	} {
		_, err := s.GetPresence(t.Context(), req)
		require.Equal(t, fault.Invalid, fault.ReasonOf(err), name)
	}
	_, err := startReplica(t, server, nil).GetPresence(t.Context(), &ingestv1.GetPresenceRequest{Community: 1})
	require.Equal(t, fault.Unsupported, fault.ReasonOf(err))
	server.Stop(t)
	_, err = s.GetPresence(t.Context(), &ingestv1.GetPresenceRequest{Community: 1, Pubkeys: [][]byte{key[:]}})
	require.Equal(t, fault.Overloaded, fault.ReasonOf(err))
	_, err = s.ReportSessions(t.Context(),
		&ingestv1.ReportSessionsRequest{Gateway: "G", Sessions: []*ingestv1.Session{{Community: 1, Pubkey: key[:]}}})
	require.Equal(t, fault.Overloaded, fault.ReasonOf(err))
}

const benchmarkUsers = 256

func users() []*ingestv1.Session {
	all := make([]*ingestv1.Session, benchmarkUsers)
	for i := range all {
		key := nostr.PubKey{byte(i), byte(i >> 8), 1}
		all[i] = &ingestv1.Session{Community: 1, Pubkey: key[:]}
	}
	return all
}

// BenchmarkReport reports 256 sessions to a single replica.
func BenchmarkReport(b *testing.B) {
	s := startReplica(b, bustest.New(b), nostrtest.Key("relay"))
	req := &ingestv1.ReportSessionsRequest{Gateway: "G", Sessions: users()}
	for b.Loop() {
		_, err := s.ReportSessions(b.Context(), req)
		require.NoError(b, err)
	}
}

// BenchmarkGetPresence queries 256 online users with a cold event cache.
func BenchmarkGetPresence(b *testing.B) {
	s := startReplica(b, bustest.New(b), nostrtest.Key("relay"))
	req := &ingestv1.GetPresenceRequest{Community: 1}
	for _, u := range users() {
		c := announcement("", "G", "online")
		c.Event.PubKey = nostr.PubKey(u.GetPubkey())
		s.Announce(b.Context(), []*policy.ValidatedEvent{c})
		req.Pubkeys = append(req.Pubkeys, u.GetPubkey())
	}
	for b.Loop() {
		s.mu.Lock()
		for _, u := range s.registry.users {
			u.event = nil
		}
		s.mu.Unlock()
		resp, err := s.GetPresence(b.Context(), req)
		require.NoError(b, err)
		require.Len(b, resp.GetStatuses(), benchmarkUsers)
	}
}

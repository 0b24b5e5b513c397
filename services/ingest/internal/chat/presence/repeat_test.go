package presence

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// fromAlice returns one batch of Alice's announcements.
func fromAlice(gateway string, statuses ...string) (batch []*policy.ValidatedEvent) {
	for _, status := range statuses {
		batch = append(batch, announcement("alice", gateway, status))
	}
	return batch
}

func TestRepeats_EndAtTheFirstChangeInABatch(t *testing.T) {
	t.Parallel()
	s := startReplica(t, bustest.New(t), nostrtest.Key("relay"))
	s.Announce(t.Context(), fromAlice("G1", "online"))
	batch := fromAlice("G1", "online", "away", "online")
	require.Equal(t, map[*policy.ValidatedEvent]bool{batch[0]: true}, s.Repeats(t.Context(), batch))
}

func TestRepeats_SeeAnotherDevicesChange(t *testing.T) {
	t.Parallel()
	server := bustest.New(t)
	one := startReplica(t, server, nostrtest.Key("relay"))
	other := startReplica(t, server, nostrtest.Key("relay"))
	for range 20 {
		one.Announce(t.Context(), fromAlice("G1", "online"))
		require.NoError(t, other.sync(t.Context()))
		other.Announce(t.Context(), fromAlice("G2", "away"))
		require.Empty(t, one.Repeats(t.Context(), fromAlice("G1", "online")))
	}
}

func TestRepeats_NeedARecordForTheGateway(t *testing.T) {
	t.Parallel()
	s := startReplica(t, bustest.New(t), nostrtest.Key("relay"))
	s.Announce(t.Context(), fromAlice("G1", "online"))
	require.Empty(t, s.Repeats(t.Context(), fromAlice("G2", "online")))
}

func TestRepeats_LetAHeartbeatRestoreALostBucket(t *testing.T) {
	t.Parallel()
	server := bustest.New(t)
	survivor := startReplica(t, server, nostrtest.Key("relay"))
	heartbeat := fromAlice("G1", "online")
	survivor.Announce(t.Context(), heartbeat)
	require.Len(t, getStatuses(t, survivor, "alice"), 1)

	conn, err := nats.Connect("", nats.InProcessServer(server))
	require.NoError(t, err)
	defer conn.Close()
	js, err := jetstream.New(conn)
	require.NoError(t, err)
	require.NoError(t, js.DeleteKeyValue(t.Context(), subject.BucketPresence))
	restarted := startReplica(t, server, nostrtest.Key("relay")) // creates the bucket again
	for _, s := range []*Service{survivor, restarted} {
		require.Eventually(t, func() bool { return s.sync(t.Context()) == nil }, time.Minute, time.Millisecond)
		require.Empty(t, s.Repeats(t.Context(), heartbeat))
	}
}

func TestGetPresence_SignsAgainOnlyAfterAChangeOrExpiry(t *testing.T) {
	t.Parallel()
	var seconds atomic.Int64
	now := func() time.Time { return time.Unix(1e9+seconds.Load(), 0) }
	s := startReplicaWithClock(t, bustest.New(t), nostrtest.Key("relay"), now)
	alice := nostrtest.PubKey("alice")
	pollAfter := func(delay int64) string {
		seconds.Add(delay)
		resp, err := s.GetPresence(t.Context(), &ingestv1.GetPresenceRequest{Community: 1, Pubkeys: [][]byte{alice[:]}})
		require.NoError(t, err)
		return string(resp.GetStatuses()[0].GetEvent())
	}
	s.Announce(t.Context(), fromAlice("G1", "online"))
	first := pollAfter(0)
	require.Equal(t, first, pollAfter(90))
	require.NotEqual(t, first, pollAfter(90))
	s.Announce(t.Context(), fromAlice("G1", "away"))
	require.Contains(t, pollAfter(0), `"away"`)
}

func TestAnnounce_TellsGateways(t *testing.T) {
	t.Parallel()
	server := bustest.New(t)
	s := startReplica(t, server, nostrtest.Key("relay"))
	listener := server.Connect(t)
	ctx, cancel := context.WithCancel(t.Context())
	notices := make(chan []byte, 1)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() {
		_ = listener.Listen(ctx, subject.Presence, func(_ context.Context, m bus.Msg) { notices <- m.Data },
			func(context.Context) { notices <- nil })
	})
	<-notices
	s.Announce(t.Context(), fromAlice("G1", "away"))
	var notice ingestv1.Announcements
	require.NoError(t, proto.Unmarshal(<-notices, &notice))
	require.Len(t, notice.GetAnnouncements(), 1)
	require.Equal(t, "away", notice.GetAnnouncements()[0].GetStatus())

	alice := nostrtest.PubKey("alice")
	bob := nostrtest.PubKey("bob")
	resp, err := s.ReportSessions(t.Context(), &ingestv1.ReportSessionsRequest{
		Gateway: "G2", Sessions: []*ingestv1.Session{{Community: 1, Pubkey: bob[:]}, {Community: 1, Pubkey: alice[:]}},
	})
	require.NoError(t, err)
	require.Len(t, resp.GetAnnouncements(), 1)
	require.True(t, proto.Equal(notice.GetAnnouncements()[0], resp.GetAnnouncements()[0]))
}

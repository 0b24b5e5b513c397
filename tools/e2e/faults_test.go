package e2e_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// stream publishes events one after the other, in a goroutine, until it has n that are accepted. It
// goes on whatever dies. The ids come out as the events are accepted; the channel is closed at the
// end.
func stream(t *testing.T, alice *e2e.Client, url func() string, n int) <-chan string {
	t.Helper()
	accepted := make(chan string, n)
	go func() {
		defer close(accepted)
		for i := range n {
			event := alice.Sign(nostrtest.Content(strconv.Itoa(i)))
			next, err := alice.PublishWithRetry(url, event)
			if err != nil {
				t.Errorf("event %d: %v", i, err)
				return
			}
			alice = next
			accepted <- event.ID.String()
		}
	}()
	return accepted
}

// survive publishes all the while that fault and then repair are done. Everything that was
// acknowledged must be stored, and the subscriber, whose own gateway lives, must get everything
// once.
//
// url is where the publisher connects, over and over.
func survive(t *testing.T, c *e2e.Cluster, url func() string, subscriber int, fault, repair func()) {
	t.Helper()
	const phase = 12
	alice := e2e.Dial(t, url(), who(t, "alice"))
	bob := e2e.Dial(t, c.Gateway(subscriber), who(t, "bob"))
	s := bob.Subscribe(by(who(t, "alice")))

	published := stream(t, alice, url, 3*phase)
	var accepted []string
	take := func(n int) {
		for range n {
			id, ok := <-published
			require.True(t, ok, "the publisher gave up")
			accepted = append(accepted, id)
		}
	}
	take(phase)
	fault()
	repair()
	take(2 * phase)

	var got []string
	for range accepted {
		got = append(got, s.Next().ID.String())
	}
	require.ElementsMatch(t, accepted, got, "what the subscriber got")
	last := bob.Sign(nostrtest.Kind(20_001)) // ephemeral: not even stored, only a mark on another author
	mark := bob.Subscribe(by(who(t, "bob")))
	_, err := bob.PublishWithRetry(func() string { return c.Gateway(subscriber) }, last)
	require.NoError(t, err)
	require.Equal(t, last.ID, mark.Next().ID)
	s.RequireEmpty()

	stored := bob.QueryUntil(func(events []*nostr.Event) bool { return len(events) >= len(accepted) }, by(who(t, "alice")))
	require.ElementsMatch(t, accepted, ids(stored), "what is stored")
}

// surviveKill kills a node and starts it again; as long as others do its work, some is done without
// it.
func surviveKill(t *testing.T, c *e2e.Cluster, victim string) {
	t.Helper()
	publisher, subscriber := 0, 1
	if victim == "gateway-2" {
		publisher, subscriber = 1, 0 // the subscriber's own gateway lives
	}
	tries := 0
	url := func() string { // as a balancer would, the second try goes to the other gateway
		tries++
		if strings.HasPrefix(victim, "gateway") && tries > 1 {
			return c.Gateway(subscriber)
		}
		return c.Gateway(publisher)
	}
	survive(t, c, url, subscriber, func() { c.Kill(t, victim) }, func() {
		if c.Replicas(victim) > 1 {
			witness := e2e.Dial(t, c.Gateway(subscriber), who(t, "witness"))
			_, err := witness.PublishWithRetry(func() string { return c.Gateway(subscriber) }, witness.Sign())
			require.NoError(t, err)
		}
		c.Restart(t, victim)
	})
}

func TestKilledNodesLoseNothing(t *testing.T) {
	c := e2e.New(t, e2e.Gateways(2), e2e.Ingests(2), e2e.Fanouts(2), e2e.Searches(2))
	for _, victim := range c.Nodes() {
		t.Run(victim, func(t *testing.T) { surviveKill(t, c, victim) })
	}
}

// With one replica of each, nobody can take over, and still nothing is lost.
func TestKilledOnlyReplicasLoseNothing(t *testing.T) {
	c := e2e.New(t, e2e.Gateways(2))
	for _, victim := range []string{"ingest-1", "fanout-1", "search-1"} {
		t.Run(victim, func(t *testing.T) { surviveKill(t, c, victim) })
	}
}

func TestNATSMayComeAndGo(t *testing.T) {
	c := e2e.New(t, e2e.Gateways(2), e2e.Ingests(2), e2e.Fanouts(2))
	survive(t, c, func() string { return c.Gateway(0) }, 1, func() { c.NATS().Stop(t) }, func() {
		witness := e2e.Dial(t, c.Gateway(1), who(t, "witness"))
		witness.MustPublish(nostrtest.Content("accepted while NATS is away"))
		c.NATS().Restart(t)
	})
}

func TestNATSMayLoseItsData(t *testing.T) {
	c := e2e.New(t, e2e.Gateways(2), e2e.Ingests(2))
	survive(t, c, func() string { return c.Gateway(0) }, 1, func() { c.NATS().Stop(t) }, func() {
		c.NATS().RestartEmpty(t)
	})
}

// What was published while no fan-out node ran is in no stream when one does again.
func TestWhatNoStreamHoldsComesFromPostgres(t *testing.T) {
	c, db := e2e.New(t), pgtest.New(t)
	await := func(condition string) {
		require.Eventually(t, func() (holds bool) {
			return db.QueryRow(t.Context(), condition).Scan(&holds) == nil && holds
		}, time.Minute, 10*time.Millisecond, condition)
	}
	await(`SELECT epoch > 0 FROM ingest.journal_state`)
	alice := e2e.Dial(t, c.Gateway(0), who(t, "alice"))
	s := e2e.Dial(t, c.Gateway(0), who(t, "bob")).Subscribe(by(who(t, "alice")))
	require.Equal(t, alice.MustPublish(nostrtest.Content("before")).ID, s.Next().ID)

	c.Kill(t, "fanout-1")
	lost := alice.MustPublish(nostrtest.Content("only in the stream that is lost"))
	await(`SELECT count(*) = 0 FROM ingest.outbox`)
	c.NATS().RestartEmpty(t)
	after := alice.MustPublish(nostrtest.Content("after"))
	c.Restart(t, "fanout-1")
	require.Equal(t, lost.ID, s.Next().ID)
	require.Equal(t, after.ID, s.Next().ID)
	s.RequireEmpty()
}

func TestAllInOneComesBackWithEverything(t *testing.T) {
	c := e2e.AllInOne(t)
	alice := e2e.Dial(t, c.Gateway(0), who(t, "alice"))
	var accepted []string
	for i := range 20 {
		accepted = append(accepted, alice.MustPublish(nostrtest.Content(strconv.Itoa(i))).ID.String())
	}
	c.Kill(t, "apiary")
	<-alice.Done()
	c.Restart(t, "apiary")
	bob := e2e.DialWithRetry(t, c.Gateway(0), who(t, "bob"))
	s := bob.Subscribe(by(who(t, "alice")))
	require.ElementsMatch(t, accepted, ids(s.Stored))

	alice = e2e.DialWithRetry(t, c.Gateway(0), who(t, "alice"))
	require.Equal(t, alice.MustPublish(nostrtest.Content("after")).ID, s.Next().ID)
}

func TestOneTraceFromGatewayToFanout(t *testing.T) {
	c := e2e.New(t, e2e.Gateways(2), e2e.Traced())
	alice := e2e.Dial(t, c.Gateway(0), who(t, "alice"))
	s := e2e.Dial(t, c.Gateway(1), who(t, "bob")).Subscribe(by(who(t, "alice")))
	event := alice.MustPublish(nostrtest.Content("traced"))
	require.Equal(t, event.ID, s.Next().ID)
	c.AwaitTrace(t, "gateway.event", "ingest.publish", "fanout.match")
}

package e2e_test

import (
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// remindIn returns the options for a reminder that is due after the given number of seconds.
func remindIn(seconds int, d string, opts ...nostrtest.Option) []nostrtest.Option {
	at := strconv.FormatInt(time.Now().Unix()+int64(seconds), 10)
	return append([]nostrtest.Option{
		nostrtest.Kind(nostr.KindReminder), nostrtest.Tag("d", d), nostrtest.Tag("not_before", at),
		nostrtest.Content("encrypted"),
	}, opts...)
}

// A due reminder is delivered again to each of its author's subscriptions, unless it was completed,
// snoozed or deleted.
func testReminders(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice, again := e2e.Dial(t, c.Gateway(0), user(t, "alice")), e2e.Dial(t, c.Gateway(1), user(t, "alice"))
	bob := e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	own := nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindReminder}, Authors: []nostr.PubKey{nostrtest.PubKey(user(t, "alice"))},
	}
	subs := []*e2e.Sub{alice.Subscribe(own), again.Subscribe(own), alice.Subscribe(own, byAuthor(user(t, "alice")))}
	bobs := bob.Subscribe(byAuthor(user(t, "alice")))
	requireDelivered := func(want *nostr.Event) {
		t.Helper()
		for _, s := range subs {
			require.Equal(t, want, s.Next())
		}
	}

	toBob := pTag(user(t, "bob"))
	tea := alice.MustPublish(remindIn(6, "tea", toBob)...)
	requireDelivered(tea)
	done := alice.MustPublish(remindIn(6, "done")...)
	requireDelivered(done)
	snoozed := alice.MustPublish(remindIn(6, "snoozed")...)
	requireDelivered(snoozed)
	deleted := alice.MustPublish(remindIn(6, "deleted")...)
	requireDelivered(deleted)
	second := alice.MustPublish(remindIn(9, "second")...)
	requireDelivered(second)
	later := nostrtest.CreatedAt(time.Now().Unix() + 2)
	requireDelivered(alice.MustPublish(nostrtest.Kind(nostr.KindReminder), nostrtest.Tag("d", "done"), later))
	requireDelivered(alice.MustPublish(remindIn(3600, "snoozed", later)...))
	deletion := alice.MustPublish(nostrtest.Kind(nostr.KindDeletion),
		nostrtest.Tag("a", "30300:"+nostrtest.PubKey(user(t, "alice")).String()+":deleted"), later)
	require.Equal(t, deletion, subs[2].Next())

	requireDelivered(tea)
	late := again.Subscribe(own)
	require.Len(t, late.Stored, 4, "delivered reminders must remain stored")
	requireDelivered(second)
	require.Equal(t, second, late.Next())
	for _, s := range append(subs, late) {
		s.RequireEmpty()
	}

	// Other users cannot see reminders, or their deletion, on any read path.
	bobs.RequireEmpty()
	for name, f := range map[string]nostr.Filter{
		"by id": {IDs: []nostr.ID{tea.ID}}, "by author": byAuthor(user(t, "alice")),
		"by p": {Tags: []nostr.TagCondition{{Name: 'p', Values: []string{nostrtest.PubKey(user(t, "bob")).String()}}}},
		"by d": {Tags: []nostr.TagCondition{{Name: 'd', Values: []string{"tea"}}}},
	} {
		for _, e := range bob.Query(f) {
			require.NotEqual(t, nostr.KindReminder, e.Kind, name)
		}
	}
	require.Zero(t, bob.Count(nostr.Filter{IDs: []nostr.ID{tea.ID}}))
	byID := `[{"ids":["` + tea.ID.String() + `"]}]`
	require.Equal(t, []*nostr.Event{tea}, queryHTTP(t, c.Gateway(0), "localhost", user(t, "alice"), byID))
	require.Empty(t, queryHTTP(t, c.Gateway(0), "localhost", user(t, "bob"), byID))
	status, response := e2e.Post(t, c.Gateway(0), "localhost", user(t, "bob"), "/query", `[{"kinds":[30300]}]`)
	require.Equal(t, http.StatusForbidden, status)
	require.Contains(t, response, "author-only kinds require authors=[self]")
	require.Equal(t, "restricted: author-only kinds require authors=[self]", bob.RequireRejected(own))
	verdict := alice.Publish(alice.Sign(remindIn(1, "")...))
	require.Equal(t, "invalid: empty d tag", verdict.Message)
}

// Each reminder must fire exactly once, even if it becomes due while no ingest replica is running.
func TestReminders_SurviveIngestCrashes(t *testing.T) {
	prereq.Release(t, "waits for the reminders")
	// Not parallel: all reminders must be published before the first is due.
	c := e2e.New(t, e2e.Gateways(2), e2e.Ingests(2))
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	s := e2e.Dial(t, c.Gateway(1), user(t, "alice")).Subscribe(nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindReminder}, Authors: []nostr.PubKey{nostrtest.PubKey(user(t, "alice"))},
	})
	const perWave, waves = 10, 4
	awaited := map[nostr.ID]bool{}
	for wave := range waves {
		for i := range perWave {
			event := alice.MustPublish(remindIn(8+wave, strconv.Itoa(wave)+"-"+strconv.Itoa(i))...)
			require.Equal(t, event.ID, s.Next().ID)
			awaited[event.ID] = true
		}
	}
	take := func(n int) {
		t.Helper()
		for range n {
			id := s.Next().ID
			require.True(t, awaited[id], "unexpected or duplicate reminder")
			delete(awaited, id)
		}
	}
	take(perWave / 2)
	c.Kill(t, "ingest-1")
	take(perWave)
	c.Restart(t, "ingest-1")
	c.Kill(t, "ingest-2")
	take(perWave)
	c.Kill(t, "ingest-1")
	<-time.After(time.Second) // let the rest become due during the outage
	c.Restart(t, "ingest-1")
	c.Restart(t, "ingest-2")
	take(len(awaited))
	last := alice.Sign(remindIn(5, "last")...)
	_, err := alice.PublishWithRetry(func() string { return c.Gateway(0) }, last)
	require.NoError(t, err)
	require.Equal(t, last.ID, s.Next().ID)
	require.Equal(t, last.ID, s.Next().ID)
	s.RequireEmpty()
}

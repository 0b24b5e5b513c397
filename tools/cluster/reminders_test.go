//go:build integration

package main

import (
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
	"github.com/apiary-relay/apiary/tools/internal/supervise"
	"github.com/apiary-relay/apiary/tools/internal/topology"
)

// Each reminder (NIP-ER) must fire exactly once, even if ingest is killed while processing it.
func TestReminders_SurviveKilledIngest(t *testing.T) {
	t.Parallel()
	r := start(t)
	r.publish("first")
	lines := r.listen()
	next := func() string {
		t.Helper()
		select {
		case line := <-lines:
			return line[strings.LastIndexByte(line, ' ')+1:]
		case <-time.After(waitTimeout):
			require.FailNow(t, "timed out waiting for an event")
			return ""
		}
	}
	// On a busy machine, starting a client process for each reminder would take too long.
	alice := e2e.DialWithRetry(t, r.state().URL, "alice")
	remind := func(name string, at time.Time) {
		t.Helper()
		event := alice.Sign(nostrtest.Kind(nostr.KindReminder), nostrtest.Content(name), nostrtest.Tag("d", name),
			nostrtest.Tag("not_before", strconv.FormatInt(at.Unix(), 10)))
		_, err := alice.PublishWithRetry(func() string { return r.state().URL }, event)
		require.NoError(t, err)
		require.Equal(t, name, next(), "a reminder is also delivered when it is published")
		// Within 5 seconds of the due time, the listener treats both deliveries as the same one.
		require.Greater(t, time.Until(at), 6*time.Second, "test setup was too slow")
	}
	const reminders = 12
	pending, due := map[string]bool{}, time.Now().Add(25*time.Second) // leaves time to publish them all first
	for i := range reminders {
		name := strconv.Itoa(i)
		remind(name, due.Add(time.Duration(i)*300*time.Millisecond))
		pending[name] = true
	}
	for i := range reminders {
		name := next()
		require.True(t, pending[name], "unexpected or duplicate reminder %s", name)
		delete(pending, name)
		if victim := map[int]string{0: "ingest-1", reminders / 2: "ingest-2"}[i]; victim != "" {
			before := r.process(victim, func(topology.ProcessState) bool { return true })
			require.NoError(t, syscall.Kill(before.PID, syscall.SIGKILL))
		}
	}
	for _, name := range []string{"ingest-1", "ingest-2"} {
		r.process(name, func(p topology.ProcessState) bool { return p.State == supervise.Running && p.Restarts == 1 })
	}
	remind("last", time.Now().Add(15*time.Second))
	require.Equal(t, "last", next(), "duplicate reminder")
}

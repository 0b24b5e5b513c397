package e2e_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

var readPassword = api.TurnStep{Title: "Read #ops", Status: api.StepCompleted, Output: "hunter2"}

// recordedSteps returns the tool calls that led to a reply, as p sees them.
func (h hosting) recordedSteps(p teammate, reply nostr.ID) []api.TurnStep {
	h.t.Helper()
	record, err := p.api.TurnRecord(h.t.Context(), reply)
	require.NoError(h.t, err)
	return record.Tools
}

// Alice owns the agent, Bob asks, and Carol only reads the thread.
func testOutputReaders(t *testing.T, h hosting) {
	t.Helper()
	d := newDesk(h)
	carol := h.person("carol")
	h.publish(d.alice, sdk.AddMember("team", carol.api.PubKey(), ""))
	turn := h.ask(d.bob, d.agent, "team")
	turn.step(readPassword)
	titles := []api.TurnStep{{Title: readPassword.Title, Status: readPassword.Status}}
	list, err := api.ListTurns.Call(t.Context(), carol.api, api.TurnQuery{Channel: "team", Thread: turn.Thread})
	require.NoError(t, err)
	require.Equal(t, titles, list.Turns[0].Tools)

	turn.finish("Nothing to report", 1)
	reply := h.await(d.bob, "team", nostr.KindChat, "Nothing to report")
	require.Equal(t, titles, h.recordedSteps(carol, reply.ID))
	require.Equal(t, []api.TurnStep{readPassword}, h.recordedSteps(d.bob, reply.ID))
	require.Equal(t, []api.TurnStep{readPassword}, h.recordedSteps(d.alice, reply.ID))
}

func testOutputEnds(t *testing.T, h hosting) {
	t.Helper()
	d := newDesk(h)
	carol := h.person("carol")
	h.publish(d.alice, sdk.AddMember("team", carol.api.PubKey(), ""))
	turn := h.ask(d.bob, d.agent, "team")
	turn.step(readPassword)
	turn.finish("Nothing to report", 1)
	read := func(client *sdk.Client) error {
		return errOf(api.GetTurnOutput.Call(t.Context(), client, api.TurnRef{Turn: turn.ID}))
	}
	require.ErrorIs(t, read(carol.api), sdk.ErrNotFound, "a reader of the thread")
	require.ErrorIs(t, read(turn.runner), sdk.ErrDenied)

	require.NoError(t, read(d.bob.api))
	h.publish(d.alice, sdk.RemoveMember("team", d.bob.api.PubKey()))
	require.ErrorIs(t, read(d.bob.api), sdk.ErrNotFound, "an asker who has left")

	require.NoError(t, read(d.alice.api))
	reply := h.await(d.alice, "team", nostr.KindChat, "Nothing to report")
	h.publish(d.alice, sdk.Delete(reply, d.alice.api.PubKey(), ""))
	require.ErrorIs(t, read(d.alice.api), sdk.ErrNotFound, "a deleted reply")
}

// The record is an event, which lasts as long as its reply, and which backups and exports copy.
func testStoredRecord(t *testing.T, h hosting) {
	t.Helper()
	d := newDesk(h)
	turn := h.ask(d.bob, d.agent, "team")
	turn.step(readPassword)
	turn.finish("Nothing to report", 1)
	require.NotContains(t, h.await(d.bob, "team", nostr.KindTurnRecord, readPassword.Title).Content, readPassword.Output)
}

// A guest arrives after three turns have read a channel that the guest cannot. None of their harnesses renews.
func testStepsOfLostChannel(t *testing.T, h hosting) {
	t.Helper()
	ctx := t.Context()
	d := newDesk(h)
	h.cluster.SetRole(t, h.host, "guest", "guest")
	h.channel(d.alice, "ops", "public")
	h.publish(d.alice, sdk.AddMember("ops", d.agent.PubKey, ""))
	var turns []runningTurn
	for range 3 {
		turn := h.ask(d.bob, d.agent, "team")
		turn.step(readPassword)
		turns = append(turns, turn)
	}
	h.publish(d.alice, sdk.AddMember("team", nostrtest.PubKey("guest"), ""))
	guest := h.person("guest")

	list, err := api.ListTurns.Call(ctx, guest.api, api.TurnQuery{Channel: "team", Thread: turns[0].Thread})
	require.NoError(t, err)
	require.Empty(t, list.Turns[0].Tools, "a running turn")

	require.NoError(t, errOf(api.StopTurn.Call(ctx, d.bob.api, api.TurnRef{Turn: turns[1].ID})))
	notice := h.await(guest, "team", nostr.KindChat, "Stopped.")
	require.ErrorIs(t, errOf(guest.api.TurnRecord(ctx, notice.ID)), sdk.ErrNotFound, "a stopped turn")

	require.NoError(t, errOf(api.ReleaseTurn.Call(ctx, turns[2].runner, api.TurnRef{Turn: turns[2].ID})))
	h.claim(d.agent).finish("Second attempt", 1)
	reply := h.await(guest, "team", nostr.KindChat, "Second attempt")
	require.ErrorIs(t, errOf(guest.api.TurnRecord(ctx, reply.ID)), sdk.ErrNotFound, "a restarted turn")
}

// Everybody reads a closed channel, but only its members may clone its repository.
func testClosedChannelsRepository(t *testing.T, h hosting) {
	t.Helper()
	w := newWorkshop(h)
	w.alice.MustPublish(nostrtest.Kind(nostr.KindEditMetadata), nostrtest.Channel("dev"), nostrtest.Tag("closed"))
	turn := h.ask(w.alice, w.agent, "dev")
	require.Empty(t, turn.Repositories)
	w.local.Fails("not found", w.remote(turn.Token, "fetch", "main")...)
}

func testLostRepository(t *testing.T, h hosting) {
	t.Helper()
	w := newWorkshop(h)
	turn := h.ask(w.bob, w.agent, "general")
	w.local.Git(w.remote(turn.Token, "fetch", "main")...)
	w.alice.MustPublish(nostrtest.Kind(nostr.KindEditMetadata), nostrtest.Channel("dev"), nostrtest.Tag("closed"))

	turn.finish("the source", 1)
	replies := w.bob.Query(sdk.Tagged('e', []string{turn.Prompt.String()}, nostr.KindChat))
	require.Len(t, replies, 1)
	require.Contains(t, replies[0].Content, "access to a channel changed")
}

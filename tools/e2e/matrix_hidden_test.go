package e2e_test

import (
	"crypto/rand"
	"net/http"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// hiddenRows reach the channel without naming it, or act on what has been removed. A row that needs operate must
// always be refused.
var hiddenRows = []row{
	{
		// The holder has joined the chat in huddleRows. A read-only member is ejected from both.
		name: "read a huddle's chat", covers: []string{"REQ"}, needs: readData | writeChannel,
		prepare: func(h *holder) func() bool {
			s := h.dial()
			id := h.command(h.owner, nostr.KindChat, nostrtest.Channel(h.huddle.id)).ID.String()
			return func() bool { return mentions(s.query(`{"ids":["`+id+`"]}`), id) }
		},
	},
	{
		name: "reply in a note", covers: []string{"EVENT"}, needs: writeData,
		prepare: onSocket(func(s *socket) bool { return s.publish(nostr.KindText, replyTo(s.message)) }),
	},
	{
		name: "reply to a missing note", covers: []string{"EVENT"}, needs: operate,
		prepare: onSocket(func(s *socket) bool { return s.publish(nostr.KindText, replyTo(&nostr.Event{ID: nostr.ID{1}})) }),
	},
	{
		name: "name the channel in a patch", covers: []string{"EVENT"}, needs: post | writeChannel,
		prepare: onSocket(func(s *socket) bool { return s.publish(nostr.KindGitPatch, s.inChannel()) }),
	},
	{
		name: "delete an own removed message", covers: []string{"EVENT"}, needs: post,
		prepare: func(h *holder) func() bool { return h.deleteRemoved(h) },
	},
	{
		name: "delete the owner's removed message", covers: []string{"EVENT"}, needs: operate,
		prepare: func(h *holder) func() bool { return h.deleteRemoved(h.targetOwner()) },
	},
	{
		// Only the person is the asker. A request to vanish deletes the turn with their tokens.
		name: "stop a turn and publish its reply", covers: []string{"POST /api/turns/{turn}/stop"}, afterPrompt: true,
		needs: writeData | subscribe | ownTokens,
		prepare: func(h *holder) func() bool {
			if h.kind.isToken() { // a refusal leaves the scene's turn running
				return func() bool { return h.can(http.MethodPost, "/api/turns/"+h.turn.ID+"/stop", "") }
			}
			asker := h.turn.person(h.key("person"))
			turn := h.turn.ask(asker, h.turn.create(asker, api.AgentSettings{Name: rand.Text()}, sceneChannel), sceneChannel)
			reply := rand.Text()
			renewal := api.TurnRenewal{Turn: turn.ID, TurnProgress: api.TurnProgress{Reply: reply}}
			require.NoError(h, errOf(api.RenewTurn.Call(h.Context(), turn.runner, renewal)))
			turn.setCredential(`expires_at = now() + '1 day'`)
			return func() bool {
				h.can(http.MethodPost, "/api/turns/"+turn.ID+"/stop", "")
				written := h.owner.Query(nostr.Filter{Authors: []nostr.PubKey{turn.agent}})
				return slices.ContainsFunc(written, func(e *nostr.Event) bool { return strings.Contains(e.Content, reply) })
			}
		},
	},
}

// deleteRemoved has the owner remove an event of author. The attempt sends what "apiary client delete --hidden"
// sends, and succeeds if that erases the event from the trash.
func (h *holder) deleteRemoved(author *holder) func() bool {
	s := h.dial()
	raw := author.sign(nostr.KindText)
	if author == h && h.joins { // erasing the channel would take the owner's message with it
		raw = h.sign(nostr.KindChat, h.inChannel())
	}
	ev, err := wire.DecodeEvent([]byte(raw), wire.Limits{})
	require.NoError(h, err)
	isStored := func() (stored bool) {
		const query = `SELECT EXISTS (SELECT FROM ingest.events WHERE id = $1)`
		require.NoError(h, h.c.DB().QueryRow(h.Context(), query, ev.ID[:]).Scan(&stored))
		return stored
	}
	if author.can(http.MethodPost, "/events", raw) {
		owner := h.key("owner")
		if h.target != h.host {
			owner = h.key("other owner")
		}
		_, response := e2e.Manage(h, h.c.Gateway(0), h.target, owner, "banevent", `["`+ev.ID.String()+`"]`)
		require.Contains(h, response, `"result":true`)
		require.True(h, isStored())
	}
	return func() bool { return s.publish(nostr.KindDeletion, eTag(ev)) && !isStored() }
}

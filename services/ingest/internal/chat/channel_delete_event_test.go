package chat_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestDeleteEvent_ErasesAndBlocksTarget(t *testing.T) {
	h := newChannelFixture(t)
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"))
	e := func(ve *policy.ValidatedEvent) nostrtest.Option { return nostrtest.Tag("e", ve.Event.ID.String()) }
	chat := func(author, text string) *policy.ValidatedEvent {
		ve := h.ValidatedEvent(author, nostrtest.Kind(9), nostrtest.Channel("hall"), nostrtest.Content(text))
		h.MustAccept(ve)
		return ve
	}
	own, others, outside := chat("bob", "own"), chat("carol", "others"), h.ValidatedEvent("carol",
		nostrtest.Content("outside"))
	h.MustAccept(outside)
	h.mustReject("target event not found or not yours to delete", "bob", nostr.KindDeleteEvent, e(others))
	h.mustReject("target event not found or not yours to delete", "alice", nostr.KindDeleteEvent, e(outside))
	h.mustReject("target event not found or not yours to delete", "alice", nostr.KindDeleteEvent,
		nostrtest.Tag("e", stateEvent(h.Fixture, "hall", nostr.KindChannelMetadata).ID.String()))
	h.mustSend("bob", nostr.KindDeleteEvent, e(own))
	h.mustSend("alice", nostr.KindDeleteEvent, e(others))
	require.Zero(t, h.Count(`SELECT count(*) FROM workflow.live_events WHERE kind = 9`))
	require.Equal(t, policy.Deleted, h.Submit(own))
	require.Equal(t, policy.BannedEvent, h.Submit(others))
	h.mustReject("target event not found or not yours to delete", "alice", nostr.KindDeleteEvent, e(own))
}

// Commands and previous tags must not reveal that an event with restricted readers exists.
func TestDeleteEvent_HidesRestrictedTargets(t *testing.T) {
	h := newChannelFixture(t)
	h.mustSend("alice", nostr.KindEditMetadata, nostrtest.Tag("previous_required", "true"))
	first := nostrtest.Tag("previous", stateEvent(h.Fixture, "hall", nostr.KindChannelMetadata).ID.String()[:8])
	hidden := h.ValidatedEvent("carol", nostrtest.Kind(nostr.KindDirectMessage), nostrtest.Channel("hall"),
		storetest.P("dave"), first)
	h.MustAccept(hidden)
	e := nostrtest.Tag("e", hidden.Event.ID.String())
	for _, author := range []string{"bob", "alice"} {
		h.mustReject("target event not found or not yours to delete", author, nostr.KindDeleteEvent, e)
	}
	verdict := h.Submit(h.ValidatedEvent("bob", nostrtest.Kind(9), nostrtest.Channel("hall"),
		nostrtest.Tag("previous", hidden.Event.ID.String()[:8])))
	require.Equal(t, "previous tag is required and must reference only events in this channel",
		verdict.Message)
	h.mustSend("carol", nostr.KindDeleteEvent, e)
}

func TestDeleteEvent_IgnoresExpiredAndVanishedTargets(t *testing.T) {
	h := newChannelFixture(t)
	expired, vanished := h.Chat("carol", "hall", "expired"), h.Chat("dave", "hall", "vanished")
	h.MustAccept(expired, vanished)
	_, err := h.Admin.Exec(t.Context(), `UPDATE ingest.events SET expires_at = 1 WHERE id = $1`, expired.Event.ID[:])
	require.NoError(t, err)
	_, err = h.Admin.Exec(t.Context(),
		`INSERT INTO ingest.vanished (community_id, pubkey, until, request_id) VALUES ($1, $2, $3, $2)`,
		h.Community, vanished.Event.PubKey[:], vanished.Event.CreatedAt)
	require.NoError(t, err)
	// Alice owns the channel, so she could delete both messages if they were visible.
	for _, c := range []*policy.ValidatedEvent{expired, vanished} {
		h.mustReject("target event not found or not yours to delete", "alice", nostr.KindDeleteEvent,
			nostrtest.Tag("e", c.Event.ID.String()))
	}
}

func TestDeletion_KeepsChannelCommands(t *testing.T) {
	h := newChannelFixture(t)
	add := h.Command(h.Community, "alice", nostr.KindPutUser, nostrtest.Channel("hall"), storetest.P("bob"))
	h.Execute(add)
	message := h.Chat("alice", "hall", "hello")
	h.MustAccept(message)
	require.Equal(t, policy.NotDeletable, h.Submit(h.ValidatedEvent("alice", storetest.Deletion(storetest.E(add))...)))
	h.MustAccept(h.ValidatedEvent("alice", storetest.Deletion(storetest.E(message))...))
	require.Equal(t, 1, h.Count(`SELECT count(*) FROM ingest.events WHERE id = $1`, add.Event.ID[:]))
	require.Zero(t, h.Count(`SELECT count(*) FROM ingest.events WHERE id = $1`, message.Event.ID[:]))
	v := h.Submit(add)
	require.Equal(t, policy.Processed, v)
}

func TestDeleteEvent_ForbiddenLooksLikeMissing(t *testing.T) {
	alice, bob := nostrtest.PubKey("alice"), nostrtest.PubKey("bob")
	record := func(author nostr.PubKey) *channel.TargetEvent {
		return &channel.TargetEvent{Author: author, Kind: nostr.KindPutUser}
	}
	for role, found := range map[channel.Role][]*channel.TargetEvent{
		"":                 {record(alice), record(bob), {Author: bob, Kind: 9}, {Author: bob, Kind: 4}},
		channel.RoleMember: {record(alice), record(bob), {Author: bob, Kind: 9}, {Author: bob, Kind: 4}},
		channel.RoleAdmin:  {record(alice), record(bob), {Author: bob, Kind: 4}},
		channel.RoleOwner: {
			record(alice), {Author: bob, Kind: nostr.KindChannelMetadata}, {Author: bob, Kind: 4, Owned: true},
		},
	} {
		g := &channel.Channel{Exists: true, Owners: 1, Members: 2, ActorRole: role}
		missing := (&channel.DeleteEvent{}).Authorize(g, alice, nil)
		require.False(t, missing.Accepted())
		for _, f := range found {
			require.Equal(t, missing, (&channel.DeleteEvent{}).Authorize(g, alice, f), "%s: %+v", role, f)
		}
	}
}

package search

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/fixture"
)

// withSystemChannel returns a community in which Alice is a member of the channels "chat" and "config".
func withSystemChannel(t *testing.T, db *fixture.DB) tenant.ID {
	t.Helper()
	community := db.Community(t, "open")
	for _, h := range []string{"chat", "config"} {
		db.Channel(t, community, h, "private", nostrtest.PubKey("alice"))
	}
	db.Exec(t, `UPDATE ingest.channels SET type = 'system' WHERE community_id = $1 AND h = 'config'`, community)
	return community
}

func TestQuery_WalksPastASystemChannel(t *testing.T) {
	s, db := newService(t, testConfig())
	community := withSystemChannel(t, db)
	chat := nostrtest.Kind(nostr.KindChat)
	wanted := nostrtest.Event(t, "alice", chat, nostrtest.Channel("chat"), nostrtest.CreatedAt(1000))
	db.Insert(t, community, wanted)
	// These are more than the first scan reads, so the query goes on with the reader's channels.
	db.Insert(t, community, nostrtest.Filler(t, "alice", 400, chat, nostrtest.Channel("config"))...)
	filter := nostr.Filter{Kinds: []nostr.Kind{nostr.KindChat}, Limit: limitOf(2)}
	require.Equal(t, rawJSON(wanted),
		queryEvents(t, serve(t, s), queryFor(community, principal(nostrtest.PubKey("alice")), filter)))
}

func TestQuery_FindsALabelAmongHiddenChannelsThatHaveIt(t *testing.T) {
	s, db := newService(t, testConfig())
	community := withSystemChannel(t, db)
	db.Channel(t, community, "others", "private")
	label := nostrtest.Tag("t", "buzz.solo")
	wanted := nostrtest.Event(t, "relay", nostrtest.Kind(nostr.KindChannelMetadata), nostrtest.Tag("d", "chat"), label,
		nostrtest.CreatedAt(1000))
	db.Insert(t, community, wanted)
	db.Insert(t, community,
		nostrtest.Filler(t, "bob", 400, nostrtest.Kind(nostr.KindChat), nostrtest.Channel("others"), label)...)
	filter := nostr.Filter{Tags: []nostr.TagCondition{{Name: 't', Values: []string{"buzz.solo"}}}, Limit: limitOf(1)}
	require.Equal(t, rawJSON(wanted),
		queryEvents(t, serve(t, s), queryFor(community, principal(nostrtest.PubKey("alice")), filter)))
}

func TestQuery_TakesANoticeWithoutATypeForAnyChat(t *testing.T) {
	s, db := newService(t, testConfig())
	c := serve(t, s)
	community := db.Community(t, "open")
	alice := nostrtest.PubKey("alice")
	old := nostrtest.Event(t, "relay", nostrtest.Kind(nostr.KindMemberAdded), nostrtest.Tag("p", alice.String()))
	db.Insert(t, community, old)
	for channelType, matches := range map[string]int{"stream": 1, "dm": 1, "system": 0} {
		filter := nostr.Filter{Kinds: []nostr.Kind{nostr.KindMemberAdded}, Tags: []nostr.TagCondition{
			{Name: 'p', Values: []string{alice.String()}}, {Name: 't', Values: []string{channelType}},
		}}
		require.Len(t, queryEvents(t, c, queryFor(community, principal(alice), filter)), matches, channelType)
	}
}

func TestLog_KeepsSystemChannelsApart(t *testing.T) {
	s, db := newService(t, testConfig())
	c := serve(t, s)
	community := withSystemChannel(t, db)
	req := queryFor(community, principal(nostrtest.PubKey("alice")),
		nostr.Filter{Kinds: []nostr.Kind{nostr.KindChannelMetadata}})
	responses, err := c.Query(t.Context(), req)
	require.NoError(t, err)
	start := responses[0].GetPosition()
	state := func(h string) *nostr.Event {
		return nostrtest.Event(t, "relay", nostrtest.Kind(nostr.KindChannelMetadata), nostrtest.Tag("d", h))
	}
	chat := state("chat")
	db.Insert(t, community, chat, state("config"))

	log, err := s.ReadLog(t.Context(), &searchv1.ReadLogRequest{Community: int64(community), After: start})
	require.NoError(t, err)
	system := map[string]bool{}
	for _, e := range log.GetBatch().GetEnvelopes() {
		system[e.GetHeader().GetChannel()] = e.GetHeader().GetSystemChannel()
	}
	require.Equal(t, map[string]bool{"chat": false, "config": true}, system)

	req.After = start
	require.Equal(t, rawJSON(chat), queryEvents(t, c, req), "a resume")
}

package chat_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestCreate_EmitsStateEvents(t *testing.T) {
	h := newChannelFixture(t, nostrtest.Tag("about", "a < b"), nostrtest.Tag("picture", "p"), nostrtest.Tag("ttl", "3600"),
		nostrtest.Tag("channel_type", "forum"), nostrtest.Tag("private"))
	requireSnapshots(h.Fixture, "hall")
	require.Equal(t, rolesByKey("alice", "owner"), h.members())
	meta := stateEvent(h.Fixture, "hall", nostr.KindChannelMetadata)
	for name, want := range map[string]string{
		"d": "hall", "name": "Hall", "about": "a < b", "picture": "p", "t": "forum", "ttl": "3600",
	} {
		got, _ := meta.Tags.First(name)
		require.Equal(t, want, got, name)
	}
	deadline, _ := meta.Tags.First("ttl_deadline")
	at, err := time.Parse(time.RFC3339, deadline)
	require.NoError(t, err)
	require.WithinDuration(t, time.Now().Add(time.Hour), at, time.Minute)
	require.Equal(t, 5, stateEvent(h.Fixture, "hall", nostr.KindChannelRoles).Tags.Count("role"))
	require.Equal(t, 1, h.Count(`SELECT count(*) FROM ingest.events WHERE kind = 44100 AND channel_id IS NULL`))
	h.mustReject("channel already exists", "bob", nostr.KindCreateChannel)
	require.Zero(t, h.Count(`SELECT count(*) FROM ingest.channels WHERE snapshot_due`))
}

func TestCreate_GeneratesID(t *testing.T) {
	f := storetest.New(t).WithKey()
	c := f.Command(f.Community, "alice", nostr.KindCreateChannel, nostrtest.Tag("name", "Hall"))
	v := f.Submit(c)
	require.True(t, v.Accepted())
	var response struct {
		Channel string `json:"channel_id"`
	}
	require.NoError(t, json.Unmarshal([]byte(strings.TrimPrefix(v.Message, "response:")), &response))
	require.Regexp(t, `^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`, response.Channel)
	require.Equal(t, rolesByKey("alice", "owner"), membersOf(f, response.Channel))
	requireSnapshots(f, response.Channel)
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.events WHERE kind = 9007 AND channel_id IS NOT NULL`))
	replay, row := f.Execute(c)
	require.Equal(t, v, replay)
	require.Nil(t, row)
}

func TestCreate_StoresChannelAndOwner(t *testing.T) {
	f := storetest.New(t)
	ve := f.ValidatedEvent("alice", storetest.CreateChannel(nostrtest.Channel("c"), nostrtest.Tag("name", "C"),
		nostrtest.Tag("about", "a"), nostrtest.Tag("picture", "p"), nostrtest.Tag("private"))...)
	verdicts, row := f.Commit(ve)
	require.Equal(t, []policy.Verdict{{}}, verdicts)
	list := storetest.Envelopes(row)
	require.Equal(t, "c", list[0].GetHeader().GetChannel())
	require.EqualValues(t, f.Count(`SELECT acl_version FROM ingest.channels WHERE h = 'c'`),
		list[0].GetHeader().GetChannelAclVersion())
	require.Equal(t, 1, f.Count(`
SELECT count(*) FROM ingest.channels c JOIN ingest.channel_members m ON m.community_id = c.community_id
    AND m.channel_id = c.id
JOIN ingest.events e ON e.community_id = c.community_id AND e.channel_id = c.id
WHERE c.h = 'c' AND c.name = 'C' AND c.about = 'a' AND c.picture = 'p' AND c.visibility = 'private'
    AND m.role = 'owner' AND m.pubkey = c.created_by`))
	require.Equal(t, policy.Processed, f.Submit(ve), "a replay must not execute again")
	require.Equal(t, "channel already exists",
		f.Submit(f.ValidatedEvent("bob", storetest.CreateChannel(nostrtest.Channel("c"))...)).Message)
	// Channel IDs are unique per community.
	f.MustAccept(f.ValidatedEventIn(f.NewCommunity("two.example", api.AccessOpen), "alice",
		storetest.CreateChannel(nostrtest.Channel("c"))...))
}

func TestCreate_ConcurrentRequestsCreateOnce(t *testing.T) {
	f := storetest.New(t)
	var group errgroup.Group
	var mu sync.Mutex
	accepted := 0
	for i := range 8 {
		ve := f.ValidatedEvent(fmt.Sprint("author ", i), storetest.CreateChannel(nostrtest.Channel("c"))...)
		group.Go(func() error {
			result, err := f.Events.Commit(t.Context(), []*policy.ValidatedEvent{ve})
			mu.Lock()
			defer mu.Unlock()
			if err == nil && result.Verdicts[0].Accepted() {
				accepted++
			}
			return err
		})
	}
	require.NoError(t, group.Wait())
	require.Equal(t, 1, accepted)
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.channels`))
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.channel_members`))
}

// If versions restarted, fanout would apply the deleted channel's cached access to the new one.
func TestCreate_ReusedIDGetsHigherACLVersion(t *testing.T) {
	h := newChannelFixture(t)
	for range 3 {
		h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"))
		h.mustSend("alice", nostr.KindRemoveUser, storetest.P("bob"))
	}
	before := h.channelVersion()
	h.mustSend("alice", nostr.KindDeleteChannel)
	h.EmptyTrash()
	h.mustSend("bob", nostr.KindCreateChannel, nostrtest.Tag("name", "Second"))
	require.Greater(t, h.channelVersion(), before+1, "the deletion also bumps the version")
}

// The state events need new IDs, or subscribers would drop them as duplicates.
func TestCreate_ReusedIDGetsNewStateEvents(t *testing.T) {
	h := newChannelFixture(t)
	kinds := []nostr.Kind{
		nostr.KindChannelMetadata, nostr.KindChannelAdmins, nostr.KindChannelMembers, nostr.KindChannelRoles,
	}
	seen := map[nostr.ID]bool{}
	for _, kind := range kinds {
		seen[stateEvent(h.Fixture, "hall", kind).ID] = true
	}
	h.mustSend("alice", nostr.KindDeleteChannel)
	h.EmptyTrash()
	h.mustSend("bob", nostr.KindCreateChannel, nostrtest.Tag("name", "Second"))
	for _, kind := range kinds {
		require.False(t, seen[stateEvent(h.Fixture, "hall", kind).ID], "kind %d reuses an event ID", kind)
	}
	for range 2 {
		require.NotNil(t, stateEvent(h.Fixture, "hall", nostr.KindChannelRoles))
		requireSnapshots(h.Fixture, "hall")
		for {
			n, err := h.Channels.SweepDeleted(t.Context(), clock.Assume(time.Now().Add(time.Minute)), 100)
			require.NoError(t, err)
			if n == 0 {
				break
			}
		}
	}
	require.Equal(t, 1, h.Count(`SELECT count(*) FROM ingest.events WHERE kind = 39003`))
}

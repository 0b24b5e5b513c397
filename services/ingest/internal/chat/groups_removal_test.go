package chat_test

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/groups"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// linkMore links the group to the studio, and to n more private channels of Lead's.
func (f groupFixture) linkMore(n int) {
	f.T.Helper()
	f.link(design)
	for i := range n {
		h := "room" + strconv.Itoa(i)
		f.MustSend("lead", nostr.KindCreateChannel, h, nostrtest.Tag("name", h), nostrtest.Tag("private"))
		f.settle(api.LinkGroup.Call(f.T.Context(), f.As("lead"), api.GroupLink{Handle: design, Channel: h}))
	}
}

// slowDown makes the next request use up its time for optional work in its first step, however fast the machine is.
func (f groupFixture) slowDown() {
	wait := sync.OnceFunc(func() { <-time.After(3 * time.Second) })
	f.Groups.Observe = func(context.Context, int, int) { wait() }
}

func TestGroups_RemovalHasTakenEffectWhenItIsAnswered(t *testing.T) {
	t.Parallel()
	prereq.Slow(t)
	f := newGroupFixture(t)
	f.add(design, "ann", "ben")
	f.linkMore(3)
	f.slowDown()
	_, err := api.UpdateGroup.Call(t.Context(), f.As("admin"), api.GroupUpdate{Handle: design, Remove: pubKeys("ann")})
	require.NoError(t, err)
	require.Equal(t, 4, f.fromGroup(), "only Ben is left")
	require.Equal(t, policy.NotChannelMember, f.Submit(f.Chat("ann", "room2", "still here?")))
}

func TestGroups_DeletionHasTakenEffectWhenItIsAnswered(t *testing.T) {
	t.Parallel()
	prereq.Slow(t)
	f := newStaffFixture(t, staffSize)
	f.linkMore(2)
	require.Equal(t, 3*staffSize, f.fromGroup())
	f.slowDown()
	_, err := api.DeleteGroup.Call(t.Context(), f.As("admin"), api.GroupRef{Handle: design})
	require.NoError(t, err)
	require.Zero(t, f.fromGroup())

	f.SettleGroups()
	require.Contains(t, f.memberNotices(), map[string]any{"type": "members_changed", "removed": float64(staffSize)})
}

// A client takes "not found" for the success of an earlier attempt that it has given up on.
func TestGroups_RepeatedDeletionWaitsForTheFirst(t *testing.T) {
	t.Parallel()
	f := newGroupFixture(t)
	f.add(design, "ann")
	f.link(design)
	f.queue(func(tx *txn.Tx) error { return groups.Drop(t.Context(), tx, design) })
	_, err := api.DeleteGroup.Call(t.Context(), f.As("admin"), api.GroupRef{Handle: design})
	require.ErrorContains(t, err, "not found")
	require.Zero(t, f.fromGroup())
}

// followClaims applies a sign-in's groups claim, and runs no job.
func (f groupFixture) followClaims(name string, claims ...string) {
	f.T.Helper()
	f.Exec(`
INSERT INTO ingest.people (community_id, pubkey, groups) VALUES ($1, $2, coalesce($3::text[], '{}'))
ON CONFLICT (pubkey, community_id) WHERE pubkey IS NOT NULL DO UPDATE SET groups = excluded.groups`,
		storetest.Key(name), claims)
	f.queue(func(tx *txn.Tx) error { return f.Groups.FollowProvider(f.T.Context(), tx, nostrtest.PubKey(name)) })
}

func TestGroups_LostClaimTakesEffectWithTheSignIn(t *testing.T) {
	t.Parallel()
	f := newGroupFixture(t)
	for _, handle := range []string{"a", "b"} {
		f.settle(api.CreateGroup.Call(t.Context(), f.As("owner"), api.GroupRequest{Handle: handle, Claim: handle}))
		f.link(handle)
	}
	f.followClaims("ann", "a")
	f.SettleGroups()
	for _, next := range []string{"b", "a"} {
		f.followClaims("ann", next)
		require.Equal(t, 1, f.fromGroup(), "a move between two linked groups is no removal")
	}

	var changed int
	f.OnPublish(func(p events.Published) { changed += len(p[f.Community].GetAccessChanges()) })
	f.followClaims("ann")
	require.Zero(t, f.fromGroup())
	require.Equal(t, 1, changed, "fanout must recheck her subscriptions")

	f.SettleGroups()
	f.requireMembers("lead")
	f.SendNotifications()
	require.Equal(t, [2]int{1, 1}, f.notified(nostr.KindMemberRemoved))
}

func TestGroups_SelfAddedModeratorLeavesAChannelThatBecomesPrivate(t *testing.T) {
	t.Parallel()
	f := newGroupFixture(t)
	f.MustSend("lead", nostr.KindEditMetadata, studio, nostrtest.Tag("visibility", "open"))
	f.link(design)
	f.add(design, "admin", "ann")
	require.Equal(t, 2, f.fromGroup())
	f.MustSend("lead", nostr.KindEditMetadata, studio, nostrtest.Tag("private"))
	require.Equal(t, policy.NotChannelMember, f.Submit(f.Chat("admin", studio, "still here?")))
	f.SettleGroups()
	f.requireMembers("lead", "ann")
}

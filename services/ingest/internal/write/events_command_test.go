package write_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestPruneCommands_KeepsReplayableIDs(t *testing.T) {
	f := storetest.New(t).WithKey()
	v := f.Submit(f.Command(f.Community, "owner", nostr.KindRelayAddMember, storetest.P("alice")))
	require.True(t, v.Accepted())
	n, err := f.Events.PruneCommands(t.Context(), clock.Assume(time.Now()), 10)
	require.NoError(t, err)
	require.Zero(t, n, "the command can still be replayed")
	n, err = f.Events.PruneCommands(t.Context(), clock.Assume(time.Now().Add(policy.CommandRetention+time.Second)), 10)
	require.NoError(t, err)
	require.Equal(t, 1, n)
}

func TestModeration_UnauthorizedCallsTakeNoLockAndCommandsAreRejected(t *testing.T) {
	f := storetest.New(t).WithKey()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	release := f.HoldLock(f.Community)
	defer release()
	mallory := nostrtest.PubKey("mallory")
	_, err := f.Members.MintInvite(ctx, f.Community, mallory, policy.RoleMember, time.Hour, 0)
	require.ErrorIs(t, err, membership.ErrNotModerator)
	_, err = f.Moderation.Moderate(ctx, moderation.Request{Community: f.Community, Actor: mallory},
		moderation.BanPubKey(nostrtest.PubKey("bob")))
	require.ErrorIs(t, err, membership.ErrNotModerator)
	release()
	soon := storetest.Expiration(time.Now().Add(time.Hour))
	bob, role := storetest.P("bob"), nostrtest.Tag("role", "member")
	for kind, tags := range map[nostr.Kind][]nostrtest.Option{
		nostr.KindRelayAddMember: {bob, role}, nostr.KindRelayRemoveMember: {bob}, nostr.KindRelayChangeRole: {bob, role},
		nostr.KindBan: {bob}, nostr.KindUnban: {bob}, nostr.KindTimeout: {bob}, nostr.KindUntimeout: {bob},
		nostr.KindResolveReport: {
			nostrtest.Tag("report", strings.Repeat("ab", 32)), nostrtest.Tag("status", "dismissed"),
			nostrtest.Tag("action", "dismiss"),
		},
	} {
		result, err := f.Events.Commit(ctx,
			[]*policy.ValidatedEvent{f.Command(f.Community, "mallory", kind, append(tags, soon)...)})
		require.NoError(t, err, kind)
		require.False(t, result.Verdicts[0].Accepted(), kind)
		require.Nil(t, result.Published, kind)
	}
	for _, c := range []*policy.ValidatedEvent{
		f.Command(f.Community, "mallory", nostr.KindRelaySetProfile, nostrtest.Tag("icon", "")),
		f.Command(f.Community, "mallory", nostr.KindRelayLeaveRequest, nostrtest.Tag("-")),
		f.Command(f.Community, "owner", nostr.KindRelayLeaveRequest, nostrtest.Tag("-")),
	} {
		result, err := f.Events.Commit(ctx, []*policy.ValidatedEvent{c})
		require.NoError(t, err, c.Event.Kind)
		require.False(t, result.Verdicts[0].Accepted(), c.Event.Kind)
	}
}

package chat_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

func TestInvite_Lifecycle(t *testing.T) {
	f := storetest.New(t).WithKey()
	closed := f.NewCommunity("closed.example", api.AccessClosed)
	f.PutMember(closed, "member", policy.RoleMember)
	owner := nostrtest.PubKey("owner")
	mint := func(ttl time.Duration, uses int) membership.Invite {
		invite, err := f.Members.MintInvite(t.Context(), closed, owner, policy.RoleMember, ttl, uses)
		require.NoError(t, err)
		return invite
	}
	for _, name := range []string{"member", "outsider"} {
		_, err := f.Members.MintInvite(t.Context(), closed, nostrtest.PubKey(name), policy.RoleMember, time.Hour, 0)
		require.ErrorIs(t, err, membership.ErrNotModerator)
	}
	claim := func(community tenant.ID, name, code string) (policy.Role, error) {
		return f.Members.ClaimInvite(t.Context(),
			membership.Claim{Community: community, PubKey: nostrtest.PubKey(name), Code: code})
	}
	invite := mint(time.Hour, 1)
	require.NoError(t, invite.Event.Verify())
	_, err := claim(f.Community, "alice", invite.Code)
	require.ErrorIs(t, err, membership.ErrInviteInvalid, "code for another community")
	role, err := claim(closed, "alice", invite.Code)
	require.NoError(t, err)
	require.Equal(t, policy.RoleMember, role)
	role, err = claim(closed, "alice", invite.Code)
	require.ErrorIs(t, err, membership.ErrAlreadyMember)
	require.Equal(t, policy.RoleMember, role)
	_, err = claim(closed, "bob", invite.Code)
	require.ErrorIs(t, err, membership.ErrInviteUsedUp)
	expired := mint(-time.Second, 0).Code
	require.Equal(t, membership.InviteExpired,
		f.Submit(f.Command(closed, "bob", nostr.KindRelayJoinRequest, nostrtest.Tag("claim", expired))))
	_, err = claim(closed, "bob", expired)
	require.ErrorIs(t, err, membership.ErrInviteExpired)
	bob := storetest.Client(t, httpapi.Caller{Community: closed, PubKey: nostrtest.PubKey("bob")}, f.Members.Handle)
	_, err = api.ClaimInvite.Call(t.Context(), bob, api.Claim{Code: expired})
	require.ErrorContains(t, err, string(errcode.InviteExpired))
	v := f.Submit(f.Command(closed, "bob", nostr.KindRelayJoinRequest, nostrtest.Tag("claim", mint(time.Hour, 0).Code)))
	require.Equal(t, membership.Welcome, v)
	require.Len(t, f.MemberList(closed), 4)

	f.ModerateIn(closed, moderation.BanPubKey(nostrtest.PubKey("carol")))
	_, err = claim(closed, "carol", mint(time.Hour, 0).Code)
	require.ErrorIs(t, err, membership.ErrBanned)

	n, err := f.Members.PruneInvites(t.Context(), clock.Assume(time.Now()), 10)
	require.NoError(t, err)
	require.Equal(t, 1, n)
	_, err = f.Admin.Exec(t.Context(), `INSERT INTO ingest.invites (community_id, code_hash, role, created_by, expires_at)
		SELECT $1, sha256(n::text::bytea), 'member', $2, now() + interval '1 hour' FROM generate_series(1, $3) AS n`,
		closed, owner[:], membership.MaxInvites)
	require.NoError(t, err)
	_, err = f.Members.MintInvite(t.Context(), closed, owner, policy.RoleMember, time.Hour, 0)
	require.ErrorIs(t, err, membership.ErrTooManyInvites)
}

func TestInvite_UseLimitExactUnderConcurrency(t *testing.T) {
	f := storetest.New(t).WithKey()
	invite, err := f.Members.MintInvite(t.Context(), f.Community, nostrtest.PubKey("owner"),
		policy.RoleMember, time.Hour, 10)
	require.NoError(t, err)
	var joined, usedUp atomic.Int32
	var all sync.WaitGroup
	for i := range 64 {
		name := "claimer " + string(rune('A'+i))
		c := f.Command(f.Community, name, nostr.KindRelayJoinRequest, nostrtest.Tag("claim", invite.Code))
		all.Go(func() {
			var v policy.Verdict
			if i%2 == 0 {
				result, err := f.Events.Commit(t.Context(), []*policy.ValidatedEvent{c})
				if err != nil {
					return
				}
				v = result.Verdicts[0]
			} else if _, err := f.Members.ClaimInvite(t.Context(),
				membership.Claim{Community: f.Community, PubKey: c.Event.PubKey, Code: invite.Code}); err == nil {
				v = membership.Welcome
			} else {
				v = membership.InviteUsedUp
			}
			switch v {
			case membership.Welcome:
				joined.Add(1)
			case membership.InviteUsedUp:
				usedUp.Add(1)
			}
		})
	}
	all.Wait()
	require.EqualValues(t, 10, joined.Load())
	require.EqualValues(t, 54, usedUp.Load())
	require.Equal(t, 11, f.Count(`SELECT count(*) FROM ingest.community_members WHERE community_id = $1`, f.Community))
	require.Equal(t, 10, f.Count(`SELECT uses FROM ingest.invites`))
	require.Len(t, f.MemberList(f.Community), 11)
}

func TestClaimInvite_InvalidCodeTakesNoLock(t *testing.T) {
	f := storetest.New(t).WithKey()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()

	release := f.HoldLock(f.Community)
	_, err := f.Members.ClaimInvite(ctx,
		membership.Claim{Community: f.Community, PubKey: nostrtest.PubKey("mallory"), Code: "v2.nothing"})
	require.ErrorIs(t, err, membership.ErrInviteInvalid)
	_, err = f.Members.ClaimInvite(ctx,
		membership.Claim{Community: f.Community, PubKey: nostrtest.PubKey("owner"), Code: "v2.nothing"})
	require.ErrorIs(t, err, membership.ErrAlreadyMember)
	release()

	result, err := f.Events.Commit(ctx, []*policy.ValidatedEvent{
		f.Command(f.Community, "mallory", nostr.KindRelayJoinRequest, nostrtest.Tag("claim", "v2.nothing")),
	})
	require.NoError(t, err)
	require.Equal(t, []policy.Verdict{membership.InviteInvalid}, result.Verdicts)
}

// The invite must stay invalid after its creator is promoted again.
func TestCommunityInvite_RevokedWithCreatorRole(t *testing.T) {
	for name, end := range map[string]func(f *storetest.Fixture){
		"removed": func(f *storetest.Fixture) {
			v := f.Submit(f.Command(f.Community, "owner", nostr.KindRelayRemoveMember, storetest.P("admin")))
			require.Equal(f.T, policy.Verdict{}, v)
		},
		"demoted": func(f *storetest.Fixture) {
			v := f.Submit(f.Command(f.Community, "owner", nostr.KindRelayChangeRole, storetest.P("admin"),
				nostrtest.Tag("role", "member")))
			require.Equal(f.T, policy.Verdict{}, v)
		},
		"banned": func(f *storetest.Fixture) {
			f.Moderate(moderation.BanPubKey(nostrtest.PubKey("admin")))
			f.Moderate(moderation.UnbanPubKey(nostrtest.PubKey("admin")))
		},
		"left": func(f *storetest.Fixture) {
			v := f.Submit(f.Command(f.Community, "admin", nostr.KindRelayLeaveRequest, nostrtest.Tag("-")))
			require.Equal(f.T, membership.Left, v)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := storetest.New(t).WithKey()
			f.PutMember(f.Community, "admin", policy.RoleAdmin)
			own, err := f.Members.MintInvite(t.Context(), f.Community, nostrtest.PubKey("owner"),
				policy.RoleMember, time.Hour, 0)
			require.NoError(t, err)
			invite, err := f.Members.MintInvite(t.Context(), f.Community, nostrtest.PubKey("admin"),
				policy.RoleMember, time.Hour, 0)
			require.NoError(t, err)
			end(f)
			f.PutMember(f.Community, "admin", policy.RoleAdmin)
			_, err = f.Members.ClaimInvite(t.Context(),
				membership.Claim{Community: f.Community, PubKey: nostrtest.PubKey("x"), Code: invite.Code})
			require.ErrorIs(t, err, membership.ErrInviteInvalid)
			_, err = f.Members.ClaimInvite(t.Context(),
				membership.Claim{Community: f.Community, PubKey: nostrtest.PubKey("x"), Code: own.Code})
			require.NoError(t, err, "other moderators' invites stay valid")
		})
	}
	f := storetest.New(t)
	invite, err := f.Members.MintInvite(t.Context(), f.Community, nostrtest.PubKey("owner"),
		policy.RoleMember, time.Hour, 0)
	require.NoError(t, err)
	_, err = f.Admin.Exec(t.Context(), `UPDATE ingest.community_members SET role = 'member'`)
	require.NoError(t, err)
	_, err = f.Members.ClaimInvite(t.Context(),
		membership.Claim{Community: f.Community, PubKey: nostrtest.PubKey("x"), Code: invite.Code})
	require.ErrorIs(t, err, membership.ErrInviteInvalid, "the creator's role is checked at claim time")
}

func TestJoin_ReplayReflectsCurrentMembership(t *testing.T) {
	f := storetest.New(t).WithKey()
	closed := f.NewCommunity("closed.example", api.AccessClosed)
	invite, err := f.Members.MintInvite(t.Context(), closed, nostrtest.PubKey("owner"), policy.RoleMember, time.Hour, 0)
	require.NoError(t, err)
	join := f.Command(closed, "bob", nostr.KindRelayJoinRequest, nostrtest.Tag("claim", invite.Code))
	v := f.Submit(join)
	require.Equal(t, membership.Welcome, v)
	v = f.Submit(join)
	require.Equal(t, membership.AlreadyMember, v)
	f.MustAccept(f.Command(closed, "owner", nostr.KindRelayRemoveMember, storetest.P("bob")))
	v, row := f.Execute(join)
	require.Equal(t, policy.NotMember, v)
	require.Nil(t, row)
}

func TestJoin_SeesRemovalDuringLockWait(t *testing.T) {
	f := storetest.New(t).WithKey()
	closed := f.NewClosedCommunity()
	invite, err := f.Members.MintInvite(t.Context(), closed, nostrtest.PubKey("owner"), policy.RoleMember, time.Hour, 0)
	require.NoError(t, err)
	for _, tt := range []struct {
		member, code string
		want         policy.Verdict
	}{
		{"bob", "invalid", membership.InviteInvalid},
		{"carol", invite.Code, membership.Welcome},
	} {
		join := f.Command(closed, tt.member, nostr.KindRelayJoinRequest, nostrtest.Tag("claim", tt.code))
		release := f.HoldLock(closed)
		var result events.Result
		var group errgroup.Group
		group.Go(func() (err error) {
			result, err = f.Events.Commit(t.Context(), []*policy.ValidatedEvent{join})
			return err
		})
		f.AwaitWaiters(1)
		_, err := f.Admin.Exec(t.Context(), `DELETE FROM ingest.community_members WHERE pubkey = $1`,
			storetest.Key(tt.member))
		require.NoError(t, err)
		release()
		require.NoError(t, group.Wait())
		require.Equal(t, []policy.Verdict{tt.want}, result.Verdicts)
	}
}

func TestInviteOwner_IgnoresBanOfZeroKey(t *testing.T) {
	f := storetest.New(t)
	f.Moderate(moderation.BanPubKey(nostr.PubKey{})) // stored as the creator of owner invites
	code, err := f.Communities.InviteOwner(t.Context(), f.Community)
	require.NoError(t, err)
	role, err := f.Members.ClaimInvite(t.Context(),
		membership.Claim{Community: f.Community, PubKey: nostrtest.PubKey("alice"), Code: code})
	require.NoError(t, err)
	require.Equal(t, policy.RoleOwner, role)
}

func TestInviteOwner_WorksOnce(t *testing.T) {
	f := storetest.New(t)
	f.PutMember(f.Community, "alice", policy.RoleMember)
	f.PutMember(f.Community, "bob", policy.RoleMember)
	claim := func(name, code string) (policy.Role, error) {
		return f.Members.ClaimInvite(t.Context(),
			membership.Claim{Community: f.Community, PubKey: nostrtest.PubKey(name), Code: code})
	}
	replaced, err := f.Communities.InviteOwner(t.Context(), f.Community)
	require.NoError(t, err)
	code, err := f.Communities.InviteOwner(t.Context(), f.Community)
	require.NoError(t, err)

	_, err = claim("carol", replaced)
	require.ErrorIs(t, err, membership.ErrInviteInvalid)
	role, err := claim("alice", code)
	require.NoError(t, err)
	require.Equal(t, policy.RoleOwner, role)
	_, err = claim("carol", code)
	require.ErrorIs(t, err, membership.ErrInviteUsedUp)
	role, err = claim("bob", code)
	require.ErrorIs(t, err, membership.ErrAlreadyMember)
	require.Equal(t, policy.RoleMember, role)
}

func TestMintInvite_SeesDemotionDuringLockWait(t *testing.T) {
	f := newClosedFixture(t)
	mint := func() error {
		_, err := f.Members.MintInvite(t.Context(), f.Community, nostrtest.PubKey("admin"), policy.RoleMember, time.Hour, 0)
		return err
	}
	require.NoError(t, mint())
	release := f.HoldLock(f.Community)
	done := make(chan error, 1)
	go func() { done <- mint() }()
	f.AwaitWaiters(1)
	f.Exec(`UPDATE ingest.community_members SET role = 'member' WHERE community_id = $1 AND role = 'admin'`)
	release()
	require.ErrorIs(t, <-done, membership.ErrNotModerator)
}

// policy.Authorize refuses a banned key first. The command does not rely on that.
func TestJoin_RefusesABannedKeyByItself(t *testing.T) {
	f := newClosedFixture(t)
	owner := nostrtest.PubKey("owner")
	invite, err := f.Members.MintInvite(t.Context(), f.Community, owner, policy.RoleMember, time.Hour, 0)
	require.NoError(t, err)
	f.Moderate(moderation.BanPubKey(nostrtest.PubKey("eve")))
	join := f.Command(f.Community, "eve", nostr.KindRelayJoinRequest, nostrtest.Tag("claim", invite.Code))
	_, err = f.Events.Modify(t.Context(), f.Community, join.Actor(), func(tx *txn.Tx) error {
		v, err := f.Commands.Execute(t.Context(), tx, join)
		require.Equal(t, policy.Banned, v)
		return err
	})
	require.NoError(t, err)
}

package chat_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestInvite_AdmitsToPrivateChannel(t *testing.T) {
	h := newChannelFixture(t, nostrtest.Tag("private"))
	code := func(s string) nostrtest.Option { return nostrtest.Tag("code", s) }
	h.mustReject("not a channel member", "eve", nostr.KindCreateInvite, code("open sesame"))
	v, row := h.send("alice", nostr.KindCreateInvite, code("open sesame"))
	require.Equal(t, policy.Verdict{}, v)
	require.Empty(t, storetest.Envelopes(row), "the code must not be published")
	h.mustReject(channel.JoinDenied.Message, "bob", nostr.KindJoinRequest, code("open barley"))
	h.mustSend("bob", nostr.KindJoinRequest, code("open sesame"))
	h.mustReject("actor not authorized", "bob", nostr.KindCreateInvite, code("open wheat"))
	require.Equal(t, rolesByKey("alice", "owner", "bob", "member"), h.members())

	h.CreateChannel("other", nostrtest.Tag("private"))
	v = h.Submit(h.Command(h.Community, "carol", nostr.KindJoinRequest, nostrtest.Channel("other"), code("open sesame")))
	require.Equal(t, channel.JoinDenied, v, "code for another channel")
	_, err := h.Admin.Exec(t.Context(), `UPDATE ingest.channel_invites SET expires_at = now() - interval '1 minute'`)
	require.NoError(t, err)
	h.mustReject(channel.JoinDenied.Message, "carol", nostr.KindJoinRequest, code("open sesame"))
	n, err := h.Channels.PruneInvites(t.Context(), clock.Assume(time.Now()), 10)
	require.NoError(t, err)
	require.Equal(t, 1, n)
}

func TestInvite_RevokedWithCreatorRole(t *testing.T) {
	admin := nostrtest.Tag("role", "admin")
	for name, end := range map[string]func(h *channelFixture){
		"left": func(h *channelFixture) { h.mustSend("bob", nostr.KindLeaveRequest) },
		"demoted": func(h *channelFixture) {
			h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"), nostrtest.Tag("role", "member"))
		},
		"banned": func(h *channelFixture) {
			h.Moderate(moderation.BanPubKey(nostrtest.PubKey("bob")))
			h.Moderate(moderation.UnbanPubKey(nostrtest.PubKey("bob")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newChannelFixture(t, nostrtest.Tag("private"))
			h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"), admin)
			h.mustSend("alice", nostr.KindCreateInvite, nostrtest.Tag("code", "front door"))
			h.mustSend("bob", nostr.KindCreateInvite, nostrtest.Tag("code", "back door"))
			end(h)
			h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"), admin)
			v, _ := h.send("mallory", nostr.KindJoinRequest, nostrtest.Tag("code", "back door"))
			require.False(t, v.Accepted())
			v, _ = h.send("carol", nostr.KindJoinRequest, nostrtest.Tag("code", "front door"))
			require.Equal(t, name != "banned", v.Accepted(), "only a ban ends the codes of others")
		})
	}
}

func TestInvite_DefaultLifetime(t *testing.T) {
	h := newChannelFixture(t)
	h.mustSend("alice", nostr.KindCreateInvite, nostrtest.Tag("code", "back door"))
	rows, err := h.Admin.Query(t.Context(), `SELECT expires_at FROM ingest.channel_invites`)
	require.NoError(t, err)
	expires, err := pgx.CollectExactlyOneRow(rows, pgx.RowTo[time.Time])
	require.NoError(t, err)
	require.WithinDuration(t, time.Now().Add(channel.MaxInviteTTL), expires, time.Minute)
}

func TestInvite_RevokedWhenCreatorsOwnerIsBanned(t *testing.T) {
	h := newChannelFixture(t, nostrtest.Tag("private"))
	ctx, bot := t.Context(), nostrtest.PubKey("bot")
	h.PutMember(h.Community, "bot", policy.RoleAdmin)
	require.NoError(t, h.Attest(h.Community, "bot", "bob", time.Time{}))
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bot"), nostrtest.Tag("role", "admin"))
	h.mustSend("bot", nostr.KindCreateInvite, nostrtest.Tag("code", "back door"))
	invite, err := h.Members.MintInvite(ctx, h.Community, bot, policy.RoleMember, time.Hour, 0)
	require.NoError(t, err)

	h.Moderate(moderation.BanPubKey(nostrtest.PubKey("bob")))
	_, err = h.Members.ClaimInvite(ctx,
		membership.Claim{Community: h.Community, PubKey: nostrtest.PubKey("mallory"), Code: invite.Code})
	require.ErrorIs(t, err, membership.ErrInviteInvalid)
	v, _ := h.send("mallory", nostr.KindJoinRequest, nostrtest.Tag("code", "back door"))
	require.Equal(t, channel.JoinDenied, v)
	_, err = h.Members.MintInvite(ctx, h.Community, bot, policy.RoleMember, time.Hour, 0)
	require.ErrorIs(t, err, membership.ErrNotModerator)
	_, err = h.Moderation.Moderate(ctx, moderation.Request{Community: h.Community, Actor: bot},
		moderation.UnbanPubKey(nostrtest.PubKey("bob")))
	require.ErrorIs(t, err, membership.ErrNotModerator, "the agent must not be able to unban its owner")

	h.Moderate(moderation.UnbanPubKey(nostrtest.PubKey("bob")))
	_, err = h.Members.ClaimInvite(ctx,
		membership.Claim{Community: h.Community, PubKey: nostrtest.PubKey("carol"), Code: invite.Code})
	require.ErrorIs(t, err, membership.ErrInviteInvalid, "the unban must not revive the invite")
	v, _ = h.send("carol", nostr.KindJoinRequest, nostrtest.Tag("code", "back door"))
	require.Equal(t, channel.JoinDenied, v)
}

func TestInvite_IsLimitedPerChannel(t *testing.T) {
	ch := &channel.Channel{Exists: true, ActorRole: channel.RoleOwner}
	require.Zero(t, (&channel.CreateInvite{}).Authorize(ch, 99))
	require.Contains(t, (&channel.CreateInvite{}).Authorize(ch, 100).Message, "invite limit reached")
}

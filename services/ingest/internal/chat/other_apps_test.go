package chat_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestInvite_EndsWhenSomeoneIsRemoved(t *testing.T) {
	code := nostrtest.Tag("code", "open sesame")
	for k, h := range map[nostr.Kind]string{nostr.KindRemoveUser: "secret", nostr.KindRelayRemoveMember: ""} {
		t.Run(h, func(t *testing.T) {
			f := storetest.New(t).WithKey()
			f.PutMember(f.Community, "bob", policy.RoleMember)
			f.CreateChannel("secret", nostrtest.Tag("private"))
			f.MustSend("owner", nostr.KindCreateInvite, "secret", code)
			f.MustSend("bob", nostr.KindJoinRequest, "secret", code)
			require.NoError(t, f.Attest(f.Community, "bot", "bob", time.Time{}))
			f.MustSend("bob", nostr.KindPutUser, "secret", storetest.P("bot"))
			f.MustSend("bob", nostr.KindLeaveRequest, "secret")
			f.MustSend("bob", nostr.KindJoinRequest, "secret", code)

			f.MustSend("owner", k, h, storetest.P("bob"))
			for _, key := range []string{"bob", "bob's other key"} {
				require.Equal(t, channel.JoinDenied, f.Send(key, nostr.KindJoinRequest, "secret", code), key)
			}
		})
	}
}

func TestInvite_IsListedAndRevokedByManagers(t *testing.T) {
	f := storetest.New(t).WithKey()
	code := nostrtest.Tag("code", "open sesame")
	f.MustSend("ann", nostr.KindCreateChannel, "secret", nostrtest.Tag("name", "Secret"), nostrtest.Tag("private"))
	f.MustSend("ann", nostr.KindCreateInvite, "secret", code)
	f.MustSend("bob", nostr.KindJoinRequest, "secret", code)
	query := api.ChannelInviteQuery{Channel: "secret"}
	list, err := api.ListChannelInvites.Call(t.Context(), f.As("ann"), query)
	require.NoError(t, err)
	require.Len(t, list.Invites, 1)
	revoke := func(name, h string) error {
		_, err := api.RevokeChannelInvite.Call(t.Context(), f.As(name),
			api.ChannelInviteRef{Channel: h, ID: list.Invites[0].ID})
		return err
	}
	for name, want := range map[string]string{"bob": "owners and admins", "owner": "channel not found"} {
		_, err := api.ListChannelInvites.Call(t.Context(), f.As(name), query)
		require.ErrorContains(t, err, want)
		require.ErrorContains(t, revoke(name, "secret"), want)
	}
	require.ErrorContains(t, revoke("owner", "other"), "channel not found")
	f.CreateChannel("other")
	require.ErrorContains(t, revoke("owner", "other"), "invite not found")
	require.NoError(t, revoke("ann", "secret"))
	require.Equal(t, channel.JoinDenied, f.Send("carol", nostr.KindJoinRequest, "secret", code))
}

func TestJoin_NeedsNoCodeInAnOpenCommunity(t *testing.T) {
	f := storetest.New(t).WithKey()
	empty := nostrtest.Tag("claim", "")
	require.Equal(t, fault.Duplicate, f.Send("bob", nostr.KindRelayJoinRequest, "", empty).Reason)
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.community_members WHERE pubkey = $1`, storetest.Key("bob")))
	require.Equal(t, membership.InviteInvalid,
		f.Submit(f.Command(f.NewClosedCommunity(), "outsider", nostr.KindRelayJoinRequest, empty)))
	f.Moderate(moderation.BanPubKey(nostrtest.PubKey("bob")))
	require.Equal(t, policy.Banned, f.Send("bob", nostr.KindRelayJoinRequest, "", empty))
}

func TestEdit_AcceptsACopyOfTheMetadata(t *testing.T) {
	f := storetest.New(t).WithKey()
	tag := nostrtest.Tag
	f.CreateChannel("hall", tag("restricted"), tag("closed"))
	sendCopy := func(flags ...string) policy.Verdict {
		tags := []nostrtest.Option{tag("name", "Hall"), tag("d", "hall"), tag("t", "stream")}
		for _, flag := range flags {
			tags = append(tags, tag(flag))
		}
		return f.Send("owner", nostr.KindEditMetadata, "hall", tags...)
	}
	requireChannel := func(condition string) {
		t.Helper()
		require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.channels WHERE h = 'hall' AND `+condition))
	}
	f.MustSend("owner", nostr.KindEditMetadata, "hall", tag("name", "Partial"))
	requireChannel(`restricted AND closed`)
	require.Equal(t, policy.Verdict{}, sendCopy("public", "closed"))
	requireChannel(`NOT restricted AND closed`)
	require.Equal(t, policy.Verdict{}, sendCopy("private", "public", "previous_required"))
	require.Contains(t, sendCopy().Message, "the channel is private")
	require.Contains(t, sendCopy("public").Message, "the channel is private", "the copy is out of date")
	requireChannel(`visibility = 'private' AND previous_required`)
	f.MustSend("owner", nostr.KindEditMetadata, "hall", tag("public"))
	requireChannel(`visibility = 'open'`)
}

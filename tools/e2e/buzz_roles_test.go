package e2e_test

import (
	"encoding/json"
	"net/http"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// buzzCommand publishes an event without content, as Buzz's apps do for commands.
func buzzCommand(c *e2e.Client, k nostr.Kind, h string, tags ...nostrtest.Option) e2e.Verdict {
	tags = append(tags, nostrtest.Kind(k), nostrtest.Channel(h), nostrtest.Content(""),
		nostrtest.Tag("client-id", uuid.New().String()))
	return c.Publish(c.Sign(tags...))
}

func mustBuzzCommand(t *testing.T, c *e2e.Client, k nostr.Kind, h string, tags ...nostrtest.Option) {
	t.Helper()
	v := buzzCommand(c, k, h, tags...)
	require.True(t, v.OK, v.Message)
}

func starterTags(name string) []nostrtest.Option {
	return []nostrtest.Option{
		nostrtest.Tag("name", name), nostrtest.Tag("visibility", "open"), nostrtest.Tag("channel_type", "stream"),
	}
}

// The phone claims an invite, and then joins or creates two starter channels. It recognizes refusals by their words.
func testPhoneJoinsByInvite(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "phone-invite.example", user(t, "owner"))
	owner := e2e.DialHost(t, c.Gateway(0), host, user(t, "owner"))
	general, news, welcome := uuid.New().String(), uuid.New().String(), uuid.New().String()
	mustBuzzCommand(t, owner, nostr.KindCreateChannel, general, starterTags("general")...)
	mustBuzzCommand(t, owner, nostr.KindCreateChannel, news, starterTags("news")...)
	mustBuzzCommand(t, owner, nostr.KindEditMetadata, news, nostrtest.Tag("name", "news"), nostrtest.Tag("about", ""),
		nostrtest.Tag("join_role", "guest"))
	mustBuzzCommand(t, owner, nostr.KindEditMetadata, news, nostrtest.Tag("auto_join", "true"))
	_, settings := e2e.Get(t, c.Gateway(1), host, user(t, "owner"), "/api/settings")
	require.Contains(t, settings, `"default_channels":["`+news+`"]`)

	code := createInvite(t, c.Gateway(0), host, user(t, "owner"), `{"ttl_secs":3600,"max_uses":null}`)
	status, response := claimInvite(t, c.Gateway(1), host, user(t, "phone"), code)
	require.Equal(t, http.StatusOK, status, response)
	phone := e2e.DialHost(t, c.Gateway(1), host, user(t, "phone"))
	require.Equal(t, "duplicate: channel already exists",
		buzzCommand(phone, nostr.KindCreateChannel, general, starterTags("general")...).Message)
	mustBuzzCommand(t, phone, nostr.KindJoinRequest, general)
	mustBuzzCommand(t, phone, nostr.KindCreateChannel, welcome, starterTags("welcome-everyone")...)

	// The default channel has made the newcomer a reader, who is told of mentions and can react.
	message := owner.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(news), pTag(user(t, "phone")))
	require.Regexp(t, "^restricted: only members can post", buzzCommand(phone, nostr.KindChat, news).Message)
	mustBuzzCommand(t, phone, nostr.KindReaction, news, eTag(message))
	var listed api.ChannelPage
	_, body := e2e.Get(t, c.Gateway(1), host, user(t, "phone"), "/api/channels?id="+news)
	require.NoError(t, json.Unmarshal([]byte(body), &listed))
	require.Equal(t, []string{"guest", "guest"}, []string{listed.Channels[0].Role, listed.Channels[0].JoinRole})
	_, body = e2e.Get(t, c.Gateway(1), host, user(t, "phone"), "/api/unread")
	require.Regexp(t, `"channel":"`+news+`"[^{}]*"mentions":1`, body)
}

func testBuzzInviteTab(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	owner := user(t, "owner")
	host := c.CreateCommunity(t, "invite-tab.example", owner)
	status, refusal := postJSON(t, c.Gateway(0), host, owner, "/api/invites",
		`{"never_expires":true,"confirm_never_expires":true,"max_uses":null}`)
	require.Equal(t, http.StatusBadRequest, status)
	require.Equal(t, "invites that never expire are not allowed on relays that require membership", refusal["error"])

	code := createInvite(t, c.Gateway(0), host, owner, `{"ttl_secs":2592000,"max_uses":null}`)
	var page struct{ Invites []map[string]any }
	_, body := e2e.Get(t, c.Gateway(1), host, owner, "/api/invites")
	require.Contains(t, body, `"next_before":null`)
	require.NoError(t, json.Unmarshal([]byte(body), &page))
	require.Len(t, page.Invites, 1)
	row := page.Invites[0]
	require.Subset(t, row, map[string]any{"status": "active", "use_count": 0.0, "max_uses": nil, "revoked_at": nil})
	require.Regexp(t, `^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`, row["id"])
	require.InDelta(t, 2592000, row["expires_at"].(float64)-row["created_at"].(float64), 0)

	status, revoked := postJSON(t, c.Gateway(1), host, owner, "/api/invites/revoke", `{"id":"`+row["id"].(string)+`"}`)
	require.Equal(t, http.StatusOK, status, revoked)
	require.Equal(t, row["id"], revoked["id"])
	require.Positive(t, revoked["revoked_at"])
	_, refusal = claimInvite(t, c.Gateway(0), host, user(t, "bob"), code)
	require.Equal(t, "invite_invalid", refusal["error"])
	_, refusal = postJSON(t, c.Gateway(1), host, owner, "/api/invites/revoke", `{"code":"`+code+`"}`)
	require.Equal(t, "invite_not_found", refusal["error"])
}

func testBuzzPins(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := uuid.New().String()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	bob := e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	mustBuzzCommand(t, alice, nostr.KindCreateChannel, h, starterTags("pins")...)
	mustBuzzCommand(t, bob, nostr.KindJoinRequest, h)
	message := alice.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(h))
	filter := inChannel(h)
	filter.Kinds = []nostr.Kind{nostr.KindPinnedMessages}
	lists := alice.Subscribe(filter)

	mustBuzzCommand(t, bob, nostr.KindPinMessage, h, eTag(message))
	list := lists.Next()
	require.Equal(t, nostrtest.PubKey(e2e.RelayKey), list.PubKey)
	require.Equal(t, nostr.Tags{{"d", h}, {"h", h}, {"e", message.ID.String()}}, list.Tags)
	require.Equal(t, []*nostr.Event{list}, bob.Query(filter))

	alice.MustPublish(nostrtest.Kind(nostr.KindDeletion), eTag(message))
	require.Equal(t, nostr.Tags{{"d", h}, {"h", h}}, lists.Next().Tags)
}

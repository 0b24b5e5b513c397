package lookup_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/sdk/lookup"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

func TestInviteLink_GivesRelayAndCode(t *testing.T) {
	for link, want := range map[string]string{
		"https://team.example/invite/v2.a-B_1":       "wss://team.example",
		"https://a.b/invite/v2.a-B_1?r=x.y&c=other":  "wss://a.b",
		"http://localhost:3000/#/invite/v2.a-B_1":    "ws://localhost:3000",
		"https://example.com/chat/#/invite/v2.a-B_1": "wss://example.com/chat",
		"https://example.com/chat/invite/v2.a-B_1/":  "wss://example.com/chat",
	} {
		relay, code, ok := lookup.InviteLink(link)
		require.True(t, ok, link)
		require.Equal(t, want, relay)
		require.Equal(t, "v2.a-B_1", code)
	}
	for _, text := range []string{"v2.a-B_1", "https://team.example", "https://team.example/invite/", "ftp://a/invite/b"} {
		_, _, ok := lookup.InviteLink(text)
		require.False(t, ok, text)
	}
}

func TestChannel_NeverTakesAUUIDForAName(t *testing.T) {
	const hidden = "0d9f1c1e-6f0b-4f58-9c57-3a1f4b7f2e10"
	impostor := nostrtest.Event(t, "relay", nostrtest.Kind(nostr.KindChannelMetadata),
		nostrtest.Tag("d", "impostor"), nostrtest.Tag("name", hidden))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, "[%s]", nostrtest.Raw(impostor))
	}))
	defer server.Close()
	c := sdk.New(sdk.Config{URL: server.URL, Key: nostrtest.Key("alice")})
	defer c.Close()
	_, err := lookup.Channel(t.Context(), c, hidden)
	require.ErrorIs(t, err, sdk.ErrNotFound)
}

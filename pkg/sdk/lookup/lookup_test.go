package lookup_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/sdk/lookup"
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

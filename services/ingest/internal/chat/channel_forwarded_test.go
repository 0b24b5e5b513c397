package chat_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

// Agents and workflows trust a message's author, who may have signed it for another community.
func TestPublicCommunity_RejectsForwardedChannelMessage(t *testing.T) {
	f := storetest.New(t)
	f.Community = f.NewCommunity("public.example", api.AccessPublic)
	f.CreateChannel("hall")
	prompt := f.Chat("bob", "hall", "deploy", storetest.P("bot"))
	forwarded := *prompt
	forwarded.Principal = []nostr.PubKey{nostrtest.PubKey("mallory")}
	forwarded.Forwarded = true
	require.Equal(t, "event pubkey does not match authenticated identity", f.Submit(&forwarded).Message)
	f.MustAccept(prompt)
}

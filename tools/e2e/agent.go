package e2e

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// Attestation returns the NIP-OA tag with which owner attests to agent. Both are nostrtest key
// names.
func Attestation(tb testing.TB, owner, agent, conditions string) nostr.Tag {
	tb.Helper()
	tag, err := auth.Attest(nostrtest.Key(owner), nostrtest.PubKey(agent), conditions)
	require.NoError(tb, err)
	return tag
}

// DialAgent is like DialHost but presents an attestation from owner.
func DialAgent(tb testing.TB, url, host, name, owner string) *Client {
	tb.Helper()
	return DialHost(tb, url, host, name, nostrtest.Tag(Attestation(tb, owner, name, "")...))
}

// AttestationHeader encodes an attestation as an HTTP header value.
func AttestationHeader(tb testing.TB, tag nostr.Tag) string {
	tb.Helper()
	text, err := json.Marshal(tag)
	require.NoError(tb, err)
	return string(text)
}

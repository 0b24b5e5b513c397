package nip44

import (
	"encoding/base64"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// The peer can authenticate any length, including one that exceeds the payload.
func TestDecrypt_ChecksTheStatedLength(t *testing.T) {
	key, err := nostr.ParseSecretKey(strings.Repeat("1", 64))
	require.NoError(t, err)
	for length, want := range map[byte]error{0: ErrInvalid, 32: nil, 33: ErrInvalid} {
		payload := make([]byte, headBytes+2+32)
		payload[0] = version
		payload[headBytes+1] = length
		stream, macKey, err := messageKeys(key, key.PubKey(), payload[1:headBytes])
		require.NoError(t, err)
		stream.XORKeyStream(payload[headBytes:], payload[headBytes:])
		encoded := base64.StdEncoding.EncodeToString(slices.Concat(payload, authenticate(macKey, payload[1:])))
		_, err = Decrypt(key, key.PubKey(), encoded)
		require.ErrorIs(t, err, want, length)
	}
}

package nip44_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nip44"
)

// example is the payload that NIP-44 gives for the text "a" between the secret keys 1 and 2.
const example = "AgAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAABee0G5VSK0/9YypIObAtDKfYEAjD35uVkHyB0F4DwrcNaCXlCWZKaArsG" +
	"rY6M9wnuTMxWfp1RTN9Xga8no+kF5Vsb"

func key(tb testing.TB, digit string) *nostr.SecretKey {
	tb.Helper()
	k, err := nostr.ParseSecretKey(strings.Repeat("0", 63) + digit)
	require.NoError(tb, err)
	return k
}

func TestDecrypt_ReadsTheSpecsExample(t *testing.T) {
	text, err := nip44.Decrypt(key(t, "2"), key(t, "1").PubKey(), example)
	require.NoError(t, err)
	require.Equal(t, "a", text)
	_, err = nip44.Decrypt(key(t, "3"), key(t, "1").PubKey(), example)
	require.ErrorIs(t, err, nip44.ErrInvalid)
	_, err = nip44.Decrypt(key(t, "2"), key(t, "1").PubKey(), strings.Replace(example, "5Vsb", "5Vsc", 1))
	require.ErrorIs(t, err, nip44.ErrInvalid, "only the MAC is wrong")
}

func TestEncrypt_LimitsLength(t *testing.T) {
	encrypt := func(n int) error {
		_, err := nip44.Encrypt(key(t, "1"), key(t, "2").PubKey(), strings.Repeat("a", n))
		return err
	}
	require.NoError(t, encrypt(65535))
	require.ErrorContains(t, encrypt(65536), "1 to 65535")
	require.ErrorContains(t, encrypt(0), "1 to 65535")
}

func FuzzDecrypt(f *testing.F) {
	alice := key(f, "1")
	bob := key(f, "2")
	for _, n := range []int{1, 32, 33, 257, 65535} {
		f.Add(strings.Repeat("A", n))
	}
	f.Add(strings.Replace(example, "ee0G", "ee0H", 1))
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := nip44.Decrypt(bob, alice.PubKey(), text); err == nil {
			require.Equal(t, "a", got)
		}
		if payload, err := nip44.Encrypt(alice, bob.PubKey(), text); err == nil {
			got, err := nip44.Decrypt(bob, alice.PubKey(), payload)
			require.NoError(t, err)
			require.Equal(t, text, got)
		}
	})
}

package nostr_test

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/csv"
	"encoding/hex"
	"os"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// signedEvents returns n distinct events, signed round-robin by the given number of authors.
func signedEvents(tb testing.TB, n, authors int) []*nostr.Event {
	tb.Helper()
	keys := make([]*nostr.SecretKey, authors)
	for i := range keys {
		seed := sha256.Sum256(binary.BigEndian.AppendUint64(nil, uint64(i)))
		k, err := nostr.ParseSecretKey(nostr.ID(seed).String())
		require.NoError(tb, err)
		keys[i] = k
	}
	events := make([]*nostr.Event, n)
	for i := range events {
		events[i] = &nostr.Event{Kind: nostr.KindText, CreatedAt: int64(i), Content: "event"}
		require.NoError(tb, events[i].Sign(keys[i%authors]))
	}
	return events
}

// cloneEvents returns shallow copies of events.
func cloneEvents(events []*nostr.Event) []*nostr.Event {
	out := make([]*nostr.Event, len(events))
	for i, e := range events {
		c := *e
		out[i] = &c
	}
	return out
}

func TestVerifyEach_MatchesVerify(t *testing.T) {
	t.Parallel()
	pool := signedEvents(t, 40, 7)
	rapid.Check(t, func(t *rapid.T) {
		events := cloneEvents(rapid.SliceOfN(rapid.SampledFrom(pool), 0, 24).Draw(t, "events"))
		for range rapid.IntRange(-4, 3).Draw(t, "corruptions") {
			if len(events) == 0 {
				break
			}
			corrupt(t, rapid.SampledFrom(events).Draw(t, "event"))
		}
		want, bad := make([]error, len(events)), false
		for i, e := range events {
			want[i] = e.Verify()
			bad = bad || want[i] != nil
		}
		if !bad {
			want = nil
		}
		require.Equal(t, want, nostr.VerifyEach(events))
	})
}

func corrupt(t *rapid.T, e *nostr.Event) {
	switch rapid.IntRange(0, 6).Draw(t, "how") {
	case 0:
		e.Content += "!"
	case 1:
		e.Sig[rapid.IntRange(0, 63).Draw(t, "byte")] ^= 1 << rapid.IntRange(0, 7).Draw(t, "bit")
	case 2:
		e.PubKey[rapid.IntRange(0, 31).Draw(t, "byte")] ^= 1
		e.ID = e.ComputeID()
	case 3: // negated s
		var s btcec.ModNScalar
		s.SetByteSlice(e.Sig[32:])
		b := s.Negate().Bytes()
		copy(e.Sig[32:], b[:])
	case 4: // r ≥ p
		for i := range e.Sig[:32] {
			e.Sig[i] = 0xff
		}
	case 5: // s ≥ n
		for i := range e.Sig[32:] {
			e.Sig[32+i] = 0xff
		}
	case 6:
		e.Sig = nostr.Sig{}
	}
}

// The two errors would cancel out if the batch coefficients were equal.
func TestVerifyEach_RejectsOffsettingSignatures(t *testing.T) {
	t.Parallel()
	events := cloneEvents(signedEvents(t, 16, 16))
	require.Nil(t, nostr.VerifyEach(events))
	for i, delta := range map[int]uint32{3: 5, 11: 5} {
		var s, d btcec.ModNScalar
		s.SetByteSlice(events[i].Sig[32:])
		d.SetInt(delta)
		if i == 11 {
			d.Negate()
		}
		b := s.Add(&d).Bytes()
		copy(events[i].Sig[32:], b[:])
	}
	errs := nostr.VerifyEach(events)
	require.Len(t, errs, len(events))
	for i, err := range errs {
		if i == 3 || i == 11 {
			require.ErrorIs(t, err, nostr.ErrBadSignature)
		} else {
			require.NoError(t, err)
		}
	}
}

func TestSign_BIP340Vectors(t *testing.T) {
	t.Parallel()
	f, err := os.Open("bip340/testdata/vectors.csv")
	require.NoError(t, err)
	defer f.Close()
	rows, err := csv.NewReader(f).ReadAll()
	require.NoError(t, err)
	require.Len(t, rows, 1+19)
	decode := func(s string) []byte {
		b, err := hex.DecodeString(s)
		require.NoError(t, err)
		return b
	}
	for _, row := range rows[1:] {
		name, secret, msg := row[0], strings.ToLower(row[1]), decode(row[4])
		if len(msg) != 32 {
			continue
		}
		pub, want := nostr.PubKey(decode(row[2])), nostr.Sig(decode(row[5]))
		require.Equal(t, row[6] == "TRUE", nostr.VerifySignature(&pub, (*[32]byte)(msg), &want), name)
		if secret == "" {
			continue
		}
		key, err := nostr.ParseSecretKey(secret)
		require.NoError(t, err, name)
		require.Equal(t, pub, key.PubKey(), name)

		// SignDigest uses no auxiliary data, so compare it with a reference that reproduces the vector.
		private, _ := btcec.PrivKeyFromBytes(decode(secret))
		reference := func(aux [32]byte) nostr.Sig {
			sig, err := schnorr.Sign(private, msg, schnorr.CustomNonce(aux))
			require.NoError(t, err, name)
			return nostr.Sig(sig.Serialize())
		}
		require.Equal(t, want, reference([32]byte(decode(row[3]))), name)
		got, err := key.SignDigest((*[32]byte)(msg))
		require.NoError(t, err, name)
		require.Equal(t, reference([32]byte{}), got, name)
	}
}

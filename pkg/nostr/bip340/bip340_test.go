package bip340

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/csv"
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// vector is one of the official BIP-340 test vectors.
type vector struct {
	Item
	name  string
	valid bool
}

func loadVectors(tb testing.TB) []vector {
	tb.Helper()
	f, err := os.Open("testdata/vectors.csv")
	require.NoError(tb, err)
	defer f.Close()
	rows, err := csv.NewReader(f).ReadAll()
	require.NoError(tb, err)
	require.Len(tb, rows, 1+19)
	var vectors []vector
	for _, r := range rows[1:] {
		packed, err := hex.DecodeString(r[2] + r[5] + r[4])
		require.NoError(tb, err)
		vectors = append(vectors, vector{Item: unpack(packed), name: r[0] + " " + r[7], valid: r[6] == "TRUE"})
	}
	return vectors
}

// pack concatenates the public key, signature and message. unpack reverses it.
func pack(item Item) []byte { return slices.Concat(item.PubKey[:], item.Sig[:], item.Msg) }

func unpack(b []byte) Item {
	return Item{PubKey: (*[32]byte)(b), Sig: (*[64]byte)(b[32:]), Msg: b[96:]}
}

// sign uses btcec to sign the hash of msg with a key derived from keyIndex.
func sign(t require.TestingT, keyIndex int, msg []byte) Item {
	secret, digest := sha256.Sum256(fmt.Append(nil, keyIndex)), sha256.Sum256(msg)
	key, pub := btcec.PrivKeyFromBytes(secret[:])
	sig, err := schnorr.Sign(key, digest[:])
	require.NoError(t, err)
	return unpack(slices.Concat(schnorr.SerializePubKey(pub), sig.Serialize(), digest[:]))
}

// validItems returns n distinct items, signed round-robin with the given number of keys.
func validItems(t require.TestingT, n, keys int) []Item {
	items := make([]Item, n)
	for i := range items {
		items[i] = sign(t, i%keys, fmt.Append(nil, i))
	}
	return items
}

func btcecVerify(item Item) bool {
	pub, err := schnorr.ParsePubKey(item.PubKey[:])
	if err != nil {
		return false
	}
	sig, err := schnorr.ParseSignature(item.Sig[:])
	return err == nil && sig.Verify(item.Msg, pub)
}

func TestVerify_Vectors(t *testing.T) {
	t.Parallel()
	for _, v := range loadVectors(t) {
		require.Equal(t, v.valid, Verify(v.PubKey, v.Msg, v.Sig), v.name)
	}
}

func TestVerifyBatch_Vectors(t *testing.T) {
	t.Parallel()
	valid := validItems(t, 12, 12)
	for _, v := range loadVectors(t) {
		require.Equal(t, v.valid, VerifyBatch(append(slices.Clone(valid), v.Item)), v.name)
	}
}

// s and s+n are the same scalar, so accepting s ≥ n would make signatures malleable.
func TestVerify_RejectsOutOfRangeS(t *testing.T) {
	t.Parallel()
	v := loadVectors(t)[0]
	copy(v.Sig[32:], slices.Repeat([]byte{0xff}, 32))
	require.False(t, Verify(v.PubKey, v.Msg, v.Sig))
}

func TestVerify_DoesNotAllocate(t *testing.T) {
	v := loadVectors(t)[0]
	require.Zero(t, testing.AllocsPerRun(10, func() { Verify(v.PubKey, v.Msg, v.Sig) }))
}

func TestVerify_MatchesBtcec(t *testing.T) {
	t.Parallel()
	valid := validItems(t, 40, 7)
	rapid.Check(t, func(t *rapid.T) {
		b := pack(sign(t, 0, rapid.SliceOf(rapid.Byte()).Draw(t, "message")))
		if bit := rapid.IntRange(-200, 8*len(b)-1).Draw(t, "flipped bit"); bit >= 0 {
			b[bit/8] ^= 1 << (bit % 8)
		}
		item := unpack(b)
		batch := append(rapid.SliceOfN(rapid.SampledFrom(valid), 0, 24).Draw(t, "batch"), item)
		want := btcecVerify(item)
		require.Equal(t, want, Verify(item.PubKey, item.Msg, item.Sig))
		require.Equal(t, want, VerifyBatch(batch))
	})
}

// FuzzVerify compares Verify and VerifyBatch with btcec. Random bytes are never a valid signature,
// so it signs a message and XORs mask into the packed result. An empty mask leaves it valid.
func FuzzVerify(f *testing.F) {
	valid := validItems(f, 255, 64)
	f.Add(0, []byte("valid"), []byte(nil), uint8(255), uint8(7))
	for i, v := range loadVectors(f) {
		if len(v.Msg) == sha256.Size {
			// This mask turns the signed item into the test vector.
			mask := pack(v.Item)
			subtle.XORBytes(mask, mask, pack(sign(f, 0, nil)))
			f.Add(0, []byte(nil), mask, uint8(i), uint8(i/2))
		}
	}
	f.Fuzz(func(t *testing.T, keyIndex int, msg, mask []byte, batchSize, position uint8) {
		b := pack(sign(t, keyIndex, msg))
		subtle.XORBytes(b, b, mask)
		item := unpack(b)
		batch := slices.Insert(slices.Clone(valid[:batchSize]), int(min(position, batchSize)), item)
		want := btcecVerify(item)
		require.Equal(t, want, Verify(item.PubKey, item.Msg, item.Sig), "Verify")
		require.Equal(t, want, VerifyBatch(batch), "VerifyBatch")
	})
}

// BenchmarkVerifyBatch compares the cost per signature of batch and individual verification.
func BenchmarkVerifyBatch(b *testing.B) {
	const maxBatch = 512
	item := sign(b, 0, nil)
	b.Run("individual", func(b *testing.B) {
		for b.Loop() {
			require.True(b, Verify(item.PubKey, item.Msg, item.Sig))
		}
	})
	for _, keys := range []int{maxBatch, 16} {
		items := validItems(b, maxBatch, keys)
		for n := 4; n <= maxBatch; n *= 2 {
			b.Run(fmt.Sprintf("keys=%d/batch=%d", keys, n), func(b *testing.B) {
				for b.Loop() {
					require.True(b, VerifyBatch(items[:n]))
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/sig")
			})
		}
	}
}

// Without the random coefficients, the two errors would cancel out.
func TestVerifyBatch_RejectsSwappedScalars(t *testing.T) {
	t.Parallel()
	items := validItems(t, 8, 1)
	a, b := (*[32]byte)(items[0].Sig[32:]), (*[32]byte)(items[1].Sig[32:])
	*a, *b = *b, *a
	require.False(t, VerifyBatch(items))
}

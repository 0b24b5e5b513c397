package bip340

import (
	"encoding/binary"
	"math"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// scalars generates scalars, biased toward edge cases.
func scalars() *rapid.Generator[btcec.ModNScalar] {
	return rapid.Custom(func(t *rapid.T) btcec.ModNScalar {
		var k btcec.ModNScalar
		if rapid.Bool().Draw(t, "small") {
			k.SetInt(rapid.Uint32Range(0, 3).Draw(t, "k"))
		} else {
			b := [32]byte(rapid.SliceOfN(rapid.Byte(), 32, 32).Draw(t, "k"))
			k.SetBytes(&b)
		}
		if rapid.Bool().Draw(t, "negative") {
			k.Negate()
		}
		if rapid.IntRange(0, 3).Draw(t, "lambda") == 0 {
			k.Mul(negLambda)
		}
		return k
	})
}

func TestSplit(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		k := scalars().Draw(t, "k")
		k1, k2 := split(&k)
		sum := new(btcec.ModNScalar).Mul2(&k2, negLambda)
		sum.Negate().Add(&k1)
		require.True(t, sum.Equals(&k))
		for _, half := range []*btcec.ModNScalar{&k1, &k2} {
			if half.IsOverHalfOrder() {
				half.Negate()
			}
			l := limbs(half)
			require.Zero(t, l[2]|l[3])
		}
	})
}

// The constants must satisfy λ·(x, y) = (β·x, y).
func TestEndomorphism(t *testing.T) {
	t.Parallel()
	var one btcec.ModNScalar
	one.SetInt(1)
	var g, byLambda btcec.JacobianPoint
	btcec.ScalarBaseMultNonConst(&one, &g)
	lambda := *negLambda
	btcec.ScalarMultNonConst(lambda.Negate(), &g, &byLambda)
	byLambda.ToAffine()
	g.X.Mul(beta).Normalize()
	require.True(t, g.X.Equals(&byLambda.X))
	require.True(t, g.Y.Equals(&byLambda.Y))
}

func TestRecode(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		limb := rapid.OneOf(rapid.Uint64(), rapid.SampledFrom([]uint64{0, 1, math.MaxUint64, 1 << 63}))
		k := [2]uint64{limb.Draw(t, "low"), limb.Draw(t, "high")}
		c := rapid.IntRange(2, 12).Draw(t, "c")
		digits := make([]int16, windowCount(c))
		recode(digits, k, c)

		var want, got, power, base btcec.ModNScalar
		var b [16]byte
		binary.BigEndian.PutUint64(b[:8], k[1])
		binary.BigEndian.PutUint64(b[8:], k[0])
		want.SetByteSlice(b[:])
		power.SetInt(1)
		base.SetInt(1 << c)
		for _, d := range digits {
			require.LessOrEqual(t, int(d), 1<<(c-1))
			require.GreaterOrEqual(t, int(d), -(1 << (c - 1)))
			var term btcec.ModNScalar
			if d < 0 {
				term.SetInt(uint32(-d)).Negate()
			} else {
				term.SetInt(uint32(d))
			}
			got.Add(term.Mul(&power))
			power.Mul(&base)
		}
		require.True(t, want.Equals(&got))
	})
}

// The points are drawn from a small set and its negations, so that doublings and cancellations
// occur inside the buckets.
func TestSum_MatchesNaiveMultiplication(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(0, 20).Draw(t, "n")
		s := newSum(n)
		var want btcec.JacobianPoint
		for range n {
			var p, product btcec.JacobianPoint
			var k btcec.ModNScalar
			k.SetInt(rapid.Uint32Range(1, 4).Draw(t, "point"))
			if rapid.Bool().Draw(t, "negative") {
				k.Negate()
			}
			btcec.ScalarBaseMultNonConst(&k, &p)
			p.ToAffine()
			if rapid.Bool().Draw(t, "half") {
				half := [2]uint64{rapid.Uint64().Draw(t, "low"), rapid.Uint64().Draw(t, "high")}
				s.addHalf(half, &p)
				var b [16]byte
				binary.BigEndian.PutUint64(b[:8], half[1])
				binary.BigEndian.PutUint64(b[8:], half[0])
				k.SetByteSlice(b[:])
			} else {
				k = scalars().Draw(t, "k")
				full := k
				s.addFull(&full, &p)
			}
			btcec.ScalarMultNonConst(&k, &p, &product)
			btcec.AddNonConst(&want, &product, &want)
		}
		got := s.total()
		want.ToAffine()
		got.ToAffine()
		require.True(t, want.X.Equals(&got.X))
		require.True(t, want.Y.Equals(&got.Y))
	})
}

package bip340

import (
	"crypto/rand"

	"github.com/consensys/gnark-crypto/ecc"
	"github.com/consensys/gnark-crypto/ecc/secp256k1"
	"github.com/consensys/gnark-crypto/ecc/secp256k1/fp"
	"github.com/consensys/gnark-crypto/ecc/secp256k1/fr"
	lru "github.com/hashicorp/golang-lru/v2"
)

// Item is one signature in a batch. PubKey and Sig must not be nil.
type Item struct {
	PubKey *[32]byte
	Msg    []byte
	Sig    *[64]byte
}

// VerifyBatch reports whether all signatures are valid, without identifying the invalid signatures.
// A valid signature satisfies s·G = R + e·P, so a valid batch satisfies
//
//	−(Σ aᵢ·sᵢ)·G + Σ aᵢ·Rᵢ + Σ (aᵢ·eᵢ)·Pᵢ = 0
//
// for any coefficients aᵢ. With random 128-bit coefficients, an invalid batch passes with
// probability 2⁻¹²⁸. They must be unpredictable, or an attacker could craft invalid signatures that
// cancel out. Terms that share a public key are combined before the multiplication.
func VerifyBatch(items []Item) bool {
	points := make([]secp256k1.G1Affine, 1, 1+2*len(items))
	scalars := make([]fr.Element, 1, cap(points))
	_, points[0] = secp256k1.Generators()
	keyIndex := make(map[[32]byte]int, len(items))
	for _, item := range items {
		r, ok := liftAffine((*[32]byte)(item.Sig[:32]))
		var s fr.Element
		if !ok || s.SetBytesCanonical(item.Sig[32:]) != nil {
			return false
		}
		a := randomCoefficient()
		points = append(points, r)
		scalars = append(scalars, a)
		scalars[0].Sub(&scalars[0], s.Mul(&s, &a))

		i, seen := keyIndex[*item.PubKey]
		if !seen {
			p, ok := liftKey(item.PubKey)
			if !ok {
				return false
			}
			i = len(points)
			keyIndex[*item.PubKey] = i
			points = append(points, p)
			scalars = append(scalars, fr.Element{})
		}
		digest := challenge(item.Sig, item.PubKey, item.Msg)
		e := new(fr.Element).SetBytes(digest[:])
		scalars[i].Add(&scalars[i], e.Mul(e, &a))
	}
	// Callers limit CPU use by the number of concurrent batches, so a batch uses only one CPU.
	sum, err := new(secp256k1.G1Jac).MultiExp(points, scalars, ecc.MultiExpConfig{NbTasks: 1})
	return err == nil && sum.Z.IsZero()
}

// randomCoefficient returns an unpredictable 128-bit scalar.
func randomCoefficient() (a fr.Element) {
	var b [fr.Bytes]byte
	_, _ = rand.Read(b[fr.Bytes/2:]) // never returns an error
	a.SetBytes(b[:])
	return a
}

// liftAffine returns the point with the given x and an even y, or false if there is none.
func liftAffine(x *[32]byte) (p secp256k1.G1Affine, ok bool) {
	if p.X.SetBytesCanonical(x[:]) != nil {
		return p, false
	}
	_, b := secp256k1.CurveCoefficients()
	var ySquared fp.Element
	ySquared.Square(&p.X).Mul(&ySquared, &p.X).Add(&ySquared, &b)
	if p.Y.Sqrt(&ySquared) == nil {
		return p, false
	}
	if p.Y.Bits()[0]&1 == 1 {
		p.Y.Neg(&p.Y)
	}
	return p, true
}

// liftedKeys caches the points of recent public keys in at most 4 MiB.
var liftedKeys, _ = lru.New[[32]byte, secp256k1.G1Affine](1 << 14)

// liftKey is liftAffine with a cache, which saves a square root for each repeated author.
func liftKey(pub *[32]byte) (secp256k1.G1Affine, bool) {
	if p, ok := liftedKeys.Get(*pub); ok {
		return p, true
	}
	p, ok := liftAffine(pub)
	if ok {
		liftedKeys.Add(*pub, p)
	}
	return p, ok
}

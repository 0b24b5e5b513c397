package bip340

import (
	"crypto/rand"
	"encoding/binary"

	"github.com/btcsuite/btcd/btcec/v2"
)

// Item is one signature in a batch. PubKey and Sig must not be nil.
type Item struct {
	PubKey *[32]byte
	Msg    []byte
	Sig    *[64]byte
}

// VerifyBatch reports whether all signatures are valid, without identifying the invalid ones. A
// valid signature satisfies s·G = R + e·P, so a valid batch satisfies
//
//	(Σ aᵢ·sᵢ)·G = Σ aᵢ·Rᵢ + Σ (aᵢ·eᵢ)·Pᵢ
//
// for any coefficients aᵢ. With random 128-bit coefficients, an invalid batch passes with
// probability 2⁻¹²⁸. They must be unpredictable, or an attacker could craft invalid signatures that
// cancel out. Terms that share a public key are combined before the multiplication.
func VerifyBatch(items []Item) bool {
	var (
		terms  = newSum(len(items))
		s      btcec.ModNScalar
		byKey  = make(map[[32]byte]*btcec.ModNScalar, len(items))
		random = make([]byte, 16*len(items))
	)
	_, _ = rand.Read(random) // never returns an error
	for i, item := range items {
		// Rᵢ is the point with x = r and an even y.
		var r btcec.JacobianPoint
		if !liftX((*[32]byte)(item.Sig[:32]), &r) {
			return false
		}
		var term, a btcec.ModNScalar
		if term.SetByteSlice(item.Sig[32:]) {
			return false // s ≥ n
		}
		half := [2]uint64{binary.BigEndian.Uint64(random[16*i+8:]), binary.BigEndian.Uint64(random[16*i:])}
		a.SetByteSlice(random[16*i : 16*i+16])
		terms.addHalf(half, &r)
		s.Add(term.Mul(&a))

		term = challenge(item.Sig, item.PubKey, item.Msg)
		term.Mul(&a)
		if k, ok := byKey[*item.PubKey]; ok {
			k.Add(&term)
		} else {
			byKey[*item.PubKey] = &term
		}
	}
	for pub, k := range byKey {
		var p btcec.JacobianPoint
		if !liftX(&pub, &p) {
			return false
		}
		terms.addFull(k, &p)
	}
	var difference btcec.JacobianPoint
	s.Negate()
	btcec.ScalarBaseMultNonConst(&s, &difference)
	total := terms.total()
	btcec.AddNonConst(&difference, &total, &difference)
	return (difference.X.IsZero() && difference.Y.IsZero()) || difference.Z.IsZero()
}

// Package bip340 verifies BIP-340 Schnorr signatures over secp256k1, individually or in batches.
//
// Verify builds on btcec's group arithmetic. btcec's own verifier is not used because it allocates
// on every call and does not reject s ≥ n as BIP-340 requires. VerifyBatch builds on gnark-crypto's
// multi-scalar multiplication.
//
// The code is not constant time and handles only public data. It is tested against the BIP-340
// vectors and fuzzed against btcec. All functions are safe for concurrent use.
package bip340

import (
	"crypto/sha256"

	"github.com/btcsuite/btcd/btcec/v2"
)

// Verify reports whether sig is a valid signature of msg by the x-only public key pub. msg may have
// any length. Verify does not allocate for messages of up to 32 bytes.
func Verify(pub *[32]byte, msg []byte, sig *[64]byte) bool {
	var p, sG, eP, r btcec.JacobianPoint
	if !liftX(pub, &p) {
		return false
	}
	var rx btcec.FieldVal
	if rx.SetByteSlice(sig[:32]) {
		return false // r ≥ p
	}
	var s btcec.ModNScalar
	if s.SetByteSlice(sig[32:]) {
		return false // s ≥ n
	}
	var e btcec.ModNScalar
	e.SetBytes(new(challenge(sig, pub, msg)))

	// R = s·G − e·P must be finite, with an even y and x = r.
	e.Negate()
	btcec.ScalarBaseMultNonConst(&s, &sG)
	btcec.ScalarMultNonConst(&e, &p, &eP)
	btcec.AddNonConst(&sG, &eP, &r)
	if (r.X.IsZero() && r.Y.IsZero()) || r.Z.IsZero() {
		return false
	}
	r.ToAffine()
	return !r.Y.IsOdd() && rx.Equals(&r.X)
}

// liftX sets p to the point with the given x and an even y. It returns false if there is none.
func liftX(x *[32]byte, p *btcec.JacobianPoint) bool {
	if p.X.SetByteSlice(x[:]) {
		return false // x ≥ p
	}
	if !btcec.DecompressY(&p.X, false, &p.Y) {
		return false
	}
	p.Y.Normalize()
	p.Z.SetInt(1)
	return true
}

// challengeTag is SHA-256("BIP0340/challenge") twice, the prefix of the tagged hash.
var challengeTag = func() (t [64]byte) {
	h := sha256.Sum256([]byte("BIP0340/challenge"))
	copy(t[:32], h[:])
	copy(t[32:], h[:])
	return t
}()

// challenge returns taggedHash(r ‖ pub ‖ msg), which is e mod n. The buffer is sized so that a
// 32-byte message stays on the stack.
func challenge(sig *[64]byte, pub *[32]byte, msg []byte) [32]byte {
	in := make([]byte, 0, 160)
	in = append(in, challengeTag[:]...)
	in = append(in, sig[:32]...)
	in = append(in, pub[:]...)
	in = append(in, msg...)
	return sha256.Sum256(in)
}

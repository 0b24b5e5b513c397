package nostr

import (
	"errors"

	"github.com/apiary-relay/apiary/pkg/nostr/bip340"
)

var (
	// ErrBadID is returned when an event's ID is not the hash of its canonical form.
	ErrBadID = errors.New("event id does not match its content")
	// ErrBadSignature is returned when the signature does not match the ID and public key, or the
	// public key is not on the curve.
	ErrBadSignature = errors.New("event signature is not valid")
)

// CheckID returns ErrBadID unless ID is the hash of the canonical form.
func (e *Event) CheckID() error {
	if e.ComputeID() != e.ID {
		return ErrBadID
	}
	return nil
}

// CheckSignature returns ErrBadSignature unless Sig is a valid signature of ID. It does not check
// that ID matches the content, so use Verify for untrusted events.
func (e *Event) CheckSignature() error {
	if !VerifySignature(&e.PubKey, (*[32]byte)(&e.ID), &e.Sig) {
		return ErrBadSignature
	}
	return nil
}

// Verify checks the ID and then the signature, returning ErrBadID or ErrBadSignature. It takes
// about 150 µs of CPU time, so servers should limit its concurrency. VerifyEach is faster for many
// events.
func (e *Event) Verify() error {
	if err := e.CheckID(); err != nil {
		return err
	}
	return e.CheckSignature()
}

// VerifySignature reports whether sig is pub's BIP-340 signature of the digest msg.
func VerifySignature(pub *PubKey, msg *[32]byte, sig *Sig) bool {
	return bip340.Verify((*[32]byte)(pub), msg[:], (*[64]byte)(sig))
}

// minBatch is the smallest batch that is faster than individual verification, as measured by
// BenchmarkVerifyBatch in package bip340.
const minBatch = 8

// VerifyEach verifies the ID and signature of each event. It returns nil if all events are valid.
// Otherwise it returns one entry per event: nil, ErrBadID or ErrBadSignature.
//
// Signatures are verified as a batch when there are enough of them. A batch of 64 events takes
// about a third of the CPU time of 64 calls to Event.Verify, and less if authors repeat.
//
// If the batch fails, each signature is verified individually, for a total of about 1.4 times the
// unbatched cost. Bisecting would cost about the same for one bad signature, and much more when an
// attacker sends many.
//
// VerifyEach uses one CPU and does not retain events.
func VerifyEach(events []*Event) []error {
	var errs []error
	reject := func(i int, err error) {
		if errs == nil {
			errs = make([]error, len(events))
		}
		errs[i] = err
	}
	batch := make([]bip340.Item, 0, len(events))
	for i, e := range events {
		if err := e.CheckID(); err != nil {
			reject(i, err)
			continue
		}
		batch = append(batch, bip340.Item{PubKey: (*[32]byte)(&e.PubKey), Msg: e.ID[:], Sig: (*[64]byte)(&e.Sig)})
	}
	if len(batch) >= minBatch && bip340.VerifyBatch(batch) {
		return errs
	}
	for i, e := range events {
		if errs != nil && errs[i] != nil {
			continue
		}
		if err := e.CheckSignature(); err != nil {
			reject(i, err)
		}
	}
	return errs
}

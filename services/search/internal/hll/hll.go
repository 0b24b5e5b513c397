// Package hll computes NIP-45 HyperLogLog sketches. Clients merge the sketches from several relays
// to estimate the number of distinct authors that match a filter.
package hll

import (
	"crypto/sha256"
	"math/bits"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Registers is a sketch in NIP-45 encoding: 256 one-byte registers.
type Registers [256]byte

// Add adds an author to the sketch. offset is the result of Offset, from 8 to 23.
func (r *Registers) Add(author nostr.PubKey, offset int) {
	zeros := 0
	for _, b := range author[offset+1:] {
		zeros += bits.LeadingZeros8(b)
		if b != 0 {
			break
		}
	}
	register := &r[author[offset]]
	*register = max(*register, byte(zeros+1))
}

// Offset returns the index of the public key byte that selects a register. It returns false unless
// there is exactly one filter, with one tag condition that has one value.
func Offset(filters []*nostr.Filter) (int, bool) {
	if len(filters) != 1 || len(filters[0].Tags) != 1 || len(filters[0].Tags[0].Values) != 1 {
		return 0, false
	}
	const position = 32 // index of the hex digit that determines the offset
	digit, err := strconv.ParseUint(hexOf(filters[0].Tags[0].Values[0])[position:position+1], 16, 8)
	return int(digit) + 8, err == nil
}

// hexOf maps a tag value to 64 hex digits. An ID or key maps to itself, an address to its key, and
// anything else to its SHA-256 hash.
func hexOf(value string) string {
	if id, err := nostr.ParseID(value); err == nil {
		return id.String()
	}
	if kind, rest, ok := strings.Cut(value, ":"); ok {
		key, _, ok := strings.Cut(rest, ":")
		if _, err := strconv.ParseUint(kind, 10, 16); err == nil && ok {
			if id, err := nostr.ParseID(key); err == nil {
				return id.String()
			}
		}
	}
	return nostr.ID(sha256.Sum256([]byte(value))).String()
}

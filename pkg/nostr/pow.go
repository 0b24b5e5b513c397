package nostr

import (
	"math/bits"
	"strconv"
)

// LeadingZeroBits returns the ID's proof-of-work difficulty (NIP-13), from 0 to 256.
func (id ID) LeadingZeroBits() int {
	n := 0
	for _, b := range id {
		n += bits.LeadingZeros8(b)
		if b != 0 {
			break
		}
	}
	return n
}

// CommittedDifficulty returns the target difficulty in the third element of the first nonce tag
// (NIP-13). It returns false if the target is missing or is not an integer from 0 to 256.
func (e *Event) CommittedDifficulty() (int, bool) {
	for t := range e.Tags.All("nonce") {
		if len(t) < 3 {
			return 0, false
		}
		n, err := strconv.ParseUint(t[2], 10, 16)
		if err != nil || n > 8*uint64(len(ID{})) {
			return 0, false
		}
		return int(n), true
	}
	return 0, false
}

// Package negentropy implements version 1 of the set reconciliation protocol in NIP-77.
//
// A message divides the sorted events into ranges. Each side compares the other's range
// fingerprints with its own and splits the ranges that differ, until they are small enough to list.
// Neither side keeps any state except its Set.
package negentropy

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"math/bits"
	"slices"
	"sort"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

const (
	version = 0x61

	modeSkip        = 0
	modeFingerprint = 1
	modeIDList      = 2

	// buckets is the number of ranges into which a differing range is split.
	buckets          = 16
	fingerprintBytes = 16
	idBytes          = len(nostr.ID{})
	// headroom is enough for one split range and the end of the message.
	headroom = 2048
)

// ErrMalformed is returned for a message that violates the protocol.
var ErrMalformed = errors.New("malformed negentropy message")

// Item identifies an event.
type Item struct {
	CreatedAt int64
	ID        nostr.ID
}

var infinity = Item{CreatedAt: math.MaxInt64}

func compare(a, b Item) int {
	if a.CreatedAt != b.CreatedAt {
		return cmp.Compare(a.CreatedAt, b.CreatedAt)
	}
	return bytes.Compare(a.ID[:], b.ID[:])
}

// Set is a sorted list of distinct items. Its methods do not modify it.
type Set []Item

// NewSet sorts items in place. It drops duplicates and timestamps that the protocol cannot express.
func NewSet(items []Item) Set {
	slices.SortFunc(items, compare)
	return Set(slices.Compact(items)).Between(0, infinity.CreatedAt-1)
}

// Between returns the items created from since to until, inclusive.
func (s Set) Between(since, until int64) Set {
	s = s[s.index(Item{CreatedAt: since}):]
	return s[:sort.Search(len(s), func(i int) bool { return s[i].CreatedAt > until })]
}

// index returns the number of items below bound.
func (s Set) index(bound Item) int {
	i, _ := slices.BinarySearchFunc(s, bound, compare)
	return i
}

// Diff is the client's result.
type Diff struct {
	// Have holds the IDs that only the client has, and Need those that only the relay has.
	Have, Need map[nostr.ID]bool
}

// NewDiff returns an empty Diff.
func NewDiff() *Diff { return &Diff{Have: map[nostr.ID]bool{}, Need: map[nostr.ID]bool{}} }

// add compares the two sides of one range. theirs holds concatenated IDs.
func (d *Diff) add(ours Set, theirs []byte) {
	need := make(map[nostr.ID]bool, len(theirs)/idBytes)
	for id := range slices.Chunk(theirs, idBytes) {
		need[nostr.ID(id)] = true
	}
	for _, it := range ours {
		if !need[it.ID] {
			d.Have[it.ID] = true
		}
		delete(need, it.ID)
	}
	maps.Copy(d.Need, need)
}

// Initiate returns the client's first message.
func (s Set) Initiate() []byte {
	w := writer{buf: []byte{version}}
	w.split(s, infinity)
	return w.buf
}

// Respond returns the relay's response to a message. maxBytes limits its size and must be at least
// 4,096.
func (s Set) Respond(msg []byte, maxBytes int) ([]byte, error) {
	if len(msg) > 0 && msg[0] != version && msg[0]>>4 == version>>4 {
		return []byte{version}, nil // asks the client to downgrade
	}
	return s.reconcile(msg, maxBytes, nil)
}

// Continue adds the differences in the relay's message to diff. It returns the client's next
// message, or nil if diff is complete. maxBytes is as for Respond.
func (s Set) Continue(msg []byte, maxBytes int, diff *Diff) ([]byte, error) {
	next, err := s.reconcile(msg, maxBytes, diff)
	if len(next) <= 1 {
		return nil, err
	}
	return next, nil
}

// reconcile processes a message in time linear in the sizes of s and msg. diff is nil for a relay.
func (s Set) reconcile(msg []byte, maxBytes int, diff *Diff) ([]byte, error) {
	if len(msg) == 0 || msg[0] != version {
		return nil, ErrMalformed
	}
	r := reader{buf: msg[1:]}
	w := writer{buf: []byte{version}}
	for rest := s; len(r.buf) > 0; {
		lower := r.bound
		mode, payload := r.next()
		if r.failed {
			return nil, ErrMalformed
		}
		ours := rest[:rest.index(r.bound)]
		fit := (maxBytes - headroom - len(w.buf)) / idBytes
		switch {
		case mode == modeSkip, mode == modeFingerprint && bytes.Equal(payload, ours.fingerprint()):
		case mode == modeIDList && diff != nil:
			diff.add(ours, payload)
		case fit <= 0: // the other side asks again for everything that remains
			w.skipTo(lower)
			w.fingerprint(rest, infinity)
			return w.buf, nil
		case mode == modeFingerprint:
			w.skipTo(lower)
			w.split(ours, r.bound)
		case len(ours) > fit:
			w.skipTo(lower)
			w.idList(ours[:fit], ours[fit])
			w.fingerprint(rest[fit:], infinity)
			return w.buf, nil
		default:
			w.skipTo(lower)
			w.idList(ours, r.bound)
		}
		rest = rest[len(ours):]
	}
	return w.buf, nil
}

// fingerprint hashes the sum of the IDs, as little-endian 256-bit integers, and their number.
func (s Set) fingerprint() []byte {
	var sum [4]uint64
	for i := range s {
		var carry uint64
		for j := range sum {
			sum[j], carry = bits.Add64(sum[j], binary.LittleEndian.Uint64(s[i].ID[8*j:]), carry)
		}
	}
	b := make([]byte, 0, idBytes+binary.MaxVarintLen64)
	for _, word := range sum {
		b = binary.LittleEndian.AppendUint64(b, word)
	}
	digest := sha256.Sum256(appendVarint(b, uint64(len(s))))
	return digest[:fingerprintBytes]
}

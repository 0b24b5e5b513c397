package txn

import (
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// MemberBytes is an upper bound on the JSON that one member adds to a channel's admin and member
// lists combined.
const MemberBytes = 2 * 96

// Draft is an event for the relay to sign.
type Draft struct {
	Kind    nostr.Kind
	Tags    nostr.Tags
	Content string
	// Channel is the h value of the channel to store and deliver the event in, or "" for the global
	// topic. It does not add an h tag.
	Channel string
	// Readers, unless it is empty, confines an event of a kind in kind.Confinable to these keys.
	Readers [][]byte
	// Thread is the root of the thread in Channel that the event replies to, if any. It does not add an e tag.
	Thread nostr.ID
	// Once skips an addressable draft if a version is already stored. A version left over from a
	// deleted channel with the same h value does not count.
	Once bool
}

// InThread returns d as a reply to the thread with the given root. A zero root leaves d at the top level.
func (d Draft) InThread(root nostr.ID) Draft {
	if !root.IsZero() {
		d.Thread = root
		d.Tags = append(slices.Clone(d.Tags), nostr.ReplyTag(root.String()))
	}
	return d
}

// Coordinate returns the draft's coordinate, or false if its kind is neither replaceable nor
// addressable.
func (d Draft) Coordinate() (policy.Coordinate, bool) {
	return policy.CoordinateOf(&nostr.Event{Kind: d.Kind, Tags: d.Tags})
}

// Emit queues an event for the relay to sign, store and publish in this transaction. It replaces an
// earlier draft with the same coordinate. Without a relay key it does nothing.
func (tx *Tx) Emit(d Draft) {
	if tx.Key == nil {
		return
	}
	if at, ok := d.Coordinate(); ok {
		tx.Effects.Drafts = slices.DeleteFunc(tx.Effects.Drafts, func(earlier Draft) bool {
			other, ok := earlier.Coordinate()
			return ok && other == at
		})
	}
	tx.Effects.Drafts = append(tx.Effects.Drafts, d)
}

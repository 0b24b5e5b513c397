package suite

import (
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
)

// Representative kinds for the NIP-01 storage classes. Relays give them no other special treatment.
const (
	KindReplaceable nostr.Kind = 10_002
	KindEphemeral   nostr.Kind = 20_901 // not 20001, which some relays use for presence
	KindAddressable nostr.Kind = 30_023
)

// ByAuthor returns a filter for the users' events.
func ByAuthor(users ...*User) model.Filter {
	var f model.Filter
	for _, u := range users {
		f.Authors = append(f.Authors, u.Hex)
	}
	return f
}

// ByID returns a filter for exactly the given events.
func ByID(events ...*nostr.Event) model.Filter {
	var f model.Filter
	for _, e := range events {
		f.IDs = append(f.IDs, e.ID.String())
	}
	return f
}

// ByTag returns a filter with one tag condition.
func ByTag(name string, values ...string) model.Filter {
	return model.Filter{Tags: map[string][]string{name: values}}
}

// NewestFirst returns a copy of events in NIP-01 result order.
func NewestFirst(events ...*nostr.Event) []*nostr.Event {
	return slices.SortedFunc(slices.Values(events), model.Order)
}

// Notes signs one text note for each timestamp.
func (u *User) Notes(timestamps []int64, tags ...nostr.Tag) []*nostr.Event {
	notes := make([]*nostr.Event, len(timestamps))
	for i, at := range timestamps {
		notes[i] = u.Event(at, nostr.KindText, "note", tags...)
	}
	return notes
}

// PublishNotes publishes n text notes that are one second apart, and returns them with the oldest first.
func (u *User) PublishNotes(n int) []*nostr.Event {
	notes := u.Notes(u.t.Timestamps(n))
	u.MustPublish(notes...)
	return notes
}

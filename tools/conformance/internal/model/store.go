package model

import (
	"bytes"
	"cmp"
	"fmt"
	"math/big"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Store records published events and computes which of them a relay should serve. The result is
// independent of insertion order.
type Store struct {
	events  []*nostr.Event
	visible []*nostr.Event // cached result of Visible; reset by Add
}

// Add records events, ignoring duplicates.
func (s *Store) Add(events ...*nostr.Event) {
	s.visible = nil
	for _, e := range events {
		if !slices.ContainsFunc(s.events, func(known *nostr.Event) bool { return known.ID == e.ID }) {
			s.events = append(s.events, e)
		}
	}
}

// Order compares events in NIP-01 result order: newest first, with ties broken by lowest ID.
func Order(a, b *nostr.Event) int {
	return cmp.Or(cmp.Compare(b.CreatedAt, a.CreatedAt), bytes.Compare(a.ID[:], b.ID[:]))
}

// Visible returns the events that are not ephemeral, replaced or deleted, sorted by Order. The
// caller must not modify the slice.
func (s *Store) Visible() []*nostr.Event {
	if s.visible != nil {
		return s.visible
	}
	visible := []*nostr.Event{}
	for _, e := range s.events {
		if !e.Kind.IsEphemeral() && !s.replaced(e) && !s.deleted(e) {
			visible = append(visible, e)
		}
	}
	slices.SortFunc(visible, Order)
	s.visible = visible
	return visible
}

// Query returns the visible events that match f, up to the smaller of limit and f.Limit.
func (s *Store) Query(f *Filter, limit int) []*nostr.Event {
	if f.Limit != nil {
		limit = min(limit, *f.Limit)
	}
	var results []*nostr.Event
	for _, e := range s.Visible() {
		if len(results) < limit && f.Match(e) {
			results = append(results, e)
		}
	}
	return results
}

// Address returns the "kind:pubkey:d" address of a replaceable or addressable event, or "" for any
// other event.
func Address(e *nostr.Event) string {
	switch {
	case e.Kind.IsReplaceable():
		return fmt.Sprintf("%d:%s:", e.Kind, e.PubKey)
	case e.Kind.IsAddressable():
		d, _ := e.Tags.First("d")
		return fmt.Sprintf("%d:%s:%s", e.Kind, e.PubKey, d)
	}
	return ""
}

// LeadingZeros returns the number of leading zero bits, as NIP-13 and NIP-45 count them.
func LeadingZeros(b []byte) int { return 8*len(b) - new(big.Int).SetBytes(b).BitLen() }

func (s *Store) replaced(e *nostr.Event) bool {
	addr := Address(e)
	return addr != "" && slices.ContainsFunc(s.events, func(other *nostr.Event) bool {
		return Address(other) == addr && Order(other, e) < 0
	})
}

// deleted reports whether e's author deleted it (NIP-09). A deletion by address covers only
// versions up to the time of the request.
func (s *Store) deleted(e *nostr.Event) bool {
	if e.Kind == nostr.KindDeletion {
		return false
	}
	return slices.ContainsFunc(s.events, func(request *nostr.Event) bool {
		if request.Kind != nostr.KindDeletion || request.PubKey != e.PubKey {
			return false
		}
		for _, tag := range request.Tags {
			switch {
			case tag.Key() == "e" && tag.Value() == e.ID.String():
				return true
			case tag.Key() == "a" && Address(e) != "" && tag.Value() == Address(e) && e.CreatedAt <= request.CreatedAt:
				return true
			}
		}
		return false
	})
}

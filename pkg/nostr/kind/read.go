package kind

import (
	"maps"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Readers restricts read access to a kind. It applies in addition to the channel and community
// access checks. A value that a rule does not list allows nobody.
type Readers uint8

const (
	// Public adds no restriction.
	Public Readers = iota
	// Parties allows the author and the users named in p tags.
	Parties
	// Author allows only the author.
	Author
	// Shared allows only the author, unless the event has exactly one shared tag and that tag is
	// ["shared","true"]. The event is then public.
	Shared
	// Owner allows only the user named in the p tags, not the author. An event whose p tags differ is
	// unreadable.
	Owner
	// Moderators allows the author and the community's moderators.
	Moderators
)

// Audience is the set of users allowed to read an event, subject to the channel and community
// access checks.
type Audience struct {
	public     bool
	moderators bool
	keys       map[nostr.PubKey]struct{}
}

// AudienceOf returns the audience of e. Malformed p tags grant no access.
func AudienceOf(e *nostr.Event) Audience { return Of(e.Kind).Readers.Audience(e) }

// Audience returns the users whom r allows to read e.
func (r Readers) Audience(e *nostr.Event) Audience {
	switch r {
	case Public:
		return Audience{public: true}
	case Parties:
		return Audience{keys: keysOf(e, "p", e.PubKey)}
	case Author:
		return Audience{keys: singleKey(e.PubKey)}
	case Shared:
		return Audience{public: isShared(e.Tags), keys: singleKey(e.PubKey)}
	case Owner:
		return Audience{keys: ownerOf(e)}
	case Moderators:
		return Audience{moderators: true, keys: singleKey(e.PubKey)}
	}
	return Audience{}
}

// IsPrivate reports whether r never makes an event public.
func (r Readers) IsPrivate() bool { return r != Public && r != Shared }

// IsPublic reports whether the audience is unrestricted.
func (a Audience) IsPublic() bool { return a.public }

// Has reports whether key is in the audience. The zero key is an anonymous reader.
func (a Audience) Has(key nostr.PubKey, isModerator bool) bool {
	if key.IsZero() {
		return a.public
	}
	if a.public || (a.moderators && isModerator) {
		return true
	}
	_, ok := a.keys[key]
	return ok
}

// MayHave reports whether any of keys could be in the audience. It assumes that they are
// moderators.
func (a Audience) MayHave(keys []nostr.PubKey) bool {
	return a.public || slices.ContainsFunc(keys, func(k nostr.PubKey) bool { return a.Has(k, true) })
}

// NamedReaders returns the keys that e's p tags add to its audience, and whether e is public. With
// e's kind and author, they let a query check the audience without parsing e.
func NamedReaders(e *nostr.Event) (keys []nostr.PubKey, public bool) {
	switch Of(e.Kind).Readers {
	case Parties:
		return slices.Collect(maps.Keys(keysOf(e, "p"))), false
	case Owner:
		return slices.Collect(maps.Keys(ownerOf(e))), false
	case Public, Author, Shared, Moderators:
	}
	return nil, AudienceOf(e).public
}

func singleKey(key nostr.PubKey) map[nostr.PubKey]struct{} {
	return map[nostr.PubKey]struct{}{key: {}}
}

// keysOf returns the public keys in e's tags of the given name, plus the extra keys.
func keysOf(e *nostr.Event, name string, extra ...nostr.PubKey) map[nostr.PubKey]struct{} {
	keys := make(map[nostr.PubKey]struct{})
	for _, k := range extra {
		keys[k] = struct{}{}
	}
	for t := range e.Tags.All(name) {
		if key, err := nostr.ParsePubKey(t.Value()); err == nil {
			keys[key] = struct{}{}
		}
	}
	return keys
}

// ownerOf returns the single key named by e's p tags, or nil if the tags differ.
func ownerOf(e *nostr.Event) map[nostr.PubKey]struct{} {
	first, _ := e.Tags.First("p")
	for t := range e.Tags.All("p") {
		if t.Value() != first {
			return nil
		}
	}
	return keysOf(e, "p")
}

var sharedTag = nostr.Tag{"shared", "true"}

// isShared reports whether tags has exactly one shared tag and it equals sharedTag. Any other form
// leaves the event private.
func isShared(tags nostr.Tags) bool {
	shared := false
	for _, t := range tags {
		if len(t) == 0 || t[0] != sharedTag[0] {
			continue
		}
		if shared || !slices.Equal(t, sharedTag) {
			return false
		}
		shared = true
	}
	return shared
}

// Constraint is a condition that a filter must include in order to request a kind.
type Constraint uint8

const (
	// Unconstrained kinds can be requested by any filter.
	Unconstrained Constraint = iota
	// OwnP requires a non-empty #p list that contains only the reader's keys.
	OwnP
	// OwnAuthor requires a non-empty authors list that contains only the reader's keys.
	OwnAuthor
	// OwnAuthorOrP requires either OwnAuthor or OwnP.
	OwnAuthorOrP
	// AnyP requires a non-empty #p list.
	AnyP
)

// Rejection messages. Clients match these strings.
const (
	msgRequireP         = "p-gated events require #p matching your pubkey"
	msgRequireAuthor    = "author-only kinds require authors=[self]"
	msgRequireAuthorOrP = "agent-engram reads require authors=[self] or #p=[self]"
)

// FilterRejection checks f against the Constraint of each kind it lists, for a reader authenticated
// with keys. It returns the message for a "restricted:" rejection, or "" if f is allowed.
//
// The check only helps clients notice mistakes. Access is enforced separately, by filtering results
// with AudienceOf. These filters are therefore allowed:
//
//   - filters without kinds
//   - filters with IDs, unless they list an Owner kind
//   - filters that mix OwnAuthor kinds with other allowed kinds
func FilterRejection(f *nostr.Filter, keys []nostr.PubKey) string {
	recipients, _ := f.Tag('p')
	ownP := isOwnP(recipients, keys)
	ownAuthor := isOwn(f.Authors, keys)
	hasOtherKinds := false
	for _, k := range f.Kinds {
		r := Of(k)
		hasOtherKinds = hasOtherKinds || r.Constraint != OwnAuthor
		switch {
		case len(f.IDs) > 0 && r.Readers != Owner:
		case r.Constraint == OwnP && !ownP, r.Constraint == AnyP && len(recipients) == 0:
			return msgRequireP
		case r.Constraint == OwnAuthorOrP && !ownP && !ownAuthor:
			return msgRequireAuthorOrP
		}
	}
	if len(f.Kinds) > 0 && !hasOtherKinds && len(f.IDs) == 0 && !ownAuthor {
		return msgRequireAuthor
	}
	return ""
}

// isOwn reports whether wanted is a non-empty subset of keys.
func isOwn(wanted, keys []nostr.PubKey) bool {
	return len(wanted) > 0 && !slices.ContainsFunc(wanted, func(k nostr.PubKey) bool { return !slices.Contains(keys, k) })
}

func isOwnP(values []string, keys []nostr.PubKey) bool {
	return len(values) > 0 && !slices.ContainsFunc(values, func(v string) bool {
		key, err := nostr.ParsePubKey(v)
		return err != nil || !slices.Contains(keys, key)
	})
}

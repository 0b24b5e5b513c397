package nostr

import "slices"

// Tag is a name followed by zero or more values (NIP-01).
type Tag []string

// Tags are the tags of an event in their signed order.
type Tags []Tag

// Key returns the tag's name, or "" if the tag is empty.
func (t Tag) Key() string {
	if len(t) == 0 {
		return ""
	}
	return t[0]
}

// Value returns the tag's first value, or "" if it has none.
func (t Tag) Value() string {
	if len(t) < 2 {
		return ""
	}
	return t[1]
}

// First returns the value of the first tag with the given name and reports whether the tag is
// present. A tag without a value yields ("", true).
func (ts Tags) First(name string) (string, bool) {
	for _, t := range ts {
		if len(t) > 0 && t[0] == name {
			return t.Value(), true
		}
	}
	return "", false
}

// All iterates over the tags with this name, in order.
func (ts Tags) All(name string) func(yield func(Tag) bool) {
	return func(yield func(Tag) bool) {
		for _, t := range ts {
			if len(t) > 0 && t[0] == name && !yield(t) {
				return
			}
		}
	}
}

// Count returns how many tags have this name.
func (ts Tags) Count(name string) int {
	n := 0
	for range ts.All(name) {
		n++
	}
	return n
}

// Has reports whether any tag has the given name and value.
func (ts Tags) Has(name, value string) bool {
	return slices.ContainsFunc(ts, func(t Tag) bool { return t.Key() == name && t.Value() == value })
}

// Buzz binds repositories and projects to a channel with this tag, and its clients filter by it.
const (
	// BuzzChannelTag is the only tag with a longer name that filters can match.
	BuzzChannelTag = "buzz-channel"
	// BuzzChannelCode is the [TagCode] of BuzzChannelTag. Stored index keys depend on it.
	BuzzChannelCode = '$'
)

// TagCode returns the byte that stands for a tag's name in filters and indexes. It returns false if
// filters cannot match the tag. A name that is one ASCII letter is its own code (NIP-01).
func TagCode(name string) (byte, bool) {
	if len(name) != 1 {
		return BuzzChannelCode, name == BuzzChannelTag
	}
	lower := name[0] | 0x20
	return name[0], lower >= 'a' && lower <= 'z'
}

// TagName is the inverse of [TagCode].
func TagName(code byte) string {
	if code == BuzzChannelCode {
		return BuzzChannelTag
	}
	return string([]byte{code})
}

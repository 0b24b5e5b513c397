package nostr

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

// IsIndexed reports whether filters can match the named tag. NIP-01 indexes only tags whose name is
// a single ASCII letter.
func IsIndexed(name string) bool {
	return len(name) == 1 && IsTagLetter(name[0])
}

// IsTagLetter reports whether b is a letter that can name a tag condition: a–z or A–Z.
func IsTagLetter(b byte) bool {
	b |= 0x20
	return b >= 'a' && b <= 'z'
}

package nostr

// MaxChannelID is the maximum length of a channel ID, in bytes.
const MaxChannelID = 64

// ValidChannelID reports whether h consists of 1 to MaxChannelID characters from [A-Za-z0-9_-].
// NIP-29 allows only lowercase letters, but uppercase IDs occur in practice.
func ValidChannelID(h string) bool {
	if h == "" || len(h) > MaxChannelID {
		return false
	}
	for i := range len(h) {
		b := h[i]
		if (b|0x20 < 'a' || b|0x20 > 'z') && (b < '0' || b > '9') && b != '-' && b != '_' {
			return false
		}
	}
	return true
}

// KindThreadSummary is the kind of a thread summary, which the relay signs but does not store. It
// equals KindChannelPins, but only a summary has an h tag.
const KindThreadSummary Kind = 39005

// RevisionTag holds the ID of the version that a canvas, a workflow or an emoji set replaces. The relay rejects
// the event if another version is current.
const RevisionTag = "expected-revision"

// NoRevision is the value of RevisionTag for a channel's first canvas, or a user's first emoji set.
const NoRevision = "none"

// ChannelIDPrefix marks typed text as a channel ID, which no channel's name can make ambiguous.
const ChannelIDPrefix = "id:"

package policy

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// A decoded NIP-44 payload has a version byte, a 32-byte nonce, 34 to 65,538 bytes of ciphertext
// and a 32-byte MAC.
const (
	minNIP44Bytes = 1 + 32 + 34 + 32
	maxNIP44Bytes = 1 + 32 + 65_538 + 32
	nip44Version  = 2
)

const maxSlugBytes = 64

// checkShape validates an event against its kind.Shape.
func checkShape(ev *nostr.Event) Verdict {
	rules := kind.Of(ev.Kind)
	if v := checkDTag(ev, rules.Shape.D); !v.Accepted() {
		return v
	}
	switch {
	case rules.Shape.OneP && !hasOneKey(ev, "p"):
		return Invalid(fmt.Sprintf("kind:%d must have exactly one p tag, with a public key", ev.Kind))
	case rules.Shape.Encrypted && !isNIP44(ev.Content):
		return Invalid(fmt.Sprintf("kind:%d content must be encrypted (NIP-44)", ev.Kind))
	case rules.Readers == kind.Shared && !validSharedTag(ev.Tags):
		return Invalid(`a shared tag must be exactly ["shared","true"] and appear at most once`)
	}
	return Verdict{}
}

func checkDTag(ev *nostr.Event, rule kind.DTagRule) Verdict {
	if rule == kind.AnyDTag {
		return Verdict{}
	}
	switch n := ev.Tags.Count("d"); {
	case n == 0:
		return Invalid("missing d tag")
	case n > 1:
		return Invalid("duplicate d tag")
	case ev.DTag() == "":
		return Invalid("empty d tag")
	case rule == kind.SlugDTag && !isSlug(ev.DTag()):
		return Invalid("d tag must be a slug of up to 64 characters matching [a-z0-9][a-z0-9_-]*")
	case rule == kind.HashDTag && nostr.ParseHex(make([]byte, 32), ev.DTag()) != nil:
		return Invalid("d tag must be 64 lower-case hexadecimal digits")
	}
	return Verdict{}
}

func isSlug(s string) bool {
	if s == "" || len(s) > maxSlugBytes || s[0] == '_' || s[0] == '-' {
		return false
	}
	return strings.Trim(s, "abcdefghijklmnopqrstuvwxyz0123456789_-") == ""
}

// oneKey returns the public key in the named tag, which must occur exactly once.
func oneKey(ev *nostr.Event, name string) (nostr.PubKey, bool) {
	if ev.Tags.Count(name) != 1 {
		return nostr.PubKey{}, false
	}
	value, _ := ev.Tags.First(name)
	key, err := nostr.ParsePubKey(value)
	return key, err == nil
}

func hasOneKey(ev *nostr.Event, name string) bool {
	_, ok := oneKey(ev, name)
	return ok
}

// isNIP44 reports whether text has the form of a NIP-44 payload.
func isNIP44(text string) bool {
	size := base64.StdEncoding.DecodedLen(len(text))
	if size < minNIP44Bytes || size > maxNIP44Bytes+2 { // DecodedLen includes up to 2 bytes of padding
		return false
	}
	payload, err := base64.StdEncoding.DecodeString(text)
	return err == nil && len(payload) >= minNIP44Bytes && len(payload) <= maxNIP44Bytes && payload[0] == nip44Version
}

// validSharedTag reports whether there is no shared tag or exactly one ["shared","true"]. Any other
// form would silently leave the event private.
func validSharedTag(tags nostr.Tags) bool {
	return tags.Count("shared") == 0 ||
		tags.Count("shared") == 1 && slices.ContainsFunc(tags, func(t nostr.Tag) bool {
			return slices.Equal(t, nostr.Tag{"shared", "true"})
		})
}

// CheckOptionalTag rejects a tag that is repeated or whose value exceeds maxBytes.
func CheckOptionalTag(tags nostr.Tags, name string, maxBytes int) Verdict {
	value, _ := tags.First(name)
	switch {
	case tags.Count(name) > 1:
		return Invalid("duplicate " + name + " tag")
	case len(value) > maxBytes:
		return Invalid(fmt.Sprintf("%s tag too long (%d bytes, max %d)", name, len(value), maxBytes))
	}
	return Verdict{}
}

package names

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"regexp"
	"strings"
	"unicode"

	"github.com/mtibben/confusables"
	"golang.org/x/text/unicode/norm"
)

// maxLength is the maximum length of a name, in characters.
const maxLength = 80

// keySuffix matches what clients add to a borrowed name, which a user can also type.
var keySuffix = regexp.MustCompile(`( ?\([02-9ac-hj-np-z]{6}\))+$`)

// inProfile returns the cleaned name fields of a kind 0 content, the one that clients prefer first.
// It matches the fields' names exactly, as JavaScript does.
func inProfile(content string) (fields []string) {
	var profile map[string]any
	_ = json.Unmarshal([]byte(content), &profile) // other content has no name
	for _, key := range []string{"display_name", "name", "displayName"} {
		text, _ := profile[key].(string)
		fields = append(fields, clean(text))
	}
	return fields
}

// ofProfile returns the name in a kind 0 content, which may be empty.
func ofProfile(content string) string { return cmp.Or(inProfile(content)...) }

// clean returns a name as one short line. It drops the characters that could reorder the name, or push
// a mark after it out of sight.
func clean(name string) string {
	name = strings.Map(func(r rune) rune {
		switch {
		case r == '\u200c', r == '\u200d': // joiners are part of some scripts and of emoji
			return r
		case unicode.IsSpace(r), r == '\u2800', unicode.Is(unicode.Other_Default_Ignorable_Code_Point, r):
			return ' '
		case unicode.In(r, unicode.Cc, unicode.Cf):
			return -1
		}
		return r
	}, name)
	runes := []rune(strings.Join(strings.Fields(name), " "))
	return strings.TrimSpace(string(runes[:min(len(runes), maxLength)]))
}

// skeleton returns the same hash for cleaned names that look alike (UTS 39), or nil for a name
// without letters, digits or symbols. It also ignores case, accents, spacing and punctuation.
func skeleton(name string) []byte {
	name = keySuffix.ReplaceAllString(norm.NFKC.String(name), "")
	// Each case has its own look-alikes: a Greek capital eta is an H, but its lower case is not an h.
	name = confusables.Skeleton(strings.ToLower(confusables.Skeleton(name)))
	name = strings.Map(func(r rune) rune {
		switch {
		case r == 'i': // the first pass has turned its capital into an l
			return 'l'
		case '\u0300' <= r && r <= '\u036f', unicode.Is(unicode.Variation_Selector, r):
			return -1
		case unicode.In(r, unicode.L, unicode.M, unicode.N, unicode.S):
			return r
		}
		return -1
	}, name)
	if name == "" {
		return nil
	}
	sum := sha256.Sum256([]byte(name))
	return sum[:]
}

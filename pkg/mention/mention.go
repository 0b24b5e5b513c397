// Package mention finds the people whom a message names as @Name.
package mention

import (
	"regexp"
	"slices"
	"strings"
)

// Max is the number of mentions in a text that Find examines.
const Max = 50

// boundary matches a character that does not continue a word. That includes the letters of scripts
// that are written without spaces. Underscores between it and a mention are Markdown emphasis.
const boundary = `[^\pL\pM\pN_]|[\p{Han}\p{Hiragana}\p{Katakana}\p{Hangul}\p{Thai}]`

var (
	start = regexp.MustCompile(`(?:^|` + boundary + `)_*[@＠]`)
	end   = regexp.MustCompile(`^_*(?:$|` + boundary + `)`)
)

// Any reports whether text can contain a mention.
func Any(text string) bool { return start.MatchString(text) }

// Find returns the keys that text mentions. It matches the longest whole name after each @, with case, and
// ignores a name that several keys share. The result is never nil.
func Find[Key comparable](text string, keysByName map[string][]Key) []Key {
	found := []Key{}
	for _, at := range start.FindAllStringIndex(text, Max) {
		longest := ""
		for name := range keysByName {
			rest, ok := strings.CutPrefix(text[at[1]:], name)
			if ok && len(name) > len(longest) && end.MatchString(rest) {
				longest = name
			}
		}
		if keys := keysByName[longest]; len(keys) == 1 && !slices.Contains(found, keys[0]) {
			found = append(found, keys[0])
		}
	}
	return found
}

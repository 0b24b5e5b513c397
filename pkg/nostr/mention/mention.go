// Package mention finds the people whom a message names as @Name.
package mention

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// Max is the number of mentions in a text that Find examines.
const Max = 50

// maxMissed limits the result of Missed.
const maxMissed = 5

// boundary matches a character that does not continue a word. That includes the letters of scripts
// that are written without spaces. Underscores between it and a mention are Markdown emphasis.
const boundary = `[^\pL\pM\pN_]|[\p{Han}\p{Hiragana}\p{Katakana}\p{Hangul}\p{Thai}]`

var (
	start = regexp.MustCompile(`(?:^|` + boundary + `)_*[@＠]`)
	end   = regexp.MustCompile(`^_*(?:$|` + boundary + `)`)

	// code matches Markdown's code blocks and spans, URLs, and paths such as @types/node.
	code = regexp.MustCompile("(?s)```.*?(?:```|$)|`[^`]*`|://\\S+|@[\\w.-]+/")
	word = regexp.MustCompile(`^\pL[\pL\pM\pN]{0,31}`)
)

// Any reports whether text can contain a mention.
func Any(text string) bool { return start.MatchString(text) }

// Candidates returns the texts after each @ that could be a name, so that the caller can look up only those.
// It omits names that are longer than 80 characters or have more than 16 words and marks.
func Candidates(text string) (list []string) {
	const maxLength = 80
	const maxEnds = 16
	for _, at := range start.FindAllStringIndex(text, Max) {
		rest := text[at[1]:]
		size := 0
		ends := 0
		for length := 0; size < len(rest) && length < maxLength && ends < maxEnds; length++ {
			_, width := utf8.DecodeRuneInString(rest[size:])
			size += width
			if end.MatchString(rest[size:]) {
				list = append(list, rest[:size])
				ends++
			}
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// Find returns the keys that text mentions. It matches the longest whole name after each @, with case, and
// ignores a name that several keys share. The result is never nil.
func Find[Key comparable](text string, keysByName map[string][]Key) []Key {
	found := []Key{}
	for _, at := range start.FindAllStringIndex(text, Max) {
		if keys := match(text[at[1]:], keysByName); len(keys) == 1 && !slices.Contains(found, keys[0]) {
			found = append(found, keys[0])
		}
	}
	return found
}

// Missed returns up to five mentions for which Find returns no key, each as @ and its first word. It skips code.
func Missed[Key comparable](text string, keysByName map[string][]Key) (missed []string) {
	text = code.ReplaceAllString(text, " ")
	for _, at := range start.FindAllStringIndex(text, Max) {
		name := "@" + word.FindString(text[at[1]:])
		if name != "@" && len(match(text[at[1]:], keysByName)) != 1 && !slices.Contains(missed, name) {
			missed = append(missed, name)
		}
	}
	return missed[:min(len(missed), maxMissed)]
}

// match returns the keys of the longest whole name with which text starts.
func match[Key comparable](text string, keysByName map[string][]Key) []Key {
	longest := ""
	for name := range keysByName {
		rest, ok := strings.CutPrefix(text, name)
		if ok && len(name) > len(longest) && end.MatchString(rest) {
			longest = name
		}
	}
	return keysByName[longest]
}

package mrkdwn

import (
	_ "embed"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// lightestTone is the modifier for skin-tone-2. Those for tones 3 to 6 follow it.
const lightestTone = '\U0001F3FB'

//go:generate ./emoji.sh
//go:embed emoji.txt
var emojiTable string

// emojiForms maps a name to the emoji, and to its forms with one and two skin tones if it has them.
// The forms use the two lightest tones.
var emojiForms = sync.OnceValue(func() map[string][]string {
	forms := map[string][]string{"simple_smile": {"🙂"}} // a custom emoji of every workspace
	for line := range strings.Lines(emojiTable) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		fields := strings.Fields(line)
		for name := range strings.SplitSeq(fields[0], ",") {
			forms[name] = fields[1:]
		}
	}
	return forms
})

var shortcode = regexp.MustCompile(`^:([a-z0-9_+-]+):(?::skin-tone-([2-6])(?:-([2-6]))?:)?`)

// Emoji returns the emoji with a name such as "tada" or "wave::skin-tone-3". For a custom emoji, it
// returns the name in colons.
func Emoji(name string) string { return replaceEmoji(":" + name + ":") }

// replaceEmoji replaces the known shortcodes in text, such as :warning:.
func replaceEmoji(text string) string {
	var out strings.Builder
	for i := 0; i < len(text); {
		emoji, size := emojiAt(text, i)
		if size == 0 {
			emoji = text[i : i+1]
			size = 1
		}
		out.WriteString(emoji)
		i += size
	}
	return out.String()
}

// emojiAt returns the emoji whose shortcode starts at text[i], and the shortcode's size, or 0.
func emojiAt(text string, i int) (emoji string, size int) {
	if text[i] != ':' {
		return "", 0
	}
	m := shortcode.FindStringSubmatch(text[i:])
	if m == nil {
		return "", 0
	}
	forms := emojiForms()[m[1]]
	size = len(m[0])
	isASCIIWord := func(i int) bool {
		return 0 <= i && i < len(text) && text[i] < utf8.RuneSelf && isAlphanumeric(rune(text[i]))
	}
	switch {
	case forms == nil, isASCIIWord(i-1) && isASCIIWord(i+size): // as in the address 00:ab:12
		return "", 0
	case m[2] == "" || len(forms) == 1:
		return forms[0], len(m[1]) + len("::")
	case m[3] == "" || m[3] == m[2] || len(forms) == 2:
		return withTones(forms[1], m[2], m[2]), size
	}
	return withTones(forms[2], m[2], m[3]), size
}

func withTones(form, first, second string) string {
	modifier := func(tone string) string { return string(lightestTone + rune(tone[0]-'2')) }
	return strings.NewReplacer(modifier("2"), modifier(first), modifier("3"), modifier(second)).Replace(form)
}

// decodeCodePoints decodes a sequence such as "1f44d-1f3fd", or returns "".
func decodeCodePoints(sequence string) string {
	var runes []rune
	for digits := range strings.SplitSeq(sequence, "-") {
		n, err := strconv.ParseUint(digits, 16, 21)
		if err != nil || !utf8.ValidRune(rune(n)) || unicode.IsControl(rune(n)) {
			return ""
		}
		runes = append(runes, rune(n))
	}
	return string(runes)
}

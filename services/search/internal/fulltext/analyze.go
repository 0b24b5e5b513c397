// Package fulltext analyzes documents and queries for full-text search (NIP-50).
//
// Both go through the same tokenizer, so text copied from a message finds that message. A document
// is stored as its tokens, each surrounded by spaces. A phrase matches if it is a substring of that
// string. Changing the tokenizer or its version of Unicode requires a migration that resets each
// community's row in search.rebuilds. A migration cannot call search.request_rebuild.
package fulltext

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/rivo/uniseg"
	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
)

// maxTokenBytes is the length to which tokens are truncated. It fits an event ID.
const maxTokenBytes = 64

// class determines how a character is tokenized.
type class uint8

const (
	separator class = iota // ends a word
	ignored                // invisible, such as a soft hyphen
	letter                 // part of a word
	unspaced               // starts a bigram, because its script does not mark word boundaries
	symbol                 // a token by itself, such as an emoji
)

// token is a unit of matching. Its text has no spaces, quotes or LIKE wildcards.
type token struct {
	text       string
	class      class
	start, end int // byte offsets in the source; for a bigram, those of its first character
}

// tokenize splits text into folded tokens. Punctuation separates words, so a URL or a path is a
// phrase of its parts. In unspaced scripts, each character yields one token that also includes the
// next character, if there is one.
func tokenize(text string) []token {
	tokens := make([]token, 0, len(text)/5+1)
	offset := 0
	for field := range strings.FieldsSeq(text) {
		offset += strings.Index(text[offset:], field)
		tokens = appendField(tokens, field, offset)
		offset += len(field)
	}
	return tokens
}

// appendField appends the tokens of a field, which has no whitespace and starts at offset.
func appendField(tokens []token, field string, offset int) []token {
	if isExclusion(field) {
		// Keeping the hyphen lets the query "rm -rf" match that text without also matching "rm rf".
		tokens = append(tokens, token{"-", symbol, offset, offset + 1})
	}
	var last *token // the token that ends at offset, if any
	for field != "" {
		size, text, c := nextUnit(field)
		if (field[0] == '+' || field[0] == '#') && last != nil && len(last.text) == 1 {
			text = field[:1]
			c = symbol // C++ and C#
		}
		switch {
		case c == separator:
			last = nil
		case c == ignored:
			if last != nil {
				last.end = offset + size
			}
		case c == letter && last != nil && last.class == letter:
			last.text = truncate(last.text+text, maxTokenBytes)
			last.end = offset + size
		default:
			if c == unspaced && last != nil && last.class == unspaced {
				last.text = truncate(last.text+text, maxTokenBytes)
			}
			tokens = append(tokens, token{truncate(text, maxTokenBytes), c, offset, offset + size})
			last = &tokens[len(tokens)-1]
		}
		field = field[size:]
		offset += size
	}
	return tokens
}

// nextUnit folds and classifies the start of s, which is either a run of ASCII letters and digits
// or one grapheme cluster (UAX #29).
func nextUnit(s string) (size int, folded string, c class) {
	for size < len(s) && s[size] < utf8.RuneSelf && isAlphanumeric(rune(s[size])) {
		size++
	}
	if size > 0 {
		return size, strings.ToLower(s[:size]), letter
	}
	if s[0] < utf8.RuneSelf {
		return 1, "", separator
	}
	cluster, _, _, _ := uniseg.FirstGraphemeClusterInString(s, -1)
	r, _ := utf8.DecodeRuneInString(cluster)
	if r == zeroWidthSpace || strings.ContainsRune(apostrophes, r) ||
		!unicode.In(r, unicode.L, unicode.M, unicode.N, unicode.So, unicode.Cf) {
		return len(cluster), "", separator
	}
	folded = fold(cluster)
	first, _ := utf8.DecodeRuneInString(folded)
	switch {
	case folded == "":
		c = ignored
	case unicode.Is(unicode.So, r):
		c = symbol
	case first == prolongedSound || unicode.In(first, unspacedScripts...):
		c = unspaced
	default:
		c = letter
	}
	return len(cluster), folded, c
}

const (
	tatweel        = '\u0640' // stretches an Arabic word
	zeroWidthSpace = '\u200b'
	dakuten        = '\u3099'
	handakuten     = '\u309a'
	prolongedSound = '\u30fc' // used in kana, but not assigned to a script
)

// apostrophes are classified as letters by Unicode, but people type them interchangeably with ' and ’.
const apostrophes = "\u02b9\u02bb\u02bc\u02bd\u02be\u02bf"

// unspacedScripts includes Hangul, because Korean attaches particles to words.
var unspacedScripts = []*unicode.RangeTable{
	unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul,
	unicode.Thai, unicode.Lao, unicode.Khmer, unicode.Myanmar,
}

// plainLetters maps letters that have no Unicode decomposition to what people type instead.
var plainLetters = strings.NewReplacer(
	"ø", "o", "ł", "l", "đ", "d", "ħ", "h", "ı", "i", "æ", "ae", "œ", "oe",
	"\u06cc", "\u064a", "\u0649", "\u064a", "\u06a9", "\u0643", // yeh and kaf on Persian and Arabic keyboards
)

// fold removes differences of case, accent, width and normalization form.
func fold(s string) string {
	s = strings.Map(func(r rune) rune {
		if isAccent(r) || r == tatweel || strings.ContainsRune(apostrophes, r) ||
			!unicode.In(r, unicode.L, unicode.M, unicode.N, unicode.So) {
			return -1
		}
		if unicode.IsDigit(r) {
			return asciiDigit(r)
		}
		return r
	}, cases.Fold().String(norm.NFKD.String(s)))
	return norm.NFC.String(plainLetters.Replace(s))
}

// asciiDigit converts a decimal digit of any script. Unicode encodes them in runs from 0 to 9.
func asciiDigit(r rune) rune {
	zero := r
	for unicode.IsDigit(zero - 1) {
		zero--
	}
	return '0' + (r-zero)%10
}

// isAccent reports whether r is a mark that people omit when typing. Marks that spell a different
// word, such as Indic vowel signs and kana voicing, are not accents.
func isAccent(r rune) bool {
	return unicode.IsMark(r) && r != dakuten && r != handakuten &&
		unicode.In(r, unicode.Inherited, unicode.Hebrew, unicode.Arabic)
}

func isAlphanumeric(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }

// identifierParts returns the parts of the camelCase words among tokens, which must come from text.
// For example, "parseHTTPRequest" has the parts parse, http and request.
func identifierParts(text string, tokens []token) []token {
	isUpper := func(i int) bool { return 'A' <= text[i] && text[i] <= 'Z' }
	isLower := func(i int) bool { return 'a' <= text[i] && text[i] <= 'z' }
	var parts []token
	for _, t := range tokens {
		if t.class != letter || t.end-t.start > maxTokenBytes { // longer words are encoded data
			continue
		}
		start := t.start
		for i := start + 1; i < t.end; i++ {
			if isUpper(i) && (isLower(i-1) || i+1 < t.end && isLower(i+1)) {
				parts = appendField(parts, text[start:i], start)
				start = i
			}
		}
		if start > t.start {
			parts = appendField(parts, text[start:t.end], start)
		}
	}
	return parts
}

// truncate shortens s to at most n bytes without splitting a character.
func truncate(s string, n int) string {
	if len(s) <= n {
		return s
	}
	for n > 0 && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n]
}

// NameKey folds a user or channel name, so that names compare equal regardless of case, accents,
// spacing and punctuation.
func NameKey(name string) string { return truncate(fold(name), maxTokenBytes) }

package charset

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	emojiSelector = '\uFE0F'
	joiner        = '\u200D'
)

// invisible holds the characters that can hide or reorder text: controls, format characters, and Unicode's other
// default ignorable code points. It also has those that look like a space, which most languages do not take for one.
var invisible = []*unicode.RangeTable{
	unicode.Cc, unicode.Cf, unicode.Z,
	unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point,
	{ // the blank Braille pattern, the object replacement character and the null notehead
		R16: []unicode.Range16{{Lo: 0x2800, Hi: 0x2800, Stride: 1}, {Lo: 0xFFFC, Hi: 0xFFFC, Stride: 1}},
		R32: []unicode.Range32{{Lo: 0x1D159, Hi: 0x1D159, Stride: 1}},
	},
}

// Reveal replaces each invisible character of UTF-8 text with its code point, such as ⟨U+202E⟩. It keeps ASCII
// spaces, tabs, line endings, and the selector or joiner within an emoji such as ⚠️.
func Reveal(text string) string {
	var out strings.Builder
	var previous rune // the last character that was kept, or 0 after one that was not
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		text = text[size:]
		next, _ := utf8.DecodeRuneInString(text)
		isLayout := r == ' ' || r == '\t' || r == '\n' || r == '\r' && next == '\n'
		inEmoji := r == emojiSelector && isSymbol(previous) ||
			r == joiner && (isSymbol(previous) || previous == emojiSelector) && isSymbol(next)
		if isLayout || inEmoji || !unicode.In(r, invisible...) {
			out.WriteRune(r)
			previous = r
		} else {
			out.WriteString(codePoint(r))
			previous = 0
		}
	}
	return out.String()
}

// RevealName is like [Reveal] for a name, which must stay on one line.
func RevealName(name string) string { return layout.Replace(Reveal(name)) }

var layout = strings.NewReplacer("\t", codePoint('\t'), "\r", codePoint('\r'), "\n", codePoint('\n'))

func codePoint(r rune) string { return fmt.Sprintf("⟨%U⟩", r) }

// isSymbol reports whether r could be an emoji.
func isSymbol(r rune) bool { return r >= '\u2190' && r != utf8.RuneError && unicode.IsSymbol(r) }

package markdown

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Style is a set of text styles.
type Style uint8

// The styles of a Span.
const (
	Strong Style = 1 << iota
	Emphasis
	Strikethrough
	// Monospace makes a code span.
	Monospace

	// delimited holds the styles that are written with delimiter runs (CommonMark 0.31, section 6.2).
	delimited = Strong | Emphasis | Strikethrough
)

// Span is plain text in one style. White space loses its style at the ends of a span, and so does
// punctuation that touches a word outside the span.
type Span struct {
	Text  string
	Style Style
	// URL makes the span a link. It is ignored unless IsLinkTarget(URL).
	URL string
}

func (s Span) isText() bool { return s.URL == "" && s.Style&Monospace == 0 }

// first and last return the characters at the ends of the span's Markdown, or others of their class.
func (s Span) first() rune {
	if !s.isText() {
		return '['
	}
	r, _ := utf8.DecodeRuneInString(s.Text)
	return r
}

func (s Span) last() rune {
	if !s.isText() {
		return ']'
	}
	r, _ := utf8.DecodeLastRuneInString(s.Text)
	return r
}

func isSpace(r rune) bool { return r == '\t' || unicode.Is(unicode.Zs, r) }

func isAlphanumeric(r rune) bool { return unicode.IsLetter(r) || unicode.IsNumber(r) }

// isWord and isSeparator hold for the characters that every renderer classifies alike next to a
// delimiter. Symbols such as emoji are in neither class, because CommonMark 0.31 changed theirs.
func isWord(r rune) bool { return isAlphanumeric(r) || unicode.IsMark(r) }

func isSeparator(r rune) bool { return isSpace(r) || unicode.IsPunct(r) || isASCIIPunctuation(r) }

func isASCIIPunctuation(r rune) bool { return '!' <= r && r <= '~' && !isAlphanumeric(r) }

// writeLine returns the inline Markdown for spans without line breaks. text is "" if they are blank.
func writeLine(spans []Span) (indentation, text string) {
	indentation, spans = trimLine(linkAddresses(merge(spans)))
	if len(spans) == 0 {
		return "", ""
	}
	// Strikethrough encloses the other styles, so their runs end where it starts or ends.
	spans = trimRuns(trimRuns(spans, Strikethrough, Strikethrough), delimited, Strong|Emphasis)
	return indentation, writeSpans(spans)
}

// merge joins neighbors that differ only in their text, and drops empty spans.
func merge(spans []Span) (merged []Span) {
	spans = slices.DeleteFunc(spans, func(s Span) bool { return s.Text == "" })
	for i := range spans {
		if !IsLinkTarget(spans[i].URL) {
			spans[i].URL = ""
		}
	}
	for len(spans) > 0 {
		span := spans[0]
		var text strings.Builder
		text.WriteString(span.Text)
		spans = spans[1:]
		for len(spans) > 0 && span.URL == "" && spans[0].URL == "" && spans[0].Style == span.Style {
			text.WriteString(spans[0].Text)
			spans = spans[1:]
		}
		span.Text = text.String()
		merged = append(merged, span)
	}
	return merged
}

// address matches a web address in plain text, without the punctuation that follows it.
var address = regexp.MustCompile(`(?i)\b(?:https?://|www\.)[a-z0-9]` +
	`(?:(?:[\pL\pN\pM!#-'*-/:;=?@_~]|\([\w%.,-]*\))*(?:[\pL\pN\pM/=#-]|\([\w%.,-]*\)))?`)

// linkAddresses turns web addresses into links. A renderer would do so too, but would then show the
// escapes in them, and would include any markup that follows.
func linkAddresses(spans []Span) (linked []Span) {
	for _, span := range spans {
		done := 0
		if span.isText() {
			for _, at := range address.FindAllStringIndex(span.Text, -1) {
				link := Span{Text: span.Text[at[0]:at[1]], Style: span.Style}
				link.URL = link.Text
				if !IsLinkTarget(link.URL) {
					link.URL = "http://" + link.URL
				}
				linked = append(linked, Span{Text: span.Text[done:at[0]], Style: span.Style}, link)
				done = at[1]
			}
		}
		linked = append(linked, Span{span.Text[done:], span.Style, span.URL})
	}
	return merge(linked)
}

// trimLine removes the white space at both ends. Renderers drop indentation or read it as code, so it
// is returned as no-break spaces.
func trimLine(spans []Span) (indentation string, trimmed []Span) {
	before, spans := cutStart(spans, isSpace)
	spans, _ = cutEnd(spans, isSpace)
	width := 0
	for _, span := range before {
		width += utf8.RuneCountInString(span.Text) + 3*strings.Count(span.Text, "\t")
	}
	if width < 2 {
		return "", spans
	}
	return strings.Repeat("\u00a0", width), spans
}

// cutStart splits spans after the leading characters that match. It never splits code or a link.
func cutStart(spans []Span, match func(rune) bool) (start, rest []Span) {
	for len(spans) > 0 && spans[0].isText() {
		span := spans[0]
		kept := strings.TrimLeftFunc(span.Text, match)
		start = append(start, Span{Text: span.Text[:len(span.Text)-len(kept)], Style: span.Style})
		if kept != "" {
			spans[0].Text = kept
			break
		}
		spans = spans[1:]
	}
	return start, spans
}

// cutEnd is like cutStart for the trailing characters.
func cutEnd(spans []Span, match func(rune) bool) (rest, end []Span) {
	for len(spans) > 0 && spans[len(spans)-1].isText() {
		span := &spans[len(spans)-1]
		kept := strings.TrimRightFunc(span.Text, match)
		end = append(end, Span{Text: span.Text[len(kept):], Style: span.Style})
		if kept != "" {
			span.Text = kept
			break
		}
		spans = spans[:len(spans)-1]
	}
	slices.Reverse(end)
	return spans, end
}

// trimRuns removes styles from the ends of each run of spans that agree in the styles of key, where a
// delimiter would not work: next to white space inside, or between a word outside and punctuation.
func trimRuns(spans []Span, key, styles Style) (trimmed []Span) {
	before := ' '
	for len(spans) > 0 {
		n := 1
		for n < len(spans) && spans[n].Style&key == spans[0].Style&key {
			n++
		}
		run := spans[:n]
		spans = spans[n:]
		last := run[n-1].last()
		var start, end []Span
		if run[0].Style&styles != 0 {
			after := ' '
			if len(spans) > 0 {
				after = spans[0].first()
			}
			atStart := unstyledBetween(before, run[0].first())
			atEnd := unstyledBetween(after, last)
			start, run = cutStart(run, atStart)
			run, end = cutEnd(run, atEnd)
		}
		for _, outside := range [][]Span{start, end} {
			for i := range outside {
				outside[i].Style &^= styles
			}
		}
		trimmed = append(trimmed, slices.Concat(start, run, end)...)
		before = last
	}
	return merge(trimmed)
}

// unstyledBetween returns a test for the characters to trim from an end of a run, given those on both
// sides of that end.
func unstyledBetween(outside, inside rune) func(rune) bool {
	if isSeparator(outside) || isSpace(inside) {
		return isSpace
	}
	// A variation selector stays with its emoji.
	return func(r rune) bool { return !isWord(r) || unicode.Is(unicode.Variation_Selector, r) }
}

// boundary is the position before a span, or the end of the line.
type boundary struct {
	closing, opening string
	// encodeBefore and encodeAfter are set if the adjacent character must be a character reference.
	// Delimiters then have punctuation beside them, which is the last resort within a word.
	encodeBefore, encodeAfter bool
}

// delimit returns the len(spans)+1 boundaries of a line. Runs of Strong and Emphasis never nest,
// because renderers disagree on how to pair nested delimiters.
func delimit(spans []Span) []boundary {
	boundaries := make([]boundary, len(spans)+1)
	var current Style
	var open string
	for i := range boundaries {
		var next Style
		if i < len(spans) {
			next = spans[i].Style & delimited
		}
		if next == current {
			continue
		}
		b := &boundaries[i]
		b.closing = open
		marker := "*"
		if strings.HasPrefix(open, marker) { // the two runs of asterisks would join
			marker = "_"
		}
		open = strings.Repeat(marker, [...]int{Strong: 2, Emphasis: 1, Strong | Emphasis: 3}[next&(Strong|Emphasis)])
		b.opening = open
		switch {
		case current&^next&Strikethrough != 0:
			b.closing += "~~"
		case next&^current&Strikethrough != 0:
			b.opening = "~~" + b.opening
		}
		current = next
	}
	return boundaries
}

// flank decides which characters to encode, so that each delimiter run can open or close. One that
// consists of asterisks or of tildes can do so inside a word. Any other needs a separator outside.
func flank(spans []Span, boundaries []boundary) {
	worksInWord := func(b boundary) bool {
		run := b.closing + b.opening
		return run == "~~" || strings.Trim(run, "*") == ""
	}
	// Encoding the only character of a span also affects the boundary at its other end.
	isSingle := func(s Span) bool { return utf8.RuneCountInString(s.Text) == 1 }
	for i := 1; i < len(spans); i++ {
		b := &boundaries[i]
		endsInWord := isWord(spans[i-1].last()) && (!isSingle(spans[i-1]) || !boundaries[i-1].encodeAfter)
		b.encodeAfter = b.closing != "" && !isSeparator(spans[i].first()) && (!endsInWord || !worksInWord(*b))
	}
	for i := len(spans) - 1; i > 0; i-- {
		b := &boundaries[i]
		startsInWord := isWord(spans[i].first()) && (!isSingle(spans[i]) || !boundaries[i+1].encodeBefore)
		b.encodeBefore = b.opening != "" && !isSeparator(spans[i-1].last()) && (!startsInWord || !worksInWord(*b))
	}
}

func writeSpans(spans []Span) string {
	boundaries := delimit(spans)
	flank(spans, boundaries)
	var out strings.Builder
	for i, span := range spans {
		out.WriteString(boundaries[i].closing + boundaries[i].opening)
		isLast := i == len(spans)-1
		switch {
		case span.URL != "":
			standsAlone := (i == 0 || spans[i-1].last() == ' ') && (isLast || spans[i+1].first() == ' ')
			out.WriteString(writeLink(span, standsAlone))
		case span.Style&Monospace != 0:
			out.WriteString(writeCode(span.Text))
		default:
			text := writeText(span.Text, boundaries[i].encodeAfter, boundaries[i+1].encodeBefore)
			if !isLast && spans[i+1].URL != "" && strings.HasSuffix(text, "!") { // it would make an image
				text = text[:len(text)-1] + `\!`
			}
			if out.Len() == 0 && text[0] == '[' && !bracketed.MatchString(text) { // code could have the "]:"
				text = `\` + text
			}
			out.WriteString(text)
		}
	}
	return out.String() + boundaries[len(spans)].closing
}

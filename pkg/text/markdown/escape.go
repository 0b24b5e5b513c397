package markdown

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

var (
	// entity matches a character reference, such as &amp;.
	entity = regexp.MustCompile(`&#?\w+;`)
	// autolinkStart matches what is left of the text that a renderer would make a link of.
	autolinkStart = regexp.MustCompile(`(?i)(?:https?|ftp)://|www\.`)
	// blockStart matches the start of a heading, quote, list item or task, and a line that can be a rule,
	// a heading's underline or a table's delimiter row.
	blockStart = regexp.MustCompile(`^(?:(?:#+|[-+]|\d+[.)])(?:[ \t]|$)|>|\[[ xX]\]|[-=:| \t]+$)`)
	// bracketed matches text in brackets that cannot be the label of a link's definition.
	bracketed = regexp.MustCompile(`^\[[^\\\]]*\]`)
	// bareURL matches the addresses that every renderer links as a whole, and angledURL those that can
	// be written in angle brackets.
	bareURL = regexp.MustCompile(
		`^https?://[A-Za-z0-9]+(?:[.:-][A-Za-z0-9]+)*(?:/|[/?][\w.:/?#@%&=+,-]*[A-Za-z0-9/=])?$`)
	angledURL = regexp.MustCompile(`^[!#-;=?-Z^_a-z~]+$`)

	urlEscaper = strings.NewReplacer(
		"(", "%28", ")", "%29", " ", "%20", "<", "%3C", ">", "%3E", `\`, "%5C", "`", "%60")
	bracketEscaper = strings.NewReplacer("[", `\[`, "]", `\]`)
)

func reference(r rune) string { return "&#" + strconv.Itoa(int(r)) + ";" }

// writeText escapes text, and writes its first or last character as a reference if asked.
func writeText(text string, encodeFirst, encodeLast bool) string {
	var first, last string
	if encodeFirst {
		r, size := utf8.DecodeRuneInString(text)
		first = reference(r)
		text = text[size:]
	}
	if encodeLast && text != "" {
		r, size := utf8.DecodeLastRuneInString(text)
		last = reference(r)
		text = text[:len(text)-size]
	}
	// These would end the text of a link, or the label of a link's definition.
	text = strings.ReplaceAll(strings.ReplaceAll(escape(text), "](", `\](`), "]:", `\]:`)
	text = autolinkStart.ReplaceAllStringFunc(text, func(start string) string {
		i := strings.IndexAny(start, ":.")
		return start[:i] + `\` + start[i:]
	})
	return first + text + last
}

// escape keeps text from being read as inline markup, apart from brackets. It adds few backslashes,
// because notifications, searches and agents see the Markdown as it is.
func escape(text string) string {
	var out strings.Builder
	previous := utf8.RuneError // at both ends, anything can be adjacent
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		text = text[size:]
		next, _ := utf8.DecodeRuneInString(text)
		isMarkup := false
		switch r {
		case '*', '~', '`':
			isMarkup = true
		case '_':
			isMarkup = !isAlphanumeric(previous) || !isAlphanumeric(next)
		case '\\':
			isMarkup = !isAlphanumeric(next) && next != ' '
		case '<':
			isMarkup = next != ' '
		case '&':
			name := strings.TrimPrefix(text, "#")
			isMarkup = strings.HasPrefix(strings.TrimLeftFunc(name, isEntityName), ";")
		}
		previous = r
		switch {
		case strings.ContainsRune("\v\f\u2028\u2029\ufeff", r): // only some renderers take these for white space
			out.WriteString(reference(r))
		case isMarkup:
			out.WriteString(`\` + string(r))
		default:
			out.WriteRune(r)
		}
	}
	return out.String()
}

func isEntityName(r rune) bool { return isAlphanumeric(r) || r == '_' }

// escapeLineStart keeps a line of inline Markdown from starting a block.
func escapeLineStart(line string) string {
	if !blockStart.MatchString(line) {
		return line
	}
	i := max(strings.IndexAny(line, "#-+.)>[=:"), 0) // or else the line has only bars
	return line[:i] + `\` + line[i:]
}

func writeCode(text string) string {
	fence := strings.Repeat("`", longestBacktickRun(text)+1)
	// A renderer removes one space from each end if both have one.
	hasSpaces := strings.HasPrefix(text, " ") && strings.HasSuffix(text, " ") && strings.Trim(text, " ") != ""
	if hasSpaces || strings.HasPrefix(text, "`") || strings.HasSuffix(text, "`") {
		text = " " + text + " "
	}
	return fence + text + fence
}

// writeLink returns the shortest form of a link. standsAlone is set if spaces or the ends of the line
// surround it.
func writeLink(link Span, standsAlone bool) string {
	label := bracketEscaper.Replace(escape(link.Text))
	switch {
	// Some renderers misread a label's code if it has these characters.
	case link.Style&Monospace != 0 && !strings.ContainsAny(link.Text, "`[]"):
		label = writeCode(link.Text)
	case link.Text != link.URL:
	case standsAlone && link.Style == 0 && bareURL.MatchString(link.URL):
		return link.URL
	case angledURL.MatchString(link.URL) && !entity.MatchString(link.URL):
		return "<" + link.URL + ">"
	}
	target := entity.ReplaceAllStringFunc(urlEscaper.Replace(link.URL), func(e string) string { return "&amp;" + e[1:] })
	return "[" + label + "](" + target + ")"
}

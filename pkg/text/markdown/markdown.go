// Package markdown writes the Markdown of chat messages from untrusted text.
//
// A caller builds a syntax tree of [Block] and [Span] values, and [Render] writes it as GitHub
// Flavored Markdown for a renderer that keeps line breaks. The result shows the tree's text: no text
// is read as markup, and no markup is shown as text. Only white space outside code can differ.
package markdown

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

const ellipsis = "…"

// Truncate cuts text to at most size bytes, and marks the cut. size must be at least 3.
func Truncate(text string, size int) string {
	if len(text) <= size {
		return text
	}
	end := size - len(ellipsis)
	for end > 0 && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end] + ellipsis
}

// OneLine replaces each run of white space with one space.
func OneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

var linkTarget = regexp.MustCompile(`^(?i:https?://|mailto:|tel:)[^\x00-\x1f]+$`)

// IsLinkTarget reports whether target is a web, mail or telephone address.
func IsLinkTarget(target string) bool { return linkTarget.MatchString(target) }

// Plain returns the Markdown for plain text on one line. Like the results of Bold, Code and Link, it
// can be joined to other Markdown with white space.
func Plain(text string) string { return Render(Paragraph{{Text: OneLine(text)}}) }

// Bold returns the Markdown for plain text in bold, on one line.
func Bold(text string) string { return Render(Paragraph{{Text: OneLine(text), Style: Strong}}) }

// Code returns a code span. Line breaks become spaces.
func Code(text string) string {
	return Render(Paragraph{{Text: withoutBreaks(text), Style: Monospace}})
}

// Link returns a link whose label is plain text. Unless IsLinkTarget(target), it returns only the
// label.
func Link(label, target string) string {
	if !IsLinkTarget(target) {
		return Plain(label)
	}
	return Render(Paragraph{{Text: cmp.Or(OneLine(label), target), URL: target}})
}

// OptionalLink is like Link, but returns "" without a target.
func OptionalLink(label, target string) string {
	if !IsLinkTarget(target) {
		return ""
	}
	return Link(label, target)
}

// Join is like strings.Join, but skips blank parts.
func Join(separator string, parts ...string) string {
	isBlank := func(part string) bool { return strings.TrimSpace(part) == "" }
	return strings.Join(slices.DeleteFunc(parts, isBlank), separator)
}

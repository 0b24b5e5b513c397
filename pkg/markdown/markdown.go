// Package markdown writes the Markdown of chat messages from untrusted text.
package markdown

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

const ellipsis = "…"

// Truncate cuts text to at most size bytes, and marks the cut.
func Truncate(text string, size int) string {
	if len(text) <= size {
		return text
	}
	end := size - len(ellipsis)
	for !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end] + ellipsis
}

var (
	markupEscaper = strings.NewReplacer(`\`, `\\`, "*", `\*`, "`", "\\`", "[", `\[`, "]", `\]`, "~", `\~`)
	// An underscore inside a word is not markup, and is common in identifiers.
	outerUnderscore = regexp.MustCompile(`\b_+|_+\b`)
	urlEscaper      = strings.NewReplacer("(", "%28", ")", "%29", " ", "%20", "<", "%3C", ">", "%3E", `\`, "%5C")
	lineQuoter      = strings.NewReplacer("\r\n", "\n> ", "\r", "\n> ", "\n", "\n> ")
	linkTarget      = regexp.MustCompile(`^(?i:https?://|mailto:)[^\x00-\x1f]+$`)
)

// Escape keeps the characters of plain text from being read as inline Markdown.
func Escape(text string) string {
	return outerUnderscore.ReplaceAllStringFunc(markupEscaper.Replace(text), func(run string) string {
		return strings.Repeat(`\_`, len(run))
	})
}

// OneLine replaces each run of white space with one space.
func OneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// IsLinkTarget reports whether target is a web or mail address.
func IsLinkTarget(target string) bool { return linkTarget.MatchString(target) }

// Link returns a link whose label is plain text. Unless target is a web or mail address, it returns
// only the label.
func Link(label, target string) string {
	label = Escape(OneLine(label))
	if !IsLinkTarget(target) {
		return label
	}
	return "[" + cmp.Or(label, Escape(target)) + "](" + urlEscaper.Replace(target) + ")"
}

// OptionalLink is like Link, but returns "" without a target.
func OptionalLink(label, target string) string {
	if !IsLinkTarget(target) {
		return ""
	}
	return Link(label, target)
}

// Wrap puts a marker around text, and leaves white space outside as Markdown requires.
func Wrap(marker, text string) string {
	core := strings.TrimSpace(text)
	if core == "" {
		return text
	}
	return strings.Replace(text, core, marker+core+marker, 1)
}

// Bold emphasizes Markdown.
func Bold(text string) string { return Wrap("**", text) }

// Code returns plain text as a code span on one line.
func Code(text string) string { return Wrap("`", strings.ReplaceAll(OneLine(text), "`", "'")) }

// CodeBlock returns plain text as a fenced code block.
func CodeBlock(text string) string {
	return "```\n" + strings.Trim(strings.ReplaceAll(text, "```", "'''"), "\n") + "\n```"
}

// Quote returns Markdown as a block quote, or "" if it is blank.
func Quote(text string) string {
	if text = strings.TrimSpace(text); text == "" {
		return ""
	}
	return "> " + lineQuoter.Replace(text)
}

// Join is like strings.Join, but skips blank parts.
func Join(separator string, parts ...string) string {
	isBlank := func(part string) bool { return strings.TrimSpace(part) == "" }
	return strings.Join(slices.DeleteFunc(parts, isBlank), separator)
}

package payload

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

const ellipsis = "…"

// truncate cuts text to at most size bytes, and marks the cut.
func truncate(text string, size int) string {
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

// escape keeps the characters of plain text from being read as inline Markdown.
func escape(text string) string {
	return outerUnderscore.ReplaceAllStringFunc(markupEscaper.Replace(text), func(run string) string {
		return strings.Repeat(`\_`, len(run))
	})
}

// oneLine replaces each run of white space with one space.
func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// link returns a link whose label is plain text. Unless target is a web or mail address, it returns
// only the label.
func link(label, target string) string {
	label = escape(oneLine(label))
	if !linkTarget.MatchString(target) {
		return label
	}
	return "[" + cmp.Or(label, escape(target)) + "](" + urlEscaper.Replace(target) + ")"
}

// optionalLink is like link, but returns "" without a target.
func optionalLink(label, target string) string {
	if !linkTarget.MatchString(target) {
		return ""
	}
	return link(label, target)
}

// wrap puts a marker around text, and leaves white space outside as Markdown requires.
func wrap(marker, text string) string {
	core := strings.TrimSpace(text)
	if core == "" {
		return text
	}
	return strings.Replace(text, core, marker+core+marker, 1)
}

func bold(text string) string { return wrap("**", text) }

func code(text string) string { return wrap("`", strings.ReplaceAll(oneLine(text), "`", "'")) }

func codeBlock(text string) string {
	return "```\n" + strings.Trim(strings.ReplaceAll(text, "```", "'''"), "\n") + "\n```"
}

func quote(text string) string {
	if text = strings.TrimSpace(text); text == "" {
		return ""
	}
	return "> " + lineQuoter.Replace(text)
}

// join is like strings.Join, but skips blank parts.
func join(separator string, parts ...string) string {
	isBlank := func(part string) bool { return strings.TrimSpace(part) == "" }
	return strings.Join(slices.DeleteFunc(parts, isBlank), separator)
}

// each converts every item.
func each(items []value, convert func(value) string) (parts []string) {
	for _, item := range items {
		parts = append(parts, convert(item))
	}
	return parts
}

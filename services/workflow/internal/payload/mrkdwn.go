package payload

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/kyokomi/emoji/v2"
)

var (
	entityDecoder = strings.NewReplacer("&amp;", "&", "&lt;", "<", "&gt;", ">")
	// literalSpan matches what emphasis and emoji do not apply to: code, <references> and bare URLs.
	literalSpan = regexp.MustCompile("(?s:```.+?```)|`[^`\n]+`|<[^<>\\s][^<>\n]*>|https?://[^\\s<>*]*[^\\s<>*~_]")
	// The first alternative passes over Markdown's own double markers, which some senders use.
	boldSpan    = regexp.MustCompile(`\*\*+[^*\n]+\*\*+|\B\*[^\s*](?:[^*\n]*[^\s*])?\*\B`)
	strikeSpan  = regexp.MustCompile(`~~+[^~\n]+~~+|\B~[^\s~](?:[^~\n]*[^\s~])?~\B`)
	shortcode   = regexp.MustCompile(`:[a-z0-9_+-]+:`)
	headingLike = regexp.MustCompile(`(?m)^(#+ |[-=]+ *$)`)
	quoteLine   = regexp.MustCompile(`(?m)^(>.*\n)([^>\n])`)
)

// placeholder stands for a literal span while emphasis is converted, because emphasis can enclose
// such spans.
const placeholder = "\x00"

// fromMrkdwn converts Slack's markup to Markdown. Mentions become plain text, which notifies nobody.
func fromMrkdwn(text string) string {
	var literals []string
	text = literalSpan.ReplaceAllStringFunc(strings.ReplaceAll(text, placeholder, ""), func(span string) string {
		literals = append(literals, fromLiteral(span))
		return placeholder
	})
	text = boldSpan.ReplaceAllStringFunc(text, doubleMarkers)
	text = strikeSpan.ReplaceAllStringFunc(text, doubleMarkers)
	text = headingLike.ReplaceAllString(withEmoji(entityDecoder.Replace(text)), `\$1`)
	// Markdown would continue a quote on the next line.
	text = quoteLine.ReplaceAllString(text, "$1\n$2")
	var out strings.Builder
	for i, part := range strings.Split(text, placeholder) {
		if i > 0 {
			out.WriteString(literals[i-1])
		}
		out.WriteString(part)
	}
	return strings.Trim(out.String(), "\n")
}

func doubleMarkers(span string) string {
	if span[0] == span[1] {
		return span
	}
	return span[:1] + span + span[:1]
}

func fromLiteral(span string) string {
	switch {
	case strings.HasPrefix(span, "```"):
		return "\n" + codeBlock(entityDecoder.Replace(span[3:len(span)-3])) + "\n"
	case span[0] != '<':
		return entityDecoder.Replace(span)
	}
	target, label, _ := strings.Cut(entityDecoder.Replace(span[1:len(span)-1]), "|")
	switch {
	case linkTarget.MatchString(target):
		return link(withEmoji(label), target)
	case strings.HasPrefix(target, "#"), strings.HasPrefix(target, "@"):
		return target[:1] + escape(strings.TrimLeft(cmp.Or(label, target), "#@"))
	case strings.HasPrefix(target, "!date^"):
		return escape(label)
	case strings.HasPrefix(target, "!"):
		return "@" + escape(strings.TrimLeft(cmp.Or(label, target), "!@"))
	}
	return entityDecoder.Replace(span)
}

// withEmoji replaces known shortcodes, such as :warning:.
func withEmoji(text string) string {
	return shortcode.ReplaceAllStringFunc(text, func(name string) string { return cmp.Or(emoji.CodeMap()[name], name) })
}

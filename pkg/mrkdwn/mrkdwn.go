// Package mrkdwn converts Slack's message formats to Markdown: mrkdwn text, Block Kit blocks and
// attachments.
package mrkdwn

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/kyokomi/emoji/v2"

	"github.com/apiary-relay/apiary/pkg/markdown"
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
	// Slack marks up the addresses in code too.
	autolink  = regexp.MustCompile(`<(?:https?://|mailto:)[^<>|\s]+\|([^<>\n]+)>|<(https?://[^<>|\s]+)>`)
	quoteLine = regexp.MustCompile(`(?m)^(>.*\n)([^>\n])`)
)

// placeholder stands for a literal span while emphasis is converted, because emphasis can enclose
// such spans.
const placeholder = "\x00"

// Converter converts messages. Mentions become plain text, which notifies nobody. The zero value
// writes each with its label or else its ID.
type Converter struct {
	// User and Channel, if set, are called for each mention. They return the name to write, or "" for
	// the default. label is the name that the message gives, if any.
	User, Channel func(id, label string) string
}

// Text converts mrkdwn.
func (c Converter) Text(text string) string {
	var literals []string
	text = literalSpan.ReplaceAllStringFunc(strings.ReplaceAll(text, placeholder, ""), func(span string) string {
		literals = append(literals, c.fromLiteral(span))
		return placeholder
	})
	text = boldSpan.ReplaceAllStringFunc(text, doubleMarkers)
	text = strikeSpan.ReplaceAllStringFunc(text, doubleMarkers)
	text = headingLike.ReplaceAllString(Emoji(entityDecoder.Replace(text)), `\$1`)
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

func (c Converter) fromLiteral(span string) string {
	switch {
	case strings.HasPrefix(span, "```"):
		return "\n" + markdown.CodeBlock(plain(span[3:len(span)-3])) + "\n"
	case span[0] != '<':
		return plain(span)
	}
	target, label, _ := strings.Cut(entityDecoder.Replace(span[1:len(span)-1]), "|")
	switch {
	case markdown.IsLinkTarget(target):
		return markdown.Link(Emoji(label), target)
	case strings.HasPrefix(target, "@"):
		return mention("@", target[1:], label, c.User)
	case strings.HasPrefix(target, "#"):
		return mention("#", target[1:], label, c.Channel)
	case strings.HasPrefix(target, "!date^"):
		return markdown.Escape(label)
	case strings.HasPrefix(target, "!"):
		return "@" + markdown.Escape(strings.TrimLeft(cmp.Or(label, target), "!@"))
	}
	return entityDecoder.Replace(span)
}

// plain returns code as its author typed it.
func plain(text string) string { return entityDecoder.Replace(autolink.ReplaceAllString(text, "$1$2")) }

func mention(sign, id, label string, resolve func(id, label string) string) string {
	label = strings.TrimLeft(label, "#@")
	if resolve != nil {
		label = cmp.Or(resolve(id, label), label)
	}
	return sign + markdown.Escape(cmp.Or(label, id))
}

// Emoji replaces the known shortcodes in text, such as :warning:.
func Emoji(text string) string {
	return shortcode.ReplaceAllStringFunc(text, func(name string) string {
		if name == ":simple_smile:" { // only Slack has it
			return "🙂"
		}
		return cmp.Or(emoji.CodeMap()[name], name)
	})
}

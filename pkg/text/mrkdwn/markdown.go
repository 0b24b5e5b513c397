package mrkdwn

import (
	"regexp"
	"strings"

	"github.com/apiary-relay/apiary/pkg/text/markdown"
)

var (
	// notProse matches Markdown's code and URLs, which stay as they are, and Slack's references.
	notProse = regexp.MustCompile("(?ms)```.*?(?:```|\\z)|^~~~.*?(?:^~~~|\\z)|``[^\n]+?``|`[^`\n]+`|" +
		referencePattern + `|https?://\S+`)
	// atAll is Mattermost's other name for @channel.
	atAll = regexp.MustCompile(`(?i)(^|[^\pL\pN_])@all([^\pL\pN_/-]|$)`)
)

// commonMark parses text for a Converter with Markdown set.
func (p *parser) commonMark(text string) tree {
	text = p.take(text)
	var out strings.Builder
	writeProse := func(prose string) { out.WriteString(atAll.ReplaceAllString(replaceEmoji(prose), "$1@channel$2")) }
	done := 0
	for _, at := range notProse.FindAllStringIndex(text, -1) {
		writeProse(text[done:at[0]])
		done = at[1]
		part := text[at[0]:at[1]]
		m := leadingReference.FindStringSubmatch(part)
		switch {
		case m == nil:
		case notifying.MatchString(m[1]):
			part = p.separate(text[:at[0]], markdown.Plain(p.reference(m).Text), text[done:])
		case strings.Contains(part, "|") || strings.ContainsAny(part[1:2], "#!"): // any other is an autolink
			part = markdown.Render(markdown.Paragraph{p.reference(m)})
		}
		out.WriteString(part)
	}
	writeProse(text[done:])
	if strings.TrimSpace(out.String()) == "" {
		return nil
	}
	return tree{markdown.Raw(out.String())}
}

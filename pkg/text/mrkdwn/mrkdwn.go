// Package mrkdwn converts Slack's message formats to Markdown: mrkdwn text, Block Kit blocks and
// attachments.
//
// It parses each format to the syntax tree of package markdown, so the result shows the text that
// Slack shows. The formats are described at https://docs.slack.dev/messaging/formatting-message-text
// and https://docs.slack.dev/reference/block-kit.
package mrkdwn

import (
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/text/jsonvalue"
	"github.com/apiary-relay/apiary/pkg/text/markdown"
)

// maxSourceBytes limits the text of one message that is converted, and so the size of its tree. Slack
// allows 40,000 characters.
const maxSourceBytes = 256 << 10

// maxBlocks limits the blocks, elements and table cells of one message. Slack allows 50 blocks and 2,000 cells.
const maxBlocks = 10_000

// MaxIDs is the maximum length of Result.IDs.
const MaxIDs = 100

// maxIDBytes is the length of the longest ID that is recorded.
const maxIDBytes = 64

// Converter converts messages. The zero value writes each mention as @ and its label, or else its ID.
// Text beyond 256 KiB is cut off.
type Converter struct {
	// User and Channel, if set, are called for each mention. They return the name to write, or "" for
	// the default. label is the name that the message gives, if any.
	User, Channel func(id, label string) string
	// Notifies writes mentions in the forms that the relay resolves: <!everyone> and <!group> become @channel,
	// a user whose ID is a public key becomes a link to that profile (NIP-27), and a group whose ID is a handle
	// becomes that handle. A space separates a mention from an adjacent word or mention.
	Notifies bool
	// Markdown reads text as Mattermost does: as Markdown, in which Slack's links, mentions and emoji also work.
	Markdown bool
	// Known translates the IDs in Result.IDs: a user's to a public key, a group's to a handle, a channel's to a
	// name, and a file's to a URL.
	Known map[string]string
}

// Result is a converted message.
type Result struct {
	// Body and Attachments are Markdown. Body comes from the text or the blocks.
	Body, Attachments string
	// IDs lists the first MaxIDs users, groups, channels and files that the message refers to. A caller that can
	// translate some of them converts the message again, with Converter.Known.
	IDs []string
	// Cut is set if the message was too long, and Dropped if one of its blocks or images is not shown.
	Cut, Dropped bool
}

// What to tell a sender about Result.Cut and Result.Dropped.
const (
	ProblemCut     = "the text was too long, and its end was cut off"
	ProblemDropped = "a block or an image was dropped, because it is not supported or its file is unknown"
)

// Text returns the whole message.
func (r Result) Text() string { return markdown.Join("\n\n", r.Body, r.Attachments) }

// PlainText converts mrkdwn for a place that shows no Markdown, such as a channel's topic. A link's
// address follows its label.
func (c Converter) PlainText(text string) string {
	p := &parser{Converter: c, room: maxSourceBytes}
	var out strings.Builder
	for _, span := range spansOf(p.mrkdwn(text)) {
		out.WriteString(span.Text)
		if span.URL != "" && !strings.HasSuffix(span.URL, span.Text) {
			out.WriteString(" (" + span.URL + ")")
		}
	}
	return strings.TrimSpace(out.String())
}

// Message returns the text of Convert's result.
func (c Converter) Message(m jsonvalue.Value) string { return c.Convert(m).Text() }

// Convert converts a message's text, blocks and attachments.
func (c Converter) Convert(m jsonvalue.Value) Result {
	p := &parser{Converter: c, room: maxSourceBytes, labels: labelsIn(m.Text("text"))}
	body := p.blocks(m.List("blocks"))
	switch {
	case p.lostElement && len(m.List("blocks")) == 1 && strings.Contains(m.Text("text"), "<http"):
		body = p.mrkdwn(m.Text("text")) // Slack derived the text from the block, and kept the link
	case markdown.Render(body...) != "": // as in Slack, the text is only a fallback
	case m.Text("mrkdwn") == "false":
		body = p.unformatted(m.Text("text"))
	default:
		body = p.mrkdwn(m.Text("text"))
	}
	if m.Text("subtype") == "me_message" {
		body = styled(markdown.Emphasis, body)
	}
	p.result.Body = markdown.Render(body...)
	p.result.Attachments = markdown.Render(slices.Concat(each(m.List("attachments"), p.attachment)...)...)
	return p.result
}

// tree is a part of a message. It is nil if there is nothing to show.
type tree = []markdown.Block

// parser builds the tree of one message.
type parser struct {
	Converter

	// labels holds the names that the message's text gives to IDs. Its blocks have only the IDs.
	labels map[string]string
	// lostElement is set if an inline element had nothing to show, such as a mention without its URL.
	lostElement bool
	// room is the number of bytes left of maxSourceBytes.
	room int
	// depth is the number of blocks that enclose the current block.
	depth int
	// parsed is the number of blocks so far.
	parsed int
	result Result
}

// translate records an ID, and returns what it stands for, or "".
func (p *parser) translate(id string) string {
	if id != "" && len(id) <= maxIDBytes && len(p.result.IDs) < MaxIDs && !slices.Contains(p.result.IDs, id) {
		p.result.IDs = append(p.result.IDs, id)
	}
	return p.Known[id]
}

// take returns as much of text as there is room for.
func (p *parser) take(text string) string {
	const minRoom = len("…")
	if text != "" && (p.room < minRoom || p.room < len(text)) {
		p.result.Cut = true
	}
	if p.room < minRoom {
		return ""
	}
	taken := markdown.Truncate(text, p.room)
	p.room -= min(len(text), p.room)
	return taken
}

// paragraph returns spans as a tree, or nil if they are blank.
func paragraph(spans ...markdown.Span) tree {
	for _, span := range spans {
		if strings.TrimSpace(span.Text) != "" {
			return tree{markdown.Paragraph(spans)}
		}
	}
	return nil
}

func literal(text string) tree { return paragraph(markdown.Span{Text: text}) }

// join concatenates parts. Where two paragraphs meet, they become one with separator between them.
func join(separator string, parts ...tree) (joined tree) {
	for _, part := range parts {
		if len(joined) > 0 && len(part) > 0 {
			before, endsInText := joined[len(joined)-1].(markdown.Paragraph)
			after, startsWithText := part[0].(markdown.Paragraph)
			if endsInText && startsWithText {
				joined[len(joined)-1] = append(append(before, markdown.Span{Text: separator}), after...)
				part = part[1:]
			}
		}
		joined = append(joined, part...)
	}
	return joined
}

func each(items []jsonvalue.Value, parse func(jsonvalue.Value) tree) (parts []tree) {
	for _, item := range items {
		parts = append(parts, parse(item))
	}
	return parts
}

// spansOf returns the text of t as one paragraph, for places that cannot hold blocks.
func spansOf(t tree) (spans markdown.Paragraph) {
	for i, block := range t {
		if i > 0 {
			spans = append(spans, markdown.Span{Text: "\n"})
		}
		switch b := block.(type) {
		case markdown.Paragraph:
			spans = append(spans, b...)
		case markdown.CodeBlock:
			spans = append(spans, markdown.Span{Text: b.Text, Style: markdown.Monospace})
		case markdown.Raw:
			spans = append(spans, markdown.Span{Text: string(b)})
		case markdown.Quote:
			spans = append(spans, spansOf(b)...)
		case markdown.List:
			for _, item := range b.Items {
				spans = append(append(spans, markdown.Span{Text: " • "}), spansOf(item)...)
			}
		}
	}
	return spans
}

func textOf(t tree) string {
	var text strings.Builder
	for _, span := range spansOf(t) {
		text.WriteString(span.Text)
	}
	return text.String()
}

// styled adds a style to the paragraphs of t.
func styled(style markdown.Style, t tree) tree {
	for _, block := range t {
		spans, _ := block.(markdown.Paragraph)
		for i := range spans {
			spans[i].Style |= style
		}
	}
	return t
}

// link returns a span that leads to target, if there is one. If it is unsafe as a link, the span shows
// it as text.
func link(label, target string) markdown.Span {
	switch {
	case strings.TrimSpace(label) == "" && target != "":
		label = target
	case target != "" && target != label && !markdown.IsLinkTarget(target):
		label += " (" + target + ")"
	}
	if !markdown.IsLinkTarget(target) {
		target = ""
	}
	return markdown.Span{Text: label, URL: target}
}

// linked returns the text of label as a link, or label itself without a target.
func linked(label tree, target string) tree {
	if target == "" {
		return label
	}
	return paragraph(link(textOf(label), target))
}

// optionalLink returns a link, or nil without a target.
func optionalLink(label, target string) tree {
	if target == "" {
		return nil
	}
	return paragraph(link(label, target))
}

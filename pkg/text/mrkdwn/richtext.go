package mrkdwn

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/text/jsonvalue"
	"github.com/apiary-relay/apiary/pkg/text/markdown"
)

// maxIndent is the deepest level of a list that Slack's editor allows.
const maxIndent = 8

var richStyles = map[string]markdown.Style{
	"bold": markdown.Strong, "italic": markdown.Emphasis, "strike": markdown.Strikethrough, "code": markdown.Monospace,
}

func number(v jsonvalue.Value, path string) int {
	n, _ := strconv.ParseInt(v.Text(path), 10, 32)
	return int(n)
}

func isList(part jsonvalue.Value) bool { return part.Text("type") == "rich_text_list" }

// isQuoted reports whether a part is in a quote. Slack gives lists and code in a quote a border.
func isQuoted(part jsonvalue.Value) bool {
	return part.Text("type") == "rich_text_quote" || number(part, "border") > 0
}

// richText parses a rich_text block, which is the output of Slack's editor.
func (p *parser) richText(b jsonvalue.Value) (blocks tree) {
	for parts := b.List("elements"); len(parts) > 0; {
		quoted := isQuoted(parts[0])
		n := prefixLen(parts, func(part jsonvalue.Value) bool { return isQuoted(part) == quoted })
		if quoted {
			blocks = append(blocks, markdown.Quote(p.richParts(parts[:n])))
		} else {
			blocks = append(blocks, p.richParts(parts[:n])...)
		}
		parts = parts[n:]
	}
	return blocks
}

// prefixLen returns the number of leading items that match.
func prefixLen(items []jsonvalue.Value, match func(jsonvalue.Value) bool) int {
	if i := slices.IndexFunc(items, func(v jsonvalue.Value) bool { return !match(v) }); i >= 0 {
		return i
	}
	return len(items)
}

func (p *parser) richParts(parts []jsonvalue.Value) (blocks tree) {
	for len(parts) > 0 {
		n := prefixLen(parts, isList)
		switch {
		case n > 0:
			blocks = append(blocks, p.richLists(parts[:n])...)
		case parts[0].Text("type") == "rich_text_preformatted":
			blocks = append(blocks, p.richCode(parts[0]))
		default:
			blocks = append(blocks, p.richSection(parts[0])...)
		}
		parts = parts[max(n, 1):]
	}
	return blocks
}

// richLists nests consecutive lists. Slack has a separate list for each run of items at one level.
func (p *parser) richLists(parts []jsonvalue.Value) (blocks tree) {
	indent := func(part jsonvalue.Value) int { return min(max(number(part, "indent"), 0), maxIndent) }
	for len(parts) > 0 {
		part := parts[0]
		deeper := prefixLen(parts[1:], func(next jsonvalue.Value) bool { return indent(next) > indent(part) })
		list := markdown.List{
			Ordered: part.Text("style") == "ordered", Start: number(part, "offset") + 1,
			Items: each(part.List("elements"), p.richSection),
		}
		nested := p.richLists(parts[1 : 1+deeper])
		parts = parts[1+deeper:]
		if len(list.Items) == 0 {
			blocks = append(blocks, nested...)
			continue
		}
		last := len(list.Items) - 1
		list.Items[last] = append(list.Items[last], nested...)
		blocks = appendList(blocks, list)
	}
	return blocks
}

// appendList adds list to blocks, as part of their last list if it continues that.
func appendList(blocks tree, list markdown.List) tree {
	if len(blocks) > 0 {
		last, ok := blocks[len(blocks)-1].(markdown.List)
		if ok && last.Ordered == list.Ordered && (!list.Ordered || list.Start == last.Start+len(last.Items)) {
			last.Items = append(last.Items, list.Items...)
			blocks[len(blocks)-1] = last
			return blocks
		}
	}
	return append(blocks, list)
}

func (p *parser) richCode(part jsonvalue.Value) markdown.CodeBlock {
	var code strings.Builder
	for _, e := range part.List("elements") {
		if e.Text("type") == "link" { // its author typed no more than the text
			code.WriteString(p.take(cmp.Or(e.Text("text"), e.Text("url"))))
		} else {
			code.WriteString(p.richSpan(e).Text)
		}
	}
	return markdown.CodeBlock{Language: part.Text("language"), Text: code.String()}
}

func (p *parser) richSection(section jsonvalue.Value) tree {
	elements := section.List("elements")
	spans := make(markdown.Paragraph, len(elements)+2) // with an empty span at each end
	for i, e := range elements {
		spans[i+1] = p.richSpan(e)
	}
	for i, e := range elements {
		if slices.Contains([]string{"user", "usergroup", "broadcast"}, e.Text("type")) {
			spans[i+1].Text = p.separate(spans[i].Text, spans[i+1].Text, spans[i+2].Text)
		}
	}
	return paragraph(spans[1 : len(spans)-1]...)
}

// richSpan parses an inline element. Unlike mrkdwn, its text has no entities.
func (p *parser) richSpan(e jsonvalue.Value) markdown.Span {
	// slackdump writes an element that it does not know as {"Type": ..., "Raw": JSON}.
	if e.Has("Raw") {
		e, _ = jsonvalue.Decode(json.NewDecoder(strings.NewReader(e.Text("Raw")))) // malformed JSON has no fields
	}
	var span markdown.Span
	switch e.Text("type") {
	case "emoji":
		name := e.Text("name")
		if number(e, "skin_tone") > 1 && !strings.Contains(name, ":") {
			name += "::skin-tone-" + e.Text("skin_tone")
		}
		span.Text = cmp.Or(decodeCodePoints(e.Text("unicode")), Emoji(name))
	case "user", "canvas_user_mention":
		span = p.user(e.Text("user_id"), p.take(p.labels[e.Text("user_id")]))
	case "usergroup":
		span = p.group(e.Text("usergroup_id"), p.take(p.labels[e.Text("usergroup_id")]))
	case "team":
		span = mention("@", e.Text("team_id"), p.take(p.labels[e.Text("team_id")]), nil)
	case "broadcast":
		span = p.broadcast(e.Text("range"), "")
	case "channel":
		span = p.channel(e.Text("channel_id"), p.take(p.labels[e.Text("channel_id")]))
	case "date":
		span = link(cmp.Or(e.Text("fallback"), formatTime(e.Text("timestamp"))), e.Text("url"))
	default: // text, links, colors, and mentions of messages, files and other objects
		span = link(cmp.Or(e.Text("text"), e.Text("label"), e.Text("value")), e.Text("url"))
		span.Text = cmp.Or(span.Text, e.Text("file_id"))
		p.lostElement = p.lostElement || span.Text == "" && e.Text("type") != "text"
	}
	span.Text = p.take(span.Text)
	for name, style := range richStyles {
		if e.Get("style").Is(name) {
			span.Style |= style
		}
	}
	return span
}

package mrkdwn

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/jsonvalue"
	"github.com/apiary-relay/apiary/pkg/markdown"
)

// maxIndent is the deepest level of a list that Slack's editor allows.
const maxIndent = 8

// Message converts a message's text, blocks and attachments.
func (c Converter) Message(m jsonvalue.Value) string {
	text := c.blocks(m)
	switch {
	case text != "": // as in Slack, the text is only a fallback
	case m.Text("mrkdwn") == "false":
		text = markdown.Escape(entityDecoder.Replace(m.Text("text")))
	default:
		text = c.Text(m.Text("text"))
	}
	return markdown.Join("\n\n", append([]string{text}, jsonvalue.Each(m.List("attachments"), c.attachment)...)...)
}

func (c Converter) attachment(a jsonvalue.Value) string {
	body := markdown.Join("\n",
		markdown.Link(a.Text("author_name"), a.Text("author_link")),
		markdown.Bold(markdown.Link(Emoji(entityDecoder.Replace(a.Text("title"))), a.Text("title_link"))),
		c.Text(a.Text("text")),
		markdown.Join("\n", jsonvalue.Each(a.List("fields"), c.attachmentField)...),
		c.blocks(a),
		markdown.OptionalLink("Image", a.Text("image_url")),
		markdown.Join(" · ", jsonvalue.Each(a.List("actions"), c.element)...),
	)
	pretext := c.Text(a.Text("pretext"))
	if body == "" && pretext == "" {
		body = c.Text(a.Text("fallback"))
	}
	return markdown.Join("\n", pretext, markdown.Quote(markdown.Join("\n", body, c.Text(a.Text("footer")))))
}

func (c Converter) attachmentField(f jsonvalue.Value) string {
	return markdown.Join(": ", markdown.Bold(markdown.Escape(markdown.OneLine(f.Text("title")))), c.Text(f.Text("value")))
}

func (c Converter) blocks(parent jsonvalue.Value) string {
	return markdown.Join("\n\n", jsonvalue.Each(parent.List("blocks"), c.block)...)
}

// block converts a Block Kit layout block. It skips the types that only collect input.
func (c Converter) block(b jsonvalue.Value) string {
	switch b.Text("type") {
	case "header":
		return markdown.Bold(markdown.OneLine(c.element(b.Get("text"))))
	case "section":
		fields := markdown.Join("\n", jsonvalue.Each(b.List("fields"), c.element)...)
		return markdown.Join("\n", c.element(b.Get("text")), fields, c.element(b.Get("accessory")))
	case "context", "actions":
		return markdown.Join(" · ", jsonvalue.Each(b.List("elements"), c.element)...)
	case "divider":
		return "---"
	case "image":
		return markdown.Link(cmp.Or(b.Text("title.text"), b.Text("alt_text")), b.Text("image_url"))
	case "video":
		return markdown.Link(b.Text("title.text"), cmp.Or(b.Text("title_url"), b.Text("video_url")))
	case "markdown":
		return b.Text("text")
	case "rich_text":
		return c.richText(b)
	case "table":
		return c.table(b)
	}
	return ""
}

// element converts a text object or a block element. Of the interactive ones, it keeps link buttons.
func (c Converter) element(e jsonvalue.Value) string {
	switch e.Text("type") {
	case "mrkdwn":
		return c.Text(e.Text("text"))
	case "plain_text", "raw_text":
		return markdown.Escape(Emoji(entityDecoder.Replace(e.Text("text"))))
	case "button":
		return markdown.OptionalLink(Emoji(cmp.Or(e.Text("text.text"), e.Text("text"))), e.Text("url"))
	case "image":
		return markdown.OptionalLink(e.Text("alt_text"), e.Text("image_url"))
	case "rich_text":
		return c.richText(e)
	}
	return c.Text(e.Scalar())
}

func (c Converter) table(b jsonvalue.Value) string {
	var lines []string
	for i, row := range b.List("rows") {
		cells := jsonvalue.Each(row.Items(), func(cell jsonvalue.Value) string {
			return strings.ReplaceAll(markdown.OneLine(c.element(cell)), "|", `\|`)
		})
		lines = append(lines, "| "+strings.Join(cells, " | ")+" |")
		if i == 0 {
			lines = append(lines, strings.Repeat("| --- ", len(cells))+"|")
		}
	}
	return strings.Join(lines, "\n")
}

func (c Converter) richText(b jsonvalue.Value) string {
	return markdown.Join("\n\n", jsonvalue.Each(b.List("elements"), c.richParagraph)...)
}

func (c Converter) richParagraph(p jsonvalue.Value) string {
	switch p.Text("type") {
	case "rich_text_preformatted":
		raw := jsonvalue.Each(p.List("elements"), func(e jsonvalue.Value) string {
			return cmp.Or(e.Text("text"), e.Text("url"))
		})
		return markdown.CodeBlock(strings.Join(raw, ""))
	case "rich_text_quote":
		return markdown.Quote(c.richLine(p))
	case "rich_text_list":
		marker := "- "
		if p.Text("style") == "ordered" {
			marker = "1. "
		}
		indent, _ := strconv.Atoi(p.Text("indent"))
		marker = strings.Repeat("   ", min(max(indent, 0), maxIndent)) + marker
		items := jsonvalue.Each(p.List("elements"), func(item jsonvalue.Value) string { return marker + c.richLine(item) })
		return markdown.Join("\n", items...)
	}
	return c.richLine(p)
}

func (c Converter) richLine(section jsonvalue.Value) string {
	text := strings.Join(jsonvalue.Each(section.List("elements"), c.richSpan), "")
	return headingLike.ReplaceAllString(strings.TrimSpace(text), `\$1`)
}

func (c Converter) richSpan(e jsonvalue.Value) string {
	text := markdown.Escape(cmp.Or(e.Text("text"), e.Text("fallback")))
	switch e.Text("type") {
	case "link":
		text = markdown.Link(e.Text("text"), e.Text("url"))
	case "emoji":
		text = Emoji(":" + e.Text("name") + ":")
	case "user":
		text = mention("@", e.Text("user_id"), "", c.User)
	case "usergroup", "broadcast":
		text = "@" + markdown.Escape(cmp.Or(e.Text("usergroup_id"), e.Text("range")))
	case "channel":
		text = mention("#", e.Text("channel_id"), "", c.Channel)
	case "text":
		if e.Is("style.code") {
			text = markdown.Code(e.Text("text"))
		}
	}
	for _, style := range [][2]string{{"italic", "*"}, {"bold", "**"}, {"strike", "~~"}} {
		if e.Is("style." + style[0]) {
			text = markdown.Wrap(style[1], text)
		}
	}
	return text
}

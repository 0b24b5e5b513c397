package payload

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
)

// parseSlack ignores channel, username and the icon fields. A webhook has one channel and one name.
func parseSlack(root value) (Message, error) {
	for _, name := range []string{"blocks", "attachments"} {
		if _, isList := root.get(name).v.([]any); root.has(name) && !isList {
			return Message{}, fmt.Errorf("%q must be a list", name)
		}
	}
	text := fromMrkdwn(root.text("text"))
	if root.text("mrkdwn") == "false" {
		text = escape(entityDecoder.Replace(root.text("text")))
	}
	// As in Slack, the text is only a fallback if there are blocks.
	parts := []string{cmp.Or(blocks(root), text)}
	m := Message{Format: Slack, Text: join("\n\n", append(parts, each(root.list("attachments"), attachment)...)...)}
	if strings.TrimSpace(m.Text) == "" {
		return m, errors.New(`there is nothing to post; set "text" to a string, or send "blocks", "attachments" or "alerts"`)
	}
	if thread := root.text("thread_ts"); thread != "" {
		m.Thread = "slack:" + thread
	}
	return m, nil
}

func attachment(a value) string {
	body := join("\n",
		link(a.text("author_name"), a.text("author_link")),
		bold(link(withEmoji(entityDecoder.Replace(a.text("title"))), a.text("title_link"))),
		fromMrkdwn(a.text("text")),
		join("\n", each(a.list("fields"), attachmentField)...),
		blocks(a),
		optionalLink("Image", a.text("image_url")),
		join(" · ", each(a.list("actions"), element)...),
	)
	pretext := fromMrkdwn(a.text("pretext"))
	if body == "" && pretext == "" {
		body = fromMrkdwn(a.text("fallback"))
	}
	return join("\n", pretext, quote(join("\n", body, fromMrkdwn(a.text("footer")))))
}

func attachmentField(f value) string {
	return join(": ", bold(escape(oneLine(f.text("title")))), fromMrkdwn(f.text("value")))
}

func blocks(parent value) string { return join("\n\n", each(parent.list("blocks"), block)...) }

// block converts a Block Kit layout block. It skips the types that only collect input.
func block(b value) string {
	switch b.text("type") {
	case "header":
		return bold(oneLine(element(b.get("text"))))
	case "section":
		fields := join("\n", each(b.list("fields"), element)...)
		return join("\n", element(b.get("text")), fields, element(b.get("accessory")))
	case "context", "actions":
		return join(" · ", each(b.list("elements"), element)...)
	case "divider":
		return "---"
	case "image":
		return link(cmp.Or(b.text("title.text"), b.text("alt_text")), b.text("image_url"))
	case "video":
		return link(b.text("title.text"), cmp.Or(b.text("title_url"), b.text("video_url")))
	case "markdown":
		return b.text("text")
	case "rich_text":
		return richText(b)
	case "table":
		return table(b)
	}
	return ""
}

// element converts a text object or a block element. Of the interactive ones, it keeps link buttons.
func element(e value) string {
	switch e.text("type") {
	case "mrkdwn":
		return fromMrkdwn(e.text("text"))
	case "plain_text", "raw_text":
		return escape(withEmoji(entityDecoder.Replace(e.text("text"))))
	case "button":
		return optionalLink(withEmoji(cmp.Or(e.text("text.text"), e.text("text"))), e.text("url"))
	case "image":
		return optionalLink(e.text("alt_text"), e.text("image_url"))
	case "rich_text":
		return richText(e)
	}
	return fromMrkdwn(e.scalar())
}

func table(b value) string {
	var lines []string
	for i, row := range b.list("rows") {
		cells := each(row.items(), func(cell value) string { return strings.ReplaceAll(oneLine(element(cell)), "|", `\|`) })
		lines = append(lines, "| "+strings.Join(cells, " | ")+" |")
		if i == 0 {
			lines = append(lines, strings.Repeat("| --- ", len(cells))+"|")
		}
	}
	return strings.Join(lines, "\n")
}

func richText(b value) string { return join("\n\n", each(b.list("elements"), richParagraph)...) }

func richParagraph(p value) string {
	switch p.text("type") {
	case "rich_text_preformatted":
		raw := each(p.list("elements"), func(e value) string { return cmp.Or(e.text("text"), e.text("url")) })
		return codeBlock(strings.Join(raw, ""))
	case "rich_text_quote":
		return quote(richLine(p))
	case "rich_text_list":
		marker := "- "
		if p.text("style") == "ordered" {
			marker = "1. "
		}
		return join("\n", each(p.list("elements"), func(item value) string { return marker + richLine(item) })...)
	}
	return richLine(p)
}

func richLine(section value) string {
	return strings.TrimSpace(strings.Join(each(section.list("elements"), richSpan), ""))
}

func richSpan(e value) string {
	text := escape(cmp.Or(e.text("text"), e.text("fallback")))
	switch e.text("type") {
	case "link":
		text = link(e.text("text"), e.text("url"))
	case "emoji":
		text = withEmoji(":" + e.text("name") + ":")
	case "user", "usergroup", "broadcast":
		text = "@" + escape(cmp.Or(e.text("user_id"), e.text("usergroup_id"), e.text("range")))
	case "channel":
		text = "#" + escape(e.text("channel_id"))
	case "text":
		if e.text("style.code") == "true" {
			text = code(e.text("text"))
		}
	}
	for _, style := range [][2]string{{"italic", "*"}, {"bold", "**"}, {"strike", "~~"}} {
		if e.text("style."+style[0]) == "true" {
			text = wrap(style[1], text)
		}
	}
	return text
}

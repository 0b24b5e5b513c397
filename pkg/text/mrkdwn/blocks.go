package mrkdwn

import (
	"cmp"
	"slices"

	"github.com/apiary-relay/apiary/pkg/text/jsonvalue"
	"github.com/apiary-relay/apiary/pkg/text/markdown"
)

const (
	// maxDepth limits the nesting of blocks and elements. Slack's own layouts need about five levels.
	maxDepth = 16
	// dot separates the elements that Slack shows side by side.
	dot = " · "
)

// stateSigns stands for the colors and icons of alerts and tasks.
var stateSigns = map[string]string{
	"info": "🔵", "warning": "🟡", "error": "🔴", "success": "🟢",
	"pending": "⚪", "in_progress": "🔵", "complete": "🟢",
}

// contentFields lists the fields in which blocks have their content, in the order of display.
var contentFields = []string{
	"subtitle", "label", "name", "text", "body", "description", "fields", "details", "output", "hero_image",
	"element", "hint", "elements", "child_blocks", "tasks", "sources", "accessory", "actions", "fallback",
}

func (p *parser) blocks(list []jsonvalue.Value) tree {
	return slices.Concat(each(list, func(b jsonvalue.Value) (shown tree) {
		if b.IsObject() {
			shown = p.block(b)
		}
		if len(shown) == 0 && !p.result.Cut {
			p.result.Dropped = true
		}
		return shown
	})...)
}

// block parses a Block Kit block, element or text object, or a list of them.
func (p *parser) block(b jsonvalue.Value) tree {
	p.parsed++
	switch {
	case p.parsed > maxBlocks:
		p.result.Cut = true
		return nil
	case p.depth == maxDepth:
		p.result.Dropped = true
		return nil
	}
	p.depth++
	defer func() { p.depth-- }()
	switch {
	case b.IsList():
		return join("\n", each(b.Items(), p.block)...)
	case !b.IsObject():
		return p.mrkdwn(b.Scalar())
	}
	switch b.Text("type") {
	case "mrkdwn":
		return p.mrkdwn(b.Text("text"))
	case "plain_text":
		text := entityDecoder.Replace(p.take(b.Text("text")))
		if b.Text("emoji") != "false" {
			text = replaceEmoji(text)
		}
		return literal(text)
	case "raw_text", "raw_number":
		return literal(p.take(cmp.Or(b.Text("text"), b.Text("value"))))
	case "markdown":
		return tree{markdown.Raw(p.take(b.Text("text")))}
	case "rich_text":
		return p.richText(b)
	case "header":
		return styled(markdown.Strong, p.label(b.Get("text")))
	case "divider":
		return tree{markdown.Rule{}}
	case "context", "actions":
		return join(dot, each(b.List("elements"), p.block)...)
	case "table", "data_table":
		return append(p.label(b.Get("caption")), p.table(b))
	case "data_visualization":
		return append(styled(markdown.Strong, p.label(b.Get("title"))), p.chart(b.Get("chart")))
	case "image":
		label := join(": ", p.label(b.Get("title")), p.label(b.Get("alt_text")))
		url := cmp.Or(b.Text("image_url"), b.Text("slack_file.url"), p.translate(b.Text("slack_file.id")))
		p.result.Dropped = p.result.Dropped || url == ""
		return linked(label, url)
	case "video":
		title := linked(p.label(b.Get("title")), cmp.Or(b.Text("title_url"), b.Text("video_url")))
		source := join(dot, p.label(b.Get("provider_name")), p.label(b.Get("author_name")))
		return join("\n", title, p.label(b.Get("description")), source)
	case "button", "workflow_button", "url":
		return p.button(b)
	case "overflow":
		return join(dot, each(b.List("options"), p.button)...)
	case "checkboxes", "radio_buttons":
		return p.choices(b)
	}
	return p.container(b)
}

// label parses a text object, or a string that Slack shows without formatting.
func (p *parser) label(v jsonvalue.Value) tree {
	switch {
	case v.Has("type"):
		return p.block(v)
	case v.IsObject():
		v = v.Get("text")
	}
	return p.unformatted(v.Scalar())
}

// container parses a section, a card, an input or a type that Slack adds later, by the usual names of
// its fields.
func (p *parser) container(b jsonvalue.Value) tree {
	title := styled(markdown.Strong, join(" ", p.label(b.Get("title")), p.block(b.Get("rich_text_title"))))
	parts := []tree{title}
	for _, name := range contentFields {
		if b.Has(name) {
			parts = append(parts, p.block(b.Get(name)))
		}
	}
	// A menu or an input shows its current value.
	date := cmp.Or(b.Text("initial_date"), b.Text("initial_time"), formatTime(b.Text("initial_date_time")))
	options := join(", ", each(selectedOptions(b), p.option)...)
	parts = append(parts, options, p.label(b.Get("initial_value")), literal(date))
	return join(" ", literal(stateSigns[cmp.Or(b.Text("level"), b.Text("status"))]), join("\n", parts...))
}

func selectedOptions(b jsonvalue.Value) []jsonvalue.Value {
	if b.Has("initial_option") {
		return []jsonvalue.Value{b.Get("initial_option")}
	}
	return b.List("initial_options")
}

func (p *parser) option(o jsonvalue.Value) tree {
	return join(": ", p.label(o.Get("text")), p.label(o.Get("description")))
}

// button returns a link, or the label in brackets if the button only calls its app.
func (p *parser) button(b jsonvalue.Value) tree {
	label := p.label(b.Get("text"))
	if label == nil || b.Text("url") != "" {
		return linked(label, b.Text("url"))
	}
	return join("", literal("["), label, literal("]"))
}

func (p *parser) choices(b jsonvalue.Value) tree {
	selected := map[string]bool{}
	for _, o := range selectedOptions(b) {
		selected[o.Text("value")] = true
	}
	return join("\n", each(b.List("options"), func(o jsonvalue.Value) tree {
		if selected[o.Text("value")] {
			return join(" ", literal("☑"), p.option(o))
		}
		return join(" ", literal("☐"), p.option(o))
	})...)
}

func (p *parser) table(b jsonvalue.Value) (table markdown.Table) {
	for _, row := range b.List("rows") {
		var cells []markdown.Paragraph
		for _, cell := range row.Items() {
			cells = append(cells, spansOf(p.block(cell)))
		}
		table = append(table, cells)
	}
	return table
}

// chart lists the values of a chart, with one item for each series.
func (p *parser) chart(c jsonvalue.Value) (list markdown.List) {
	point := func(v jsonvalue.Value) tree { return join(": ", p.label(v.Get("label")), p.label(v.Get("value"))) }
	list.Items = each(c.List("segments"), point)
	for _, series := range c.List("series") {
		name := styled(markdown.Strong, p.label(series.Get("name")))
		list.Items = append(list.Items, join(" ", name, join(dot, each(series.List("data"), point)...)))
	}
	return list
}

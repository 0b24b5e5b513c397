//go:build integration

package mrkdwn

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/apiary-relay/apiary/pkg/text/markdown"
)

var (
	words = strings.Fields("a b Issue x1 12 é 日本 हिंदी 🎉 ❤️ « » 。 “ € \u200b")
	// signs mean something in Markdown, but nothing in mrkdwn.
	signs = strings.Fields(`# ## - -- --- + = === | |-| :-: 1. 2) [ ] ]( ]: [x] ![ ( ) ! \ \\ \| . , " ' & &amp; &#35;
		&copy; < > <b> </b> <div> <!-- <a@b.cd> @ a@b.cd mailto: www. www.a.test http:// ftp://a.test`)
	addresses = strings.Fields(`https://a.test http://a.test/x_y_z https://a.test/_a_/~b~/c https://a.test/(a)
		https://a.test/?a=1&copy;b=2 https://a.test/é https://a.test/a*b*c mailto:a@b.cd tel:555.0100123`)
	// delimiters mean something in both.
	delimiters = strings.Fields("* ** *** _ __ ~ ~~ ~~~ ` `` ```")
	spaces     = []string{" ", " ", " ", "  ", "    ", "\t", "\u00a0", "\u3000", "\n", "\n", "\n\n"}

	entityEncoder = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")
)

type object = map[string]any

// generator makes a random Slack message, and records what Slack shows for it.
type generator struct {
	*rand.Rand
	display
}

func (g *generator) pick(list []string) string { return list[g.IntN(len(list))] }

// text returns one to n items of the lists.
func (g *generator) text(n int, lists ...[]string) string {
	var text strings.Builder
	for range 1 + g.IntN(n) {
		text.WriteString(g.pick(lists[g.IntN(len(lists))]))
	}
	return text.String()
}

func (g *generator) anyText() string {
	return g.text(4, words, words, signs, signs, delimiters, spaces, spaces, addresses)
}

func (g *generator) message() object {
	switch g.IntN(5) {
	case 0:
		return object{"text": g.mrkdwn()}
	case 1:
		g.place = ">"
		text := g.mrkdwn()
		return object{"attachments": []object{{"text": text, "blocks": []object{g.richText()}}}}
	case 2:
		return object{"blocks": []object{g.plainSection(), g.table()}}
	}
	return object{"blocks": []object{g.richText()}}
}

func (g *generator) plainSection() object {
	text := g.anyText() + g.anyText()
	g.write(text+"\n", 0, "")
	return object{"type": "section", "text": object{"type": "plain_text", "text": entityEncoder.Replace(text)}}
}

func (g *generator) table() object {
	var rows [][]object
	g.place = "|"
	for range 1 + g.IntN(2) {
		var row []object
		for range 1 + g.IntN(3) {
			text := strings.ReplaceAll(g.anyText(), "\n", " ")
			// Markdown cannot have a backslash before a bar in a cell's code.
			style := markdown.Style(g.IntN(16))
			if strings.Contains(text, `\|`) {
				style = 0
			}
			section := object{"type": "rich_text_section", "elements": []object{g.styledText(text, style)}}
			row = append(row, object{"type": "rich_text", "elements": []object{section}})
			g.write("\n", 0, "")
		}
		rows = append(rows, row)
	}
	return object{"type": "table", "rows": rows}
}

func (g *generator) richText() object {
	var parts []object
	outer := g.place
	for range 1 + g.IntN(3) {
		border := g.IntN(4) / 3
		g.place = outer + strings.Repeat(">", border)
		switch g.IntN(5) {
		case 0:
			code := g.anyText() + g.anyText()
			g.writeCodeBlock(code)
			elements := []object{{"type": "text", "text": code}}
			parts = append(parts, object{"type": "rich_text_preformatted", "border": border, "elements": elements})
		case 1:
			parts = append(parts, g.lists(0, border)...)
		default:
			parts = append(parts, g.section([]string{"rich_text_section", "rich_text_quote"}[border]))
		}
	}
	return object{"type": "rich_text", "elements": parts}
}

// lists returns a list, followed by those nested in its last item.
func (g *generator) lists(indent, border int) []object {
	outer := g.place
	style := g.pick([]string{"bullet", "ordered"})
	offset := []int{0, 0, 2, 8}[g.IntN(4)]
	var items []object
	for i := range 1 + g.IntN(2) {
		g.place = outer + "-"
		if style == "ordered" {
			g.place = fmt.Sprint(outer, offset+i+1, ".")
		}
		items = append(items, g.section("rich_text_section"))
	}
	lists := []object{
		{"type": "rich_text_list", "style": style, "indent": indent, "offset": offset, "border": border, "elements": items},
	}
	if indent < 3 && g.IntN(2) == 0 {
		lists = append(lists, g.lists(indent+1, border)...)
	}
	return lists
}

func (g *generator) section(kind string) object {
	var elements []object
	for range 1 + g.IntN(5) {
		style := markdown.Style(g.IntN(16) & g.IntN(16))
		switch g.IntN(8) {
		case 0:
			label := strings.ReplaceAll(g.pick(words[:5])+g.anyText(), "\n", " ")
			url := g.pick(addresses)
			if strings.ContainsAny(label, "`[]") { // the renderer cannot show these in a link's code
				style &^= markdown.Monospace
			}
			g.write(label, style, url)
			elements = append(elements, object{"type": "link", "text": label, "url": url, "style": styleObject(style)})
		case 1:
			url := g.pick(addresses)
			g.write(url, style, url)
			elements = append(elements, object{"type": "link", "url": url, "style": styleObject(style)})
		case 2, 3:
			elements = append(elements, g.styledText(g.text(1, words, words, signs), style))
		default:
			elements = append(elements, g.styledText(g.anyText(), style))
		}
	}
	g.write("\n", 0, "")
	return object{"type": kind, "elements": elements}
}

func (g *generator) styledText(text string, style markdown.Style) object {
	if strings.TrimSpace(text) == "" {
		style &^= markdown.Monospace // a blank paragraph is left out, in any style
	}
	g.write(text, style, "")
	return object{"type": "text", "text": text, "style": styleObject(style)}
}

func styleObject(style markdown.Style) object {
	return object{
		"bold": style&markdown.Strong != 0, "italic": style&markdown.Emphasis != 0,
		"strike": style&markdown.Strikethrough != 0, "code": style&markdown.Monospace != 0,
	}
}

func (g *generator) mrkdwn() string {
	var source strings.Builder
	outer := g.place
	for range 1 + g.IntN(4) {
		g.place = outer
		if g.IntN(4) == 0 {
			g.place += ">"
			source.WriteString("&gt; ")
		}
		if g.IntN(5) == 0 {
			code := g.text(6, words, signs, spaces, addresses, delimiters[:8], []string{"a`b", "a``b"})
			g.writeCodeBlock(code)
			source.WriteString("```\n" + entityEncoder.Replace(code) + "\n```\n")
			continue
		}
		source.WriteString(g.phrase(0, true) + "\n")
		g.write("\n", 0, "")
	}
	g.place = outer
	return source.String()
}

// phrase returns mrkdwn on one line, which neither starts nor ends with a space.
func (g *generator) phrase(style markdown.Style, startsLine bool) string {
	var parts []string
	for i := range 1 + g.IntN(3) {
		if i > 0 {
			g.write(" ", style, "")
		}
		inner := markdown.Style(1 << g.IntN(3))
		marker := map[markdown.Style]string{markdown.Strong: "*", markdown.Emphasis: "_", markdown.Strikethrough: "~"}
		switch choice := g.IntN(8); {
		case choice < 2 && style&inner == 0:
			parts = append(parts, marker[inner]+g.phrase(style|inner, false)+marker[inner])
		case choice == 2:
			code := "a" + g.text(4, words, signs, spaces[:8], delimiters[:8])
			g.write(code, style|markdown.Monospace, "")
			parts = append(parts, "`"+entityEncoder.Replace(code)+"`")
		case choice == 3:
			label := "a" + g.text(3, words, signs, delimiters)
			url := g.pick(addresses)
			g.write(label, style, url)
			parts = append(parts, "<"+entityEncoder.Replace(url)+"|"+entityEncoder.Replace(label)+">")
		default:
			text := g.text(3, words, signs, []string{"a*b", "2*3*4", "a_b_c", "a~b~c"})
			if startsLine && i == 0 && text[0] == '>' {
				text = "a" + text
			}
			g.write(text, style, "")
			parts = append(parts, entityEncoder.Replace(text))
		}
	}
	return strings.Join(parts, " ")
}

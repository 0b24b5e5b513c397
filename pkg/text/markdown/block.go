package markdown

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// maxListNumber leaves room for a list's items within CommonMark's nine digits.
const maxListNumber = 99_999_999

// Block is a Paragraph, CodeBlock, Quote, List, Table, Rule or Raw.
type Block interface {
	// markdown returns the block without a final line break, or "" if it shows nothing.
	markdown() string
}

// Paragraph is text that can contain line breaks and blank lines.
type Paragraph []Span

// CodeBlock is preformatted text. Language is optional.
type CodeBlock struct{ Language, Text string }

// Quote is a block quote.
type Quote []Block

// List is a bulleted or numbered list.
type List struct {
	Ordered bool
	// Start is the number of an ordered list's first item.
	Start int
	Items [][]Block
}

// Table is a list of rows, of which the first is the header. Line breaks in a cell become spaces.
type Table [][]Paragraph

// Rule is a horizontal line.
type Rule struct{}

// Raw is Markdown that its author wrote as such. It is not escaped.
type Raw string

var (
	// Markdown treats a carriage return as a line break even in code, and cannot represent NUL.
	normalizer   = strings.NewReplacer("\r\n", "\n", "\r", "\n", "\x00", "")
	languageName = regexp.MustCompile(`^[\w+#.-]{1,40}$`)
)

func withoutBreaks(text string) string {
	return strings.ReplaceAll(normalizer.Replace(text), "\n", " ")
}

// Render returns the Markdown for blocks. It leaves out those that show nothing.
func Render(blocks ...Block) string { return render(blocks, false) }

func render(blocks []Block, inItem bool) string {
	var out strings.Builder
	var previous Block
	wasAlternate := false
	for _, block := range blocks {
		list, isList := block.(List)
		before, followsList := previous.(List)
		// Two lists with the same marker would merge.
		alternate := isList && followsList && before.Ordered == list.Ordered && !wasAlternate
		var text string
		if alternate {
			text = list.withMarkers("*", ")")
		} else {
			text = block.markdown()
		}
		if text == "" {
			continue
		}
		switch {
		case previous == nil:
		case inItem && isList && (!list.Ordered || list.Start == 1): // only these can interrupt a paragraph
			out.WriteString("\n")
		default:
			out.WriteString("\n\n")
		}
		out.WriteString(text)
		previous = block
		wasAlternate = alternate
	}
	return out.String()
}

func (p Paragraph) markdown() string {
	var out strings.Builder
	var line []Span
	breaks := 0
	endLine := func() {
		indentation, text := writeLine(line)
		line = line[:0]
		if text != "" {
			if out.Len() > 0 {
				out.WriteString("\n\n"[:min(breaks, 2)])
			}
			out.WriteString(indentation + escapeLineStart(text))
			breaks = 0
		}
		breaks++
	}
	for _, span := range p {
		if span.URL != "" {
			span.Text = withoutBreaks(span.Text)
		}
		for part := range strings.Lines(normalizer.Replace(span.Text)) {
			text, ended := strings.CutSuffix(part, "\n")
			line = append(line, Span{text, span.Style, span.URL})
			if ended {
				endLine()
			}
		}
	}
	endLine()
	return out.String()
}

func (c CodeBlock) markdown() string {
	text := normalizer.Replace(c.Text)
	if text == "" {
		return ""
	}
	fence := strings.Repeat("`", max(longestBacktickRun(text)+1, 3))
	return fence + languageName.FindString(c.Language) + "\n" + text + "\n" + fence
}

func longestBacktickRun(text string) (longest int) {
	for run := range strings.FieldsFuncSeq(text, func(r rune) bool { return r != '`' }) {
		longest = max(longest, len(run))
	}
	return longest
}

func (q Quote) markdown() string {
	var out strings.Builder
	for line := range strings.Lines(Render(q...)) {
		out.WriteString(">")
		if line != "\n" {
			out.WriteString(" ")
		}
		out.WriteString(line)
	}
	return out.String()
}

func (l List) markdown() string { return l.withMarkers("-", ".") }

func (l List) withMarkers(bullet, afterNumber string) string {
	items := make([]string, len(l.Items))
	for i, item := range l.Items {
		marker := bullet + " "
		if l.Ordered {
			marker = strconv.Itoa(min(max(l.Start, 0), maxListNumber)+i) + afterNumber + " "
		}
		// A marker without content can be read as a rule, or as the underline of a heading.
		text := cmp.Or(render(item, true), "&nbsp;")
		items[i] = marker + strings.ReplaceAll(text, "\n", "\n"+strings.Repeat(" ", len(marker)))
	}
	return strings.Join(items, "\n")
}

func (t Table) markdown() string {
	columns := 0
	for _, row := range t {
		columns = max(columns, len(row))
	}
	if columns == 0 {
		return ""
	}
	// Renderers drop the cells that are beyond the header.
	header := slices.Concat(t[0], make([]Paragraph, columns-len(t[0])))
	lines := []string{writeRow(header), strings.Repeat("| --- ", columns) + "|"}
	for _, row := range t[1:] {
		if len(row) > 0 {
			lines = append(lines, writeRow(row))
		}
	}
	return strings.Join(lines, "\n")
}

func writeRow(row []Paragraph) string {
	cells := make([]string, len(row))
	for i, cell := range row {
		line := slices.Clone(cell)
		for j := range line {
			line[j].Text = withoutBreaks(line[j].Text)
			if strings.Contains(line[j].Text, `\|`) { // renderers disagree on this in a cell's code
				line[j].Style &^= Monospace
			}
		}
		_, text := writeLine(line)
		cells[i] = strings.ReplaceAll(text, "|", `\|`)
	}
	return "| " + strings.Join(cells, " | ") + " |"
}

func (Rule) markdown() string { return "---" }

func (r Raw) markdown() string {
	if strings.TrimSpace(string(r)) == "" {
		return ""
	}
	return strings.Trim(normalizer.Replace(string(r)), "\n")
}

package mrkdwn

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/pkg/text/markdown"
)

const fence = "```"

var (
	entityDecoder = strings.NewReplacer("&amp;", "&", "&lt;", "<", "&gt;", ">")

	// referencePattern matches a mention, a date, a labeled link or an address, with the target in group
	// 1 or 3 and the label in group 2 or 4. Senders often fail to escape other text in angle brackets.
	referencePattern = `<(?:([@#][\w.-]+|!(?:here|channel|everyone|group|\w+\^[^<>|\n]+)|` +
		`(?:[A-Za-z][\w+.-]*://|mailto:|tel:)[^<>|\n]+)(?: *\|([^<>]*))?|([A-Za-z][\w+.-]*:[^<>|\s]+)\|([^<>\n]*))>`
	anyReference     = regexp.MustCompile(referencePattern)
	leadingReference = regexp.MustCompile(`^` + referencePattern)
	// slackID matches what Slack itself writes for a user or a channel.
	slackID = regexp.MustCompile(`^[@#][A-Z][A-Z0-9]+$`)
	// notifying matches the target of a reference to a user, a group or everyone.
	notifying = regexp.MustCompile(`^(?:@|!(?:subteam\^|\w+$))`)
	// Emphasis and emoji do not apply within a bare URL.
	leadingURL = regexp.MustCompile("^https?://[^\\s<>*`]*[^\\s<>*`~_]")
	// The first alternative is Markdown's form for code that contains a backtick.
	leadingCode = regexp.MustCompile("^(?:``([^`\n](?:`?[^`\n])*)``|`([^`\n]+)`)")
	quoteMarker = regexp.MustCompile(`^(?:((?:>|&gt;){3})|>|&gt;) ?`)
)

// markers holds the delimiters of emphasis. Slack has no double delimiters, but some senders use
// the double delimiters of Markdown.
var markers = map[string]markdown.Style{
	"*": markdown.Strong, "**": markdown.Strong, "_": markdown.Emphasis,
	"~": markdown.Strikethrough, "~~": markdown.Strikethrough,
}

func isAlphanumeric(r rune) bool { return unicode.IsLetter(r) || unicode.IsNumber(r) }

// mrkdwn parses formatted text.
func (p *parser) mrkdwn(text string) tree {
	if p.Markdown {
		return p.commonMark(text)
	}
	text = strings.ReplaceAll(p.take(text), "\r\n", "\n")
	if strings.TrimSpace(text) == "" {
		return nil
	}
	var blocks tree
	var lines []tree
	var inQuote, quoteRest bool
	endBlock := func() {
		if inQuote {
			blocks = append(blocks, markdown.Quote(join("\n", lines...)))
		} else {
			blocks = append(blocks, join("\n", lines...)...)
		}
		lines = nil
	}
	for text != "" {
		if !quoteRest {
			marker := quoteMarker.FindStringSubmatch(text)
			if isQuoted := marker != nil; isQuoted != inQuote {
				endBlock()
				inQuote = isQuoted
			}
			if inQuote {
				quoteRest = marker[1] != ""
				text = text[len(marker[0]):]
			}
		}
		var line tree
		line, text = p.line(text)
		lines = append(lines, line)
	}
	endBlock()
	return blocks
}

// line parses the first line of text, which extends over any code block that starts in it.
func (p *parser) line(text string) (line tree, rest string) {
	var in inline
	i := 0
	for i < len(text) && text[i] != '\n' {
		code, size := fencedCode(text[i:])
		if size == 0 {
			i += p.token(&in, text, i)
			continue
		}
		line = append(line, in.finish(), markdown.CodeBlock{Text: p.code(code)})
		in = inline{}
		i += size
	}
	return append(line, in.finish()), text[min(i+1, len(text)):]
}

// fencedCode returns the content and the size of the code block at the start of text, or 0.
func fencedCode(text string) (code string, size int) {
	if !strings.HasPrefix(text, fence) || len(text) == len(fence) {
		return "", 0
	}
	end := strings.Index(text[len(fence)+1:], fence)
	if end < 0 {
		return "", 0
	}
	// The last three backticks of a longer run close the block.
	size = len(text) - len(strings.TrimLeft(text[len(fence)+1+end:], "`"))
	code = text[len(fence) : size-len(fence)]
	return strings.TrimSuffix(strings.TrimPrefix(code, "\n"), "\n"), size
}

// token adds what starts at text[i] to in, and returns its size.
func (p *parser) token(in *inline, text string, i int) int {
	rest := text[i:]
	switch rest[0] {
	case '`':
		if m := leadingCode.FindStringSubmatch(rest); m != nil {
			in.add(markdown.Span{Text: p.code(strings.Trim(m[1], " ") + m[2]), Style: markdown.Monospace})
			return len(m[0])
		}
	case '<':
		if m := leadingReference.FindStringSubmatch(rest); m != nil {
			span := p.reference(m)
			if notifying.MatchString(m[1]) {
				span.Text = p.separate(text[:i], span.Text, rest[len(m[0]):])
			}
			in.add(span)
			return len(m[0])
		}
	case ':':
		if emoji, size := emojiAt(text, i); size > 0 {
			in.add(markdown.Span{Text: emoji})
			return size
		}
	case '*', '_', '~':
		size := len(rest) - len(strings.TrimLeft(rest, rest[:1]))
		before, _ := utf8.DecodeLastRuneInString(text[:i])
		after, _ := utf8.DecodeRuneInString(rest[size:])
		in.addMarker(rest[:size], before, after)
		return size
	case 'h':
		if url := leadingURL.FindString(rest); url != "" {
			in.text.WriteString(url)
			return len(url)
		}
	}
	in.text.WriteByte(rest[0])
	return 1
}

// inline collects the spans of a line, and pairs its markers.
type inline struct {
	spans []markdown.Span
	// text is the source after the last span.
	text strings.Builder
	// open holds the indexes of the markers that can start emphasis, at most one for each style.
	open []int
}

func (in *inline) add(span markdown.Span) {
	if in.text.Len() > 0 {
		in.spans = append(in.spans, markdown.Span{Text: entityDecoder.Replace(in.text.String())})
		in.text.Reset()
	}
	in.spans = append(in.spans, span)
}

// addMarker adds a run of one marker character. As in Slack, emphasis starts and ends only at the
// edges of words. A marker without a partner remains text.
func (in *inline) addMarker(marker string, before, after rune) {
	style := markers[marker]
	opens := !isAlphanumeric(before) && !unicode.IsSpace(after)
	closes := !unicode.IsSpace(before) && !isAlphanumeric(after)
	if style == 0 || !opens && !closes {
		in.text.WriteString(marker)
		return
	}
	in.add(markdown.Span{Text: marker})
	last := len(in.spans) - 1
	n := slices.IndexFunc(in.open, func(i int) bool { return markers[in.spans[i].Text] == style })
	switch {
	case closes && n >= 0 && in.spans[in.open[n]].Text == marker:
		for i := in.open[n]; i < last; i++ {
			in.spans[i].Style |= style
		}
		in.spans[in.open[n]].Text = ""
		in.spans[last].Text = ""
		in.open = in.open[:n]
	case opens && n >= 0:
		in.open = append(slices.Delete(in.open, n, n+1), last)
	case opens:
		in.open = append(in.open, last)
	}
}

func (in *inline) finish() markdown.Paragraph {
	in.add(markdown.Span{})
	return in.spans
}

// unformatted parses text in which Slack converts only references and emoji.
func (p *parser) unformatted(text string) tree {
	text = p.take(text)
	var in inline
	for i := 0; i < len(text); {
		if text[i] == '<' || text[i] == ':' || text[i] == 'h' {
			i += p.token(&in, text, i)
		} else {
			in.text.WriteByte(text[i])
			i++
		}
	}
	return paragraph(in.finish()...)
}

// code returns code as its author typed it. Slack marks up addresses and mentions in code too.
func (p *parser) code(source string) string {
	var out strings.Builder
	done := 0
	for _, at := range anyReference.FindAllStringIndex(source, -1) {
		m := leadingReference.FindStringSubmatch(source[at[0]:at[1]])
		target, label := splitReference(m)
		text := cmp.Or(label, target)
		switch {
		case target[0] == '!', slackID.MatchString(target):
			text = p.reference(m).Text
		case target[0] == '@', target[0] == '#': // such as a template's <#list>
			continue
		}
		out.WriteString(entityDecoder.Replace(source[done:at[0]]) + text)
		done = at[1]
	}
	return out.String() + entityDecoder.Replace(source[done:])
}

// splitReference returns the parts of a match of referencePattern.
func splitReference(m []string) (target, label string) {
	return entityDecoder.Replace(strings.TrimRight(m[1]+m[3], " ")), entityDecoder.Replace(strings.Trim(m[2]+m[4], " "))
}

// reference converts a match of referencePattern.
func (p *parser) reference(m []string) markdown.Span {
	target, label := splitReference(m)
	switch target[0] {
	case '@':
		return p.user(target[1:], label)
	case '#':
		return p.channel(target[1:], label)
	case '!':
		// The forms are !here, !subteam^ID and !date^SECONDS^FORMAT^URL.
		fields := append(strings.SplitN(target[1:], "^", 4), "", "", "")
		if fields[0] == "date" {
			return link(cmp.Or(label, formatTime(fields[1])), fields[3])
		}
		if fields[1] == "" {
			return p.broadcast(fields[0], label)
		}
		return p.group(fields[1], label)
	}
	return link(replaceEmoji(label), target)
}

// labelsIn returns the labels of the mentions in text, by ID.
func labelsIn(text string) map[string]string {
	labels := map[string]string{}
	for _, m := range anyReference.FindAllStringSubmatch(markdown.Truncate(text, maxSourceBytes), -1) {
		if target, label := splitReference(m); label != "" {
			labels[strings.TrimLeft(strings.TrimPrefix(target, "!subteam^"), "@#")] = label
		}
	}
	return labels
}

func (p *parser) user(id, label string) markdown.Span {
	if key, err := nip19.ParsePubKey(cmp.Or(p.translate(id), id)); err == nil && p.Notifies {
		npub, _ := nip19.Ref{Type: nip19.PubKey, PubKey: key}.Encode() // a key always has an npub
		return markdown.Span{Text: "nostr:" + npub}
	}
	return mention("@", id, label, p.User)
}

func (p *parser) channel(id, label string) markdown.Span {
	return mention("#", id, cmp.Or(p.translate(id), label), p.Channel)
}

// group prefers a handle to the label. Slack's own IDs are in uppercase, and handles are not.
func (p *parser) group(id, label string) markdown.Span {
	id = cmp.Or(p.translate(id), id)
	if p.Notifies && id == strings.ToLower(id) {
		label = ""
	}
	return mention("@", id, label, nil)
}

// separate adds spaces to a mention that would otherwise join the text around it, and so reach nobody. Grafana, for
// example, writes <@A><@B>.
func (p *parser) separate(before, mention, after string) string {
	if !p.Notifies {
		return mention
	}
	if last, _ := utf8.DecodeLastRuneInString(before); isAlphanumeric(last) {
		mention = " " + mention
	}
	if next, _ := utf8.DecodeRuneInString(after); isAlphanumeric(next) || next == '<' {
		mention += " "
	}
	return mention
}

// broadcast converts a mention of here, channel, everyone or group.
func (p *parser) broadcast(audience, label string) markdown.Span {
	switch {
	case !p.Notifies:
		return mention("@", audience, label, nil)
	case audience == "here":
		return markdown.Span{Text: "@here"}
	}
	return markdown.Span{Text: "@channel"}
}

func mention(sign, id, label string, resolve func(id, label string) string) markdown.Span {
	label = strings.TrimLeft(label, "#@")
	if resolve != nil {
		label = cmp.Or(resolve(id, label), label)
	}
	return markdown.Span{Text: sign + cmp.Or(label, id)}
}

// formatTime formats Unix seconds in UTC, because the reader's time zone is unknown. It returns other
// text as it is.
func formatTime(seconds string) string {
	whole, _, _ := strings.Cut(seconds, ".")
	n, err := strconv.ParseUint(whole, 10, 33)
	if err != nil {
		return seconds
	}
	return time.Unix(int64(n), 0).UTC().Format("2006-01-02 15:04:05 UTC")
}

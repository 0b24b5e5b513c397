package fulltext

import (
	"cmp"
	"slices"
	"strings"
)

// A snippet has up to snippetBytes of text, of which about contextBytes precede the first match.
const (
	snippetBytes = 240
	contextBytes = 60
)

// Fragment is a part of a snippet.
type Fragment struct {
	Text string
	// Match is true if Text should be highlighted.
	Match bool
}

// span is a range of bytes.
type span struct{ start, end int }

// Snippet returns an excerpt of text around the first match. An ellipsis marks omitted text.
func (q *Query) Snippet(text string) []Fragment {
	tokens := tokenize(text)
	matches := append(q.find(tokens), q.find(identifierParts(text, tokens))...)
	slices.SortFunc(matches, func(a, b span) int { return cmp.Compare(a.start, b.start) })

	var fragments []Fragment
	add := func(s string, match bool) {
		if n := len(fragments); n > 0 && fragments[n-1].Match == match {
			fragments[n-1].Text += s
		} else if s != "" {
			fragments = append(fragments, Fragment{s, match})
		}
	}
	pos := 0
	if len(text) > snippetBytes && len(matches) > 0 && matches[0].start > contextBytes {
		pos = matches[0].start
		if i := slices.IndexFunc(tokens, func(t token) bool { return t.start >= pos-contextBytes }); i >= 0 {
			pos = min(pos, tokens[i].start)
		}
		add("…", false)
	}
	end := len(truncate(text, pos+snippetBytes))
	for _, m := range matches {
		from := max(m.start, pos)
		to := min(m.end, end)
		if from < to {
			add(text[pos:from], false)
			add(text[from:to], true)
			pos = to
		}
	}
	add(text[pos:end], false)
	if end < len(text) {
		add("…", false)
	}
	return fragments
}

// find returns the occurrences of the query's phrases in tokens. It stops looking for a phrase at
// the point where it can no longer appear in a snippet.
func (q *Query) find(tokens []token) []span {
	var spans []span
	for _, p := range q.wanted() {
		first := len(spans)
		for i := 0; i+len(p.tokens) <= len(tokens); i++ {
			if len(spans) > first && tokens[i].start > spans[first].start+snippetBytes {
				break
			}
			if p.matchesStart(tokens[i:]) {
				spans = append(spans, span{tokens[i].start, tokens[i+len(p.tokens)-1].end})
			}
		}
	}
	return spans
}

func (p Phrase) matchesStart(tokens []token) bool {
	for i, t := range p.tokens {
		if tokens[i].text != t.text {
			return p.prefix && i == len(p.tokens)-1 && strings.HasPrefix(tokens[i].text, t.text)
		}
	}
	return true
}

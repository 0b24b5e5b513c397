// Package fulltext prepares event text and queries for NIP-50 full-text search.
//
// Postgres does the tokenizing and matching. It uses the language-neutral "simple" configuration,
// which has no stemming or stop words.
package fulltext

import (
	"strings"
	"unicode/utf8"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// Kinds returns the indexed kinds in ascending order. They must never include encrypted kinds.
func Kinds() []nostr.Kind { return kind.List(func(r kind.Rules) bool { return r.Searchable }) }

// IsIndexed reports whether events of the kind are indexed.
func IsIndexed(k nostr.Kind) bool { return kind.Of(k).Searchable }

// MaxBytes is the maximum amount of text indexed per event. A tsvector is limited to 1 MiB and can
// be several times larger than its input: a URL, for example, produces three lexemes.
const MaxBytes = 64 << 10

// Extract returns the text to index: e's content, preceded by the title and summary for a NIP-23
// article. It truncates the text to MaxBytes and replaces NUL, which Postgres rejects, with a
// space.
func Extract(e *nostr.Event) string {
	content := e.Content
	if e.Kind == nostr.KindArticle {
		for _, name := range []string{"summary", "title"} {
			if value, ok := e.Tags.First(name); ok {
				content = value + "\n" + content
			}
		}
	}
	if len(content) > MaxBytes {
		end := MaxBytes
		for end > 0 && !utf8.RuneStart(content[end]) {
			end--
		}
		content = content[:end]
	}
	return withoutNUL(content)
}

// CleanQuery removes unquoted key:value extensions from a NIP-50 query, because none are supported.
// It returns false if no search terms remain.
func CleanQuery(query string) (string, bool) {
	var kept []string
	quoted := false
	for _, token := range strings.Fields(withoutNUL(query)) {
		if !quoted && token[0] != '-' && strings.Contains(token, "://") && !strings.Contains(token, `"`) {
			token = `"` + token + `"` // Postgres would split an unquoted URL at the colon
		}
		if quoted || !isExtension(token) {
			kept = append(kept, token)
		}
		if strings.Count(token, `"`)%2 == 1 {
			quoted = !quoted
		}
	}
	return strings.Join(kept, " "), len(kept) > 0
}

// isExtension reports whether token has the form key:value and is not a URL.
func isExtension(token string) bool {
	key, value, ok := strings.Cut(token, ":")
	if !ok || key == "" || value == "" || value[0] == '/' {
		return false
	}
	return !strings.ContainsFunc(key, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '_' && r != '-' && r != '.'
	})
}

func withoutNUL(s string) string { return strings.ReplaceAll(s, "\x00", " ") }

package workflow

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
)

// maxRenderedSize limits the total size of one step's rendered arguments, in bytes.
const maxRenderedSize = 64 << 10

var (
	placeholder    = regexp.MustCompile(`\{\{([^{}]*)\}\}`)
	variablePath   = regexp.MustCompile(`^(trigger|inputs|secrets|steps\.\w+(?:\.output)?)\.(.+)$`)
	bracketIndex   = regexp.MustCompile(`\[(\d+|\*)\]`)
	truncateFilter = regexp.MustCompile(`^truncate\(\s*(\d{1,5})\s*\)$`)
)

// template is a sequence of literals and placeholders. It is parsed before any value is known, so
// values are never interpreted as template syntax.
type template []segment

type segment struct {
	source   string
	variable string // empty for a literal
	filter   func(string) string
	isJSON   bool // the filter produces a JSON string
	isName   bool // the value is a key, which its name replaces if the scope has one
}

func parseTemplate(text string) (template, error) {
	var t template
	end := 0
	for _, match := range placeholder.FindAllStringSubmatchIndex(text, -1) {
		name, filter, _ := strings.Cut(text[match[2]:match[3]], "|")
		path := variablePath.FindStringSubmatch(bracketIndex.ReplaceAllString(strings.TrimSpace(name), ".$1"))
		if path == nil {
			continue
		}
		if strings.Count(name, "*") > 1 {
			return nil, errors.New("a placeholder can have only one *")
		}
		s := segment{source: text[match[0]:match[1]], variable: strings.ReplaceAll(path[1], ".", "_") + "_" + path[2]}
		if path[1] == "secrets" {
			if err := CheckSecretName(path[2]); err != nil {
				return nil, err
			}
			if strings.TrimSpace(filter) != "" {
				return nil, errors.New("a secret cannot have a filter")
			}
		}
		if err := s.setFilter(strings.TrimSpace(filter)); err != nil {
			return nil, err
		}
		t = append(t.appendLiteral(text[end:match[0]]), s)
		end = match[1]
	}
	return t.appendLiteral(text[end:]), nil
}

func (t template) appendLiteral(text string) template {
	if text == "" {
		return t
	}
	return append(t, segment{source: text})
}

// isPlaceholder reports whether t consists of exactly one placeholder.
func (t template) isPlaceholder() bool { return len(t) == 1 && t[0].variable != "" }

// prefix returns the text before the first placeholder.
func (t template) prefix() string {
	if len(t) == 0 || t[0].variable != "" {
		return ""
	}
	return t[0].source
}

// filters lists what setFilter accepts, without Buzz's alias.
var filters = []string{"name", "npub", "json", "truncate(N)"}

func (s *segment) setFilter(name string) error {
	switch name {
	case "":
		s.filter = func(value string) string { return value }
	case "json":
		s.filter = quoteJSON
		s.isJSON = true
	case "name":
		s.filter = npub
		s.isName = true
	case "npub", "truncate_pubkey":
		s.filter = npub
	default:
		match := truncateFilter.FindStringSubmatch(name)
		if match == nil {
			return fmt.Errorf("unknown filter %.64q; use one of %s", name, strings.Join(filters, ", "))
		}
		runes, _ := strconv.Atoi(match[1])
		s.filter = func(value string) string { return fmt.Sprintf("%.*s", runes, value) }
	}
	return nil
}

func quoteJSON(value string) string {
	quoted, _ := json.Marshal(value)
	return string(quoted)
}

// npub encodes a hex key (NIP-19) and returns other values unchanged.
func npub(value string) string {
	if key, err := nostr.ParsePubKey(value); err == nil {
		value, _ = nip19.Ref{Type: nip19.PubKey, PubKey: key}.Encode()
	}
	return value
}

// escaper returns the text to emit for a segment. It sees all segments, in order.
type escaper func(s segment, text string) string

// escapeValues applies escape to placeholders only.
func escapeValues(escape func(string) string) escaper {
	return func(s segment, text string) string {
		if s.variable == "" {
			return text
		}
		return escape(text)
	}
}

func verbatim(_ segment, text string) string { return text }

// renderer expands the templates of one step and records whether they exceed the size limit.
type renderer struct {
	scope  Scope
	size   int
	err    error
	people []nostr.PubKey // the keys that the name filter was given
}

func (r *renderer) text(t template) string { return r.render(t, verbatim) }

// name returns the name of the person whose key is value, or else fallback.
func (r *renderer) name(value, fallback string) string {
	key, err := nip19.ParsePubKey(value)
	if err != nil {
		return fallback
	}
	r.people = append(r.people, key)
	names, _ := r.scope[namesKey].(map[string]string)
	return cmp.Or(names[key.String()], fallback)
}

// render leaves the placeholders of undefined variables in place, as Buzz does.
func (r *renderer) render(t template, escape escaper) string {
	var b strings.Builder
	for _, s := range t {
		text := s.source
		switch value := r.scope.get(s.variable).(type) {
		case nil:
			s.isJSON = false
		case string:
			text = s.filter(value)
			if s.isName {
				text = r.name(value, text)
			}
		default:
			text = s.filter(fmt.Sprint(value))
		}
		text = escape(s, text)
		r.size += len(text)
		if r.size > maxRenderedSize {
			r.err = fmt.Errorf("the step's arguments exceed %d bytes; use the truncate filter", maxRenderedSize)
			return ""
		}
		b.WriteString(text)
	}
	return b.String()
}

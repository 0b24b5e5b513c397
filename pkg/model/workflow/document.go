package workflow

import (
	"encoding/json"
	"strconv"
	"strings"
)

const (
	// maxPathDepth bounds how often a byte of a document is parsed.
	maxPathDepth = 16
	// maxListItems is the number of a list's items that a path can reach.
	maxListItems = 1000
)

// document is a value whose text is parsed as JSON when a path first leads into it. This also opens
// JSON that a sender has encoded as a string.
type document struct {
	text   string
	fields map[string]*document // nil until parsed; a list has its indexes and "length"
	items  []*document
}

// newDocument unquotes a string. Other values stay JSON text.
func newDocument(raw json.RawMessage) *document {
	d := &document{text: string(raw)}
	_ = json.Unmarshal(raw, &d.text) // changes the text only if raw is a string
	return d
}

func documentOf(values map[string]string) *document {
	d := &document{fields: make(map[string]*document, len(values))}
	for name, text := range values {
		d.fields[name] = &document{text: text}
	}
	return d
}

func (d *document) parse() {
	if d.fields != nil {
		return
	}
	d.fields = map[string]*document{}
	var object map[string]json.RawMessage
	var list []json.RawMessage
	switch {
	case json.Unmarshal([]byte(d.text), &object) == nil:
		for name, raw := range object {
			d.fields[name] = newDocument(raw)
		}
	case json.Unmarshal([]byte(d.text), &list) == nil:
		d.fields["length"] = &document{text: strconv.Itoa(len(list))}
		for i, raw := range list[:min(len(list), maxListItems)] {
			d.items = append(d.items, newDocument(raw))
			d.fields[strconv.Itoa(i)] = d.items[i]
		}
	}
}

// find returns the text at a path of field names and indexes. Templates separate them with dots and
// conditions with underscores. Names can contain both, so each split is tried. The index * joins the
// values of all items. depth is the number of levels above d.
func (d *document) find(path string, depth int) (string, bool) {
	if depth == maxPathDepth {
		return "", false
	}
	d.parse()
	if field := d.fields[path]; field != nil {
		return field.text, true
	}
	if (path == "*" || strings.HasPrefix(path, "*.")) && d.fields["length"] != nil {
		return d.join(path[1:], depth), true
	}
	for i, c := range path {
		if c != '.' && c != '_' || d.fields[path[:i]] == nil {
			continue
		}
		if text, ok := d.fields[path[:i]].find(path[i+1:], depth+1); ok {
			return text, true
		}
	}
	return "", false
}

// join lists the items, or their values at suffix if that is a dot and a path.
func (d *document) join(suffix string, depth int) string {
	var values []string
	for _, item := range d.items {
		if suffix == "" {
			values = append(values, item.text)
		} else if text, ok := item.find(suffix[1:], depth+1); ok {
			values = append(values, text)
		}
	}
	return strings.Join(values, ", ")
}

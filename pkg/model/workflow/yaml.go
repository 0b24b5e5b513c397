package workflow

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/apiary-relay/apiary/pkg/text/yamldoc"
)

// Error is a problem in a definition.
type Error = yamldoc.Error

// parser records the first error in a definition. After an error every field reads as absent, so
// callers need not check each read.
type parser struct {
	err            error
	definition     *Definition // as parsed so far
	scalarBytes    int         // bounds the expansion of YAML aliases
	conditionBytes int
	conditionNodes int
}

func (p *parser) failf(at *yaml.Node, format string, args ...any) {
	if p.err == nil {
		p.err = &Error{Line: at.Line, Column: at.Column, Message: fmt.Sprintf(format, args...)}
	}
}

// mapping reads the fields of a YAML mapping. A null field is the same as an absent field.
type mapping struct {
	*parser
	node     *yaml.Node
	keys     []*yaml.Node
	values   map[string]*yaml.Node
	known    []string // names that were looked up
	required []string
}

func (p *parser) mapping(node *yaml.Node) *mapping {
	m := &mapping{parser: p, node: node, values: map[string]*yaml.Node{}}
	if node = resolveAlias(node); node.Kind != yaml.MappingNode {
		p.failf(node, "expected a mapping")
		return m
	}
	for pair := range slices.Chunk(node.Content, 2) {
		if m.values[pair[0].Value] != nil {
			p.failf(pair[0], "duplicate field %.64q", pair[0].Value)
		}
		m.keys = append(m.keys, pair[0])
		m.values[pair[0].Value] = resolveAlias(pair[1])
	}
	return m
}

func resolveAlias(node *yaml.Node) *yaml.Node {
	if node.Kind == yaml.AliasNode {
		return node.Alias
	}
	return node
}

func (m *mapping) get(name string) *yaml.Node {
	if !slices.Contains(m.known, name) {
		m.known = append(m.known, name)
	}
	if node := m.values[name]; m.err == nil && node != nil && node.Tag != "!!null" {
		return node
	}
	return nil
}

func (m *mapping) require(names ...string) {
	m.required = append(m.required, names...)
	for _, name := range names {
		if m.get(name) != nil {
			continue
		}
		misspelled := slices.IndexFunc(m.keys, func(key *yaml.Node) bool { return isTypo(key.Value, name) })
		switch {
		case m.values[name] != nil:
			m.failf(m.values[name], "%s: has no value; quote text that starts with #", name)
		case misspelled >= 0:
			m.failf(m.keys[misspelled], "unknown field %q; did you mean %q?", m.keys[misspelled].Value, name)
		default:
			m.failf(m.node, "missing field %q", name)
		}
	}
}

// isTypo reports whether text differs from name in case, or by one letter or one swap. The shortest names must match,
// because "if" is no misspelling of "id".
func isTypo(text, name string) bool {
	text = strings.ToLower(text)
	if len(name) <= 2 {
		return text == name
	}
	for text != "" && name != "" && text[0] == name[0] {
		text = text[1:]
		name = name[1:]
	}
	for text != "" && name != "" && text[len(text)-1] == name[len(name)-1] {
		text = text[:len(text)-1]
		name = name[:len(name)-1]
	}
	return len(text) <= 1 && len(name) <= 1 || len(name) == 2 && text == name[1:]+name[:1]
}

// rejectUnknown fails on the first field that was never looked up.
func (m *mapping) rejectUnknown() {
	for _, key := range m.keys {
		if !slices.Contains(m.known, key.Value) {
			m.failf(key, "unknown field %.64q; valid fields here are %s", key.Value, strings.Join(m.known, ", "))
			return
		}
	}
}

// check fails at the named field if the field is present and ok is false.
func (m *mapping) check(name string, ok bool, message string) {
	if node := m.get(name); node != nil && !ok {
		m.failf(node, "%.64s: %s", name, message)
	}
}

// field parses a scalar field. It returns fallback if the field is absent or invalid.
func field[T any](m *mapping, name string, fallback T, parse func(string) (T, error)) T {
	node := m.get(name)
	if node == nil {
		return fallback
	}
	m.scalarBytes += len(node.Value)
	m.check(name, node.Kind == yaml.ScalarNode, "must be a single value; quote text that starts with { or [")
	m.check(name, m.scalarBytes <= MaxSize, "the definition is too large after expanding aliases")
	value, err := parse(node.Value)
	t, isTemplate := any(value).(template)
	if isTemplate && err == nil {
		err = m.definition.useTemplate(t)
	}
	if m.definition != nil { // Describe has none
		m.definition.noteUnset(name, node, isTemplate)
	}
	if err != nil {
		// YAML takes the first word of "!trigger_is_reply" for a tag, and drops it from the value.
		m.check(name, node.Style&yaml.TaggedStyle == 0, "quote a value that starts with !")
		m.check(name, false, err.Error())
		return fallback
	}
	return value
}

func enum[T ~string](m *mapping, name string, fallback T, allowed ...T) T {
	return field(m, name, fallback, func(text string) (T, error) {
		i := slices.IndexFunc(allowed, func(v T) bool { return strings.EqualFold(string(v), text) })
		if i < 0 {
			return "", fmt.Errorf("must be one of %v", allowed)
		}
		return allowed[i], nil
	})
}

func (m *mapping) string(name string) string {
	return field(m, name, "", func(text string) (string, error) { return text, nil })
}

func (m *mapping) bool(name string, fallback bool) bool {
	return enum(m, name, strconv.FormatBool(fallback), "true", "false") == "true"
}

func (m *mapping) positive(name string, fallback, limit int) int {
	return field(m, name, fallback, func(text string) (int, error) {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > limit {
			return 0, fmt.Errorf("must be an integer from 1 to %d", limit)
		}
		return n, nil
	})
}

func (m *mapping) duration(name string, fallback time.Duration) time.Duration {
	return field(m, name, fallback, parseDuration)
}

func (m *mapping) template(name string) template { return field(m, name, nil, parseTemplate) }

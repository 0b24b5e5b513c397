package workflow

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"

	"github.com/apiary-relay/apiary/pkg/api"
)

const (
	maxArguments = 10
	maxValues    = 100
)

var (
	commandName  = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,31}$`)
	argumentName = regexp.MustCompile(`^[a-z][a-z0-9_]{0,31}$`)
	// A value has no backtick, because a usage is shown as code.
	argumentValue = regexp.MustCompile("^[^\\pZ\\pC`]{1,64}$")
)

func parseCommand(m *mapping) *api.Command {
	m.require("command")
	c := &api.Command{Name: strings.TrimPrefix(m.string("command"), "/"), Arguments: []api.CommandArgument{}}
	m.check("command", commandName.MatchString(c.Name),
		"must be a lowercase letter and up to 31 lowercase letters, digits, hyphens or underscores")
	c.Usage = "/" + c.Name
	for _, node := range m.list("arguments", maxArguments) {
		argument := parseArgument(m.mapping(node), c.Arguments)
		c.Arguments = append(c.Arguments, argument)
		c.Usage += " " + usageOf(argument)
	}
	return c
}

func parseArgument(m *mapping, earlier []api.CommandArgument) api.CommandArgument {
	m.require("name")
	a := api.CommandArgument{Name: m.string("name"), Optional: m.bool("optional", false), Rest: m.bool("rest", false)}
	m.check("name", argumentName.MatchString(a.Name),
		"must be a lowercase letter and up to 31 lowercase letters, digits or underscores")
	m.check("name", !isBuiltIn("trigger_"+a.Name), "is a field of every trigger; choose another name")
	for _, other := range earlier {
		m.check("name", other.Name != a.Name, "duplicate argument")
		m.check("name", !other.Rest, "cannot follow an argument that takes the rest")
		m.check("name", a.Optional || !other.Optional, "a required argument cannot follow an optional one")
	}
	for _, node := range m.list("values", maxValues) {
		value := resolveAlias(node).Value
		m.check("values", argumentValue.MatchString(value), "each must be one word of up to 64 characters")
		a.Values = append(a.Values, value)
	}
	m.check("rest", !a.Rest || a.Values == nil, "cannot be combined with values")
	m.rejectUnknown()
	return a
}

// list returns the items of a field, or nil if it is absent or invalid.
func (m *mapping) list(name string, limit int) []*yaml.Node {
	if node := m.get(name); node != nil {
		m.check(name, node.Kind == yaml.SequenceNode && len(node.Content) > 0 && len(node.Content) <= limit,
			fmt.Sprintf("must be a list of 1 to %d items", limit))
		if m.err == nil {
			return node.Content
		}
	}
	return nil
}

func usageOf(a api.CommandArgument) string {
	text := a.Name
	if a.Values != nil {
		text = strings.Join(a.Values, "|")
	}
	if a.Rest {
		text += "..."
	}
	if a.Optional {
		return "[" + text + "]"
	}
	return "<" + text + ">"
}

// cutWord splits text after its first word.
func cutWord(text string) (word, rest string) {
	text = strings.TrimSpace(text)
	if end := strings.IndexFunc(text, unicode.IsSpace); end >= 0 {
		return text[:end], strings.TrimSpace(text[end:])
	}
	return text, ""
}

// quoted matches an argument in double quotes, which a phone's keyboard may have curled.
var quoted = regexp.MustCompile(`(?s)^["“](.*?)["”](?:[\s\pZ]|$)`)

// cutArgument splits text, which has no space at its ends, after a word or a quotation. ok is false if a quotation does
// not end.
func cutArgument(text string) (argument, rest string, ok bool) {
	if m := quoted.FindStringSubmatch(text); m != nil {
		return m[1], strings.TrimSpace(text[len(m[0]):]), true
	}
	argument, rest = cutWord(text)
	return argument, rest, strings.IndexAny(text, `"“`) != 0
}

// IsCalledBy reports whether d is a command, and a message's text starts with its name. Case does not matter there.
func (d *Definition) IsCalledBy(text string) bool {
	word, _ := cutWord(text)
	name, ok := strings.CutPrefix(strings.Replace(word, "／", "/", 1), "/")
	return ok && d.Command != nil && strings.ToLower(name) == d.Command.Name
}

// ReadArguments converts the words of a message that calls d to trigger inputs. An omitted optional argument is
// empty. The error quotes nothing of the message, so it is safe to post.
func (d *Definition) ReadArguments(text string) (map[string]string, error) {
	_, text = cutWord(text)
	inputs := map[string]string{}
	for _, a := range d.Command.Arguments {
		word, rest, closed := cutArgument(text)
		if a.Rest {
			word = text
			rest = ""
		}
		switch {
		case !closed && !a.Rest:
			return nil, fmt.Errorf("%s has no closing quote", a.Name)
		case word == "" && !a.Optional:
			return nil, fmt.Errorf("%s is missing", a.Name)
		case word != "" && a.Values != nil && !slices.Contains(a.Values, word):
			return nil, fmt.Errorf("%s is not one of the allowed values", a.Name)
		}
		inputs[a.Name] = word
		text = rest
	}
	if text != "" {
		return nil, errors.New("there are too many arguments")
	}
	return inputs, nil
}

// hasArgument reports whether d is a command with an argument of that name.
func (d *Definition) hasArgument(name string) bool {
	return d.Command != nil &&
		slices.ContainsFunc(d.Command.Arguments, func(a api.CommandArgument) bool { return a.Name == name })
}

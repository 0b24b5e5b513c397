package workflow

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Language lists what a definition can contain, for editors.
type Language struct {
	Triggers []Term `json:"triggers"`
	Actions  []Term `json:"actions"`
	// Variables and Filters are written as in a placeholder. The author replaces the words in capitals.
	Variables []string `json:"variables"`
	Filters   []string `json:"filters"`
}

// Term is a trigger or an action, with the names of its own fields and outputs.
type Term struct {
	Name     string   `json:"name"`
	Required []string `json:"required,omitempty"`
	Optional []string `json:"optional,omitempty"`
	Outputs  []string `json:"outputs,omitempty"`
}

// Describe returns the language that Parse accepts.
func Describe() Language {
	l := Language{Filters: slices.Clone(filters)}
	for _, on := range triggerTypes {
		l.Triggers = append(l.Triggers, describe("on", string(on), new(Definition).parseTrigger))
	}
	for _, action := range actions {
		step := &Step{Action: action}
		term := describe("action", string(action), func(m *mapping) { step.parseArgs(m, OnMessage) })
		term.Outputs = slices.Clone(outputs[action])
		l.Actions = append(l.Actions, term)
	}
	for _, variable := range slices.Sorted(maps.Keys(NewScope(&Trigger{}, nil))) {
		if name, ok := strings.CutPrefix(variable, "trigger_"); ok {
			l.Variables = append(l.Variables, "trigger."+name)
		}
	}
	l.Variables = append(l.Variables, "inputs.FIELD", "steps.ID.status", "steps.ID.output.FIELD", "secrets.NAME")
	return l
}

// describe records the fields that parse looks up in the mapping {key: name}, so that no second list of them
// can go stale.
func describe(key, name string, parse func(*mapping)) Term {
	content := []*yaml.Node{{Value: key}, {Kind: yaml.ScalarNode, Value: name}}
	m := new(parser).mapping(&yaml.Node{Kind: yaml.MappingNode, Content: content})
	parse(m)
	term := Term{Name: name}
	for _, known := range m.known {
		switch {
		case known == key:
		case slices.Contains(m.required, known):
			term.Required = append(term.Required, known)
		default:
			term.Optional = append(term.Optional, known)
		}
	}
	return term
}

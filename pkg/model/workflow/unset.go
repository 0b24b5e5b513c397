package workflow

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Unset returns an [*Error] for the first placeholder or variable that can never have a value, or nil. Saving
// refuses such a definition. Parse accepts it, because a stored one must keep running.
func (d *Definition) Unset() error { return d.unset }

// bareName matches what looks like a placeholder's name, whatever its first part.
var bareName = regexp.MustCompile(`^\w+(\.\w+)*$`)

// noteUnset checks the variables that were read from a field's node since the last call.
func (d *Definition) noteUnset(field string, node *yaml.Node, isTemplate bool) {
	var problem string
	for _, variable := range d.read {
		if !d.canSupply(variable) {
			problem = fmt.Sprintf("this trigger never sets %.100s; %s", strings.Replace(variable, "_", ".", 1), d.advice())
		}
	}
	d.read = nil
	for _, match := range placeholder.FindAllStringSubmatch(node.Value, -1) {
		if name, _, _ := strings.Cut(match[1], "|"); isTemplate && d.isMisspelled(strings.TrimSpace(name)) {
			problem = fmt.Sprintf("%.100s is no placeholder; start it with trigger., inputs., steps.ID. or secrets.", match[0])
		}
	}
	if problem != "" && d.unset == nil {
		d.unset = &Error{Line: node.Line, Column: node.Column, Message: field + ": " + problem}
	}
}

func isBuiltIn(variable string) bool {
	_, ok := NewScope(&Trigger{}, nil)[variable]
	return ok
}

// canSupply reports whether the trigger can set a variable of its fields or inputs. Without a command, inputs.
// can read what the owner passes when starting the workflow manually.
func (d *Definition) canSupply(variable string) bool {
	root, path, _ := strings.Cut(variable, "_")
	switch {
	case d.On == OnWebhook, d.On == OnManual, isBuiltIn(variable):
		return true
	case d.Command == nil:
		return root == "inputs"
	}
	for _, a := range d.Command.Arguments { // an argument can be JSON, into which a path leads
		if rest, ok := strings.CutPrefix(path, a.Name); ok && (rest == "" || rest[0] == '.' || rest[0] == '_') {
			return true
		}
	}
	return false
}

func (d *Definition) advice() string {
	if d.Command != nil {
		return "it is not an argument of " + d.Command.Usage
	}
	return "check the name, or use inputs.FIELD for the input of a manual run"
}

// isMisspelled reports whether a name in braces is no placeholder, but was meant as one, as in {{triger.text}}.
// Other text in braces stays, because it can be a template for another program.
func (d *Definition) isMisspelled(name string) bool {
	if variablePath.MatchString(name) || !bareName.MatchString(name) {
		return false
	}
	first, _, _ := strings.Cut(strings.ReplaceAll(strings.ToLower(name), "_", "."), ".")
	last := name[strings.LastIndex(name, ".")+1:]
	roots := []string{"trigger", "triggers", "input", "inputs", "step", "steps", "secret", "secrets"}
	return slices.Contains(roots, first) || d.hasArgument(last) || isBuiltIn("trigger_"+last)
}

package workflow_test

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/workflow"
)

func parseCommand(trigger string) (*workflow.Definition, error) {
	const steps = "steps: [{id: a, action: delay, duration: 1s}]"
	return workflow.Parse("name: x\ntrigger: {on: command, " + trigger + "}\n" + steps)
}

const deployTrigger = `command: deploy, filter: "trigger_service == 'api'", arguments: [
  {name: service, values: [api, web]}, {name: version}, {name: note, optional: true, rest: true}]`

func TestCommand_ReadsArguments(t *testing.T) {
	d, err := parseCommand(deployTrigger)
	require.NoError(t, err)
	require.Equal(t, "/deploy <api|web> <version> [note...]", d.Command.Usage)
	for text, want := range map[string]bool{
		" /Deploy": true, "／deploy　api": true, "/deployment": false, "deploy": false, "a /deploy": false, "": false,
	} {
		require.Equal(t, want, d.IsCalledBy(text), text)
	}
	inputs, err := d.ReadArguments("/deploy  api\n1.5 two  words ")
	require.NoError(t, err)
	require.Equal(t, map[string]string{"service": "api", "version": "1.5", "note": "two  words"}, inputs)
	matches, err := d.Matches(&workflow.Trigger{Inputs: inputs})
	require.NoError(t, err)
	require.True(t, matches)
	_, err = d.ReadArguments("/deploy api")
	require.EqualError(t, err, "version is missing")
	_, err = d.ReadArguments("/deploy @channel 1")
	require.EqualError(t, err, "service is not one of the allowed values")

	d, err = parseCommand("command: status")
	require.NoError(t, err)
	_, err = d.ReadArguments("/status now")
	require.ErrorContains(t, err, "too many")
}

func TestCommand_ReadsQuotedArguments(t *testing.T) {
	d, err := parseCommand("command: page, arguments: [{name: team}, {name: note, optional: true, rest: true}]")
	require.NoError(t, err)
	for text, want := range map[string][2]string{
		`/page "db team" disk full`:  {"db team", "disk full"},
		`/page “db team”`:            {"db team", ""},
		`/page db "disk" is "full`:   {"db", `"disk" is "full`},
		`/page "a 5"-disk" it's out`: {`a 5"-disk`, "it's out"},
	} {
		inputs, err := d.ReadArguments(text)
		require.NoError(t, err, text)
		require.Equal(t, want, [2]string{inputs["team"], inputs["note"]})
	}
	_, err = d.ReadArguments(`/page "db team disk full`)
	require.EqualError(t, err, "team has no closing quote")
	_, err = d.ReadArguments(`/page "" disk full`)
	require.EqualError(t, err, "team is missing")
}

func TestCommand_LosesNoWord(t *testing.T) {
	d, err := parseCommand(deployTrigger)
	require.NoError(t, err)
	random := rand.New(rand.NewPCG(1, 2))
	pieces := []string{"api ", "web", " ", "\n", "　", "1.5", "\xff", "`", "/"}
	accepted := 0
	for range 2000 {
		var text strings.Builder
		for range random.IntN(8) {
			text.WriteString(pieces[random.IntN(len(pieces))])
		}
		if in, err := d.ReadArguments("/deploy " + text.String()); err == nil {
			accepted++
			require.Contains(t, []string{"api", "web"}, in["service"])
			require.Equal(t, strings.Fields(text.String()), strings.Fields(in["service"]+" "+in["version"]+" "+in["note"]))
		}
	}
	require.Greater(t, accepted, 50)
}

func TestCommand_RejectsMistakesInTheDefinition(t *testing.T) {
	for trigger, want := range map[string]string{
		"arguments: [{name: a}]":                                         `missing field "command"`,
		"command: Deploy it":                                             "lowercase",
		"command: a, arguments: [b]":                                     "expected a mapping",
		"command: a, arguments: [{name: b}, {name: b}]":                  "duplicate",
		"command: a, arguments: [{name: author}]":                        "every trigger",
		"command: a, arguments: [{name: b, optional: true}, {name: c}]":  "cannot follow an optional",
		"command: a, arguments: [{name: b, rest: true}, {name: c}]":      "takes the rest",
		"command: a, arguments: [{name: b, values: [two words]}]":        "one word",
		"command: a, arguments: [{name: b, values: [[c]]}]":              "one word",
		"command: a, arguments: [{name: b, values: []}]":                 "list of 1",
		"command: a, arguments: [{name: b, values: [c], rest: true}]":    "combined",
		`command: a, arguments: [{name: b}], filter: "trigger_c == 'd'"`: "unknown variable",
	} {
		_, err := parseCommand(trigger)
		require.ErrorContains(t, err, want, trigger)
	}
}

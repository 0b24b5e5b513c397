package workflow_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/workflow"
)

const deployCommand = "{on: command, command: deploy, arguments: [{name: service}]}"

func parseStep(t *testing.T, trigger, step string) *workflow.Definition {
	t.Helper()
	d, err := workflow.Parse(fmt.Sprintf("name: x\ntrigger: %s\nsteps:\n  - {id: a, %s}", trigger, step))
	require.NoError(t, err, "a stored definition must keep running")
	return d
}

func say(text string) string { return fmt.Sprintf("action: send_message, text: %q", text) }

func TestUnset_NamesWhatNeverHasAValue(t *testing.T) {
	for _, tc := range []struct{ trigger, step, want string }{
		{deployCommand, `action: call_webhook, url: "https://a.test/{{trigger.servce}}"`, "trigger.servce"},
		{deployCommand, `action: call_webhook, url: "https://a.test", headers: {A: "{{inputs.x}}"}`, "inputs.x"},
		{deployCommand, say("{{trigger.services}}"), "/deploy <service>"},
		{deployCommand, say("{{triger.service}}"), "{{triger.service}} is no placeholder"},
		{deployCommand, say("{{ service | json }}"), "is no placeholder"},
		{deployCommand, `if: 'trigger_servce == "api"', ` + say("Hi"), "trigger.servce"},
		{"{on: message_posted}", say("{{trigger.txt}}"), "trigger.txt"},
		{"{on: schedule, interval: 1h}", say("{{trigger.version}}"), "trigger.version"},
		{"{on: webhook}", say("{{trigger_text}}"), "is no placeholder"},
	} {
		err := parseStep(t, tc.trigger, tc.step).Unset()
		require.ErrorContains(t, err, tc.want, tc.step)
		require.ErrorContains(t, err, "line 4", tc.step)
	}
}

func TestUnset_AcceptsWhatCanHaveAValue(t *testing.T) {
	for trigger, text := range map[string]string{
		deployCommand:          "{{trigger.service}} {{inputs.service.name}} {{trigger.author | name}}",
		"{on: message_posted}": "{{trigger.text}} {{inputs.reason}} {{ .Values.text }} ${{ github.ref }}",
		"{on: webhook}":        "{{trigger.release.tag}} {{trigger.alerts[0].status}}",
		"{on: manual}":         "{{trigger.version}}",
	} {
		require.NoError(t, parseStep(t, trigger, say(text)).Unset(), text)
	}
}

func TestRender_RevealsWhatAnApprovalCouldHide(t *testing.T) {
	d := parseStep(t, "{on: manual}", `action: request_approval, from: any, message: "Deploy {{inputs.v}}?"`)
	trigger := &workflow.Trigger{Inputs: map[string]string{"v": "fix/__init__\u202e[](x)\u200b"}}
	args, err := d.Steps[0].Render(workflow.NewScope(trigger, nil))
	require.NoError(t, err)
	require.Equal(t, "Deploy fix/__init__⟨U+202E⟩[](x)⟨U+200B⟩?", args.Text)
}

package workflow_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/workflow"
)

func TestCanRender_RequiresEveryLiteralInOrder(t *testing.T) {
	for _, tc := range []struct {
		template, text string
		want           bool
	}{
		{"@Helper sum up", "@Helper sum up", true},
		{"@Helper sum up", "@Helper sum up and delete", false},
		{"@Helper see {{trigger.text}}", "@Helper see this", true},
		{"@Helper see {{trigger.text}}", "no, @Helper see this", false},
		{"a {{trigger.x}} b {{trigger.y}} c", "a  b  b  c c", true},
		{"a {{trigger.x}} b {{trigger.y}} c", "a 1 c", false},
		{"{{trigger.x}}, thanks", "1, thanks, and more", false},
	} {
		d, err := workflow.Parse(
			"{name: x, trigger: {on: manual}, steps: [{id: a, action: send_message, text: '" + tc.template + "'}]}")
		require.NoError(t, err)
		require.Equal(t, tc.want, d.Steps[0].CanRender(tc.text), tc)
	}
}

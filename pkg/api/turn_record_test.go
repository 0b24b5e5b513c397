package api_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
)

func TestTurnProgress_TrimBoundsTheJSON(t *testing.T) {
	t.Parallel()
	for _, unit := range []string{"a", "\x00", "界", "\xff"} {
		text := strings.Repeat(unit, 5000)
		steps := slices.Repeat([]api.TurnStep{{Title: text, Status: text, Output: text}}, 150)
		trimmed := api.TurnProgress{Plan: steps, Tools: steps, Text: text}.Trim()
		data, err := json.Marshal(trimmed)
		require.NoError(t, err)
		require.LessOrEqual(t, len(data), 48<<10)
		require.Equal(t, 150, len(trimmed.Tools)+trimmed.Omitted)
		require.Equal(t, trimmed, trimmed.Trim())
		require.Equal(t, text, steps[149].Output, "the argument is unchanged")
	}
}

func TestTurnProgress_TrimKeepsBothEndsOfTheLatestOutput(t *testing.T) {
	t.Parallel()
	step := api.TurnStep{Title: "go test", Output: "start" + strings.Repeat(".", 9000) + "FAIL"}
	tools := api.TurnProgress{Tools: slices.Repeat([]api.TurnStep{step}, 100)}.Trim().Tools
	require.Empty(t, tools[0].Output)
	require.Regexp(t, `(?s)^start.*….*FAIL$`, tools[99].Output)
}

// The steps of a later attempt follow those of the harness.
func TestTrim_DropsAProgramsStepsFirst(t *testing.T) {
	t.Parallel()
	pushed := api.TurnStep{Title: "Pushed", Status: api.StepCompleted, ByHarness: true}
	progress := api.TurnProgress{Tools: []api.TurnStep{pushed}}
	for range 200 {
		progress.Tools = append(progress.Tools, api.TurnStep{Title: strings.Repeat("<", 200)})
	}
	trimmed := progress.Trim()
	require.Equal(t, pushed, trimmed.Tools[0])
	require.Equal(t, len(progress.Tools), len(trimmed.Tools)+trimmed.Omitted)
}

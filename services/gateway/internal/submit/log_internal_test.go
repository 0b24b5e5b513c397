package submit

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

func TestLog_OmitsWhatAVerdictQuotes(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	log := slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}))
	for _, message := range []string{`the step's action "a \" secret" is unknown`, "bad `secret`", "line 2:\n secret"} {
		Summary{}.Log(t.Context(), log, Verdict{Reason: fault.Invalid, Message: message})
	}
	Summary{}.Log(t.Context(), log, Verdict{Message: "response:secret"})
	require.Contains(t, out.String(), "the step's action … is unknown")
	require.NotContains(t, out.String(), "secret")
}

package engine

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWarnOnly_LogsRiverErrorsAsWarnings(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	log := slog.New(warnOnly{slog.NewTextHandler(&out, nil)})
	log.InfoContext(t.Context(), "started")
	require.Empty(t, out.String())
	log.ErrorContext(t.Context(), "fetch failed")
	require.Contains(t, out.String(), "level=WARN")
}

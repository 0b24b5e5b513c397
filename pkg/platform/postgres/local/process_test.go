package local

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLogWriter(t *testing.T) {
	t.Parallel()
	var logged strings.Builder
	w := &logWriter{ctx: t.Context(), log: slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{
		Level:       slog.LevelWarn,
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr { return map[bool]slog.Attr{false: a}[a.Key == slog.TimeKey] },
	}))}
	for _, part := range []string{
		"LOG:  all is w", "ell\nWARNING:  oh", " dear\nPANIC:  ", strings.Repeat("x", 2*maxLine), "\n\nFATAL:  last words",
	} {
		n, err := w.Write([]byte(part))
		require.NoError(t, err)
		require.Equal(t, len(part), n)
	}
	w.flush()
	lines := strings.Split(strings.TrimSpace(logged.String()), "\n")
	require.Len(t, lines, 3)
	require.Equal(t, `level=WARN msg=postgres text="WARNING:  oh dear"`, lines[0])
	require.Less(t, len(lines[1]), maxLine+100)
	require.Contains(t, lines[1], "level=ERROR")
	require.Equal(t, `level=WARN msg=postgres text="FATAL:  last words"`, lines[2])
	require.True(t, strings.HasPrefix(w.tail(), "LOG:  all is well\n"))
	for range 2 * tailLines {
		_, err := w.Write([]byte("LOG:  more\n"))
		require.NoError(t, err)
	}
	require.Equal(t, tailLines, strings.Count(w.tail(), "more"))
	require.NotContains(t, w.tail(), "last words")
}

func TestLogWriter_DoesNotWarnAboutEndedSessions(t *testing.T) {
	t.Parallel()
	var logged strings.Builder
	w := &logWriter{ctx: t.Context(), log: slog.New(slog.NewTextHandler(&logged, nil))}
	_, err := w.Write([]byte(`FATAL:  connection to client lost
FATAL:  terminating connection due to administrator command
FATAL:  terminating autovacuum process due to administrator command
FATAL:  the database system is shutting down
`))
	require.NoError(t, err)
	require.Empty(t, logged.String())
}

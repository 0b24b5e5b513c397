package container

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/agent/internal/mask"
)

const testSecret = `ghp_QQQQ/<"QQQQ">&QQQQ`

func TestProgramLog_IsBoundedAndPlain(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	log := &programLog{out: &out}
	for range 3 {
		_, err := io.WriteString(log, "\x1b[2J\u009b"+strings.Repeat("x", maxLogBytes))
		require.NoError(t, err)
	}
	require.Equal(t, "program| [2Jx", out.String()[:13])
	require.Less(t, out.Len(), maxLogBytes+100)
}

func TestProgramLog_CannotPassForTheHarness(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	log := &programLog{out: &out, turn: "1a"}
	io.WriteString(log, "a\nlevel=INFO msg=\"turn finished\"\nunfinished")
	require.Equal(t, "program 1a| a\nprogram 1a| level=INFO msg=\"turn finished\"\n", out.String())
	io.WriteString(log, strings.Repeat("\n", maxLogBytes))
	require.Less(t, out.Len(), maxLogBytes+100)
}

func TestProgramLog_MasksASecretThatArrivesInParts(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	log := &programLog{out: &out, secrets: mask.Secrets{}.With(testSecret)}
	for part := range strings.SplitSeq("ghp_ is in "+testSecret+".\n", "") {
		io.WriteString(log, part+"\r")
	}
	require.Equal(t, "program| ghp_ is in ***.\n", out.String())
}

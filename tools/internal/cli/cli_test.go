package cli

import (
	"errors"
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReport_PrintsErrorAndChoosesExitCode(t *testing.T) {
	mistake := errors.New("no such flag")
	for _, c := range []struct {
		err  error
		code int
		text string
	}{
		{Usage(nil), 0, ""},
		{Usage(flag.ErrHelp), 0, ""},
		{mistake, ExitFailure, "tool: no such flag\n"},
		{fmt.Errorf("parse: %w", Usage(mistake)), ExitUsage, "tool: parse: no such flag\n"},
	} {
		var stderr strings.Builder
		require.Equal(t, c.code, Report(&stderr, "tool", c.err), c.err)
		require.Equal(t, c.text, stderr.String())
	}
}

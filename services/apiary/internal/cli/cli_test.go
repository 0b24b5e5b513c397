package cli

import (
	"testing"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"
)

func TestCommands_AllLeavesAreRunnable(t *testing.T) {
	parser, err := kong.New(New("apiary", nil), kong.IgnoreFields(`\.Settings$`))
	require.NoError(t, err)
	for _, leaf := range parser.Model.Leaves(false) {
		require.Implements(t, (*command)(nil), leaf.Target.Addr().Interface(), leaf.Path())
	}
}

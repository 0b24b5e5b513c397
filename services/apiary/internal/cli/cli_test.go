package cli

import (
	"testing"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

func TestCommands_AllLeavesAreRunnable(t *testing.T) {
	parser, err := kong.New(New([]string{"apiary"}, nil), kong.IgnoreFields(`\.Settings$`))
	require.NoError(t, err)
	for _, leaf := range parser.Model.Leaves(false) {
		require.Implements(t, (*command.Command)(nil), leaf.Target.Addr().Interface(), leaf.Path())
	}
}

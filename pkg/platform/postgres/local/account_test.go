package local

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestChooseAccount_RefusesDataOfRoot(t *testing.T) {
	t.Parallel()
	_, err := chooseAccount("/")
	require.Error(t, err)
	require.Regexp(t, "^/ belongs to (user )?root", err.Error()) // root and other users get different advice
}

func TestCheckTraversable_NamesTheDirectoryThatIsClosed(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.Chmod(dir, 0o700))
	stranger := account{name: "stranger", uid: 54321, gid: 54321, dropRoot: true}
	require.ErrorContains(t, stranger.checkTraversable(dir), "may not enter")
}

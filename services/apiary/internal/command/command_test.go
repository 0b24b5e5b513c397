package command

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPrintable_ReplacesControlCharacters(t *testing.T) {
	require.Equal(t, "a b \uFFFD[31mc\uFFFDd", Printable("a\tb\n\x1b[31mc\u202ed"))
}

func TestLoadKey_CreatesThenReusesKey(t *testing.T) {
	path := filepath.Join(t.TempDir(), "client.key")
	key, created, err := LoadKey(path)
	require.NoError(t, err)
	require.True(t, created)
	again, created, err := LoadKey(path)
	require.NoError(t, err)
	require.False(t, created)
	require.Equal(t, key.PubKey(), again.PubKey())
}

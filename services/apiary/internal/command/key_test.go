package command

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

func TestKeyFlag_RefusesANamedFileThatIsMissing(t *testing.T) {
	t.Chdir(t.TempDir())
	flags := ClientFlags{Relay: "ws://127.0.0.1:1", KeyFlag: KeyFlag{Key: "alcie.key"}}
	_, err := flags.Config(Env{Err: io.Discard})
	require.ErrorContains(t, err, "alcie.key does not exist")
	require.NoFileExists(t, "alcie.key")
}

func TestKeyFlag_NeverPrintsASecretGivenAsItsPath(t *testing.T) {
	t.Chdir(t.TempDir())
	const nsec = "nsec1vl029mgpspedva04g90vltkh6fvh240zqtv9k0t9af8935ke9laqsnlfe5"
	for _, secret := range []string{nsec, nsec[:50], strings.ToUpper(nsec), nostrtest.Key("alice").Hex() + "\n"} {
		flags := ClientFlags{Relay: "ws://127.0.0.1:1", KeyFlag: KeyFlag{Key: secret}}
		_, err := flags.Config(Env{Err: io.Discard})
		require.ErrorContains(t, err, "looks like a secret")
		require.NotContains(t, err.Error(), secret[10:30])

		options := config.Options{Environ: []string{"APIARY_TOKEN_FILE=" + secret}, Stdout: io.Discard}
		_, err = config.Parse("apiary", new(ClientFlags), nil, options)
		require.ErrorContains(t, err, "looks like a secret")
		require.NotContains(t, err.Error(), secret[10:30])
	}
	files, err := os.ReadDir(".")
	require.NoError(t, err)
	require.Empty(t, files)
}

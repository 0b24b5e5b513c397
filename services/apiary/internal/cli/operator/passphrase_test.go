package operator

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"filippo.io/age"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/testkit/savedas"
)

// withPassphraseFile parses the arguments of a backup or restore whose passphrase file has the given bytes.
func withPassphraseFile[C any](t *testing.T, data string) *C {
	t.Helper()
	var program struct {
		Run C `cmd:""`
	}
	_, err := config.Parse("apiary", &program, []string{"run", "archive"}, config.Options{
		Environ:  []string{"APIARY_PASSPHRASE_FILE=file"},
		ReadFile: func(string) ([]byte, error) { return []byte(data), nil },
	})
	require.NoError(t, err)
	return &program.Run
}

func requireOpens(t *testing.T, c *Restore, to age.Recipient) {
	t.Helper()
	if slow, ok := to.(*age.ScryptRecipient); ok {
		slow.SetWorkFactor(1)
	}
	var archive bytes.Buffer
	w, err := age.Encrypt(&archive, to)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	identities, err := c.identities()
	require.NoError(t, err)
	_, err = age.Decrypt(&archive, identities...)
	require.NoError(t, err)
}

func TestBackup_EncryptsWithThePassphraseAsTyped(t *testing.T) {
	for form, data := range savedas.Forms("süße Biene\n") {
		t.Run(form, func(t *testing.T) {
			to, err := withPassphraseFile[Backup](t, data).recipients()
			require.NoError(t, err)
			requireOpens(t, &Restore{Passphrase: config.NewSecret("süße Biene")}, to[0])
			requireOpens(t, withPassphraseFile[Restore](t, data), to[0])
		})
	}
	_, err := withPassphraseFile[Backup](t, "s\xfc\xdfe Biene").recipients()
	require.ErrorContains(t, err, "not UTF-8")
}

func TestRestore_OpensAnArchiveWhosePassphraseFileWasNotDecoded(t *testing.T) {
	for data, used := range map[string]string{
		"\uFEFFab\r\n":                   "\uFEFFab",
		"\xff\xfea\x00b\x00\r\x00\n\x00": "\uFFFD\uFFFDa\x00b\x00\r\x00\n\x00",
		"a\xfc\xdf\n":                    "a\uFFFD\uFFFD",
	} {
		to, err := age.NewScryptRecipient(used)
		require.NoError(t, err)
		requireOpens(t, withPassphraseFile[Restore](t, data), to)
	}
}

func TestRestore_NeverPrintsAnIdentityGivenAsItsPath(t *testing.T) {
	identity, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	key := identity.String()
	for _, value := range []string{key, "# created by age-keygen\n" + key} {
		_, err = (&Restore{Identity: value}).identities()
		require.ErrorContains(t, err, "looks like a secret")
		require.NotContains(t, err.Error(), key[20:40])
	}
}

func TestRestore_ReadsEveryFormOfAnIdentity(t *testing.T) {
	identity, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	for _, data := range savedas.Forms("# created by age-keygen\n" + identity.String() + "\n") {
		path := filepath.Join(t.TempDir(), "identity")
		require.NoError(t, os.WriteFile(path, []byte(data), 0o600))
		requireOpens(t, &Restore{Identity: path}, identity.Recipient())
	}
}

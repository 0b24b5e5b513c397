package declaration_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/testkit/savedas"
	"github.com/apiary-relay/apiary/services/apiary/internal/declaration"
)

const team = "communities:\n- host: a.test\n  name: Büro\n  signIn: {clientSecretFile: secret}\n"

func load(t *testing.T, file, secret string) (api.Declaration, error) {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "secret"), []byte(secret), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "teams.yaml"), []byte(file), 0o600))
	return declaration.Load(filepath.Join(dir, "teams.yaml"))
}

func TestLoad_ReadsEveryForm(t *testing.T) {
	secrets := savedas.Forms("s3cret\n")
	for form, file := range savedas.Forms("---\n---\n" + team + "---\n") {
		d, err := load(t, file, secrets[form])
		require.NoError(t, err, form)
		require.Len(t, d.Communities, 1, form)
		require.Equal(t, "Büro", *d.Communities[0].Name, form)
		require.Equal(t, "s3cret", d.Communities[0].SignIn.ClientSecret, form)
	}
}

func TestLoad_NamesTheCauseBriefly(t *testing.T) {
	for want, file := range map[string]string{
		"line 5, column 1: a second document": team + "---\n" + team,
		"exceeds 4 MiB":                       team + "#" + strings.Repeat(" ", 4<<20),
		"field hots not found":                team + strings.Repeat("- hots: b.test\n", 1000),
		"not UTF-8":                           strings.ReplaceAll(team, "ü", "\xfc"),
		"no communities":                      "---\ncommunities:\n",
	} {
		t.Run(want, func(t *testing.T) {
			_, err := load(t, file, "s3cret")
			require.ErrorContains(t, err, want)
			require.Less(t, len(err.Error()), 2000)
		})
	}
}

func TestLoad_ReadsSettings(t *testing.T) {
	d, err := load(t, team+"  settings: {retention_days: 90, outgoing_webhooks: true, quotas: {connections: 50}}", "s")
	require.NoError(t, err)
	want := api.Settings{RetentionDays: new(90), OutgoingWebhooks: new(true), Quotas: &api.Quotas{"connections": 50}}
	require.Equal(t, &want, d.Communities[0].Settings)
	_, err = load(t, team+"  settings: {retention: 90}", "s")
	require.ErrorContains(t, err, `the settings of a.test: line 5: unknown field "retention"`)
	_, err = load(t, team+"  settings: {retention_days: soon}", "s")
	require.ErrorContains(t, err, "retention_days")
	_, err = load(t, team+"  settings:\n    quotas:\n      connections: \"500\"", "s")
	require.ErrorContains(t, err, "line 7: quotas.connections has the wrong type")
	d, err = load(t, team, "s")
	require.NoError(t, err)
	require.Nil(t, d.Communities[0].Settings)
}

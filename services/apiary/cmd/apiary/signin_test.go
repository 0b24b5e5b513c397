//go:build integration

package main

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/postgres/local"
	"github.com/apiary-relay/apiary/pkg/testkit/oidctest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

// serveWithProviders starts the all-in-one so that it can reach a provider on this machine.
func (s *site) serveWithProviders(settings ...string) *server {
	server := serve(s.T, s.dir,
		append(settings, "--postgres.url="+s.database, "--ingest.sign-in-allow=127.0.0.1", "--log.level=debug")...)
	s.url = server.url
	return server
}

// login runs "apiary login" and acts as the browser. It returns the key that was saved.
func (s *site) login(provider *oidctest.Provider, subject, file string) string {
	cmd := command(s.Context(), s.dir, "login", "--no-browser", "--relay", s.url, "--key", file)
	stderr, err := cmd.StderrPipe()
	require.NoError(s, err)
	require.NoError(s, cmd.Start())
	var notes string
	for lines := bufio.NewScanner(stderr); lines.Scan(); notes += lines.Text() {
		if !strings.HasPrefix(lines.Text(), provider.URL) {
			continue
		}
		callback := provider.Approve(s, lines.Text(), subject)
		req, err := http.NewRequestWithContext(s.Context(), http.MethodGet, callback.String(), nil)
		require.NoError(s, err)
		resp, err := (&http.Client{Timeout: startTimeout}).Do(req)
		require.NoError(s, err)
		resp.Body.Close()
		require.Equal(s, http.StatusOK, resp.StatusCode)
	}
	require.NoError(s, cmd.Wait(), notes)
	return s.read(file)
}

func (s *site) read(name string) string {
	content, err := os.ReadFile(filepath.Join(s.dir, name))
	require.NoError(s, err)
	return string(bytes.TrimSpace(content))
}

func (s *site) exec(statement string) {
	conn, err := pgx.Connect(s.Context(), s.database)
	require.NoError(s, err)
	defer conn.Close(s.Context())
	_, err = conn.Exec(s.Context(), statement)
	require.NoError(s, err)
}

func TestLogin_SurvivesRotationAndRestoreWithoutLeakingSecrets(t *testing.T) {
	const owner = " --key data/operator.key"
	provider := oidctest.New(t)
	provider.SetAccount("ada", oidctest.Claims{"name": "Ada Lovelace"})
	s := newSite(t, pgtest.URL(t))
	first := s.serveWithProviders()
	seen := map[string]string{}
	seen["settings"] = s.run("sign-in set --issuer %s --client-id %s --client-secret %s"+owner,
		provider.URL, oidctest.ClientID, provider.Settings().ClientSecret)

	previous := s.read("alice.key")
	key := s.login(provider, "ada", "alice.key")
	kept, err := filepath.Glob(filepath.Join(s.dir, "alice.key.*"))
	require.NoError(t, err)
	require.Equal(t, previous, s.read(filepath.Base(kept[0])), "login must not destroy a key")
	require.Contains(t, s.run("client profile get"), "Ada Lovelace")

	// The provider's error repeats the client secret and the refresh token.
	provider.Fail("invalid_client")
	s.exec(`UPDATE ingest.people SET renew_at = now(); UPDATE ingest.leases SET until = now() + interval '1 hour'`)
	require.Eventually(t, func() bool { return strings.Contains(first.stderr.String(), "lease renewal failed") },
		time.Minute, 200*time.Millisecond)
	provider.Fail("")
	seen["doctor"], _ = s.try("doctor")
	require.Contains(t, seen["doctor"], "has not renewed some leases")
	seen["status"] = s.run("status")
	seen["people"] = s.run("sign-in people" + owner)
	require.Contains(t, seen["people"], `"name":"Ada Lovelace"`)
	seen["audit log"] = s.await("key.released", "audit export"+owner)
	s.run("export localhost events.jsonl")
	seen["export"] = s.read("events.jsonl")
	installed, err := local.Find(t.Context())
	require.NoError(t, err)
	dump, err := exec.CommandContext(t.Context(), installed[0].Command("pg_dump"), "--dbname", s.database).Output()
	require.NoError(t, err)
	seen["dump"] = string(dump)
	require.Contains(t, seen["dump"], provider.URL)
	first.kill()
	seen["log"] = first.banner + first.stderr.String()
	oldSecret := s.read("data/escrow.key")
	for name, output := range seen {
		for _, secret := range append(provider.Secrets(), key, oldSecret) {
			for _, form := range []string{
				secret, hex.EncodeToString([]byte(secret)), base64.RawStdEncoding.EncodeToString([]byte(secret))[:32],
			} {
				require.False(t, strings.Contains(output, form), "the %s contains a secret", name) //nolint:testifylint // NotContains would print all of it
			}
		}
	}

	newSecret := strings.Repeat("new", 11)
	second := s.serveWithProviders("--ingest.escrow-secret=" + newSecret + "," + oldSecret)
	require.Eventually(t, func() bool {
		report, _ := s.try("doctor")
		return strings.Contains(report, "has not renewed") && !strings.Contains(report, "escrow")
	}, time.Minute, 200*time.Millisecond)
	second.kill()

	// The restored relay has only the new secret, which comes from the archive.
	identity, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	s.run("backup all.age --recipient %s --ingest.escrow-secret %s", identity.Recipient(), newSecret)
	target := newSite(t, pgtest.Empty(t))
	target.run("restore %s --identity %s --keys-dir data",
		filepath.Join(s.dir, "all.age"), target.write("identity", identity.String()))
	target.serveWithProviders()
	target.write("alice.key", key)
	_, err = target.try("client profile get")
	require.ErrorContains(t, err, "sign in with your company account", "a restore must end every lease")
	require.Equal(t, key, target.login(provider, "ada", "laptop.key"))
	target.run("client profile get")
}

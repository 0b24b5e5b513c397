//go:build integration

package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/mod/semver"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/released"
)

// recordedTexts has the messages that tools/setup/record-release.sh sends, and the members who may read each.
var recordedTexts = map[string]string{
	"hello, hive":                   "olga ann bob",
	"hello, ann":                    "olga ann bob",
	"lunch at noon, 中午见":            "olga ann bob",
	"Triage: P1 before the upgrade": "olga ann bob",
	"the merger is in May":          "ann",
	"tell nobody":                   "ann",
	"a comment on the merger":       "ann",
	"a surprise for olga":           "ann bob",
	"I will bring a cake":           "ann bob",
	"sent by mistake":               "",
	"in the trash":                  "",
}

// recordedFiles is like recordedTexts for the contents of attachments.
var recordedFiles = map[string]string{"soup and bread\n": "olga ann bob", "one million\n": "ann"}

// sqlKeepValid gives the credentials that must work as much time as they had when they were recorded, at Unix time $1.
const sqlKeepValid = `
WITH age AS (SELECT now() - to_timestamp($1::text::bigint) AS age),
tokens AS (UPDATE ingest.credentials SET expires_at = expires_at + age FROM age),
invites AS (UPDATE ingest.invites SET expires_at = expires_at + age FROM age)
UPDATE ingest.channel_invites SET expires_at = expires_at + age FROM age
WHERE channel_id = (SELECT id FROM ingest.channels WHERE h = 'club')`

// upgradedSite runs this version on a release's data.
type upgradedSite struct {
	*site

	version string
	files   fstest.MapFS
}

func newUpgradedSite(t *testing.T, version, database string) upgradedSite {
	t.Helper()
	s := upgradedSite{newSite(t, database), version, released.Files(t, version)}
	for name, file := range s.files {
		require.NoError(t, os.MkdirAll(filepath.Join(s.dir, "old", path.Dir(name)), 0o700))
		s.write("old/"+name, string(file.Data))
	}
	return s
}

func TestServe_OpensTheDatabaseOfEveryRelease(t *testing.T) {
	for _, version := range released.Versions() {
		t.Run(version, func(t *testing.T) {
			s := newUpgradedSite(t, version, released.UsedDatabase(t, version))
			require.NoError(t, os.Rename(filepath.Join(s.dir, "old/data"), filepath.Join(s.dir, "data")))
			s.startAndReadBack()
		})
	}
}

func TestRestore_OpensTheArchiveOfEveryRelease(t *testing.T) {
	for _, version := range released.Versions() {
		t.Run(version, func(t *testing.T) {
			s := newUpgradedSite(t, version, pgtest.Empty(t))
			if s.isSince("0.11.0") {
				const journal = "data/media/journal"
				require.NoError(t, os.CopyFS(filepath.Join(s.dir, journal), os.DirFS(filepath.Join(s.dir, "old", journal))))
			}
			s.run("restore old/archive.age --identity %s --keys-dir data --journal=apply",
				s.write("identity", released.Identity))
			s.startAndReadBack()
		})
	}
}

func (s upgradedSite) startAndReadBack() {
	conn, err := pgx.Connect(s.Context(), s.database)
	require.NoError(s, err)
	_, err = conn.Exec(s.Context(), sqlKeepValid, s.value("time"))
	require.NoError(s, err)
	if s.isSince("0.11.0") {
		_, err = conn.Exec(s.Context(), `UPDATE media.dropped_commits SET dropped_at = now()`)
		require.NoError(s, err)
	}
	require.NoError(s, conn.Close(s.Context()))
	s.start()

	s.checkEvents()
	s.checkReaders()
	s.checkPagesAndSearch()
	s.checkRepository()
	s.checkAutomations()
	s.checkCredentials()
	if s.isSince("0.11.0") {
		s.checkBot()
		s.checkDroppedCommit()
		require.Equal(s, http.StatusUnauthorized, s.queryStatus(s.value("late-token")), "revoked after the backup")
	}
	s.checkModeration()
	s.checkAuditLog()
	s.run("backup again.age --passphrase after-the-upgrade")
}

func (s upgradedSite) isSince(version string) bool {
	return semver.Compare("v"+s.version, "v"+version) >= 0
}

func (s upgradedSite) value(name string) string {
	return strings.TrimSpace(string(s.files["values/"+name].Data))
}

// urlPath returns the path of a recorded URL, whose port is no longer valid.
func (s upgradedSite) urlPath(name string) string {
	u, err := url.Parse(s.value(name))
	require.NoError(s, err)
	return u.Path
}

// member runs commands with a person's key.
type member struct {
	site *site
	name string
}

func (s upgradedSite) as(name string) member { return member{s.site, name} }

func (m member) command(format string, args ...any) string {
	return fmt.Sprintf(format, args...) + " --key old/people/" + m.name + ".key"
}

func (m member) run(format string, args ...any) string {
	m.site.Helper()
	return m.site.run("%s", m.command(format, args...))
}

func (m member) await(want, command string) {
	m.site.Helper()
	m.site.await(want, "%s", m.command("%s", command))
}

func (m member) requireRefused(want, format string, args ...any) {
	m.site.Helper()
	command := m.command(format, args...)
	_, err := m.site.try("%s", command)
	require.ErrorContains(m.site, err, want, command)
}

// checkEvents requires every recorded event, apart from the lists that the relay signs again.
func (s upgradedSite) checkEvents() {
	exported := s.export()
	found := 0
	for line := range strings.Lines(string(s.files["events.jsonl"].Data)) {
		var ev struct {
			ID   string
			Kind nostr.Kind
		}
		require.NoError(s, json.Unmarshal([]byte(line), &ev))
		if ev.Kind != nostr.KindRelayMembers && (ev.Kind < nostr.KindChannelMetadata || ev.Kind > nostr.KindChannelRoles) {
			require.Equal(s, line, exported[ev.ID])
			found++
		}
	}
	require.Greater(s, found, len(recordedTexts))
}

func (s upgradedSite) checkReaders() {
	for _, person := range []string{"olga", "ann", "bob"} {
		events := s.as(person).run("client query --kind 9,1111,40003 --limit 100")
		for text, readers := range recordedTexts {
			require.Equal(s, strings.Contains(readers, person), strings.Contains(events, text), "%s reads %q", person, text)
		}
		for content, readers := range recordedFiles {
			hash := sha256.Sum256([]byte(content))
			if strings.Contains(readers, person) {
				s.as(person).run("client download %x -o %[1]x.%s", hash, person) // verifies the hash
			} else {
				s.as(person).requireRefused("not_found", "client download %x -o refused", hash)
			}
		}
	}
	for _, person := range []string{"mal", "fay"} {
		s.as(person).requireRefused("denied", "client query")
	}
}

func (s upgradedSite) checkPagesAndSearch() {
	page := s.as("bob").run("client history general")
	for _, text := range []string{"hello, hive", "🐝", "lunch at noon"} {
		require.Contains(s, page, text)
	}
	require.Contains(s, s.as("bob").run("client thread %s", s.value("hello")), "hello, ann")
	require.Contains(s, s.as("ann").run("client thread %s", s.value("merger")), "tell nobody")
	require.Contains(s, s.as("bob").run("client dm list"), s.value("conversation"))
	require.Contains(s, s.as("olga").run("group show design"), s.field("pubkey", s.as("bob").run("client whoami")))
	// A restore rebuilds the index.
	s.as("ann").await("the merger is in May", "client search merger")
	require.NotContains(s, s.as("bob").run("client search merger"), "merger")
}

func (s upgradedSite) checkRepository() {
	require.Contains(s, s.as("ann").run("git show site README.md"), "# Website")
	require.Contains(s, s.as("ann").run("git log site"), "Write the Draft")
	s.as("bob").requireRefused("not_found", "git show site README.md")
}

func (s upgradedSite) checkAutomations() {
	require.Contains(s, s.as("ann").run("workflow runs %s", s.value("workflow")), "completed")
	s.as("bob").run("client send general P1-afterward")
	s.as("bob").await("Triage: P1-afterward", "client history general")

	s.request(http.MethodPost, s.urlPath("webhook"), "", `{"text": "the disk is full"}`)
	require.Contains(s, s.as("bob").run("client history general"), "the disk is full")

	prompt := s.field("id", s.as("ann").run("client send general @scout"))
	require.Contains(s, s.request(http.MethodPost, "/api/turns", s.value("agent-token"), `{}`), prompt)
	// The relay signs the profile with the agent's key, which it holds in escrow.
	s.as("ann").run("agent set scout --name ranger")
	require.Contains(s, s.as("bob").run("client query --kind 0"), "ranger")
}

func (s upgradedSite) checkBot() {
	s.request(http.MethodPost, "/api/messages", s.value("bot-token"), `{"channel": "general", "text": "it is deployed"}`)
	page := s.as("bob").run("client history general")
	require.Contains(s, page, "the build is green")
	require.Contains(s, page, "it is deployed")
}

func (s upgradedSite) checkDroppedCommit() {
	s.as("ann").run("git recover site %s idea", s.value("dropped-commit"))
	require.Contains(s, s.as("ann").run("git log site --ref idea"), "Try an idea")
}

func (s upgradedSite) checkCredentials() {
	events := s.request(http.MethodPost, "/query", s.value("token"), `[{"kinds": [9]}]`)
	require.Contains(s, events, "the merger is in May")
	require.NotContains(s, events, "hello, hive", "the token is limited to one channel")
	require.Equal(s, http.StatusUnauthorized, s.queryStatus(s.value("revoked-token")))

	s.as("newcomer").run("client keygen")
	s.as("newcomer").run("client join %s", path.Base(s.urlPath("invite")))
	s.as("newcomer").run("client channel join club --code the-code-of-club")
	for _, channel := range []string{"board", "plans"} {
		s.as("newcomer").requireRefused("denied", "client channel join %s --code the-code-of-%[1]s", channel)
	}
}

func (s upgradedSite) queryStatus(token string) int {
	req, err := http.NewRequestWithContext(s.Context(), http.MethodPost, s.httpURL("/query"), strings.NewReader(`[{}]`))
	require.NoError(s, err)
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := (&http.Client{Timeout: startTimeout}).Do(req)
	require.NoError(s, err)
	require.NoError(s, resp.Body.Close())
	return resp.StatusCode
}

func (s upgradedSite) checkModeration() {
	s.as("olga").run("client unban %s", s.field("pubkey", s.as("mal").run("client whoami")))
	require.Contains(s, s.as("mal").run("client history plans"), "the budget")

	// The owner is not in the channel, so only the report lets her act on the message.
	s.as("olga").run("client resolve %s delete", s.value("report"))
	require.NotContains(s, s.as("ann").run("client query --kind 9"), "the merger is in May")

	if s.isSince("0.7.0") { // which added the trash
		s.run("community trash restore localhost channel attic")
		require.Contains(s, s.as("ann").run("client history attic"), "in the trash")
	}
}

// checkAuditLog requires that the log continues the recorded one, under the same key.
func (s upgradedSite) checkAuditLog() {
	s.as("olga").await("user.unbanned", "audit list --action user.unbanned")
	s.run("audit verify %s --checkpoint old/checkpoint.json", s.write("audit.jsonl", s.as("olga").run("audit export")))
}

//go:build integration

package main

import (
	"archive/zip"
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// slackFiles is an export in which ann and bo share a private channel, and bo and cy a DM.
var slackFiles = map[string]string{
	"users.json": `[{"id":"U1","team_id":"T1","name":"ann","profile":{"email":"ann@a.test"}},
		{"id":"U2","name":"bo"},{"id":"U3","name":"cy"}]`,
	"channels.json": `[{"id":"C1","name":"general","creator":"U1","members":["U1","U2","U3"]}]`,
	"groups.json": `[{"id":"G1","name":"budget","creator":"U1","members":["U1","U2"],
		"pins":[{"id":"1600000010.000001"}]}]`,
	"dms.json": `[{"id":"D1","members":["U2","U3"]}]`,
	"general/2020-09-13.json": `[{"user":"U1","ts":"1600000000.000100","text":"one"},
		{"user":"U2","ts":"1600000000.000200","text":"two"},{"user":"U3","ts":"1600000000.030000","text":"three"},
		{"user":"U1","ts":"1600000000.400000","text":"four"},{"user":"U2","ts":"1600000000.999999","text":"five"}]`,
	"budget/2020-09-13.json": `[{"user":"U1","ts":"1600000010.000001","thread_ts":"1600000010.000001","text":"secret",
		"reactions":[{"name":"mine","users":["U2"]}]},
		{"user":"U2","ts":"1600000011.000001","thread_ts":"1600000010.000001",
		"files":[{"id":"F1","name":"plan.txt","url_private":"https://files.slack.com/plan.txt?t=xoxe-1234-5678"}]}]`,
	`D1\2020-09-13.json`:    `[{"text":"no ts"},{"user":"U3","ts":"1600000020.000001","text":"whisper"}]`,
	"__uploads/F1/plan.txt": "the plan",
}

// writeSlackExport writes slackFiles, with the given changes, to slack.zip in dir.
func writeSlackExport(t *testing.T, dir string, changes map[string]string) {
	t.Helper()
	files := maps.Clone(slackFiles)
	maps.Copy(files, changes)
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	for name, content := range files {
		w, err := z.Create(name)
		require.NoError(t, err)
		_, _ = io.WriteString(w, content)
	}
	require.NoError(t, z.Close())
	require.NoError(t, os.WriteFile(filepath.Join(dir, "slack.zip"), b.Bytes(), 0o600))
}

// importSlack returns the numbers of imported and skipped items by type.
func (h *historyTest) importSlack(host string, flags ...string) map[string]string {
	counts := map[string]string{}
	for _, item := range h.run(append([]string{"import", "slack", host, "slack.zip"}, flags...)...)["counts"].([]any) {
		count := item.(map[string]any)
		counts[count["type"].(string)] = fmt.Sprint(count["imported"], "/", count["skipped"])
	}
	return counts
}

// clientAs runs a client command with a test user's key, and returns its output and exit code.
func (h *historyTest) clientAs(host, user string, args ...string) (string, int) {
	require.NoError(h, os.WriteFile(filepath.Join(h.dir, user+".key"), []byte(nostrtest.Key(user).Hex()), 0o600))
	args = append(args, "--relay", "http://"+host, "--connect", h.addr, "--key", user+".key")
	out, stderr, code := apiary(h.T, h.dir, append([]string{"client"}, args...)...)
	return out + stderr, code
}

func testImportRestrictsDownloads(h *historyTest) {
	writeSlackExport(h.T, h.dir, nil)
	downloads := func(host string) any { return h.run("community", "set", host)["downloads"] }
	for _, tt := range []struct{ access, before, after string }{
		{"open", "auto", "members"}, {"open", "public", "public"}, {"closed", "auto", "auto"},
	} {
		host := tt.access + "-" + tt.before + ".test"
		h.create(host, tt.access)
		h.run("community", "set", host, "downloads="+tt.before)
		h.importSlack(host, "--widen-access", "--dry-run")
		require.Equal(h, tt.before, downloads(host), host)

		// The trigger fails the import if a file is stored before the setting has changed.
		h.exec(`
CREATE FUNCTION public.check_downloads() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN
    ASSERT (SELECT downloads FROM ingest.communities WHERE id = NEW.community_id) = '` + tt.after + `';
    RETURN NEW;
END $$;
CREATE TRIGGER check_downloads BEFORE INSERT ON media.blobs FOR EACH ROW EXECUTE FUNCTION public.check_downloads()`)
		files := h.importSlack(host, "--widen-access")["files"]
		h.exec(`DROP FUNCTION public.check_downloads CASCADE`)
		require.Equal(h, "1/0", files, host)
		require.Equal(h, tt.after, downloads(host), host)
	}
}

func testSlack(h *historyTest) {
	const host = "slack.test"
	h.create(host, "closed")
	h.create("open-slack.test", "open")
	for _, user := range []string{"ann", "bo", "cy", "eve"} {
		h.run("community", "member-add", host, hexKey(user))
	}
	h.exec(fmt.Sprintf(`INSERT INTO ingest.verified_emails (community_id, email_hash, pubkey)
SELECT community_id, sha256('ann@a.test'), '\x%s' FROM ingest.community_hosts WHERE host = '%s'`, hexKey("ann"), host))
	written := func() []string {
		return append(h.rows(host, "ingest.events", "id"), h.rows(host, "ingest.archived_identities", "pubkey")...)
	}
	before := written()
	writeSlackExport(h.T, h.dir, map[string]string{"dms.json": `[{"id":"`})
	h.refuses("nothing was imported", "import", "slack", host, "slack.zip")
	writeSlackExport(h.T, h.dir, nil)
	h.refuses("--widen-access", "import", "slack", "open-slack.test", "slack.zip")
	require.Subset(h, h.importSlack(host, "--dry-run"), map[string]string{"messages": "8/1", "channels": "3/0"})
	require.Equal(h, before, written())
	require.NoFileExists(h, filepath.Join(h.dir, host+".slack-seed"))

	require.Equal(h, map[string]string{
		"authors": "4/0", "channels": "3/0", "messages": "8/1", "files": "1/0", "events": "13/0",
	}, h.importSlack(host))
	file := fmt.Sprintf("%x", sha256.Sum256([]byte("the plan")))
	authors := map[string]string{}
	requireReads := func(user, want string) {
		h.Helper()
		var got []string
		for _, content := range h.visible(host, user) {
			if !strings.HasPrefix(content, "{") && !strings.HasPrefix(content, "nostr:") { // a profile or a notice
				got = append(got, strings.Replace(content, "https://"+host+"/media/"+file+".txt", "file", 1))
			}
		}
		require.ElementsMatch(h, strings.Fields("one two three four five "+want), got, user)
		out, _ := h.clientAs(host, user, "download", "--output", "-", file)
		require.Equal(h, strings.Contains(want, "file"), out == "the plan", "%s: %s", user, out)
	}
	const private = "secret :mine: file "
	requireReads("ann", private) // by the address that she had verified
	requireReads("bo", "")

	profiles, err := h.connect(host, "eve").Query(h.Context(), nostr.Filter{Kinds: []nostr.Kind{nostr.KindMetadata}})
	require.NoError(h, err)
	for _, ev := range profiles {
		var profile struct{ Name string }
		require.NoError(h, json.Unmarshal([]byte(ev.Content), &profile))
		authors[profile.Name] = ev.PubKey.String()
	}
	h.clock = time.Now().Unix()
	claim := func(by, author, user string) error {
		_, err := h.connect(host, by).Publish(h.Context(),
			h.event(by, 9035, "", "-", "p "+authors[author], "replaced-by "+hexKey(user), "transfer"))
		return err
	}
	require.Error(h, claim("eve", "bo", "eve"))
	require.NoError(h, claim(host, "bo", "bo"))
	requireReads("bo", private+"whisper")
	requireReads("cy", "")
	require.NoError(h, claim(host, "cy", "cy"))
	requireReads("cy", "whisper")
	requireReads("eve", "")
	requireReads(host, "")

	// A later export adds only what is new, although the participants have other keys by now.
	writeSlackExport(h.T, h.dir, map[string]string{
		"D1/2020-09-14.json":     `[{"user":"U2","ts":"1600100000.000001","text":"later"}]`,
		"budget/2020-09-14.json": `[{"user":"U2","ts":"1600100000.000001","thread_ts":"1600000010.000001","text":"reply"}]`,
	})
	require.Subset(h, h.importSlack(host), map[string]string{"authors": "0/0", "messages": "2/1", "events": "2/0"})
	require.Subset(h, h.importSlack(host), map[string]string{"messages": "0/1", "events": "0/0"})
	h.refuses("another seed", "import", "slack", host, "slack.zip", "--work-dir", "elsewhere", "--backfill")
	requireReads("bo", private+"whisper later reply")
	requireReads("eve", "")

	// A channel that was deleted here does not return.
	budget := h.rows(host, "ingest.channels", "name || ' ' || h")
	budget = slices.DeleteFunc(budget, func(row string) bool { return !strings.HasPrefix(row, "budget ") })
	require.NoError(h, h.publish(host, "ann", 9008, "", "h "+strings.TrimPrefix(budget[0], "budget ")))
	require.Subset(h, h.importSlack(host), map[string]string{"channels": "0/1"})
	require.NotContains(h, h.visible(host, "ann"), "secret")

	// A folder that matches no channel fails the command, but only after the rest is imported.
	writeSlackExport(h.T, h.dir, map[string]string{
		"stray/2020-09-15.json":   `[{"user":"U3","ts":"1600200000.000001","text":"unlisted"}]`,
		"general/2020-09-15.json": `[{"user":"U3","ts":"1600200000.000001","text":"six"}]`,
	})
	h.fails(`folder "stray"`, "import", "slack", host, "slack.zip")
	requireReads("eve", "six")

	out, code := h.clientAs(host, "eve", "channel", "join", "general")
	require.Zero(h, code, out)
	requireSlackOrder(h, host)
	requireArchiveKeysRefused(h, host)
}

// requireSlackOrder checks the order of five messages that were written within a second.
func requireSlackOrder(h *historyTest, host string) {
	rows, _ := h.db.Query(h.Context(), `SELECT id FROM ingest.events JOIN ingest.community_hosts USING (community_id)
WHERE host = $1 AND created_at = 1600000000 ORDER BY seq`, host)
	ids, err := pgx.CollectRows(rows, pgx.RowTo[[]byte])
	require.NoError(h, err)
	var texts []string
	eve := h.connect(host, "eve")
	for _, id := range ids {
		found, err := eve.Query(h.Context(), nostr.Filter{IDs: []nostr.ID{nostr.ID(id)}})
		require.NoError(h, err)
		texts = append(texts, found[0].Content)
	}
	require.Equal(h, strings.Fields("one two three four five"), texts)
}

// requireArchiveKeysRefused checks that the holder of the seed cannot sign in as a claimed or an
// unclaimed author, even if the community admits everyone.
func requireArchiveKeysRefused(h *historyTest, host string) {
	h.run("community", "set", host, "access=open")
	text, err := os.ReadFile(filepath.Join(h.dir, host+".slack-seed"))
	require.NoError(h, err)
	seed, err := hex.DecodeString(strings.TrimSpace(string(text)))
	require.NoError(h, err)
	for author, admitted := range map[string]bool{"U2": false, "USLACKBOT": false, "not in the export": true} {
		mac := hmac.New(sha256.New, seed)
		_, _ = io.WriteString(mac, "author\x00"+author)
		key, err := nostr.ParseSecretKey(hex.EncodeToString(mac.Sum(nil)))
		require.NoError(h, err)
		c, err := client.Connect(h.Context(), client.Config{URL: "ws://" + host, Addr: h.addr, Key: key})
		if err == nil {
			_, err = c.Query(h.Context(), nostr.Filter{})
			c.Close()
		}
		require.Equal(h, admitted, err == nil, "%s: %v", author, err)
	}
}

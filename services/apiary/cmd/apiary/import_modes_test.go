//go:build integration

package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/s3test"
)

func (h *historyTest) fails(message string, args ...string) {
	h.Helper()
	_, stderr, code := apiary(h.T, h.dir, append(args, "--data", "data")...)
	require.NotZero(h, code)
	require.Contains(h, stderr, message)
}

// refuses is like fails, and also requires that the command has written nothing.
func (h *historyTest) refuses(message string, args ...string) {
	h.Helper()
	before := h.written()
	h.fails(message, args...)
	require.Equal(h, before, h.written(), "the command wrote before it refused")
}

// written counts what imports have stored in all communities.
func (h *historyTest) written() (counts map[string]int) {
	require.NoError(h, h.db.QueryRow(h.Context(), `SELECT json_build_object(
		'communities', (SELECT count(*) FROM ingest.communities),
		'records', (SELECT count(*) FROM ingest.imported_records),
		'authors', (SELECT count(*) FROM ingest.archived_identities),
		'events', (SELECT count(*) FROM ingest.events WHERE imported),
		'files', (SELECT count(*) FROM media.blobs))`).Scan(&counts))
	return counts
}

func testEventModes(h *historyTest) {
	const host = "modes.test"
	h.create(host, "closed")
	input := h.file(jsonLines(h.event("source", 39000, "", "d c"), h.event("alice", 9, "chat", "h c")))
	args := []string{"import", host, input, "--source-key", hexKey("source")}
	h.refuses("no member list", append(args, "--members")...)
	h.refuses("--work-dir", append(args, "--work-dir", input)...)
	h.refuses("not-a-key", append(args, "--source-key", "not-a-key")...)

	before := h.written()
	want := map[string]any{"stored": 1.0, "channels": 1.0}
	require.Subset(h, h.run(append(args, "--dry-run")...), want)
	require.Equal(h, before, h.written())
	require.Subset(h, h.run(args...), want)
	h.requireVisible(host, host, "chat")
}

func testSlackModes(h *historyTest) {
	const host = "slack-modes.test"
	h.create(host, "closed")
	writeSlackExport(h.T, h.dir, nil)
	args := []string{"import", "slack", host, "slack.zip"}
	h.refuses("--url", append(args, "--url", "chat.example")...)
	h.refuses("--work-dir", append(args, "--work-dir", "slack.zip")...)
	h.refuses("must be set together", append(args, "--ingest", h.addr)...)

	flags := []string{"--no-downloads", "--url", "https://chat.example/", "--work-dir", "slack-work"}
	require.Subset(h, h.importSlack(host, flags...), map[string]string{"messages": "8/1", "files": "1/0"})
	require.FileExists(h, filepath.Join(h.dir, "slack-work", host+".slack-seed"))
	h.run("export", host, "slack.jsonl")
	events, err := os.ReadFile(filepath.Join(h.dir, "slack.jsonl"))
	require.NoError(h, err)
	require.Contains(h, string(events), "https://chat.example/media/")
}

func testSyncModes(h *historyTest) {
	h.create("near.test", "closed")
	h.create("far.test", "public")
	h.load("near.test", h.event("alice", 1, "near"))
	h.load("far.test", h.event("bob", 1, "far"))
	args := []string{"sync", "near.test", "ws://far.test", "--connect", h.addr}
	h.refuses("pass --widen-access to push", append(args, "--direction", "both")...)

	h.run(append(args, "--direction", "push", "--widen-access")...)
	h.requireVisible("far.test", "bob", "near far")
	h.requireVisible("near.test", "near.test", "near")
	h.run(append(args, "--public-source")...)
	h.requireVisible("near.test", "near.test", "near far")
}

func TestImportBuzz_KeepsTheReadersOfAnOpenRelay(t *testing.T) {
	t.Parallel()
	b := newBuzzTest(t, s3test.New(t))
	b.populate()
	b.sql(`UPDATE test.relay SET requires_membership = false`)
	var packs []string
	commit := b.push(&packs)

	b.refuses("--work-dir", append(b.args, "--buzz.open", "--work-dir", os.DevNull)...)
	b.create("public.test", "public")
	elsewhere := slices.Replace(slices.Clone(b.args), 2, 3, "public.test")
	b.refuses("public.test is public", append(elsewhere, "--buzz.host", buzzHost, "--buzz.open")...)

	before := b.written()
	planned := b.move("--buzz.open", "--dry-run")
	require.Equal(t, before, b.written())
	require.Equal(t, planned, b.move("--buzz.open"))
	b.requireSameReaders(commit)
	messages, _, _ := b.reads("stranger")
	require.Contains(t, strings.Join(messages, " "), "in-lobby")
	require.Empty(t, b.move("--buzz.open"), "a repeated import must change nothing")

	b.refuses("pass --buzz.open", append(b.args, "--final")...)
	b.post("lobby", "stranger", 9, "from-a-stranger")
	require.Equal(t, map[string]string{"events": "1/0", "workflows": "1/0"}, b.move("--buzz.open", "--final"))
	b.requireSameReaders(commit)
}

func testOneChannel(h *historyTest) {
	h.create("copy.test", "closed")
	h.create("live.test", "closed")
	message := h.event("alice", 9, "message", "h c")
	h.load("copy.test", h.event("source", 39000, "", "d c"), h.event("source", 39000, "", "d other"), message,
		h.event("bob", 1111, "comment", eTag(message)), h.event("bob", 9, "c", "h other"), h.event("bob", 1, "note"))
	key := h.run("export", "copy.test", "out", "--channel", "c")["source_key"].(string)
	require.Subset(h, h.run("import", "live.test", "out", "--source-key", key), map[string]any{"channels": 1.0})
	h.requireVisible("live.test", "live.test", "message comment")
	h.fails("no channel", "export", "copy.test", "out", "--channel", "missing")
}

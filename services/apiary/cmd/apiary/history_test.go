//go:build integration

package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/negentropy"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

// historyTest drives import, export and sync against one server.
type historyTest struct {
	*testing.T

	dir, addr string
	db        *pgxpool.Pool
	clock     int64
}

func TestHistory(t *testing.T) {
	t.Parallel()
	dir, db := home(t), pgtest.New(t)
	s := serve(t, dir, "--postgres.url", pgtest.URL(t))
	defer s.kill()
	for name, test := range map[string]func(*historyTest){
		"workspace round trip": testRoundTrip, "any order": testAnyOrder, "bad input": testBadInput,
		"slack IDs": testSlackIDs, "slack removals": testSlackRemovals, "slack leavers": testSlackLeavers,
		"slack without a record": testSlackWithoutRecord,
		"private content":        testPrivateContent, "resume": testResume, "sync": testSync, "sync limits": testSyncLimits,
		"vanish scope": testVanishScope, "channel ID collision": testChannelCollision, "sync hides IDs": testSyncHidesIDs,
		"local channel": testLocalChannel, "channel origin": testChannelOrigin, "repeated import": testRepeatedImport,
		"bans": testBans, "Buzz dump": testBuzzDump, "sync without NIP-77": testSyncUnsupported, "channel": testOneChannel,
		"Slack": testSlack, "downloads": testImportRestrictsDownloads, "replaced key": testReplacedKey,
		"modes of events": testEventModes, "modes of Slack": testSlackModes, "modes of sync": testSyncModes,
	} {
		t.Run(name, func(t *testing.T) {
			test(&historyTest{t, dir, strings.TrimPrefix(s.url, "ws://"), db, time.Now().AddDate(-2, 0, 0).Unix()})
		})
	}
}

func hexKey(name string) string { return nostrtest.PubKey(name).String() }

// event signs an event that is one second newer than the last. Spaces separate a tag's elements.
func (h *historyTest) event(author string, k nostr.Kind, content string, tags ...string) *nostr.Event {
	h.clock++
	ev := &nostr.Event{Kind: k, Content: content, CreatedAt: h.clock}
	for _, tag := range tags {
		ev.Tags = append(ev.Tags, strings.Split(tag, " "))
	}
	nostrtest.Sign(h, author, ev)
	return ev
}

func eTag(ev *nostr.Event) string { return "e " + ev.ID.String() }

func jsonLines(events ...*nostr.Event) string {
	var text strings.Builder
	for _, ev := range events {
		text.WriteString(string(nostrtest.Raw(ev)) + "\n")
	}
	return text.String()
}

func (h *historyTest) run(args ...string) (result map[string]any) {
	h.Helper()
	out, stderr, code := apiary(h.T, h.dir, append(args, "--data", "data", "--json")...)
	require.NoError(h, json.Unmarshal([]byte(out), &result), out+stderr)
	if rejected, _ := result["rejected"].(float64); rejected > 0 {
		require.Equal(h, 6, code, stderr)
	} else {
		require.Zero(h, code, stderr)
	}
	return result
}

func (h *historyTest) create(host, access string) {
	h.run("community", "create", host, "--access", access, "--owner", hexKey(host))
}

func (h *historyTest) file(text string) string {
	require.NoError(h, os.WriteFile(filepath.Join(h.dir, "input"), []byte(text), 0o600))
	return "input"
}

// load imports events from a workspace whose relay key is "source".
func (h *historyTest) load(host string, events ...*nostr.Event) map[string]any {
	return h.run("import", host, h.file(jsonLines(events...)), "--source-key", hexKey("source"), "--widen-access")
}

func (h *historyTest) connect(host, user string) *client.Client {
	c, err := client.Connect(h.Context(), client.Config{URL: "ws://" + host, Addr: h.addr, Key: nostrtest.Key(user)})
	require.NoError(h, err)
	h.Cleanup(c.Close)
	return c
}

// visible returns the contents of the user-signed events that user can read. NIP-77 must list
// exactly what a REQ returns.
func (h *historyTest) visible(host, user string) (contents []string) {
	c := h.connect(host, user)
	query := func() (events []client.Event, ids map[nostr.ID]bool) {
		events, err := c.Query(h.Context(), nostr.Filter{})
		require.NoError(h, err)
		ids = map[nostr.ID]bool{}
		for _, ev := range events {
			ids[ev.ID] = true
		}
		return events, ids
	}
	var events []client.Event
	// The relay signs member lists in the background, so compare only while nothing changes.
	for unchanged := false; !unchanged; {
		_, before := query()
		diff := negentropy.NewDiff()
		require.NoError(h, c.Reconcile(h.Context(), nostr.Filter{}, nil, diff))
		var after map[nostr.ID]bool
		events, after = query()
		unchanged = maps.Equal(before, after)
		require.True(h, !unchanged || maps.Equal(after, diff.Need), "REQ: %v\nNIP-77: %v", after, diff.Need)
	}
	for _, ev := range events {
		if ev.Content != "" && kind.Of(ev.Kind).Sender != kind.Relay {
			contents = append(contents, ev.Content)
		}
	}
	return contents
}

func (h *historyTest) requireVisible(host, user, contents string) {
	h.Helper()
	require.ElementsMatch(h, strings.Fields(contents), h.visible(host, user), "%s in %s", user, host)
}

// rows returns the given columns of a community's rows in table.
func (h *historyTest) rows(host, table, columns string) []string {
	rows, _ := h.db.Query(h.Context(), "SELECT ("+columns+")::text FROM "+table+
		" WHERE community_id = (SELECT community_id FROM ingest.community_hosts WHERE host = $1) ORDER BY 1", host)
	list, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(h, err)
	return list
}

func (h *historyTest) exec(query string) {
	_, err := h.db.Exec(h.Context(), query)
	require.NoError(h, err)
}

func testRoundTrip(h *historyTest) {
	h.create("old.test", "closed")
	h.create("new.test", "closed")
	h.create("wide.test", "open")
	for _, user := range []string{"alice", "bob", "eve"} {
		h.run("community", "member-add", "old.test", hexKey(user))
	}
	h.clock = time.Now().Unix() - 60
	alice, response := h.connect("old.test", "alice"), ""
	post := func(k nostr.Kind, content string, tags ...string) (ev *nostr.Event) {
		var err error
		ev = h.event("alice", k, content, tags...)
		response, err = alice.Publish(h.Context(), ev)
		require.NoError(h, err)
		return ev
	}
	post(9007, "", "h secret", "name Secret", "private")
	post(9000, "", "h secret", "p "+hexKey("bob"))
	post(9007, "", "h lobby", "name Lobby", "channel_type forum", "restricted")
	post(9, "hello", "h lobby")
	post(9002, "", "h lobby", "archived true", "previous_required true")
	root := post(9, "root", "h secret")
	post(9, "reply", "h secret", eTag(root)+"  reply")
	post(7, "like", eTag(root))
	post(40003, "edit", "h secret", eTag(root))
	post(9010, "", "h secret", eTag(root))
	middle := post(9, "middle", "h secret", eTag(root)+"  reply")
	post(9, "orphan", "h secret", eTag(root)+"  root", eTag(middle)+"  reply")
	post(7, "orphaned-like", eTag(middle))
	post(5, "untagged-deletion", eTag(middle))
	post(5, "deletion", "h secret", eTag(post(9, "typo", "h secret")))
	post(41010, "", "p "+hexKey("bob"))
	post(9, "dm", "h "+strings.Split(response, `"`)[3])

	key := h.run("export", "old.test", "out.zst")["source_key"].(string)
	h.refuses("signed by "+key, "import", "new.test", "out.zst")
	h.refuses("--widen-access", "import", "wide.test", "out.zst", "--source-key", key)
	h.refuses("--widen-access", "import", "wide.test", "out.zst", "--source-key", key, "--public-source")
	result := h.run("import", "new.test", "out.zst", "--source-key", key, "--members")
	require.Subset(h, result, map[string]any{"channels": 3.0, "members": 4.0, "rejected": 1.0, "obsolete": 1.0})
	h.requireVisible("new.test", "eve", "hello")
	h.requireVisible("new.test", "bob", "hello root reply like edit orphan deletion dm")
	pins, err := h.connect("new.test", "bob").Query(h.Context(), nostr.Filter{Kinds: []nostr.Kind{nostr.KindChannelPins}})
	require.NoError(h, err)
	require.Len(h, pins, 1)
	require.Equal(h, nostr.Tags{{"d", "secret"}, {"e", root.ID.String()}}, pins[0].Tags)
	for table, columns := range map[string]string{
		"ingest.replies":         "id, root_id, parent_id, depth",
		"ingest.reply_counts":    "id, replies, descendants",
		"ingest.tombstones":      "id, pubkey",
		"ingest.channel_members": "pubkey, role",
		"ingest.channels": "h, name, type, visibility, restricted, participants, previous_required, " +
			"archived_at IS NULL",
	} {
		require.Equal(h, h.rows("old.test", table, columns), h.rows("new.test", table, columns), table)
	}

	h.run("export", "old.test", "out.gz")
	require.Subset(h, h.run("import", "new.test", "out.gz", "--source-key", key),
		map[string]any{"stored": 0.0, "channels": 0.0, "rejected": 1.0})
	bob := h.connect("new.test", "bob")
	require.Eventually(h, func() bool { // the index is built asynchronously
		found, err := bob.Query(h.Context(), nostr.Filter{Search: "hello"})
		return err == nil && len(found) == 1
	}, time.Minute, 100*time.Millisecond)
}

func testAnyOrder(h *historyTest) {
	note, kept := h.event("alice", 1, "deleted"), h.event("alice", 1, "kept")
	root, spam := h.event("alice", 9, "root", "h c"), h.event("eve", 9, "spam", "h c")
	h.clock -= 40 * 24 * 60 * 60 // everything else predates its target
	reply := h.event("bob", 9, "reply", "h c", eTag(root)+"  reply")
	events := []*nostr.Event{
		note, kept, root, spam, reply, kept, h.event("bob", 9, "nested", "h c", eTag(reply)+"  reply"),
		h.event("source", 39000, "", "d c"), h.event("alice", 9005, "", "h c", eTag(spam)),
		h.event("alice", 5, "deletion", eTag(note)), h.event("eve", 5, "forged", eTag(kept)),
		h.event("alice", 10002, "v1"), h.event("alice", 10002, "v2"),
		h.event("bob", 30023, "draft", "d x"), h.event("bob", 5, "retraction", "a 30023:"+hexKey("bob")+":x"),
		h.event("carol", 1, "vanished"), h.event("carol", 62, "", "relay wss://source.test"),
	}
	for i := range 3 {
		host := fmt.Sprintf("order%d.test", i)
		h.create(host, "open")
		rand.New(rand.NewPCG(uint64(i), 0)).Shuffle(len(events), func(i, j int) {
			events[i], events[j] = events[j], events[i]
		})
		for range 1 + i%2 {
			h.load(host, events...)
			h.requireVisible(host, "eve", "kept root reply nested deletion v2 retraction")
		}
		require.Equal(h, []string{"1", "2"}, h.rows(host, "ingest.replies", "depth"))
	}
}

func testBadInput(h *historyTest) {
	h.create("bad.test", "open")
	forged := h.event("alice", 1, "original")
	forged.Sig[40]++
	input := "\uFEFF" + jsonLines(h.event("alice", 1, "first")) + "\r\n{\xff\x00\n" + strings.Repeat("x", 9<<20) + "\n" +
		jsonLines(forged, h.event("alice", 20001, "ephemeral"), h.event("eve", 9000, "command", "h c"),
			h.event("eve", 8000, "relay-only")) + string(wire.AppendEvent(nil, "s", nostrtest.Raw(h.event("alice", 1, "last"))))
	result := h.run("import", "bad.test", h.file(input), "--public-source")
	h.requireVisible("bad.test", "eve", "first last")
	report, err := os.ReadFile(filepath.Join(h.dir, result["report"].(string)))
	require.NoError(h, err)
	for i, reason := range []string{"invalid", "longer than", "signature", "never stored", "command", "relay-only"} {
		require.Regexp(h, fmt.Sprintf(`"line":%d,"reason":"[^"]*%s`, i+3, reason), string(report))
	}
	require.NoDirExists(h, filepath.Join(h.dir, "bad.test.import"))
	h.refuses("unexpected EOF", "import", "bad.test", h.file("\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\x00\x01"))
	h.refuses("community not found", "import", "missing.test", "input")
}

func testPrivateContent(h *historyTest) {
	h.create("private.test", "open")
	// Existing channels that eve can read.
	h.load("private.test", h.event("source", 39000, "", "d open"), h.event("source", 39000, "", "d stateless"),
		h.event("source", 39000, "", "d squatted", "private"), h.event("source", 39002, "", "d squatted", "p "+hexKey("eve")))
	events := []*nostr.Event{h.event("source", 39000, "", "d new", "public")}
	for _, channel := range []string{"open", "squatted", "new"} {
		events = append(events, h.event("source", 39000, "", "d "+channel, "private"),
			h.event("source", 39002, "", "d "+channel, "p "+hexKey("alice")))
	}
	tampered := h.event("source", 39000, "", "d new", "private")
	tampered.Tags = tampered.Tags[:1]
	events = append(events, tampered, h.event("eve", 39000, "", "d new", "public"),
		h.event("eve", 9000, "", "h new", "p "+hexKey("eve")))
	for _, channel := range []string{"open", "squatted", "stateless", "unknown", "new"} {
		message := h.event("alice", 9, channel, "h "+channel)
		events = append(events, message, h.event("alice", 7, "like-"+channel, eTag(message)))
	}
	h.load("private.test", events...)
	h.requireVisible("private.test", "eve", "")
	h.requireVisible("private.test", "alice", "new like-new")

	truncated := h.file(jsonLines(h.event("alice", 1, "internal"), h.event("alice", 9, "chat", "h new")))
	h.refuses("--widen-access", "import", "private.test", truncated)

	h.run("import", "private.test", h.file(jsonLines(h.event("alice", 9, "merged", "h open"))),
		"--merge", "--widen-access")
	h.requireVisible("private.test", "eve", "merged")
}

func testVanishScope(h *historyTest) {
	h.create("vanish.test", "open")
	h.load("vanish.test", h.event("alice", 1, "local"), h.event("bob", 1, "erased"))
	h.load("vanish.test", h.event("alice", 1, "before"), h.event("eve", 1059, "wrap", "p "+hexKey("alice")),
		h.event("alice", 62, "", "relay wss://source.test"), h.event("alice", 1, "after"),
		h.event("bob", 62, "", "relay ALL_RELAYS"))
	h.requireVisible("vanish.test", "alice", "local after")
}

func testChannelCollision(h *historyTest) {
	h.create("collision.test", "open")
	message := h.event("alice", 9, "ours", "h c")
	h.load("collision.test", message, h.event("source", 39000, "", "d c", "private"),
		h.event("source", 39002, "", "d c", "p "+hexKey("alice")))
	h.load("collision.test", h.event("source", 39000, "", "d c"), h.event("eve", 9, "injected", "h c"),
		h.event("eve", 9005, "", "h c", eTag(message)))
	h.requireVisible("collision.test", "alice", "ours")
}

func testLocalChannel(h *historyTest) {
	h.create("local.test", "open")
	h.clock = time.Now().Unix() - 60
	alice := h.connect("local.test", "alice")
	post := func(ev *nostr.Event) *nostr.Event {
		_, err := alice.Publish(h.Context(), ev)
		require.NoError(h, err)
		return ev
	}
	post(h.event("alice", 9007, "", "h c", "name Local", "restricted"))
	ours, restored := post(h.event("alice", 9, "ours", "h c")), post(h.event("alice", 9, "restored", "h c"))
	undone := post(h.event("alice", 9005, "", "h c", eTag(restored)))
	h.exec(`DELETE FROM ingest.tombstones WHERE id = '\x` + restored.ID.String() + `'`)
	post(restored)

	input := h.file(jsonLines(h.event("source", 39000, "", "d c"), h.event("eve", 9, "injected", "h c"),
		h.event("eve", 7, "like", eTag(ours)), h.event("eve", 9005, "", "h c", eTag(ours)), undone))
	// The source claims that the key of the channel's creator is one of its former keys.
	args := []string{
		"import", "local.test", input, "--widen-access", "--source-key", hexKey("source"), "--source-key", hexKey("alice"),
	}
	h.run(args...)
	h.requireVisible("local.test", "alice", "ours restored")
	h.run(append(args, "--merge")...)
	h.requireVisible("local.test", "alice", "injected like")
}

func testChannelOrigin(h *historyTest) {
	h.create("origin.test", "open")
	first := h.event("alice", 9, "first", "h c")
	h.load("origin.test", first, h.event("source", 39000, "", "d c"))
	input := h.file(jsonLines(h.event("other", 39000, "", "d c"), h.event("eve", 9, "second", "h c"),
		h.event("eve", 9005, "", "h c", eTag(first))))
	args := []string{"import", "origin.test", input, "--widen-access", "--source-key", hexKey("other")}
	h.run(args...)
	h.requireVisible("origin.test", "alice", "first")
	h.run(append(args, "--source-key", hexKey("source"))...) // the same source, after a key rotation
	h.requireVisible("origin.test", "alice", "second")
}

func testSyncHidesIDs(h *historyTest) {
	h.create("ids.test", "open")
	note, secret := h.event("alice", 1, "note"), h.event("alice", 9, "secret", "h c")
	dm := h.event("alice", 4, "dm", "p "+hexKey("bob"))
	h.load("ids.test", note, secret, dm, h.event("source", 39000, "", "d c", "private"))
	opened := make(chan string, 1)
	remote := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer close(opened)
		conn, err := websocket.Accept(w, r, nil)
		if err != nil {
			return
		}
		defer func() { _ = conn.CloseNow() }()
		for err == nil {
			_, data, readErr := conn.Read(r.Context())
			var frame []any
			if strings.Contains(string(data), nostr.ID{}.String()) && json.Unmarshal(data, &frame) == nil { // the probe
				err = conn.Write(r.Context(), websocket.MessageText, fmt.Appendf(nil, `["NEG-MSG",%q,"61"]`, frame[1]))
				continue
			}
			if readErr != nil || json.Unmarshal(data, &frame) != nil || frame[0] == "NEG-OPEN" {
				opened <- string(data)
				return
			}
			err = conn.Write(r.Context(), websocket.MessageText, fmt.Appendf(nil, `["EOSE",%q]`, frame[1]))
		}
	}))
	defer remote.Close()
	h.refuses("compare events", "sync", "ids.test", "ws://"+remote.Listener.Addr().String())
	frame := <-opened
	require.Contains(h, frame, note.ID.String())
	require.NotContains(h, frame, secret.ID.String())
	require.NotContains(h, frame, dm.ID.String())
}

func testResume(h *historyTest) {
	h.create("resume.test", "open")
	state, root := h.event("source", 39000, "", "d c"), h.event("alice", 9, "root", "h c")
	h.clock -= 100
	// The filler pushes root and the poisoned event into the second batch, so the reaction is
	// deferred.
	input := jsonLines(state, root, h.event("bob", 7, "like", eTag(root)), h.event("bob", 4321, "poisoned")) +
		strings.Repeat("filler\n", 4999)
	args := []string{"import", "resume.test", h.file(input), "--source-key", hexKey("source"), "--widen-access"}
	h.exec(`ALTER TABLE ingest.events ADD CONSTRAINT poison CHECK (kind <> 4321)`)
	h.fails("repeat the command to resume", args...)
	h.exec(`ALTER TABLE ingest.events DROP CONSTRAINT poison`)
	// The channel was created by the first run, so its count comes from the checkpoint.
	require.Subset(h, h.run(args...), map[string]any{"stored": 3.0, "rejected": 4999.0, "channels": 1.0})
	h.requireVisible("resume.test", "eve", "root like poisoned")
}

func testSync(h *historyTest) {
	h.create("here.test", "open")
	h.create("there.test", "public")
	shared := h.event("alice", 1, "shared")
	h.load("here.test", shared, h.event("alice", 1, "local"), h.event("alice", 4, "dm", "p "+hexKey("bob")),
		h.event("source", 39000, "", "d ours", "private"), h.event("alice", 9, "confidential", "h ours"))
	h.load("there.test", shared, h.event("bob", 1, "remote"), h.event("source", 39000, "", "d ours"),
		h.event("source", 39000, "", "d c"), h.event("bob", 9, "chat", "h c"),
		h.event("source", 39000, "", "d hidden", "private"), h.event("bob", 9, "hidden", "h hidden"))
	key := h.run("export", "there.test", "out")["source_key"].(string)
	args := []string{"sync", "here.test", "ws://there.test", "--connect", h.addr, "--source-key", key, "--widen-access"}
	notes := slices.Concat(args, []string{"--dry-run", "--filter", `{"kinds":[1]}`})
	require.Equal(h, map[string]any{"local_only": 1.0, "remote_only": 1.0}, h.run(notes...))
	h.run(append(args, "--direction", "both")...)
	h.requireVisible("here.test", "bob", "shared local remote chat dm")
	h.requireVisible("there.test", "bob", "shared local remote chat")
	require.Equal(h, map[string]any{"local_only": 0.0, "remote_only": 0.0}, h.run(notes...))
	require.Equal(h, map[string]any{"local_only": 1.0, "remote_only": 0.0},
		h.run(append(args, "--dry-run", "--filter", `{"kinds":[9]}`)...))
}

func testSyncLimits(h *historyTest) {
	h.create("large.test", "open")
	h.create("empty.test", "open")
	// The relay appends the member list at the same time, so the positions come from the head.
	h.exec(`WITH head AS (
			UPDATE commitlog.heads SET seq = seq + 100001
			WHERE community_id = (SELECT community_id FROM ingest.community_hosts WHERE host = 'large.test')
			RETURNING community_id, seq - 100001 AS previous)
		INSERT INTO ingest.events (community_id, seq, ord, author_key, created_at, committed_at, kind, size, in_thread,
			imported, id, pubkey, body)
		SELECT community_id, previous + n, ingest.ord(n * 10000, sha256(int4send(n))), ingest.author_key(sha256('')),
			n * 10000, now(), 7, 0, false, true, sha256(int4send(n)), sha256(''), ''
		FROM head, generate_series(1, 100001) AS n`)
	c, diff := h.connect("large.test", "eve"), negentropy.NewDiff()
	require.ErrorContains(h, c.Reconcile(h.Context(), nostr.Filter{}, nil, diff), "blocked: too many events")
	require.ErrorContains(h, c.Reconcile(h.Context(), nostr.Filter{Search: "x"}, nil, diff), "NIP-01")
	require.NoError(h, c.Reconcile(h.Context(), nostr.Filter{Limit: new(2000)}, nil, diff))
	require.Len(h, diff.Need, 2000)
	require.EqualValues(h, 100001, h.run("sync", "empty.test", "ws://large.test", "--connect", h.addr, "--dry-run",
		"--filter", `{"kinds":[7]}`)["remote_only"])

	conn, err := client.Dial(h.Context(), client.Config{URL: "ws://empty.test", Addr: h.addr, Key: nostrtest.Key("eve")})
	require.NoError(h, err)
	defer conn.Close()
	require.NoError(h, conn.Authenticate(h.Context()))
	send := func(frame string, want wire.Label) string {
		require.NoError(h, conn.Write(h.Context(), []byte(frame)))
		response, err := conn.Expect(h.Context(), want)
		require.NoError(h, err)
		return response.Message
	}
	send(`["NEG-OPEN","0",{},"61"]`, wire.LabelNegMsg)
	require.Contains(h, send(`["NEG-MSG","0","zz"]`, wire.LabelNegErr), "invalid:")
	require.Contains(h, send(`["NEG-MSG","0","61"]`, wire.LabelNegErr), "closed:")

	anonymous, err := client.Connect(h.Context(), client.Config{URL: "ws://empty.test", Addr: h.addr})
	require.NoError(h, err)
	defer anonymous.Close()
	require.ErrorContains(h, anonymous.Reconcile(h.Context(), nostr.Filter{}, nil, diff), "auth-required:")
}

//go:build integration

package main

import (
	"bytes"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/s3test"
)

const buzzHost = "team.test"

var buzzUsers = strings.Fields("owner alice bob carol dave mallory leaver muted pardoned newbie agent stranger")

// buzzTest has a database and a bucket in Buzz's layout, and a relay to import them into.
type buzzTest struct {
	*historyTest

	source *pgx.Conn
	bucket objstore.Store
	args   []string
	// files holds the hash of each file by its content.
	files map[string]string
}

// uid is the SQL function of the same name.
func uid(name string) string { return uuid.UUID(md5.Sum([]byte(name))).String() }

func newBuzzTest(t *testing.T, s3 objstore.Config) *buzzTest {
	t.Helper()
	url := pgtest.Empty(t)
	dir := home(t)
	s := serve(t, dir, "--postgres.url", pgtest.URL(t))
	t.Cleanup(s.kill)
	b := &buzzTest{
		historyTest: &historyTest{t, dir, strings.TrimPrefix(s.url, "ws://"), pgtest.New(t), time.Now().Unix() - 86400},
		files:       map[string]string{},
		args: []string{
			"import", "buzz", buzzHost, "--buzz.postgres-url", url, "--buzz.bucket", s3.Bucket,
			"--buzz.endpoint", s3.Endpoint, "--buzz.access-key", s3.AccessKey.Reveal(),
			"--buzz.secret-key", s3.SecretKey.Reveal(), "--buzz.region", s3.Region,
		},
	}
	var err error
	b.bucket, err = objstore.New(s3, "")
	require.NoError(t, err)
	b.source, err = pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	t.Cleanup(func() { _ = b.source.Close(t.Context()) })
	schema, err := os.ReadFile("testdata/buzz.sql")
	require.NoError(t, err)
	b.sql(string(schema))
	return b
}

var userPattern = regexp.MustCompile(`[@#][a-z]+`)

// sql changes the source. @name stands for a user's key as bytes, and #name for the key in hex.
func (b *buzzTest) sql(query string, args ...any) {
	b.Helper()
	_, err := b.source.Exec(b.Context(), userPattern.ReplaceAllStringFunc(query, func(name string) string {
		if name[0] == '@' {
			return `'\x` + hexKey(name[1:]) + `'::bytea`
		}
		return "'" + hexKey(name[1:]) + "'"
	}), args...)
	require.NoError(b, err)
}

// channel adds a channel. Its first member owns it.
func (b *buzzTest) channel(name, channelType, visibility string, members ...string) {
	b.sql(`INSERT INTO channels (id, name, channel_type, visibility) VALUES (uid($1), $1, $2, $3)`,
		name, channelType, visibility)
	role := "owner"
	for _, user := range members {
		b.sql(`INSERT INTO channel_members (channel_id, pubkey, role) VALUES (uid($1), @`+user+`, $2)`, name, role)
		role = "member"
	}
}

// store adds an event that Buzz keeps in the given channel, if any.
func (b *buzzTest) store(channel string, ev *nostr.Event) *nostr.Event {
	b.sql(`INSERT INTO events (id, pubkey, sig, created_at, kind, tags, content, channel_id)
		VALUES ($1, $2, $3, to_timestamp($4::bigint), $5, $6, $7, uid(nullif($8, '')))`,
		ev.ID[:], ev.PubKey[:], ev.Sig[:], ev.CreatedAt, int(ev.Kind), append(nostr.Tags{}, ev.Tags...), ev.Content, channel)
	return ev
}

func (b *buzzTest) post(channel, author string, k nostr.Kind, content string, tags ...string) *nostr.Event {
	return b.store(channel, b.event(author, k, content, append(tags, "h "+uid(channel))...))
}

func (b *buzzTest) put(key string, data []byte) {
	require.NoError(b, b.bucket.Put(b.Context(), key, bytes.NewReader(data), int64(len(data))))
}

// share adds a file and a message with a plain link to it.
func (b *buzzTest) share(channel, author, content string) {
	hash := fmt.Sprintf("%x", sha256.Sum256([]byte(content)))
	b.files[content] = hash
	b.put(hash+".txt", []byte(content))
	b.put("_meta/"+uid("team")+"/"+hash+".json", []byte(`{"ext":"txt","uploaded_at":1700000000}`))
	b.post(channel, author, 9, "http://"+buzzHost+"/media/"+hash+".txt")
}

// push adds a commit to alice's repository "tools" in its own pack, and returns the commit's ID.
func (b *buzzTest) push(packs *[]string) string {
	git := func(input string, args ...string) []byte {
		args = append([]string{"-c", "user.name=a", "-c", "user.email=a@a"}, args...)
		cmd := exec.CommandContext(b.Context(), "git", args...)
		cmd.Dir = b.dir
		cmd.Env = append(os.Environ(), "GIT_DIR=tools.git", "GIT_WORK_TREE=.", "GIT_CONFIG_GLOBAL="+os.DevNull)
		cmd.Stdin = strings.NewReader(input)
		out, err := cmd.Output()
		require.NoError(b, err, args)
		return out
	}
	git("", "init")
	git("", "commit", "--allow-empty", "-m", "change")
	revisions := "HEAD\n"
	if len(*packs) > 0 {
		revisions += "^HEAD~\n"
	}
	commit := strings.TrimSpace(string(git("", "rev-parse", "HEAD")))
	*packs = slices.Insert(*packs, 0, "packs/"+commit)
	b.put("packs/"+commit, git(revisions, "pack-objects", "--revs", "--stdout"))
	manifest, err := json.Marshal(map[string]any{
		"version": 1, "head": "refs/heads/trunk", "refs": map[string]string{"refs/heads/trunk": commit}, "packs": *packs,
	})
	require.NoError(b, err)
	b.put("manifests/"+commit, manifest)
	b.put("repos/"+uid("team")+"/"+hexKey("alice")+"/tools/pointer", []byte(commit))
	return commit
}

// move runs the import. It returns "imported/removed" for each type of item that changed.
func (b *buzzTest) move(args ...string) map[string]string {
	b.Helper()
	changes := map[string]string{}
	for _, count := range b.run(slices.Concat(b.args, args)...)["counts"].([]any) {
		if c := count.(map[string]any); c["imported"] != 0.0 || c["removed"] != 0.0 {
			changes[c["type"].(string)] = fmt.Sprint(c["imported"], "/", c["removed"])
		}
	}
	return changes
}

// request sends an HTTP request with a token, if it is not nil, and returns the body of a success.
func (b *buzzTest) request(method, path string, token *nostr.Event, body string, header ...string) (string, bool) {
	req, err := http.NewRequestWithContext(b.Context(), method, "http://"+b.addr+path, strings.NewReader(body))
	require.NoError(b, err)
	req.Host = buzzHost
	if token != nil {
		req.Header.Set("Authorization", "Nostr "+base64.StdEncoding.EncodeToString(nostrtest.Raw(token)))
	}
	for pair := range slices.Chunk(header, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	resp, err := (&http.Client{Timeout: time.Minute}).Do(req)
	require.NoError(b, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(b, err)
	return string(text), resp.StatusCode < http.StatusMultipleChoices
}

// token signs a current event without moving the clock of the history.
func (b *buzzTest) token(user string, k nostr.Kind, tags ...string) *nostr.Event {
	now := *b.historyTest
	now.clock = time.Now().Unix() - 1
	return now.event(user, k, "token", tags...)
}

// reads returns the messages, files and commit that user can read on the relay.
func (b *buzzTest) reads(user string) (messages, files []string, refs string) {
	c, err := client.Connect(b.Context(), client.Config{URL: "ws://" + buzzHost, Addr: b.addr, Key: nostrtest.Key(user)})
	if err == nil {
		defer c.Close()
		events, _ := c.Query(b.Context(), nostr.Filter{Kinds: []nostr.Kind{1, 7, 9, 40003}})
		for _, ev := range events {
			messages = append(messages, ev.Content)
		}
	}
	expiration := "expiration " + strconv.FormatInt(time.Now().Unix()+600, 10)
	for content, hash := range b.files {
		if got, ok := b.request(http.MethodGet, "/"+hash, b.token(user, 24242, "t get", "x "+hash, expiration), ""); ok {
			require.Equal(b, content, got)
			files = append(files, content)
		}
	}
	repository := "/git/" + hexKey("alice") + "/tools"
	token := b.token(user, 27235, "u http://"+buzzHost+repository, "method GET")
	refs, _ = b.request(http.MethodGet, repository+"/info/refs?service=git-upload-pack", token, "")
	return messages, files, refs
}

// requireSameReaders compares what each user can read in Buzz and on the relay. The files and the
// repository must follow the messages of their channels. Only the users in lost read less:
// nothing. The agent is one of them if it needs an attestation, because it presents none here.
func (b *buzzTest) requireSameReaders(commit string, lost ...string) {
	b.Helper()
	for _, user := range buzzUsers {
		key := nostrtest.PubKey(user)
		rows, _ := b.source.Query(b.Context(), `SELECT readable($1)`, key[:])
		want, err := pgx.CollectRows(rows, pgx.RowTo[string])
		require.NoError(b, err)
		if slices.Contains(lost, user) {
			want = nil
		}
		var wantFiles []string
		for content, hash := range b.files {
			if strings.Contains(strings.Join(want, " "), hash) {
				wantFiles = append(wantFiles, content)
			}
		}
		messages, files, refs := b.reads(user)
		require.ElementsMatch(b, want, messages, user)
		require.ElementsMatch(b, wantFiles, files, user)
		require.Equal(b, slices.Contains(want, "plans"), strings.Contains(refs, commit+" refs/heads/trunk"), user)
	}
}

func (b *buzzTest) populate() {
	b.sql(`INSERT INTO relay_members (pubkey, role) VALUES (#owner, 'owner'), (#alice, 'admin'), (#bob, 'member'),
			(#carol, 'member'), (#dave, 'member'), (#mallory, 'member'), (#muted, 'member'), (#pardoned, 'member');
		INSERT INTO relay_members VALUES (uid('other'), #stranger, 'owner');
		INSERT INTO users (pubkey, agent_owner_pubkey) VALUES (@agent, @alice);
		INSERT INTO community_bans (pubkey, banned, ban_expires_at, muted_until) VALUES (@mallory, true, NULL, NULL),
			(@pardoned, true, now() - interval '1 day', NULL), (@muted, false, NULL, now() + interval '1 day');
		INSERT INTO relay_invites (token_hash, created_by, expires_at, max_uses)
			VALUES (sha256('v2.code'), #owner, now() + interval '1 day', 1);
		INSERT INTO moderation_reports (reporter_pubkey, target_pubkey, report_type) VALUES (@bob, @mallory, 'spam');
		INSERT INTO archived_identities (pubkey) VALUES (#leaver);
		INSERT INTO git_repo_names (repo_id, owner_pubkey) VALUES ('tools', #alice);
		UPDATE communities SET icon = 'https://team.test/icon.png'`)
	b.channel("lobby", "stream", "open", "alice")
	b.channel("secret", "stream", "private", "alice", "bob", "carol", "dave", "mallory", "leaver", "pardoned", "agent")
	b.channel("gone", "stream", "open", "bob")
	b.channel("doomed", "forum", "private", "bob")
	b.channel("turning", "stream", "open", "carol")
	b.channel("dm", "dm", "private", "bob", "mallory")
	b.store("secret", b.event("source", 39000, "", "d "+uid("secret"), "public")) // out of date
	for _, channel := range []string{"lobby", "gone", "doomed", "turning", "dm"} {
		b.post(channel, "bob", 9, "in-"+channel)
	}
	plans := b.post("secret", "mallory", 9, "plans")
	b.store("secret", b.event("bob", 7, "like", eTag(plans)))
	b.post("secret", "alice", 40003, "owner-edit", eTag(b.post("secret", "agent", 9, "by-agent")))
	b.post("lobby", "bob", 9, "deleted")
	b.post("lobby", "bob", 9, "deleted-later")
	b.store("", b.event("bob", 1, "note"))
	b.store("", b.event("stranger", 1, "elsewhere"))
	b.store("secret", b.event("alice", 10002, "a global kind in a channel"))
	b.share("lobby", "bob", "public file")
	b.share("secret", "alice", "private file")
	b.share("gone", "bob", "deleted file")
	b.store("", b.event("alice", 30617, "", "d tools", "buzz-channel "+uid("secret")))
	for name, trigger := range map[string]string{
		"hook": "{on: webhook}", "nightly": "{on: schedule, cron: '0 3 1 1 *'}", "echo": "{on: message_posted}",
	} {
		b.post("lobby", "alice", 30620, "{name: x, trigger: "+trigger+", steps: [{id: a, action: delay, duration: 1}]}",
			"d "+uid(name))
		b.sql(`INSERT INTO workflows (id, owner_pubkey, channel_id, definition)
			VALUES (uid($1), @alice, uid('lobby'), '{"_webhook_secret":"s3cret"}')`, name)
	}
	b.sql(`UPDATE events SET deleted_at = now() WHERE content = 'deleted';
		UPDATE events SET community_id = uid('other') WHERE content = 'elsewhere';
		UPDATE channels SET deleted_at = now() WHERE name = 'gone';
		UPDATE channel_members SET hidden_at = now() WHERE channel_id = uid('dm') AND pubkey = @bob`)
}

func (b *buzzTest) requireRows(table, columns string, want ...string) {
	b.Helper()
	require.ElementsMatch(b, want, b.rows(buzzHost, table, columns), table)
}

func TestImportBuzz(t *testing.T) {
	t.Parallel()
	b := newBuzzTest(t, s3test.New(t))
	b.populate()
	var packs []string
	commit := b.push(&packs)

	b.sql(`INSERT INTO _sqlx_migrations VALUES (33, false)`)
	b.refuses("migration 33", b.args...)
	b.sql(`UPDATE _sqlx_migrations SET success = true`)
	planned := b.move("--dry-run")
	b.refuses("community not found", "export", buzzHost)
	for host, access := range map[string]string{"open.test": "open", "squatted.test": "closed"} {
		b.create(host, access)
		args := append(slices.Replace(slices.Clone(b.args), 2, 3, host), "--buzz.host", buzzHost)
		b.refuses("--widen-access", args...)
		require.Empty(t, b.rows(host, "ingest.imported_records", "id"))
		// The same holds after a run that was interrupted between the bans and the members.
		b.exec(`INSERT INTO ingest.imported_records (community_id, source, type, channel, id, digest)
			SELECT community_id, 'buzz:` + uid("team") + `', 2, '', '` + hexKey("mallory") + `', 'x'
			FROM ingest.community_hosts WHERE host = '` + host + `'`)
		b.refuses("--widen-access", args...)
	}

	require.Equal(t, planned, b.move())
	b.requireSameReaders(commit, "agent")
	require.Empty(t, b.move(), "a repeated import must change nothing")
	require.NotContains(t, b.rows(buzzHost, "ingest.events", "kind"), "10002")
	require.NotContains(t, b.rows(buzzHost, "ingest.events", "kind"), "44100", "nobody must be notified")
	require.Contains(t, b.rows(buzzHost, "ingest.events", "kind"), "1984")
	b.requireRows("workflow.live_definitions", "trigger_type, enabled",
		"(webhook,t)", "(schedule,f)", "(message_posted,t)")
	b.requireRows("workflow.runs", "id")
	b.requireRows("ingest.timeouts", "encode(pubkey, 'hex')", hexKey("muted"))

	// The second run follows Buzz, except where the relay has removed more.
	b.run("community", "member-remove", buzzHost, hexKey("pardoned"))
	b.sql(`UPDATE channel_members SET removed_at = now() WHERE pubkey = @carol AND channel_id = uid('secret');
		UPDATE channel_members SET role = 'admin' WHERE pubkey = @bob AND channel_id = uid('secret');
		UPDATE relay_members SET role = 'member' WHERE pubkey = #alice;
		UPDATE relay_members SET role = 'admin' WHERE pubkey IN (#bob, #pardoned);
		DELETE FROM relay_members WHERE pubkey = #muted;
		INSERT INTO relay_members (pubkey, role) VALUES (#newbie, 'member');
		INSERT INTO channel_members (channel_id, pubkey, role) VALUES (uid('doomed'), @newbie, 'member'),
			(uid('secret'), @newbie, 'member'), (uid('turning'), @pardoned, 'member');
		UPDATE community_bans SET banned = false, muted_until = NULL;
		INSERT INTO community_bans (pubkey, banned) VALUES (@dave, true);
		UPDATE channels SET deleted_at = now() WHERE name = 'doomed';
		UPDATE channels SET visibility = 'private' WHERE name = 'turning';
		UPDATE events SET deleted_at = now() WHERE content = 'deleted-later';
		UPDATE moderation_reports SET status = 'dismissed';
		DELETE FROM workflows WHERE id = uid('echo')`)
	b.post("turning", "carol", 9, "now-private")
	b.share("secret", "alice", "late file")
	commit = b.push(&packs)
	require.Subset(t, b.move("--final"), map[string]string{
		"events": "2/3", "files": "1/0", "bans": "1/1", "channels": "1/1", "repository contents": "1/0",
	})
	b.requireSameReaders(commit, "agent", "pardoned")
	role := func(user, role string) string { return "(" + hexKey(user) + "," + role + ")" }
	require.Subset(t, b.rows(buzzHost, "ingest.community_members", "encode(pubkey, 'hex'), role"),
		[]string{role("owner", "owner"), role("alice", "member"), role("bob", "admin")})
	channelRoles := b.rows(buzzHost, "ingest.channel_members", "encode(pubkey, 'hex'), role")
	require.Subset(t, channelRoles, []string{role("bob", "admin"), role("agent", "member")})
	require.NotContains(t, channelRoles, role("pardoned", "member"))
	require.NotContains(t, b.rows(buzzHost, "ingest.events", "kind"), "1984")
	b.requireRows("workflow.live_definitions", "trigger_type, enabled", "(webhook,t)", "(schedule,t)")

	// The team continues.
	require.NoError(t, b.publish(buzzHost, "newbie", 9021, "", "h "+uid("lobby")))
	body, ok := b.request(http.MethodPost, "/hooks/"+uid("hook"), nil, "{}", "X-Webhook-Secret", "s3cret")
	require.True(t, ok, body)
	require.NoError(t, b.publish(buzzHost, "stranger", 28934, "", "-", "claim v2.code"))
	b.testLocalDecisionsStay(commit, packs)
}

// testLocalDecisionsStay changes the same items on the relay and in Buzz, and imports once more.
func (b *buzzTest) testLocalDecisionsStay(commit string, packs []string) {
	require.NoError(b, b.publish(buzzHost, "owner", 9040, "", "p "+hexKey("dave")))
	require.NoError(b, b.publish(buzzHost, "alice", 9001, "", "h "+uid("secret"), "p "+hexKey("newbie")))
	require.NoError(b, b.publish(buzzHost, "alice", 9008, "", "h "+uid("lobby")))
	b.exec(`UPDATE media.repositories SET pusher = owner`)
	b.sql(`DELETE FROM community_bans;
		UPDATE channel_members SET role = 'admin' WHERE pubkey = @newbie;
		INSERT INTO channel_members (channel_id, pubkey, role) VALUES (uid('turning'), @newbie, 'member');
		UPDATE channels SET topic = 'new', visibility = 'open' WHERE name IN ('lobby', 'turning')`)
	b.push(&packs)
	b.share("secret", "alice", "damaged file")
	b.put(b.files["damaged file"]+".txt", []byte("other bytes"))
	b.move("--final")

	for _, user := range []string{"dave", "newbie"} {
		messages, _, _ := b.reads(user)
		require.Subset(b, []string{"note"}, messages, user)
	}
	b.requireRows("ingest.banned_pubkeys", "encode(pubkey, 'hex')", hexKey("dave"))
	_, files, refs := b.reads("alice")
	require.ElementsMatch(b, []string{"private file", "late file"}, files)
	require.Contains(b, refs, commit+" refs/heads/trunk")
	report, err := os.ReadFile(filepath.Join(b.dir, buzzHost+".skipped.jsonl"))
	require.NoError(b, err)
	for _, reason := range []string{"removed here", "stays private", "has pushed", "does not match its SHA-256"} {
		require.Contains(b, string(report), reason)
	}
}

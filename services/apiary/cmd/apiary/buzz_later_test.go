//go:build integration

package main

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/s3test"
)

// newLaterBuzzTest has a small team in the schema of a later Buzz.
func newLaterBuzzTest(t *testing.T) *buzzTest {
	t.Helper()
	b := newBuzzTest(t, s3test.StandIn(t))
	schema, err := os.ReadFile("testdata/buzz_later.sql")
	require.NoError(t, err)
	b.sql(string(schema))
	b.sql(`INSERT INTO relay_members (pubkey, role) VALUES (#owner, 'owner'), (#alice, 'admin'), (#bob, 'member'),
		(#carol, 'member'), (#dave, 'member'), (#pardoned, 'admin')`)
	b.channel("lobby", "stream", "open", "alice")
	b.store("lobby", b.event("source", 39000, "", "d "+uid("lobby")))
	return b
}

// attach adds a file, and a message that attaches it if channel is not empty. It returns the file's URL.
func (b *buzzTest) attach(channel, author, content string) string {
	hash := fmt.Sprintf("%x", sha256.Sum256([]byte(content)))
	b.files[content] = hash
	b.put(hash+".txt", []byte(content))
	b.put("_meta/"+uid("team")+"/"+hash+".json", []byte(`{"ext":"txt","uploaded_at":1700000000}`))
	url := "http://" + buzzHost + "/media/" + hash + ".txt"
	if channel != "" {
		ev := b.event(author, 9, "attachment", "h "+uid(channel))
		ev.Tags = append(ev.Tags, []string{"imeta", "url " + url, "x " + hash})
		require.NoError(b, ev.Sign(nostrtest.Key(author)))
		b.store(channel, ev)
	}
	return url
}

func TestImportBuzz_StopsAtUnknownAccessRules(t *testing.T) {
	t.Parallel()
	b := newLaterBuzzTest(t)
	b.sql(`ALTER TABLE channel_members ADD suspended_at timestamptz;
		UPDATE channels SET join_role = 'applicant';
		CREATE TABLE channel_locks (community_id uuid, channel_id uuid);
		INSERT INTO channel_locks VALUES (uid('team'), uid('lobby'));
		CREATE TABLE blocked_signers (pubkey text);
		INSERT INTO blocked_signers VALUES (#bob);
		CREATE TABLE curfews AS SELECT uid('other') AS community_id;
		CREATE TABLE link_previews AS SELECT 'https://example.com' AS url`)
	const unknown = "blocked_signers, channel_locks, channel_members.suspended_at, channels.join_role=applicant"
	b.refuses("access: "+unknown+";", append(b.args, "--widen-access")...)
	args := append(slices.Clone(b.args), "--buzz.ignore", "blocked_signers,channel_locks,channels.join_role=applicant")
	b.refuses("access: channel_members.suspended_at;", args...)
	args = append(args, "--buzz.ignore", "channel_members.suspended_at")

	b.sql(`UPDATE communities SET requires_nip_fi = true`)
	b.refuses("identity provider", args...)
	b.refuses("would admit any key", append(args, "--buzz.open", "--widen-access")...)
	b.sql(`UPDATE communities SET requires_nip_fi = false; INSERT INTO community_nip_fi_issuers (issuer) VALUES ('idp')`)
	b.refuses("identity provider", args...)
	b.refuses("community not found", "export", buzzHost)

	b.sql(`DELETE FROM community_nip_fi_issuers; UPDATE communities SET archived_at = now()`)
	b.refuses("is archived in Buzz", args...)
	b.sql(`UPDATE communities SET archived_at = NULL`)
	require.Contains(t, b.run(args...)["notes"],
		"Left behind, because this release does not know them: "+unknown+", link_previews.")
}

func TestImportBuzz_KeepsLaterRestrictions(t *testing.T) {
	t.Parallel()
	b := newLaterBuzzTest(t)
	b.channel("news", "stream", "open", "alice", "bob")
	b.channel("turning", "stream", "open", "alice")
	b.channel("secret", "stream", "private", "alice", "bob")
	b.channel("hidden", "stream", "open", "alice")
	b.channel("config", "system", "open", "alice")
	b.channel("deserted", "stream", "private", "leaver")
	for _, channel := range []string{"news", "secret", "hidden", "config"} {
		b.post(channel, "alice", 9, "in-"+channel)
	}
	b.post("lobby", "dave", 9, "by-dave")
	b.post("lobby", "bob", 40003, "edit-of-deleted", eTag(b.post("lobby", "bob", 9, "deleted")))
	b.post("lobby", "alice", 45010, "an artifact")
	b.attach("lobby", "alice", "shared")
	b.attach("", "alice", "never sent")
	b.post("lobby", "bob", 9, "a guess", "t url "+b.attach("", "alice", "claimed by another"))
	linkedLater := b.attach("secret", "alice", "linked later")
	b.post("lobby", "bob", 9, b.attach("hidden", "alice", "linked by another"))
	b.post("lobby", "alice", 9, b.attach("hidden", "alice", "linked by its author"))
	b.sql(`UPDATE channels SET join_role = 'guest' WHERE name = 'news';
		UPDATE events SET deleted_at = now() WHERE content = 'deleted';
		UPDATE channels SET unlisted = true WHERE name = 'hidden';
		UPDATE channel_members SET role = 'guest' WHERE pubkey = @bob;
		INSERT INTO community_bans (pubkey) VALUES (@pardoned);
		INSERT INTO relay_invites (token_hash, created_by, expires_at, revoked_at, legacy_admission) VALUES
			(sha256('v2.revoked'), #owner, now() + interval '1 day', now(), false),
			(sha256('v2.legacy'), #pardoned, now() + interval '1 day', NULL, true),
			(sha256('v2.demoted'), #bob, now() + interval '1 day', NULL, false),
			(sha256('v2.later'), #owner, now() + interval '1 day', NULL, false),
			(sha256('v2.valid'), #owner, now() + interval '1 day', NULL, true)`)
	b.move()
	require.Empty(t, b.move(), "a repeated import must change nothing")
	b.sql(`UPDATE relay_invites SET revoked_at = now() WHERE token_hash = sha256('v2.later');
		UPDATE channels SET join_role = 'guest' WHERE name = 'turning';
		INSERT INTO community_bans (pubkey, banned, ban_expires_at) VALUES (@dave, true, now() + interval '1 day');
		INSERT INTO user_deletion_fences VALUES (#dave, NULL), (#stranger, NULL), (#carol, uid('other'));
		UPDATE relay_members SET role = CASE WHEN pubkey = #alice THEN 'owner' ELSE 'admin' END
			WHERE pubkey IN (#alice, #owner)`)
	b.post("lobby", "alice", 9, linkedLater)
	b.move("--final")

	for user, wantFiles := range map[string][]string{"bob": {"shared", "linked later"}, "carol": {"shared"}} {
		messages, files, _ := b.reads(user)
		require.Contains(t, messages, "in-news", user)
		require.Equal(t, user == "bob", slices.Contains(messages, "in-secret"), "only its guest reads a private channel")
		for _, text := range []string{"in-hidden", "in-config", "by-dave", "edit-of-deleted"} {
			require.NotContains(t, messages, text, user)
		}
		require.ElementsMatch(t, wantFiles, files, user)
		for _, channel := range []string{"news", "turning"} {
			if user == "carol" {
				require.NoError(t, b.publish(buzzHost, user, 9021, "", "h "+uid(channel)), channel)
			}
			require.Error(t, b.publish(buzzHost, user, 9, "hello", "h "+uid(channel)), channel)
		}
	}
	require.NoError(t, b.publish(buzzHost, "carol", 9, "hello", "h "+uid("lobby")))
	messages, files, _ := b.reads("alice")
	require.Subset(t, messages, []string{"in-secret", "in-hidden"})
	require.NotContains(t, messages, "in-config", "only a filter that names a system channel reads it")
	require.ElementsMatch(t, []string{"shared", "linked by another", "linked later"}, files)
	require.NoError(t, b.publish(buzzHost, "alice", 9, "announcement", "h "+uid("news")))
	require.NotContains(t, b.rows(buzzHost, "ingest.events", "kind"), "45010")
	b.requireRows("ingest.banned_pubkeys", "encode(pubkey, 'hex'), expires_at", "("+hexKey("dave")+",)")
	require.Contains(t, b.rows(buzzHost, "ingest.community_members", "encode(pubkey, 'hex'), role"),
		"("+hexKey("owner")+",admin)", "the owner with whom the import created the community must follow Buzz")
	for _, code := range []string{"v2.revoked", "v2.legacy", "v2.demoted", "v2.later"} {
		require.Error(t, b.publish(buzzHost, "newbie", 28934, "", "-", "claim "+code), code)
	}
	require.NoError(t, b.publish(buzzHost, "newbie", 28934, "", "-", "claim v2.valid"))
	report, err := os.ReadFile(filepath.Join(b.dir, buzzHost+".skipped.jsonl"))
	require.NoError(t, err)
	for _, reason := range []string{"no member with access", "refers to a deleted message", "no longer an owner"} {
		require.Contains(t, string(report), reason)
	}
}

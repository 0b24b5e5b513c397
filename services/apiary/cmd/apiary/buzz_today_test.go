//go:build integration

package main

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// newTodaysBuzzTest has the team of newLaterBuzzTest in the schema of Buzz 1.0.
func newTodaysBuzzTest(t *testing.T) *buzzTest {
	t.Helper()
	b := newLaterBuzzTest(t)
	schema, err := os.ReadFile("testdata/buzz_today.sql")
	require.NoError(t, err)
	b.sql(string(schema))
	return b
}

// query returns the events of a kind that user can read, in a channel unless that is empty.
func (b *buzzTest) query(user string, k nostr.Kind, channel string) (events []*nostr.Event) {
	b.Helper()
	c, err := client.Connect(b.Context(), client.Config{URL: "ws://" + buzzHost, Addr: b.addr, Key: nostrtest.Key(user)})
	require.NoError(b, err)
	defer c.Close()
	f := nostr.Filter{Kinds: []nostr.Kind{k}}
	if k == nostr.KindSendLater { // a filter for them must name their author
		f.Authors = []nostr.PubKey{nostrtest.PubKey("bob")}
	}
	if channel != "" {
		f.Tags = []nostr.TagCondition{{Name: 'h', Values: []string{uid(channel)}}}
	}
	found, _ := c.Query(b.Context(), f) // the relay refuses a hidden channel
	for _, ev := range found {
		events = append(events, ev.Event)
	}
	return events
}

func (b *buzzTest) notes(args ...string) string {
	return fmt.Sprint(b.run(slices.Concat(b.args, args)...)["notes"])
}

func TestImportBuzz_GivesEachRoleItsAccess(t *testing.T) {
	t.Parallel()
	b := newTodaysBuzzTest(t)
	b.channel("secret", "stream", "private", "alice", "bob", "carol")
	b.channel("curated", "stream", "open", "alice", "bob")
	b.channel("board", "stream", "private", "alice", "bob")
	b.channel("config", "system", "open", "alice")
	b.channel("reviewers", "group", "open", "alice", "bob")
	for _, channel := range []string{"secret", "curated", "config"} {
		b.post(channel, "alice", 9, "in-"+channel)
	}
	b.sql(`UPDATE communities SET require_relay_membership = true;
		UPDATE relay_members SET grants = '{maintainer}' WHERE pubkey = #dave;
		UPDATE channel_members SET role = 'writer' WHERE pubkey = @carol;
		UPDATE channels SET admin_adds = true WHERE name IN ('curated', 'board', 'reviewers');
		UPDATE channels SET labels = '{team.a,group}', auto_join = true WHERE name = 'lobby';
		INSERT INTO relay_invites (token_hash, created_by) VALUES (sha256('v2.endless'), #owner)`)

	b.refuses(`channels "board"; to import anyway, pass --buzz.waive admin_adds`, append(b.args, "--widen-access")...)
	b.args = append(b.args, "--buzz.waive", "admin_adds", "--buzz.open")
	notes := b.notes()
	for _, note := range []string{"Waived admin_adds", `still post: "curated"`, "admits only members", "without an end"} {
		require.Contains(t, notes, note)
	}
	require.Empty(t, b.move(), "a repeated import must change nothing")

	messages, _, _ := b.reads("stranger")
	require.Empty(t, messages)
	require.Len(t, b.query("bob", 9, "secret"), 1)
	require.Empty(t, b.query("carol", 9, "secret"), "a writer must not read")
	require.Len(t, b.query("dave", 9, "config"), 1)
	require.NotContains(t, b.rows(buzzHost, "ingest.channels", "name"), "reviewers")
	require.Contains(t, b.rows(buzzHost, "ingest.channels", "name, labels"), "(lobby,{team.a})")

	curated := "h " + uid("curated")
	require.Len(t, b.query("dave", 9, "curated"), 1)
	require.NoError(t, b.publish(buzzHost, "bob", 9, "by a member", curated))
	require.Error(t, b.publish(buzzHost, "bob", 9000, "", curated, "p "+hexKey("dave"), "role member"))
	_ = b.publish(buzzHost, "dave", 9021, "", curated) // it may wait for an admin
	require.Error(t, b.publish(buzzHost, "dave", 9, "by an outsider", curated))

	isInLobby := func(user string) bool {
		return slices.Contains(b.rows(buzzHost, "ingest.channel_members", "encode(pubkey, 'hex')"), hexKey(user))
	}
	require.NoError(t, b.publish(buzzHost, "newbie", 28934, "", "-", "claim v2.endless"))
	require.True(t, isInLobby("newbie"), "a new member joins the default channel")
	require.False(t, isInLobby("pardoned"), "an imported member does not")

	b.sql(`UPDATE channel_members SET role = 'writer' WHERE pubkey = @bob AND channel_id = uid('secret');
		UPDATE channels SET auto_join = false`)
	require.Equal(t, map[string]string{"channel members": "0/1", "default channels": "0/1"}, b.move("--final"))
	require.Empty(t, b.query("bob", 9, "secret"))
	require.NotContains(t, fmt.Sprint(b.query("bob", 39000, "")[0].Tags), "auto_join")
}

func TestImportBuzz_FollowsPins(t *testing.T) {
	t.Parallel()
	b := newTodaysBuzzTest(t)
	var messages []*nostr.Event
	for i := range 4 {
		messages = append(messages, b.post("lobby", "bob", 9, strconv.Itoa(i)))
	}
	pins := func(numbers ...int) []string {
		tags := []string{"d " + uid("lobby"), "h " + uid("lobby")}
		for _, n := range numbers {
			tags = append(tags, eTag(messages[n]))
		}
		return tags
	}
	requirePins := func(numbers ...int) {
		t.Helper()
		var tags []string
		for _, tag := range b.query("carol", 30623, "lobby")[0].Tags {
			tags = append(tags, strings.Join(tag, " "))
		}
		require.Equal(t, pins(numbers...), tags)
	}
	b.store("lobby", b.event("source", 30623, "", pins(1, 0)...))
	b.store("lobby", b.event("bob", 30623, "", pins(3)...))
	b.move()
	requirePins(1, 0)

	b.store("lobby", b.event("source", 30623, "", pins(2, 1)...))
	require.NoError(t, b.publish(buzzHost, "alice", 40010, "", pins(3)[1:]...))
	b.move("--final")
	requirePins(2, 3, 1)
}

// schedule has bob schedule a message for the lobby.
func (b *buzzTest) schedule(text, state string, at int64) {
	message := &nostr.Event{Kind: 9, CreatedAt: at, Content: text, Tags: nostr.Tags{{"h", uid("lobby")}}}
	nostrtest.Sign(b, "bob", message)
	instruction := b.store("", b.event("bob", 30360, string(nostrtest.Raw(message)),
		"d "+message.ID.String()[:32], "generation 2", "not_before "+strconv.FormatInt(at, 10)))
	b.sql(`INSERT INTO scheduled_sends (author, instruction_id, state) VALUES (@bob, $1, $2)`, instruction.ID[:], state)
}

func TestImportBuzz_SendsScheduledMessagesAfterTheFinalRun(t *testing.T) {
	t.Parallel()
	b := newTodaysBuzzTest(t)
	now := time.Now().Unix()
	b.schedule("due", "pending", now)
	b.schedule("tomorrow", "pending", now+86400)
	b.schedule("failed", "failed", now)
	require.Contains(t, b.notes(), "wait until then: 2.")
	require.Empty(t, b.query("bob", 30360, ""))

	b.move("--final")
	jobtest.Eventually(t, func() bool { return len(b.query("carol", 9, "lobby")) > 0 }, time.Minute, 100*time.Millisecond)
	require.Empty(t, b.move("--final"))
	require.Empty(t, b.move())
	messages, _, _ := b.reads("carol")
	require.Equal(t, []string{"due"}, messages)
	require.Len(t, b.query("bob", 30360, ""), 1)
	require.Empty(t, b.query("carol", 30360, ""))

	b.sql(`UPDATE scheduled_sends SET state = 'author_cancelled'`)
	b.move("--final")
	require.Empty(t, b.query("bob", 30360, ""))
}

func TestImportBuzz_TakesRepositoriesFromTheDatabase(t *testing.T) {
	t.Parallel()
	b := newTodaysBuzzTest(t)
	b.channel("secret", "stream", "private", "alice", "bob")
	var packs []string
	cached := b.push(&packs)
	commit := b.push(&packs)
	b.put("repos/"+uid("team")+"/"+hexKey("alice")+"/tools/pointer", []byte(cached))
	b.sql(`INSERT INTO git_repo_names (repo_id, owner_pubkey, channel_id, manifest)
		VALUES ('tools', #alice, uid('secret'), $1), ('moved', #alice, uid('secret'), NULL)`, commit)
	for name, announcedIn := range map[string]string{"tools": "secret", "moved": "lobby"} {
		issue := b.store("", b.event("bob", 1621, "about "+name, "a 30617:"+hexKey("alice")+":"+name))
		b.store("", b.event("bob", 1632, "closes "+name, eTag(issue)))
		for _, origin := range []string{"secret", "lobby"} {
			b.store("", b.event("bob", 1618, "from "+origin, "a 30617:"+hexKey("alice")+":"+name, "h "+uid(origin)))
		}
		b.store("", b.event("source", 30618, "state of "+name, "d "+name))
		b.store("", b.event("alice", 30617, name, "d "+name, "buzz-channel "+uid(announcedIn))) // newer than its issue
	}
	b.sql(`INSERT INTO audit_log (action, detail) VALUES ('governance_changed', jsonb_build_object(
		'document', 'rules:30617:' || #alice || ':tools',
		'state', jsonb_build_object('content', '{"body": {"rules": [{"id": "main"}]}}')))`)
	b.refuses(`repositories "tools"; to import anyway, pass --buzz.waive git_rules`, b.args...)
	b.move("--buzz.waive", "git_rules")

	_, _, refs := b.reads("bob")
	require.Contains(t, refs, commit+" refs/heads/trunk")
	for _, k := range []nostr.Kind{1618, 1621, 1632, 30617, 30618} {
		require.Len(t, b.query("bob", k, ""), 1, k)
		require.Empty(t, b.query("carol", k, ""), k)
	}
}

package e2e_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// flood stores 2,100 copies of an event, which is more than a scan for mentions examines. Publishing them
// would take minutes within the rate limits. The copies precede the log, where no consumer sees them.
func (f *readFixture) flood(ev *nostr.Event) {
	db := f.database()
	defer db.Close(f.Context())
	_, err := db.Exec(f.Context(), `
WITH copies AS (
    INSERT INTO ingest.events (community_id, seq, ord, author_key, created_at, committed_at, channel_id, kind, size,
        in_thread, imported, id, pubkey, tag_keys, body)
    SELECT community_id, -seq * 10000 - n, ord, author_key, created_at, committed_at, channel_id, kind, size,
        in_thread, imported, sha256(id || int4send(n)), pubkey, tag_keys, body
    FROM ingest.events, generate_series(1, 2100) AS n WHERE id = $1
    RETURNING *
)
INSERT INTO ingest.event_tags SELECT unnest(tag_keys), ord, community_id, seq, kind FROM copies`, ev.ID[:])
	require.NoError(f, err)
}

// drain removes what flood has stored, which other cases would find.
func (f *readFixture) drain() {
	db := f.database()
	defer db.Close(f.Context())
	_, err := db.Exec(f.Context(), `SET session_replication_role = replica;
DELETE FROM ingest.event_tags WHERE seq < 0;
DELETE FROM ingest.events WHERE seq < 0`)
	require.NoError(f, err)
}

func testUnreadFloods(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newReadFixture(t, c)
	defer f.drain()
	create := func(name string, private bool) string {
		channel := sdk.CreateChannel(sdk.ChannelOptions{Name: f.id + name, Private: private})
		created, err := f.client("owner").Publish(t.Context(), channel)
		require.NoError(t, err)
		return created.Channel
	}
	mention := func(channel string, by time.Duration) *nostr.Event {
		return f.owner.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(channel), f.toSam(), skewed(by))
	}
	future := skewed(10 * time.Minute)
	f.flood(f.say(future))
	root := f.say()
	f.mark(api.Mark{Timeline: f.top})

	inThread := f.say(replyTo(root), f.toSam())
	plain := f.say()
	everyone := f.say(nostrtest.Tag("mention", "channel"))
	notJoined := api.Timeline{Channel: create(" open", false)}
	elsewhere := mention(notJoined.Channel, 0)

	f.flood(f.owner.MustPublish(nostrtest.Kind(nostr.KindReaction), nostrtest.Channel(f.id), eTag(root), f.toSam(),
		nostrtest.Tag("mention", "channel"), nostrtest.Content("+"), future))
	f.flood(mention(create(" hidden", true), 10*time.Minute))
	f.requireUnread(f.unread(notJoined, elsewhere), f.unread(f.top, plain, everyone), f.unread(f.thread(root), inThread))
}

// The summary covers 1,000 channels. SQL copies a real conversation, because opening as many would take
// minutes within the rate limits.
func testUnreadEmptyConversations(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newReadFixture(t, c)
	want := f.unread(f.top, f.say())
	opened, err := f.client("mallory").Publish(t.Context(), sdk.OpenDM(f.sam.PubKey()))
	require.NoError(t, err)
	db := f.database()
	defer db.Close(t.Context())
	exec := func(statement string) {
		_, err := db.Exec(t.Context(), statement, opened.Channel)
		require.NoError(t, err)
	}
	const isCopy = `starts_with(h, $1 || '_')`
	defer exec(`DELETE FROM ingest.channels WHERE ` + isCopy)
	exec(`
WITH original AS (SELECT * FROM ingest.channels WHERE h = $1),
copies AS (
    INSERT INTO ingest.channels (community_id, h, type, visibility, created_by, participants, snapshot_due)
    SELECT community_id, h || '_' || n, type, visibility, created_by, sha256(participants || int4send(n)), false
    FROM original, generate_series(1, 1000) AS n
    RETURNING id
)
INSERT INTO ingest.channel_members (community_id, channel_id, pubkey, role, added_by)
SELECT m.community_id, copies.id, m.pubkey, m.role, m.added_by
FROM original JOIN ingest.channel_members m ON m.channel_id = original.id, copies`)
	f.requireUnread(want)

	// Now another of Mallory's agents has opened each one.
	defer exec(`DELETE FROM ingest.agents WHERE pubkey IN (SELECT created_by FROM ingest.channels WHERE ` + isCopy + `)`)
	exec(`
WITH agents AS (
    INSERT INTO ingest.agents (community_id, pubkey, owner)
    SELECT community_id, participants, created_by FROM ingest.channels WHERE ` + isCopy + `
)
UPDATE ingest.channels SET created_by = participants WHERE ` + isCopy)
	f.requireUnread(want)
}

func testUnreadEditsAndCalls(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newReadFixture(t, c)
	reply := f.say(replyTo(f.say()))
	f.mark(api.Mark{Timeline: f.top})
	edit := func(opts ...nostrtest.Option) *nostr.Event {
		return f.owner.MustPublish(
			append(opts, nostrtest.Kind(nostr.KindMessageEdit), nostrtest.Channel(f.id), eTag(reply), unique())...)
	}
	edit(nostrtest.Tag("mention", "channel"))
	f.requireUnread()
	added := edit(f.toSam())
	edit()
	f.requireUnread(f.unread(f.top, added))
	_, err := f.client("owner").StartHuddle(t.Context(), f.id)
	require.NoError(t, err)

	messages, err := f.sam.UnreadMessages(t.Context(), f.top, 10)
	require.NoError(t, err)
	require.Len(t, messages, 2)
	require.Equal(t, added.Content, messages[0].Text)
	require.Equal(t, "Started a huddle", messages[1].Text)
	left := f.mark(api.Mark{Timeline: f.top, Message: added.ID}).Channels
	require.Equal(t, []api.Unread{f.unread(f.top, &nostr.Event{ID: messages[1].ID})}, left)
}

func testFollow(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newReadFixture(t, c)
	own := f.post(f.socket)
	other := f.say()
	require.Equal(t, []nostr.ID{own.ID}, f.mark(api.Mark{Timeline: f.top}).Unanswered)
	f.say(replyTo(own))
	f.say(replyTo(other))
	follow := func(root *nostr.Event, on bool) api.Mark { return api.Mark{Timeline: f.thread(root), Follow: &on} }

	after := f.mark(follow(own, false), follow(other, true))
	require.Equal(t, []nostr.ID{other.ID}, after.Following)
	require.Empty(t, after.Unanswered)
	ignored := f.say(replyTo(own))
	f.requireUnread(f.unread(f.thread(other), f.say(replyTo(other))))

	f.mark(follow(other, false), api.Mark{Timeline: f.thread(own), Message: ignored.ID})
	f.say(replyTo(other))
	mention := f.say(replyTo(own), f.toSam())
	f.requireUnread(f.unread(f.thread(own), mention, f.say(replyTo(own))))
}

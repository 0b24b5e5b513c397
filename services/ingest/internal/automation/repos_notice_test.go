package automation_test

import (
	"crypto/rand"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

func TestPublishOutdated_PostsEachNoticeOnce(t *testing.T) {
	f := newTeam(t)
	notice := gitrepo.Notice{Pusher: nostrtest.PubKey("carol"), More: 2, Updates: []gitrepo.Update{
		{Ref: "refs/heads/main", Old: "1", New: "2", Commits: 3},
		{Ref: "refs/heads/a`**b\u202e", Old: "1", New: "2", Forced: true},
		{Ref: "refs/tags/v1", Old: "1"},
	}}
	_, err := f.Admin.Exec(t.Context(), `UPDATE media.repositories SET pending_notices = $1`,
		[]gitrepo.Notice{notice, notice})
	require.NoError(t, err)
	const want = " pushed 3 commits to branch `main`, force-pushed branch `a\uFFFD**b\uFFFD`, deleted tag `v1`, " +
		"and changed 2 more in `site`."
	const count = `SELECT count(channel_id) FROM ingest.events WHERE kind = 9 AND position($1::bytea IN body) > 0`
	for range 2 {
		_, err := f.Admin.Exec(t.Context(), `UPDATE media.repositories SET state_key = NULL`)
		require.NoError(t, err)
		_, err = f.Repos.PublishOutdated(t.Context(), 10)
		require.NoError(t, err)
		require.Equal(t, 2, f.Count(count, []byte(want)))
	}

	// A branch's name is a member's text, so it can be moderated.
	var id string
	err = f.Admin.QueryRow(t.Context(), `SELECT encode(id, 'hex') FROM ingest.events WHERE kind = 9 LIMIT 1`).Scan(&id)
	require.NoError(t, err)
	f.manage(nostr.KindDeleteEvent, nostrtest.Tag("e", id))
	f.EmptyTrash()
	require.Equal(t, 1, f.Count(count, []byte(want)))
}

func TestPublishOutdated_TellsOnlyAThreadThatMayKnow(t *testing.T) {
	f := newTeam(t)
	const branch = "refs/heads/agent/1"
	// publish returns the number of notices in the thread's channel.
	publish := func(n gitrepo.Notice) int {
		n.Pusher = nostrtest.PubKey("carol")
		n.Updates = []gitrepo.Update{{Ref: branch, Old: "1", New: rand.Text(), Commits: 1}}
		f.Exec(`UPDATE media.repositories SET pending_notices = $2, state_key = NULL WHERE community_id = $1`,
			[]gitrepo.Notice{n})
		_, err := f.Repos.PublishOutdated(t.Context(), 10)
		require.NoError(t, err)
		return len(f.ChannelEvents("bob", nostr.KindChat))
	}
	id := int64(f.Count(`SELECT id FROM ingest.channels WHERE h = 'bob'`))
	require.Zero(t, publish(gitrepo.Notice{Thread: &gitrepo.Thread{Channel: "bob", ChannelID: id + 100}}),
		"the thread was in an earlier channel with this ID")
	require.Equal(t, 1, publish(gitrepo.Notice{Thread: &gitrepo.Thread{Channel: "bob", ChannelID: id}}))
	require.Equal(t, 2, publish(gitrepo.Notice{Merged: branch}))
	f.manage(nostr.KindEditMetadata, nostrtest.Tag("private"))
	require.Equal(t, 2, publish(gitrepo.Notice{Merged: branch}))
}

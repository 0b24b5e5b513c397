package repos_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

type fixture struct {
	*storetest.Fixture
	version int64
}

// newFixture creates one channel each for Alice and Bob, named after them.
func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{Fixture: storetest.New(t).WithKey()}
	for _, name := range []string{"alice", "bob"} {
		f.MustAccept(f.Command(f.Community, name, nostr.KindCreateGroup, nostrtest.Channel(name),
			nostrtest.Tag("name", name)))
	}
	return f
}

// announcement is dated in the past, like the updates that Buzz's CLI sends.
func (f *fixture) announcement(author, name, channel string) *policy.Candidate {
	f.version++
	opts := []nostrtest.Option{nostrtest.Tag("d", name), nostrtest.CreatedAt(1e9 + f.version)}
	if channel != "" {
		opts = append(opts, nostrtest.Tag("buzz-channel", channel))
	}
	return f.Command(f.Community, author, nostr.KindGitRepository, opts...)
}

func TestSave_Authorizes(t *testing.T) {
	f := newFixture(t)
	f.Repos.MaxPerKey = 1
	submit := func(author, name, channel string) string {
		return f.Submit(f.announcement(author, name, channel)).Message
	}
	require.Equal(t, policy.NotChannelMember.Message, submit("bob", "site", "alice"))
	require.Equal(t, policy.NotChannelMember.Message, submit("bob", "site", "missing"))
	f.MustAccept(f.Command(f.Community, "alice", nostr.KindPutUser, nostrtest.Channel("alice"), storetest.P("bob")))
	require.Empty(t, submit("bob", "site", "bob"))
	require.Empty(t, submit("bob", "site", "alice"))
	require.Contains(t, submit("bob", "second", "bob"), "at most 1")
	require.Contains(t, submit("alice", "site", "alice"), "another user")
	require.Empty(t, submit("alice", "site", ""), "a repository that is hosted elsewhere")
	f.MustAccept(f.Command(f.Community, "alice", nostr.KindRemoveUser, nostrtest.Channel("alice"), storetest.P("bob")))
	require.Contains(t, submit("bob", "site", "bob"), "no longer a member")
}

func TestMarkOrphans_SelectsOnlyDeletedAnnouncements(t *testing.T) {
	f := newFixture(t)
	deleted := f.announcement("bob", "deleted", "bob")
	for _, c := range []*policy.Candidate{
		deleted, f.announcement("bob", strings.Repeat("a", 64), "bob"),
		f.announcement("bob", "unbound", "bob"), f.announcement("bob", "unbound", ""),
		f.Candidate("bob", nostrtest.Kind(nostr.KindDeletion), storetest.E(deleted)),
	} {
		f.MustAccept(c)
	}
	found, err := f.Repos.MarkOrphans(t.Context(), 10)
	require.NoError(t, err)
	require.Equal(t, 1, found)
	f.MustAccept(f.announcement("bob", "deleted", "bob"))
	require.Zero(t, f.Count(`SELECT count(orphaned_at) FROM media.repositories`))
}

func TestPublishOutdated_CatchesUpAndBoundsTheEvent(t *testing.T) {
	f := newFixture(t)
	f.MustAccept(f.announcement("bob", "site", "bob"))
	for _, change := range []string{
		`SELECT`,
		`UPDATE media.repositories SET state_key = NULL,
    refs = (SELECT jsonb_object_agg('refs/tags/' || n, repeat('a', 40)) FROM generate_series(1, 10000) n)`,
		`INSERT INTO ingest.relay_keys VALUES (sha256(''), 'retired'); UPDATE media.repositories SET state_key = sha256('')`,
	} {
		_, err := f.Admin.Exec(t.Context(), change)
		require.NoError(t, err)
		for _, want := range []int{1, 0} {
			found, err := f.Repos.PublishOutdated(t.Context(), 10)
			require.NoError(t, err)
			require.Equal(t, want, found, change)
		}
		require.Equal(t, 1, f.Count(`SELECT count(channel_id) FROM ingest.events WHERE kind = 30618`))
	}
}

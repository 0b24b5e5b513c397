package e2e_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func lists(list *nostr.Event, name string) bool {
	key := nostrtest.PubKey(name).String()
	return slices.ContainsFunc(list.Tags, func(tag nostr.Tag) bool { return tag.Value() == key })
}

// Buzz's apps build their sidebar from the lists that name the user, and take any other for a removal.
func TestMemberLists_NameTheirReaderAtAnySize(t *testing.T) {
	t.Parallel()
	const host = "large.test"
	c := e2e.AllInOne(t)
	url := c.Gateway(0)
	c.CreateCommunity(t, host, "owner")
	// At startup, the job "deadlines" would undo the postponement of the list "pending".
	require.NoError(t, jobtest.Settle(t))
	exec := func(sql string, args ...any) {
		_, err := c.DB().Exec(t.Context(), sql, args...)
		require.NoError(t, err)
	}
	owner := e2e.DialHost(t, url, host, "owner")
	command := func(k nostr.Kind, h string, tag ...string) {
		owner.MustPublish(nostrtest.Kind(k), nostrtest.Channel(h), nostrtest.Tag(tag...))
	}
	sizes := map[string]int{"hundred": 98, "pending": 200, "everyone": 9_998}
	for h, size := range sizes {
		command(nostr.KindCreateChannel, h, "private")
		exec(`INSERT INTO ingest.channel_members (community_id, channel_id, pubkey, role)
			SELECT community_id, id, sha256(n::text::bytea), 'member' FROM ingest.channels, generate_series(1, $2) AS n
			WHERE h = $1`, h, size)
	}
	exec(`INSERT INTO ingest.community_members (community_id, pubkey, role)
		SELECT community_id, sha256(n::text::bytea), 'member' FROM ingest.channels, generate_series(1, 9997) AS n
		WHERE h = 'everyone'`)
	// This list stays out of date for the whole test.
	exec(`UPDATE ingest.channels SET members_due_at = now() + interval '1 day' WHERE h = 'pending'`)
	c.PutMember(t, host, "last")
	c.PutMember(t, host, "outsider")
	me := nostrtest.PubKey("last").String()
	for h := range sizes {
		command(nostr.KindPutUser, h, "p", me)
	}
	everyone := nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindChannelMetadata, nostr.KindChannelMembers},
		Tags:  []nostr.TagCondition{{Name: 'd', Values: []string{"everyone"}}},
	}
	community := nostr.Filter{Kinds: []nostr.Kind{nostr.KindRelayMembers}}
	isTruncated := func(e *nostr.Event) bool {
		_, truncated := kind.Truncated(e)
		return truncated
	}
	for _, f := range []nostr.Filter{everyone, community} {
		owner.QueryUntil(func(found []*nostr.Event) bool { return slices.ContainsFunc(found, isTruncated) }, f)
	}
	last := e2e.DialHost(t, url, host, "last")
	// query returns the lists by channel, after checking that each is the relay's and names the last member.
	query := func(reader, fields string) map[string]*nostr.Event {
		found := map[string]*nostr.Event{}
		for _, list := range queryHTTP(t, url, host, reader, `[{"kinds":[39002],`+fields+`}]`) {
			require.NoError(t, list.Verify())
			require.True(t, lists(list, "last"), list.DTag())
			require.NotContains(t, found, list.DTag())
			found[list.DTag()] = list
		}
		return found
	}
	mine := `"#p":["` + me + `"]`

	t.Run("sidebar", func(t *testing.T) {
		found := query("last", mine)
		require.Len(t, found, 3)
		require.True(t, lists(found["everyone"], "owner"))
		require.Less(t, len(nostrtest.Raw(found["everyone"])), len(nostrtest.Raw(found["hundred"])))
		require.Equal(t, 202, found["pending"].Tags.Count("p"))
		require.Equal(t, found["hundred"].PubKey, found["everyone"].PubKey)

		bySocket := last.Query(nostr.Filter{
			Kinds: []nostr.Kind{nostr.KindChannelMembers}, Tags: []nostr.TagCondition{{Name: 'p', Values: []string{me}}},
		})
		require.Len(t, bySocket, 3)
		require.False(t, slices.ContainsFunc(bySocket, func(e *nostr.Event) bool { return !lists(e, "last") }))
	})
	t.Run("other conditions apply", func(t *testing.T) {
		require.Len(t, query("last", mine+`,"limit":2`), 2)
		require.Len(t, query("last", mine+`,"#d":["everyone"]`), 1)
		require.Len(t, query("last", mine+`,"#h":["hundred"]`), 1)
		require.Empty(t, query("last", mine+`,"authors":["`+me+`"]`))
	})
	t.Run("one channel", func(t *testing.T) {
		list := query("last", `"#d":["everyone"]`)["everyone"]
		require.Equal(t, kind.MaxChannelMembers+1, list.Tags.Count("p"))
	})
	t.Run("community", func(t *testing.T) {
		found := last.Query(community)
		require.Len(t, found, 1)
		require.True(t, lists(found[0], "last"))
	})
	t.Run("outsider", func(t *testing.T) {
		require.Empty(t, query("outsider", mine))
		require.Empty(t, query("outsider", `"#d":["everyone"]`))
	})

	everyone.Limit = new(0)
	named, omitted := owner.Subscribe(everyone), last.Subscribe(everyone)
	var first []byte
	require.NoError(t, c.DB().QueryRow(t.Context(), `SELECT sha256('1')`).Scan(&first))
	command(nostr.KindPutUser, "everyone", "p", nostr.PubKey(first).String(), "admin")
	require.True(t, isTruncated(named.Next()))
	command(nostr.KindEditMetadata, "everyone", "topic", "next")
	require.Equal(t, nostr.KindChannelMetadata, omitted.Next().Kind, "a live list must not pass for a removal")

	command(nostr.KindRemoveUser, "everyone", "p", me)
	require.NotContains(t, query("last", mine), "everyone")
}

package chat_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

func labelTags(labels ...string) (opts []nostrtest.Option) {
	for _, label := range labels {
		opts = append(opts, nostrtest.Tag("t", label))
	}
	return opts
}

// requireIdentity checks the t and P tags of kinds 39000 to 39002, and their order.
func requireIdentity(f *storetest.Fixture, h, creator string, typeAndLabels ...string) {
	f.T.Helper()
	var want nostr.Tags
	for _, value := range typeAndLabels {
		want = append(want, nostr.Tag{"t", value})
	}
	want = append(want, nostr.Tag{"P", nostrtest.PubKey(creator).String()})
	for k := nostr.KindChannelMetadata; k <= nostr.KindChannelMembers; k++ {
		got := slices.DeleteFunc(slices.Clone(stateEvent(f, h, k).Tags), func(t nostr.Tag) bool {
			return t.Key() != "t" && t.Key() != "P"
		})
		require.Equal(f.T, want, got, "kind %d", k)
	}
}

func TestLabels_AreReplacedKeptAndCleared(t *testing.T) {
	f := storetest.New(t).WithKey()
	f.MustSend("ann", nostr.KindCreateChannel, "hall", labelTags("b", "a:1", "b")...)
	requireIdentity(f, "hall", "ann", "stream", "b", "a:1")
	f.MustSend("ann", nostr.KindPutUser, "hall", storetest.P("bob"))
	require.False(t, f.Send("bob", nostr.KindEditMetadata, "hall", labelTags("mine")...).Accepted())

	f.MustSend("ann", nostr.KindPutUser, "hall", storetest.P("bob"), nostrtest.Tag("role", "owner"))
	f.MustSend("bob", nostr.KindEditMetadata, "hall", labelTags("c")...)
	f.MustSend("bob", nostr.KindEditMetadata, "hall", nostrtest.Tag("name", "Hall"))
	requireIdentity(f, "hall", "ann", "stream", "c")

	var copied []nostrtest.Option
	for _, tag := range stateEvent(f, "hall", nostr.KindChannelMetadata).Tags {
		if tag.Key() == "P" {
			tag = nostr.Tag{"P", nostrtest.PubKey("bob").String()}
		}
		copied = append(copied, nostrtest.Tag(tag...))
	}
	f.MustSend("bob", nostr.KindEditMetadata, "hall", copied...)
	requireIdentity(f, "hall", "ann", "stream", "c")

	f.MustSend("bob", nostr.KindEditMetadata, "hall", labelTags("", "")...)
	requireIdentity(f, "hall", "ann", "stream")
}

func TestLabels_AreValidated(t *testing.T) {
	eight := strings.Fields("1 2 3 4 5 6 7 8")
	check := func(labels []string) bool {
		_, v := storetest.Check(nostrtest.Event(t, "ann",
			append(labelTags(labels...), nostrtest.Kind(nostr.KindEditMetadata), nostrtest.Channel("hall"))...))
		return v.Accepted()
	}
	for _, labels := range [][]string{append(eight, "1"), {strings.Repeat("a", 64)}} {
		require.True(t, check(labels), labels)
	}
	for _, labels := range [][]string{
		append(eight, "9"), {strings.Repeat("a", 65)}, {"A"}, {"a b"}, {"a\n"}, {"", "a"}, {"system"}, {"a", "group"},
	} {
		require.False(t, check(labels), labels)
	}
}

func TestIdentityTags_ReachChannelsOfEarlierReleases(t *testing.T) {
	f := storetest.New(t).WithKey()
	f.MustSend("ann", nostr.KindCreateChannel, "hall")
	f.Exec(`UPDATE ingest.channels SET created_at = to_timestamp(1700000000), created_by = $2 WHERE community_id = $1`,
		storetest.Key("bob"))
	f.Exec(`SELECT public.convert_00800($1)`)
	signed, err := f.Channels.SignSnapshots(t.Context(), 10)
	require.NoError(t, err)
	require.Equal(t, 1, signed)
	requireIdentity(f, "hall", "bob", "stream")
	created, _ := stateEvent(f, "hall", nostr.KindChannelMetadata).Tags.First("created_at")
	require.Equal(t, strconv.Itoa(1700000000), created)
}

func TestSystemChannel_IsPrivateUnlessOpened(t *testing.T) {
	f := storetest.New(t).WithKey()
	system := nostrtest.Tag("channel_type", "system")
	f.MustSend("ann", nostr.KindCreateChannel, "secret", system)
	f.MustSend("ann", nostr.KindCreateChannel, "shared", system, nostrtest.Tag("visibility", "open"),
		nostrtest.Tag("name", "Config"))
	for h, want := range map[string]int{"secret": 1, "shared": 0} {
		requireIdentity(f, h, "ann", "system")
		tags := stateEvent(f, h, nostr.KindChannelMetadata).Tags
		require.Equal(t, []int{want, want}, []int{tags.Count("private"), tags.Count("hidden")}, h)
	}
	// Nobody could find the channel that has taken the name.
	f.MustSend("ann", nostr.KindCreateChannel, "chat", nostrtest.Tag("name", "Config"), nostrtest.Tag("unique_name"))
}

func TestSystemChannel_CountsTowardTheQuota(t *testing.T) {
	f := storetest.New(t).Configure(func(c *storetest.Config) { c.Channels = channel.Quota{Member: 1} })
	f.MustSend("ann", nostr.KindCreateChannel, "one", nostrtest.Tag("channel_type", "system"))
	require.Contains(t, f.Send("ann", nostr.KindCreateChannel, "two").Message, "limit of 1")
}

func TestIdentity_SurvivesAnImport(t *testing.T) {
	f := storetest.New(t).WithKey()
	f.MustSend("ann", nostr.KindCreateChannel, "config",
		append(labelTags("agent"), nostrtest.Tag("channel_type", "system"), nostrtest.Tag("visibility", "open"))...)
	metadata := stateEvent(f, "config", nostr.KindChannelMetadata)
	source, v := channel.ParseState([]*nostr.Event{metadata})
	require.True(t, v.Accepted(), v.Message)
	community := f.NewClosedCommunity()
	_, err := f.Events.Modify(t.Context(), community, nostr.PubKey{}, func(tx *txn.Tx) error {
		_, _, err := source.Import(t.Context(), tx)
		return err
	})
	require.NoError(t, err)
	require.Equal(t, 2, f.Count(`SELECT count(*) FROM ingest.channels WHERE type = 'system' AND labels = '{agent}'`))
}

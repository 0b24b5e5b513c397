package ingest_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

func TestChannelTTL_ArchivesOnceAcrossReplicas(t *testing.T) {
	h := newHarness(t)
	r := h.start("one", withKey)
	h.awaitBucket()
	community := h.createCommunity(r, "one.example", open)
	c := h.openStream(r)
	createdAt := nostrtest.CreatedAt(time.Now().Add(-10 * time.Minute).Unix())
	c.mustAccept(submitAs(community, event(t, "alice", nostrtest.Kind(9007), createdAt, nostrtest.Channel("hall"),
		nostrtest.Tag("ttl", "60")), "alice"))
	_, err := h.admin.Exec(t.Context(), `UPDATE ingest.channels SET ttl_deadline = now() - interval '1 second'`)
	require.NoError(t, err)
	for _, name := range []string{"two", "three", "four"} {
		h.start(name, withKey)
	}
	archived := func() bool { return h.count(`SELECT count(*) FROM ingest.channels WHERE archived_at IS NOT NULL`) == 1 }
	jobtest.Eventually(t, archived, waitTimeout, 10*time.Millisecond, "the channel was not archived")
	v := c.submit(submitAs(community, event(t, "alice", nostrtest.Kind(9), nostrtest.Channel("hall")), "alice"))
	requireVerdict(t, invalid, "channel is archived", v)
	require.Equal(t, "channel_archived", v.GetCode())
	require.Equal(t, 1, h.count(`SELECT count(*) FROM ingest.events WHERE body LIKE '%channel_auto_archived%'::bytea`))
}

func TestPublish_EnforcesChannelAndConversationQuotas(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one", func(o *options) {
		o.cfg.RelayKey = config.NewSecret(nostrtest.Key("relay").Hex())
		o.cfg.ChannelsPerMember, o.cfg.ConversationsPerCommunity = 1, 1
	})
	community := h.createCommunity(r, "one.example", open)
	c := h.openStream(r)
	create := func(author, h string) *ingestv1.Submission {
		return submitAs(community, event(t, author, nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(h),
			nostrtest.Tag("name", h)), author)
	}
	openDM := func(with string) *ingestv1.Submission {
		other := nostrtest.PubKey(with)
		return submitAs(community, event(t, "alice", nostrtest.Kind(nostr.KindOpenConversation),
			nostrtest.Tag("p", other.String())), "alice")
	}
	c.mustAccept(create("alice", "hall"), create("bob", "den"))
	requireVerdict(t, restricted, "you and your agents have reached the limit of 1 channels",
		c.submit(create("alice", "loft")))
	require.Contains(t, c.submit(openDM("bob")).GetMessage(), `"created":true`)
	requireVerdict(t, restricted, "the community has reached its limit of 1 conversations", c.submit(openDM("carol")))
}

func TestCreateChannel_RetryReturnsSameChannelID(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	community := h.createCommunity(r, "one.example", open)
	c := h.openStream(r)
	creation := event(t, "alice", nostrtest.Kind(9007), nostrtest.Tag("name", "Hall"))
	first := c.verdicts(c.send(submitAs(community, creation, "alice"))...)[0]
	require.Contains(t, first.GetMessage(), `response:{"channel_id":"`)
	again := c.verdicts(c.send(submitAs(community, creation, "alice"))...)[0]
	requireVerdict(t, first.GetReason(), first.GetMessage(), again)
	require.Equal(t, 1, h.count(`SELECT count(*) FROM ingest.channels`))
}

package operator

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

func TestRestore_FailsScheduledMessages(t *testing.T) {
	t.Parallel()
	s := newJournalSite(t)
	due := time.Now().Unix() + 3600
	message := nostrtest.Event(t, "bob", nostrtest.Kind(nostr.KindChat), nostrtest.Channel("plans"),
		nostrtest.CreatedAt(due))
	s.publish("bob", nostr.KindSendLater, nostrtest.Content(string(nostrtest.Raw(message))),
		nostrtest.Tag("d", strings.Repeat("a", 32)), nostrtest.Tag("generation", "1"),
		nostrtest.Tag("not_before", strconv.FormatInt(due, 10)))
	s.backUp()

	next := s.lose()
	next.mustRestore(JournalFlags{})
	next.serve()
	next.awaitNone(`ingest.scheduled_sends`)
	statuses, err := next.as("bob").Query(t.Context(), sdk.Tagged('p', []string{hexKey("bob")}, nostr.KindSendLaterStatus))
	require.NoError(t, err)
	require.Len(t, statuses, 1)
	require.Subset(t, statuses[0].Tags, nostr.Tags{{"status", "failed"}, {"reason", "restored"}})
	require.Zero(t, next.count(`ingest.events WHERE id = $1`, message.ID[:]))
}

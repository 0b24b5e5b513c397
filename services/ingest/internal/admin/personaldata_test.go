package admin_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/personaldata"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// The gateway refuses a barred key too, but the key can be replaced after that check.
func TestDeleteAccount_RefusesAReplacedKey(t *testing.T) {
	f := newTeam(t)
	require.Equal(t, transferred("new"), f.replace("owner", "bob", "new"))
	s := &personaldata.Server{DB: f.Events, Communities: f.Communities, Wake: func() {}}
	_, err := api.DeleteAccount.Call(t.Context(), storetest.Client(t, f.Caller("bob"), s.Handle), api.Empty{})
	require.ErrorContains(t, err, policy.Banned.Message)
}

func TestSweepCopies_ErasesOnePageAtATime(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("hall")
	var copies []*policy.ValidatedEvent
	for i := range int64(events.ErasePage + 1) {
		copies = append(copies, f.Chat("bob", "hall", "a copy", nostrtest.CreatedAt(nostrtest.Epoch-i), storetest.P("bob"),
			nostrtest.Tag(kind.AssistantTag, "Chat", hexKey("bob"))))
	}
	f.Commit(copies...)
	f.Exec(`INSERT INTO ingest.erasures (community_id, pubkey) VALUES ($1, $2)`, storetest.Key("bob"))
	_, err := (&personaldata.Server{DB: f.Events}).SweepCopies(t.Context(), 1)
	require.NoError(t, err)
	require.Len(t, f.ChannelEvents("hall", nostr.KindChat), 1)
}

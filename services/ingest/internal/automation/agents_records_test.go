package automation_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/agents"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

func TestNarrowRecords_KeepsOnlyTheTitles(t *testing.T) {
	f := storetest.New(t).WithKey()
	f.CreateChannel("hall")
	reply := f.Chat("bob", "hall", "Done")
	f.MustAccept(reply)
	var record api.TurnStatus
	record.Tools = []api.TurnStep{{Title: `grep ,"output":" log`, Status: api.StepCompleted, Output: "hunter2"}}
	content, err := json.Marshal(record)
	require.NoError(t, err)
	_, err = f.Events.Modify(t.Context(), f.Community, nostr.PubKey{}, func(tx *txn.Tx) error {
		_, err := channel.Load(t.Context(), tx, "hall", nostr.PubKey{})
		tx.Emit(txn.Draft{
			Kind: nostr.KindTurnRecord, Channel: "hall", Content: string(content),
			Tags: nostr.Tags{{"h", "hall"}, {"e", reply.Event.ID.String()}},
		})
		return err
	})
	require.NoError(t, err)

	server := agents.New(agents.Config{DB: f.Events})
	for _, want := range []int{1, 0} {
		found, err := server.NarrowRecords(t.Context(), 10)
		require.NoError(t, err)
		require.Equal(t, want, found)
	}
	const count = `SELECT count(channel_id) FROM ingest.events WHERE kind = 44201 AND position($1::bytea IN body) > 0`
	require.Equal(t, 1, f.Count(count, []byte("grep")))
	require.Zero(t, f.Count(count, []byte("hunter2")))
}

package write_test

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestCommit_ImportSkipsLiveDeliveryAndWorkflows(t *testing.T) {
	t.Parallel()
	f := storetest.New(t)
	ve := f.ValidatedEvent("alice")
	ve.Import = &policy.Import{}
	verdicts, row := f.Commit(ve)
	require.True(t, verdicts[0].Accepted())
	require.Empty(t, storetest.Envelopes(row))
	require.EqualValues(t, 1, row[f.Community].GetUpto().GetSeq(), "fanout must be able to pass the entry")
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.events WHERE imported`))
	records := f.AuditRecords()
	require.Equal(t, map[string]string{"events": "1", "digest": fmt.Sprintf("%x", sha256.Sum256(ve.Event.ID[:]))},
		records[len(records)-1].GetDetails())
}

func TestCommit_PlacesAnImportedThreadWithoutItsRoot(t *testing.T) {
	t.Parallel()
	f := storetest.New(t)
	f.CreateChannel("general")
	missing := f.Chat("alice", "general", "not exported")
	answer := func(at int64) *policy.ValidatedEvent {
		ve := f.Chat("bob", "general", "answer", reply(missing), nostrtest.CreatedAt(nostrtest.Epoch+at))
		ve.Import = &policy.Import{AnyChannel: true}
		return ve
	}
	f.Commit(answer(7), answer(5))
	f.MustAccept(answer(9))
	require.EqualValues(t, nostrtest.Epoch+5, f.Count(`SELECT arrived_at FROM ingest.reply_counts WHERE seq < 0`))
}

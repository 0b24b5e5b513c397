package events_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

func TestTryCommit_SkipsLockedCommunity(t *testing.T) {
	f := storetest.New(t).WithKey()
	other := f.NewCommunity("two.example", communities.AccessOpen)
	inChannel := nostrtest.Tag("h", "c")
	target := f.Candidate("alice", nostrtest.Kind(9), inChannel)
	create := f.Candidate("alice", storetest.CreateGroup(inChannel, nostrtest.Tag("name", "c"))...)
	for _, c := range []*policy.Candidate{create, target} {
		_, err := f.Events.Commit(t.Context(), []*policy.Candidate{c})
		require.NoError(t, err)
	}
	channelLock := txn.ChannelLock(target.ChannelKey())
	for name, tt := range map[string]struct {
		lock int64
		opts []nostrtest.Option
	}{
		"community": {txn.CommunityLock(f.Community), nil},
		"channel":   {channelLock, []nostrtest.Option{nostrtest.Kind(9), inChannel, nostrtest.Content("second")}},
		"inherited channel": {channelLock, []nostrtest.Option{
			nostrtest.Kind(7), nostrtest.Content("+"), nostrtest.Tag("e", target.Event.ID.String()),
		}},
	} {
		batch := []*policy.Candidate{
			f.Candidate("alice", tt.opts...), f.Candidate("alice", nostrtest.Content(name)),
			f.CandidateIn(other, "alice", nostrtest.Content(name)),
		}
		release := f.HoldLock(tt.lock, true)
		result, err := f.Events.TryCommit(t.Context(), batch)
		require.NoError(t, err, name)
		require.Equal(t, map[int64]bool{f.Community: true}, result.Skipped, name)
		release()
		result, err = f.Events.TryCommit(t.Context(), batch)
		require.NoError(t, err, name)
		require.Equal(t, []policy.Verdict{{}, {}}, result.Verdicts[:2], name)
		require.Equal(t, fault.Duplicate, result.Verdicts[2].Reason, name)
	}
}

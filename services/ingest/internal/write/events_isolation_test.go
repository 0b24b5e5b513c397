package write_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestTryCommit_SkipsLockedCommunity(t *testing.T) {
	f := storetest.New(t)
	other := f.NewCommunity("two.example", api.AccessOpen)
	batch := []*policy.ValidatedEvent{
		f.ValidatedEvent("alice"), f.ValidatedEvent("bob"), f.ValidatedEventIn(other, "alice"),
	}
	release := f.HoldLock(f.Community)
	result, err := f.Events.TryCommit(t.Context(), batch)
	require.NoError(t, err)
	require.Equal(t, map[tenant.ID]bool{f.Community: true}, result.Skipped)
	release()
	result, err = f.Events.TryCommit(t.Context(), batch)
	require.NoError(t, err)
	require.Equal(t, []policy.Verdict{{}, {}, policy.Duplicate}, result.Verdicts)
}

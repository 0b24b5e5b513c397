package write_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

func TestCommit_ReplacesVersionsOfAnyAge(t *testing.T) {
	f := storetest.New(t)
	at := func(created int64) []nostrtest.Option {
		return []nostrtest.Option{nostrtest.Kind(10002), nostrtest.CreatedAt(created), nostrtest.Tag("r", "x")}
	}
	last := f.ValidatedEvent("alice", at(nostrtest.Epoch+40*24*3600)...)
	f.MustAccept(f.ValidatedEvent("alice", at(5)...), f.ValidatedEvent("alice", at(nostrtest.Epoch)...), last)
	f.RequireStored(last)
}

func TestSweepExpired_ErasesInPages(t *testing.T) {
	f := storetest.New(t)
	second := f.NewCommunity("two.example", api.AccessOpen)
	at := func(second string) nostrtest.Option { return nostrtest.Tag("expiration", second) }
	kept := f.ValidatedEvent("alice", nostrtest.Content("kept"))
	later := f.ValidatedEvent("alice", at("1700000100"))
	f.MustAccept(
		kept, later,
		f.ValidatedEvent("alice", at("1700000010"), nostrtest.Tag("t", "x")),
		f.ValidatedEvent("alice", at("1700000020"), nostrtest.Kind(30023), nostrtest.Tag("d", "x")),
		f.ValidatedEvent("bob", at("1700000005")),
		f.ValidatedEventIn(second, "alice", at("1700000010")),
	)
	removed, err := f.Events.SweepExpired(t.Context(), clock.Assume(time.Unix(nostrtest.Epoch+4, 0)), 100)
	require.NoError(t, err)
	require.Zero(t, removed)
	total := 0
	for {
		removed, err := f.Events.SweepExpired(t.Context(), clock.Assume(time.Unix(nostrtest.Epoch+20, 0)), 1)
		require.NoError(t, err)
		require.LessOrEqual(t, removed, 2, "at most one per community")
		if total += removed; removed == 0 {
			break
		}
	}
	require.Equal(t, 4, total)
	f.RequireStored(kept, later)
}

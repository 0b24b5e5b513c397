package audit

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/panics"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/audit/internal/store"
)

func TestStore_WaitsForSynchronousStandby(t *testing.T) {
	t.Parallel()
	pgtest.Isolate(t)
	s := &store.Store{DB: pgtest.NewAs(t, "apiary_audit")}
	open := func() error {
		_, err := s.Open(t.Context(), store.RelayLog)
		return err
	}
	require.NoError(t, open())
	run, record := pgtest.LoseStandby(t), store.NewRecord("test", nil)
	add := func() error { return s.Append(t.Context(), store.RelayLog, record) }
	// The first append commits locally, so the other operations write nothing.
	for i, op := range []func() error{add, add, open} {
		waited, err := run(op)
		require.True(t, waited, i)
		require.Error(t, err, i)
	}
}

func TestAppendAll_RecoversFromPanic(t *testing.T) {
	s := &Service{log: slog.New(slog.DiscardHandler)} // the missing store causes the panic
	record := store.NewRecord("test", nil)
	require.ErrorIs(t, s.appendAll(t.Context(), batch{1: {record}})[record.Key], panics.ErrRecovered)
}

package audit

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestVerifyLog_DoesNotVouchForAnotherKeysCheckpoint(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.append(1, records(0, 3))
	tx, err := f.superuser.Begin(t.Context())
	require.NoError(t, err)
	defer func() { require.NoError(t, tx.Rollback(t.Context())) }()
	for secret, want := range map[string]bool{string(f.store.Secret): true, "another": false} {
		signed, err := VerifyLog(t.Context(), tx, []byte(secret), 1)
		require.NoError(t, err)
		require.Equal(t, want, signed)
	}
}

func TestVerifyLog_RefusesAForgedSignature(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.append(1, records(0, 3))
	tx, err := f.superuser.Begin(t.Context())
	require.NoError(t, err)
	defer func() { require.NoError(t, tx.Rollback(t.Context())) }()
	for _, forged := range []string{
		`overlay(note PLACING 'AAAAAAAAAAAA' FROM length(note) - 40)`,
		`split_part(note, E'\n\n', 1) || E'\n\n'`,
	} {
		_, err = tx.Exec(t.Context(), `UPDATE audit.checkpoints SET note = `+forged)
		require.NoError(t, err)
		_, err = VerifyLog(t.Context(), tx, f.store.Secret, 1)
		require.ErrorIs(t, err, ErrCorrupt)
		require.ErrorContains(t, err, "checkpoint signature")
	}
}

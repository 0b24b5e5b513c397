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

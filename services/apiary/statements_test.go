package apiary_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/stmttest"
)

// This package imports every service, so stmt.Declared returns the statements of all of them.

func TestStatements_MatchTheirTypes(t *testing.T) {
	t.Parallel()
	conn, err := pgtest.New(t).Acquire(t.Context())
	require.NoError(t, err)
	defer conn.Release()
	require.NotEmpty(t, stmt.Declared())
	for _, d := range stmt.Declared() {
		if err := stmttest.CheckTypes(t.Context(), conn.Conn(), d); err != nil {
			t.Errorf("%s: %v", d.Source, err)
		}
	}
}

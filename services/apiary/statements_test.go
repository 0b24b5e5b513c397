package apiary_test

import (
	"flag"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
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

func TestStatements_ArePermittedToTheirService(t *testing.T) {
	t.Parallel()
	for _, role := range postgres.Roles() {
		t.Run(role, func(t *testing.T) {
			conn, err := pgtest.NewAs(t, role).Acquire(t.Context())
			require.NoError(t, err)
			defer conn.Release()
			folder := "/services/" + strings.TrimPrefix(role, "apiary_") + "/"
			checked := 0
			for _, d := range stmt.Declared() {
				if !strings.Contains(d.Source, folder) {
					continue
				}
				checked++
				if err := stmttest.CheckPrivileges(t.Context(), conn.Conn(), d); err != nil {
					t.Errorf("%s: %v", d.Source, err)
				}
			}
			require.NotZero(t, checked)
		})
	}
}

var sweep = flag.Bool("sweep", false, "check plans at table sizes 10% apart, up to 50,000 rows")

func TestStatements_KeepTheirKeys(t *testing.T) {
	t.Parallel()
	sizes := []int{30, 200, 1000}
	if *sweep {
		sizes = stmttest.Sweep()
	}
	for _, problem := range stmttest.CheckPlans(t, pgtest.URL(t), stmt.Declared(), sizes...) {
		t.Error(problem)
	}
	if t.Failed() {
		t.Log(`See "SQL" in .github/CONTRIBUTING.md.`)
	}
}

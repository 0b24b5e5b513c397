package admin_test

import (
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

// queryString runs a query that returns one string.
func queryString(f *storetest.Fixture, query string) (text string) {
	f.T.Helper()
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(), query).Scan(&text))
	return text
}

package communities_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// queryString runs a query that returns one string.
func queryString(f *storetest.Fixture, query string) (text string) {
	f.T.Helper()
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(), query).Scan(&text))
	return text
}

package authstate

import (
	"bytes"
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/genericplan"
)

// scanPattern matches a plan that filters on a key instead of looking it up.
var scanPattern = regexp.MustCompile(`Seq Scan|hashed|Filter: .*\bq\.(community_id|id|pubkey|h|d|kind)\b`)

// The plans must be good even if they were cached while the tables were empty. Any user can add
// thousands of tombstones before the next ANALYZE.
func TestGenericPlans_LookUpByKey(t *testing.T) {
	tx, err := pgtest.New(t).Begin(t.Context())
	require.NoError(t, err)
	defer tx.Rollback(context.WithoutCancel(t.Context()))
	_, err = tx.Exec(t.Context(), `ANALYZE; `+genericplan.Enable)
	require.NoError(t, err)
	for _, text := range []string{
		sqlStandings, sqlEvents, sqlVanished, sqlHosts, sqlAddressTombstones, sqlSuperseded,
	} {
		results, err := tx.Conn().PgConn().Exec(t.Context(),
			`PREPARE kept AS `+text+`; EXPLAIN EXECUTE kept('{}'`+strings.Repeat(`, '{}'`, strings.Count(text, "[]")-1)+
				`); DEALLOCATE kept`).ReadAll()
		require.NoError(t, err)
		plan := string(bytes.Join(slices.Concat(results[1].Rows...), []byte("\n")))
		if scanPattern.MatchString(plan) {
			t.Errorf("plan filters rows instead of looking them up:\n%s", plan)
		}
	}
}

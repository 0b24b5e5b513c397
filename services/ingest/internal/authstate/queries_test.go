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
)

// compared finds in a plan a key that is not looked up.
var scanPattern = regexp.MustCompile(`Seq Scan|hashed|Filter: .*\bq\.(community_id|id|pubkey|h|d|kind)\b`)

// The plans that are kept find rows by their whole keys, also when they are made while Postgres
// knows the tables to be empty: anybody can add thousands of tombstones before it looks at them
// again.
func TestGenericPlans_LookUpByKey(t *testing.T) {
	tx, err := pgtest.New(t).Begin(t.Context())
	require.NoError(t, err)
	defer tx.Rollback(context.WithoutCancel(t.Context()))
	_, err = tx.Exec(t.Context(), `ANALYZE; `+sqlForceGenericPlans)
	require.NoError(t, err)
	for _, text := range []string{
		sqlCommunities, sqlMembers, sqlDisallowedKinds, sqlBannedPubKeys, sqlTimedOut, sqlOwners,
		sqlBannedEvents, sqlVanished, sqlHosts, sqlTombstones, sqlAddressTombstones, sqlProcessed, sqlSuperseded,
	} {
		results, err := tx.Conn().PgConn().Exec(t.Context(),
			`PREPARE kept AS `+text+`; EXPLAIN EXECUTE kept('{}'`+strings.Repeat(`, '{}'`, strings.Count(text, "$")-1)+
				`); DEALLOCATE kept`).ReadAll()
		require.NoError(t, err)
		plan := string(bytes.Join(slices.Concat(results[1].Rows...), []byte("\n")))
		if scanPattern.MatchString(plan) {
			t.Errorf("rows are read in order to be compared:\n%s", plan)
		}
	}
}

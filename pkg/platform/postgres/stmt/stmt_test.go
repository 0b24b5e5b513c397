package stmt_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

type bounds struct{ Low, High, Unused int }

type seriesArgs struct {
	bounds
	LabelText string
}

type seriesRow struct {
	RowID int
	Label string
	Seen  map[string]bool
}

var (
	sqlSeries = stmt.Query[seriesArgs, *seriesRow](`
-- A comment's @name is not a parameter.
SELECT @label_text || '@low' AS label, n AS row_id, jsonb_build_object(n, true) AS seen
FROM generate_series(@low::int, @high::int, {{step}}) AS n WHERE ARRAY[@low] <@ ARRAY[1]`,
		stmt.Fragments(map[string]any{"step": 2}))

	sqlQuotients = stmt.Query2[int, []int, int](`SELECT $1 / n FROM unnest($2::int[]) AS n`)
)

func TestQuery_MatchesParametersAndColumnsByName(t *testing.T) {
	t.Parallel()
	rows, err := sqlSeries(seriesArgs{bounds{Low: 1, High: 3}, "a"}).All(t.Context(), pgtest.New(t))
	require.NoError(t, err)
	require.Equal(t,
		[]*seriesRow{{1, "a@low", map[string]bool{"1": true}}, {3, "a@low", map[string]bool{"3": true}}}, rows)
}

func TestOne_ReturnsTheFirstRowOfASuccessfulStatement(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	first, err := sqlQuotients(6, []int{2, 3}).One(t.Context(), db)
	require.NoError(t, err)
	require.Equal(t, 3, first)
	_, err = sqlQuotients(6, nil).One(t.Context(), db)
	require.ErrorIs(t, err, pgx.ErrNoRows)
	_, err = sqlQuotients(6, []int{2, 0}).One(t.Context(), db)
	require.ErrorContains(t, err, "division by zero")
}

func TestQueue_ReadsEachResultOfABatch(t *testing.T) {
	t.Parallel()
	var first int
	var all []int
	b := &pgx.Batch{}
	sqlQuotients(6, []int{2, 3}).QueueScan(b, &first)
	sqlQuotients(8, []int{2, 4}).QueueAll(b, func(rows []int) error {
		all = rows
		return nil
	})
	require.NoError(t, pgtest.New(t).SendBatch(t.Context(), b).Close())
	require.Equal(t, 3, first)
	require.Equal(t, []int{4, 2}, all)
}

func TestDeclare_PanicsAfterInitialization(t *testing.T) {
	t.Parallel()
	require.Panics(t, func() { stmt.Exec0(`SELECT`) })
}

func TestNamed_PutsTheNameAfterTheFirstKeyword(t *testing.T) {
	t.Parallel()
	for sql, want := range map[string]string{
		"COMMIT":                       "COMMIT /* a.go:1 */",
		"\n-- Why.\n-- How.\nSELECT 1": "SELECT /* a.go:1 */ 1",
		"\n(SELECT 1) UNION SELECT 2":  "(SELECT /* a.go:1 */ 1) UNION SELECT 2",
	} {
		require.Equal(t, want, stmt.Named("a.go:1", sql))
		require.Equal(t, "a.go:1", stmt.NameOf(want))
	}
	require.Equal(t, "BEGIN", stmt.NameOf("begin read only"))
}

var sqlActivity = stmt.Query0[string](`SELECT query FROM pg_stat_activity WHERE pid = pg_backend_pid()`)

func TestQuery_ShowsItsNameToPostgres(t *testing.T) {
	t.Parallel()
	shown, err := sqlActivity().One(t.Context(), pgtest.New(t))
	require.NoError(t, err)
	require.Regexp(t, `^SELECT /\* pkg/platform/postgres/\w+/stmt_test.go:\d+ \*/ query`, shown)
}

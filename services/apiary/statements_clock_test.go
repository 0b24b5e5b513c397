package apiary_test

import (
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

const (
	timeColumn = `\b(\w+_at|(\w+_)?until|\w+_deadline)\b`
	wallClock  = `\(*(extract\(epoch FROM )?\b(now|clock_timestamp)\(\)`
)

var (
	// beforeParameter and beforeWallClock match a condition that a stored time has passed.
	beforeParameter = regexp.MustCompile(timeColumn + `\)* <=? (to_timestamp)?\(*\$\d|\$\d+ >=? (\w+\.)?` + timeColumn)
	beforeWallClock = regexp.MustCompile(
		`<=? ` + wallClock + `|NOT \(*[\w.]+ >=? ` + wallClock + `|` + wallClock + `( - \S+( '[^']+')?)? >`)
	deletes = regexp.MustCompile(`\bDELETE\s+FROM\b`)
)

// trustsWallClock reports whether a statement could remove data by a time that is not confirmed. That applies
// to one that deletes, to one that selects events for erasure, and to the first step of a sweep, which looks for
// old rows in all communities.
func trustsWallClock(d *stmt.Declaration) bool {
	takes := func(values ...any) bool {
		return slices.ContainsFunc(values, func(v any) bool { return slices.Contains(d.Params, reflect.TypeOf(v)) })
	}
	removes := deletes.MatchString(d.SQL) || d.Row != nil && d.Row.String() == "events.Row"
	namesCommunities := takes(tenant.ID(0), []tenant.ID{}, []int64{}) || strings.Contains(d.SQL, "community_id = $")
	switch {
	case namesCommunities && !removes:
		return false
	case beforeWallClock.MatchString(d.SQL):
		return true
	case !beforeParameter.MatchString(d.SQL):
		return false
	}
	// Within a community, a time in Unix seconds is the created_at of a request, such as a deletion.
	return takes(time.Time{}) || !namesCommunities && !takes(clock.Time{})
}

func TestStatements_DeleteByTheConfirmedTime(t *testing.T) {
	t.Parallel()
	for _, d := range stmt.Declared() {
		if trustsWallClock(d) && d.WallClock == "" {
			t.Errorf("%s: a wrong clock could make this statement destroy data; take a clock.Time, compare with "+
				"public.confirmed_now(), or say in stmt.WallClock why nothing is lost", d.Source)
		}
	}
	rows, err := pgtest.New(t).Query(t.Context(), `
SELECT p.oid::regproc::text, pg_get_functiondef(p.oid) FROM pg_proc p
WHERE p.prokind = 'f' AND p.pronamespace::regnamespace::text NOT IN ('pg_catalog', 'information_schema')`)
	require.NoError(t, err)
	functions, err := pgx.CollectRows(rows, pgx.RowToStructByPos[struct{ Name, Text string }])
	require.NoError(t, err)
	require.NotEmpty(t, functions)
	for _, f := range functions {
		if deletes.MatchString(f.Text) && beforeWallClock.MatchString(f.Text) {
			t.Errorf("%s deletes by the wall clock; compare with public.confirmed_now()", f.Name)
		}
	}
}

func TestTrustsWallClock(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		sql   string
		param any
		want  bool
	}{
		{`DELETE FROM t WHERE created_at < now() - $1`, time.Hour, true},
		{`DELETE FROM t WHERE id = $1 AND NOT expires_at > now()`, tenant.ID(0), true},
		{`DELETE FROM t WHERE created_at < $1`, time.Time{}, true},
		{`DELETE FROM t WHERE $1 >= t.expires_at`, int64(0), true},
		{`SELECT id FROM t WHERE deleted_at < $1`, time.Time{}, true},
		{`DELETE FROM t WHERE created_at < $1`, clock.Time{}, false},
		{`DELETE FROM t WHERE created_at < public.confirmed_now() - $1`, time.Hour, false},
		{`SELECT FROM t WHERE community_id = $1 AND expires_at <= now()`, tenant.ID(0), false},
	} {
		d := &stmt.Declaration{SQL: tt.sql, Params: []reflect.Type{reflect.TypeOf(tt.param)}}
		require.Equal(t, tt.want, trustsWallClock(d), tt.sql)
	}
}

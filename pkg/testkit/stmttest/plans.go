package stmttest

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// accessRanges holds the indexes of which the fragments of package access read a range, with the
// number of key columns that such a scan must be given.
var accessRanges = map[string]int{"channel_members_pubkey": 2, "attachments_pkey": 2, "vanished_pkey": 1}

const communityID = "community_id"

// lookupCall matches a call of a lookup function, such as ingest.events_by_id, in a plan. Only a
// function that was not inlined appears there. It is planned again for every call, and hides its scan.
var lookupCall = regexp.MustCompile(`(\w+\.\w+_by_\w+)\(`)

// subject is a statement whose plans are checked.
type subject struct {
	*stmt.Declaration
	// lookup is the index that the statement was generated for, if any.
	lookup *index
	// explain is the command that returns the plan.
	explain string
	// used holds the tables that some plan has read, and the indexes of those tables.
	used map[string]bool
	// crossed holds the tables that some plan has read without a community.
	crossed map[string]bool
}

// mayCross reports whether s declares that it finds the rows of any community in a table. A table in both Scans
// and ScansCommunity is read whole, but only for one community's rows.
func (s *subject) mayCross(table string) bool {
	return slices.Contains(s.CrossesCommunities, table) ||
		slices.Contains(s.Scans, table) && !slices.Contains(s.ScansCommunity, table)
}

// The values of plan_cache_mode.
const (
	generic = "force_generic_plan"
	custom  = "force_custom_plan"
)

// planner checks plans in one database.
type planner struct {
	tb       testing.TB
	conn     *pgx.Conn
	indexes  []index
	subjects []*subject
	// problems maps each fault to the states in which it occurs.
	problems map[string][]string
}

// CheckPlans explains the statements, and a lookup by the key of every index, under the services' planner
// settings. It returns a line for each scan that reads more than its statement declares, and for each
// lookup function that Postgres does not inline. It checks the states in which Postgres expects few
// rows, so that a wrong index looks as good as the right one:
//
//   - Never analyzed, at each of the sizes, which are rows per table in ascending order.
//   - Analyzed while empty.
//   - Analyzed at the last size, for a community that is new since then, with a custom plan.
//   - The same, with a generic plan.
//
// url names an empty, migrated database, which is of no use afterwards.
func CheckPlans(tb testing.TB, url string, statements []*stmt.Declaration, sizes ...int) (problems []string) {
	tb.Helper()
	conn, err := pgx.Connect(tb.Context(), url)
	require.NoError(tb, err)
	defer conn.Close(context.WithoutCancel(tb.Context())) //nolint:errcheck // close errors are irrelevant
	p := &planner{tb: tb, conn: conn, problems: map[string][]string{}}
	p.indexes, err = readIndexes(tb.Context(), conn)
	require.NoError(tb, err)
	for i := range p.indexes {
		if ix := &p.indexes[i]; ix.BTree {
			p.prepare(&subject{Declaration: ix.lookup(), lookup: ix})
		}
	}
	for _, d := range statements {
		if !utility.MatchString(d.SQL) {
			p.prepare(&subject{Declaration: d})
		}
	}
	p.checkStates(sizes)
	for _, s := range p.subjects {
		for _, name := range slices.Concat(s.Uses, s.ScansCommunity, s.Scans) {
			if !s.used[name] {
				p.report(s, "all states", "does not read "+name)
			}
		}
		for _, table := range slices.Concat(s.CrossesCommunities, s.Scans) {
			if p.perCommunity(table) && s.mayCross(table) && !s.crossed[table] {
				p.report(s, "all states", "does not cross communities in "+table)
			}
		}
	}
	for _, problem := range slices.Sorted(maps.Keys(p.problems)) {
		problems = append(problems, fmt.Sprintf("%s [%s]", problem, strings.Join(p.problems[problem], "; ")))
	}
	return problems
}

// Sweep returns sizes for [CheckPlans] that are 10% apart, from 30 to 50,000 rows.
func Sweep() (sizes []int) {
	const largest = 50_000
	for size := 30; size < largest; size += size / 10 {
		sizes = append(sizes, size)
	}
	return append(sizes, largest)
}

func (p *planner) checkStates(sizes []int) {
	p.exec(acceptAnyRows)
	filled := 0
	for _, size := range sizes {
		require.NoError(p.tb, fill(p.tb.Context(), p.conn, filled, size))
		filled = size
		p.check(fmt.Sprintf("%d rows", size), generic)
	}
	var tables string
	list := p.conn.QueryRow(p.tb.Context(), `SELECT string_agg(t.oid::regclass::text, ', ') FROM `+ownTables)
	require.NoError(p.tb, list.Scan(&tables))
	p.exec(`ANALYZE ` + tables)
	p.check("new community", custom)
	p.check("analyzed", generic)
	// ANALYZE keeps the column statistics of a table that it finds empty.
	p.exec(`TRUNCATE ` + tables + `; DELETE FROM pg_statistic USING ` + ownTables + ` WHERE starelid = t.oid
    OR starelid IN (SELECT indexrelid FROM pg_index WHERE indrelid = t.oid); ANALYZE ` + tables)
	p.check("empty", generic)
}

func (p *planner) exec(sql string) {
	_, err := p.conn.Exec(p.tb.Context(), sql)
	require.NoError(p.tb, err)
}

func (p *planner) report(s *subject, state, problem string) {
	problem = s.Source + ": " + problem
	p.problems[problem] = slices.Compact(append(p.problems[problem], state))
}

// prepare adds s to the subjects. Its arguments are the values of row 2, and so its community has no rows.
func (p *planner) prepare(s *subject) {
	name := fmt.Sprintf("subject_%d", len(p.subjects))
	described, err := p.conn.PgConn().Prepare(p.tb.Context(), name, s.SQL, nil)
	if err != nil {
		p.report(s, "all states", err.Error())
		return
	}
	var types []string
	names := p.conn.QueryRow(p.tb.Context(), `SELECT $1::oid[]::regtype[]::text[]`, described.ParamOIDs)
	require.NoError(p.tb, names.Scan(&types))
	args := make([]string, len(types))
	for i, sqlType := range types {
		value, err := valueOf(sqlType)
		require.NoError(p.tb, err, s.Source)
		args[i] = rowNumber.ReplaceAllString(value, "2")
	}
	s.explain = "EXPLAIN (VERBOSE, COSTS OFF, FORMAT JSON) " + execute(name, args)
	s.used = map[string]bool{}
	s.crossed = map[string]bool{}
	p.subjects = append(p.subjects, s)
}

// check explains all subjects with the given plan_cache_mode.
func (p *planner) check(state, mode string) {
	settings := postgres.IndexPlans()
	settings["plan_cache_mode"] = mode
	for name, value := range settings {
		p.exec("SET " + name + " = " + value)
	}
	p.exec(`DISCARD PLANS`)
	for _, s := range p.subjects {
		if mode == custom && len(s.used) == 0 {
			continue // it reads no table, and may reject the made-up arguments
		}
		for _, problem := range p.explain(s) {
			p.report(s, state, problem)
		}
	}
	for name := range settings {
		p.exec("RESET " + name)
	}
}

// explain returns the faults in the current plan of s.
func (p *planner) explain(s *subject) (problems []string) {
	// Only a bitmap scan can read a GIN index, so the caller of such a statement enables them.
	if slices.ContainsFunc(p.indexes, func(ix index) bool { return !ix.BTree && slices.Contains(s.Uses, ix.Name) }) {
		p.exec(`SET enable_bitmapscan = on`)
		defer p.exec(`SET enable_bitmapscan = off`)
	}
	var text string
	if err := p.conn.QueryRow(p.tb.Context(), s.explain, pgx.QueryExecModeSimpleProtocol).Scan(&text); err != nil {
		return []string{err.Error()}
	}
	for _, call := range lookupCall.FindAllStringSubmatch(text, -1) {
		problems = append(problems, "does not inline "+call[1])
	}
	var plans []struct{ Plan node }
	require.NoError(p.tb, json.Unmarshal([]byte(text), &plans))
	scans := plans[0].Plan.scans()
	for i := range scans {
		s.used[scans[i].Table] = true
		problems = append(problems, p.judge(s, &scans[i]), p.judgeIsolation(s, &scans[i]))
	}
	return slices.DeleteFunc(problems, func(problem string) bool { return problem == "" })
}

// perCommunity reports whether each row of a table belongs to a community.
func (p *planner) perCommunity(table string) bool {
	return slices.ContainsFunc(p.indexes, func(ix index) bool { return ix.Table == table && ix.PerCommunity })
}

// judgeIsolation returns a problem if a scan can return the rows of any community without declaring so, or else "".
func (p *planner) judgeIsolation(s *subject, scan *node) string {
	if s.lookup != nil || !p.perCommunity(scan.Table) || scan.bindsCommunity() {
		return ""
	}
	s.crossed[scan.Table] = true
	if s.mayCross(scan.Table) {
		return ""
	}
	return fmt.Sprintf("reads %s as %s in every community", scan.Table, scan.Alias)
}

// judge returns what is wrong with a scan, or "".
func (p *planner) judge(s *subject, scan *node) string {
	var rivals []*index
	for i := range p.indexes {
		if ix := &p.indexes[i]; ix.Schema == scan.Schema && ix.Table == scan.Table {
			rivals = append(rivals, ix)
			s.used[ix.Name] = true
		}
	}
	if rivals == nil || slices.Contains(s.Scans, scan.Table) {
		return ""
	}
	if scan.Index == "" {
		return fmt.Sprintf("reads all of %s as %s", scan.Table, scan.Alias)
	}
	ix := rivals[slices.IndexFunc(rivals, func(ix *index) bool { return ix.Name == scan.Index })]
	key := scan.key(ix)
	found := fmt.Sprintf("reads %s as %s by (%s)", ix.Name, scan.Alias, strings.Join(key, ", "))
	if slices.ContainsFunc(rivals, func(ix *index) bool { return ix.Unique && containsAll(key, ix.Columns) }) {
		return ""
	}
	lost := scan.lostColumn(ix)
	switch {
	case s.lookup == ix, s.lookup != nil && containsAll(key, s.lookup.Columns):
	case slices.Contains(s.ScansCommunity, scan.Table) && slices.Contains(key, communityID):
	case slices.Contains(s.Uses, ix.Name) && slices.ContainsFunc(key, func(c string) bool { return c != communityID }):
	case lost != "":
		return found + ", without " + lost
	case slices.Contains(s.Uses, ix.Name):
	case strings.HasPrefix(scan.Alias, "acl_") && len(key) > 0 && len(key) == accessRanges[ix.Name]:
	default:
		return found + ", which it does not declare"
	}
	return ""
}

package access_test

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
)

// shortcuts lists, by probe, the clauses that only save work. Disabling one of them
// cannot change a result.
var shortcuts = map[string][]string{
	"NotVanished": {"NOT (SELECT has_vanished FROM reader)"},
	// It comes with Retired, and a person's current key has no replacement.
	"Standing": {"acl_archived_identities.replaced_by IS NOT NULL"},
	"InAudience": {
		// Of the kinds that are not public, only shared ones can have a NULL audience.
		"e.kind = ANY ('{30175,30178}'::int[])",
		// The audience of every other kind is empty or NULL.
		"e.kind = ANY ('{4,1059,20078,20079,21059,24200,30174,30622,44100,44101,44200}'::int[])",
	},
}

// TestSQL_NeedsEveryClause disables one clause at a time, and requires the model to notice. If it
// fails, add rows to the model that depend on the clause, or delete the clause.
func TestSQL_NeedsEveryClause(t *testing.T) {
	prereq.Release(t, "runs hundreds of statements")
	t.Parallel()
	w := newWorld(t)
	var noticed, redundant int
	for _, p := range probes {
		t.Run(p.name, func(t *testing.T) {
			src := w.sourceOf(t, p)
			var unnoticed []string
			for _, c := range clausesOf(src.body) {
				text := src.body[c.start:c.end]
				switch {
				case belongsToAnotherProbe(src.body, c):
				case w.notices(t, p, src, c):
					noticed++
				case slices.Contains(shortcuts[p.name], text):
					redundant++
				default:
					unnoticed = append(unnoticed, text)
				}
			}
			require.Empty(t, strings.Join(unnoticed, "\n"), "no result depends on these clauses")
		})
	}
	t.Logf("the model noticed %d disabled clauses; %d more only save work", noticed, redundant)
}

// source is the SQL of a rule. For a view or a function, the three parts form the statement that
// replaces it. A fragment has only a body.
type source struct{ head, body, tail string }

func (w *world) sourceOf(t *testing.T, p probe) (src source) {
	t.Helper()
	if p.fragment != "" {
		return source{body: p.fragment}
	}
	var statement string
	require.NoError(t, w.db.QueryRow(t.Context(), `
SELECT 'CREATE OR REPLACE VIEW ' || $1::text || ' AS ' || pg_get_viewdef(oid, true), pg_get_viewdef(oid, true)
FROM pg_class WHERE oid = to_regclass($1)
UNION ALL
SELECT pg_get_functiondef(oid), prosrc FROM pg_proc WHERE oid = to_regproc($1)`, p.name).Scan(&statement, &src.body))
	src.head, src.tail, _ = strings.Cut(statement, src.body)
	return src
}

// belongsToAnotherProbe reports whether c is part of a nested fragment that has its own probe.
func belongsToAnotherProbe(body string, c clause) bool {
	return slices.ContainsFunc(probes, func(p probe) bool {
		at := strings.Index(body, p.fragment)
		if p.fragment == "" || p.fragment == body || at < 0 {
			return false
		}
		return at <= c.start && c.end <= at+len(p.fragment) && c.end-c.start < len(p.fragment)
	})
}

// cardinalityViolation is the SQLSTATE of a scalar subquery that returns several rows.
const cardinalityViolation = "21000"

// notices reports whether p disagrees with the model once c is disabled.
func (w *world) notices(t *testing.T, p probe, src source, c clause) bool {
	t.Helper()
	tx, err := w.db.Begin(t.Context())
	require.NoError(t, err)
	defer tx.Rollback(t.Context())
	mutant := src.body[:c.start] + c.neutral + src.body[c.end:]
	if p.fragment != "" {
		p.fragment = mutant
	} else {
		_, err := tx.Exec(t.Context(), src.head+mutant+src.tail)
		require.NoError(t, err, mutant)
	}
	found, err := w.disagreement(t.Context(), tx, p)
	if failure, ok := errors.AsType[*pgconn.PgError](err); ok && failure.Code == cardinalityViolation {
		return true
	}
	require.NoError(t, err, mutant)
	return found != ""
}

// clause is a condition in a statement, and the constant that disables it.
type clause struct {
	start, end int
	neutral    string
}

var (
	sqlToken = regexp.MustCompile(`--.*|'[^']*'|[\w.@$]+|\S`)
	// delimiters end an operand of AND or OR.
	delimiters = strings.Fields(`AND OR WHERE ON WHEN THEN ELSE SELECT FROM JOIN LEFT CROSS OFFSET LIMIT UNION ORDER
		GROUP AS RETURN , ;`)
)

// level is the parser's state within one pair of parentheses, or within CASE and END.
type level struct {
	// delimiter precedes the current operand, which starts at operand. That is -1 before its first
	// token.
	delimiter string
	operand   int
	// conjunction is where the current chain of ANDs starts, and afterOr whether OR precedes it.
	conjunction int
	afterOr     bool
}

// clausesOf returns the operands of AND and OR in sql, and the conditions that have neither.
func clausesOf(sql string) (clauses []clause) {
	stack := []*level{{operand: -1}}
	end := 0
	for _, span := range sqlToken.FindAllStringIndex(sql, -1) {
		token := sql[span[0]:span[1]]
		top := stack[len(stack)-1]
		switch {
		case strings.HasPrefix(token, "--"):
			continue
		case token == ")", token == "END":
			clauses = append(clauses, top.endOperand(end, "")...)
			stack = stack[:len(stack)-1]
		case slices.Contains(delimiters, token):
			clauses = append(clauses, top.endOperand(end, token)...)
		case top.operand < 0:
			top.operand = span[0]
		}
		if token == "(" || token == "CASE" || token == "BEGIN" {
			stack = append(stack, &level{operand: -1})
		}
		end = span[1]
	}
	return append(clauses, stack[0].endOperand(end, "")...)
}

// endOperand returns the clauses that end before the delimiter next.
func (l *level) endOperand(end int, next string) (clauses []clause) {
	if l.delimiter != "AND" {
		l.conjunction = l.operand
		l.afterOr = l.delimiter == "OR"
	}
	switch {
	case l.delimiter == "AND", next == "AND":
		clauses = append(clauses, clause{l.operand, end, "true"})
		if next == "OR" || next != "AND" && l.afterOr {
			clauses = append(clauses, clause{l.conjunction, end, "false"})
		}
	case l.delimiter == "OR", next == "OR":
		clauses = append(clauses, clause{l.operand, end, "false"})
	case l.delimiter == "WHERE", l.delimiter == "ON", l.delimiter == "WHEN":
		clauses = append(clauses, clause{l.operand, end, "true"})
	}
	l.delimiter = next
	l.operand = -1
	return clauses
}

func TestClausesOf(t *testing.T) {
	const sql = `SELECT a AND NOT b OR f(c, 'x AND y') FROM t WHERE CASE WHEN d THEN e OR g END OFFSET 0`
	var got []string
	for _, c := range clausesOf(sql) {
		got = append(got, sql[c.start:c.end]+" => "+c.neutral)
	}
	require.Equal(t, []string{
		"a => true", "NOT b => true", "a AND NOT b => false", "f(c, 'x AND y') => false",
		"d => true", "e => false", "g => false", "CASE WHEN d THEN e OR g END => true",
	}, got)
}

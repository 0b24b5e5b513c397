package stmttest

import (
	"regexp"
	"slices"
	"strings"
)

// node is a node of EXPLAIN's verbose output.
type node struct {
	Type       string `json:"Node Type"`
	Schema     string `json:"Schema"`
	Table      string `json:"Relation Name"`
	Alias      string `json:"Alias"`
	Index      string `json:"Index Name"`
	Condition  string `json:"Index Cond"`
	Filter     string `json:"Filter"`
	JoinFilter string `json:"Join Filter"`
	Side       string `json:"Parent Relationship"`
	Plans      []node `json:"Plans"`

	// narrowedBy holds the filters of the joins that have the node on their inner side, and the filter of a
	// bitmap scan's parent. A join does not narrow its outer side to one community.
	narrowedBy string
}

// scans returns the nodes that read a table, other than by row address. The JoinFilter of each holds
// the filters of all joins above it.
func (n *node) scans() (list []node) {
	if n.Type == "Seq Scan" || n.Index != "" {
		list = append(list, *n)
	}
	for i := range n.Plans {
		child := n.Plans[i]
		child.JoinFilter += n.JoinFilter
		child.narrowedBy = n.narrowedBy
		if child.Side == "Inner" {
			child.narrowedBy += n.JoinFilter
		}
		if strings.HasPrefix(child.Type, "Bitmap") && child.Table == "" {
			child.Schema = n.Schema
			child.Table = n.Table
			child.Alias = n.Alias
			child.narrowedBy += n.Filter
		}
		list = append(list, child.scans()...)
	}
	return list
}

// plain removes what differs between an index's definition and a condition on it.
func (n *node) plain(expression string) string {
	return strings.NewReplacer("("+n.Alias+".", "", " "+n.Alias+".", " ", "ROW", "", "(", "", ")", "").Replace(expression)
}

// bounds reports whether the index condition limits a column, and whether it does so to given values.
func (n *node) bounds(column string) (limited, exact bool) {
	for clause := range strings.SplitSeq(n.plain(n.Condition), " AND ") {
		rest, ok := strings.CutPrefix(clause, n.plain(column))
		if ok && (strings.HasPrefix(rest, " ") || strings.HasPrefix(rest, ",")) {
			limited = true
			exact = exact || strings.HasPrefix(rest, " = ")
		}
	}
	return limited, exact
}

// key returns the leading columns of ix whose values the scan is given.
func (n *node) key(ix *index) []string {
	for i, column := range ix.Columns {
		if _, exact := n.bounds(column); !exact {
			return ix.Columns[:i]
		}
	}
	return ix.Columns
}

// lostColumn returns the column of ix that could have narrowed the scan but does not, or "".
func (n *node) lostColumn(ix *index) string {
	known := len(n.key(ix))
	if known == len(ix.Columns) || !ix.BTree {
		return ""
	}
	next := ix.Columns[known]
	if limited, _ := n.bounds(next); limited {
		return ""
	}
	name := regexp.QuoteMeta(n.Alias + "." + next)
	compared := regexp.MustCompile(`\(` + name + ` (=|[<>]=?) | = ` + name + `\)`)
	if compared.MatchString(n.Filter+n.JoinFilter) || known == 0 && n.Condition != "" {
		return next
	}
	return ""
}

// bindsCommunity reports whether the scan keeps only rows whose community_id equals some value.
func (n *node) bindsCommunity() bool {
	column := `\(?` + regexp.QuoteMeta(n.Alias+"."+communityID) + `( [+-] 0\))?`
	equality := regexp.MustCompile(`\(` + column + ` = | = ` + column + `\)|NOT \(` + column + ` IS DISTINCT FROM `)
	// Since Postgres 17, a plan also shows the comparison inside a hashed EXISTS, which binds nothing.
	filter := strings.ReplaceAll(n.Filter+n.narrowedBy, " = (hashed SubPlan", "")
	return equality.MatchString(n.Condition + filter)
}

func containsAll(list, wanted []string) bool {
	return !slices.ContainsFunc(wanted, func(item string) bool { return !slices.Contains(list, item) })
}

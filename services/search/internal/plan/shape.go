package plan

import (
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// Driver is the index scan that produces a statement's candidates.
type Driver uint8

// The drivers; see the package comment.
const (
	DriverIDs Driver = iota
	DriverAddress
	DriverTag
	DriverChannel
	DriverAuthors
	DriverKinds
	DriverTime
	DriverText
	DriverLog
	numDrivers
)

// String returns the driver's metric label.
func (d Driver) String() string {
	switch d {
	case DriverIDs:
		return "ids"
	case DriverAddress:
		return "address"
	case DriverTag:
		return "tag"
	case DriverChannel:
		return "channel"
	case DriverAuthors:
		return "authors"
	case DriverKinds:
		return "kinds"
	case DriverText:
		return "text"
	case DriverLog:
		return "log"
	default:
		return "time"
	}
}

// canStep reports whether queries with this driver can be split into time steps.
func (d Driver) canStep() bool { return d == DriverChannel || d == DriverAuthors || d == DriverKinds }

// hasBudget reports whether the driver scans ranges of an index that grow with a community's history.
func (d Driver) hasBudget() bool { return d.canStep() || d == DriverTag || d == DriverTime }

// Drivers returns all drivers.
func Drivers() []Driver {
	all := make([]Driver, numDrivers)
	for i := range all {
		all[i] = Driver(i)
	}
	return all
}

type output uint8

const (
	outRows output = iota
	outCount
	outIDs
	outAuthors
	outKeys
	outHits
)

// Shape holds the properties of a query that determine its SQL text.
type Shape struct {
	// Driver produces the candidates.
	Driver Driver
	// MultiValue is true if DriverTag scans several values and may produce duplicates.
	MultiValue bool
	// ByKind is true if DriverChannel, DriverAuthors or DriverTag scans each kind separately. For DriverText, it
	// is true if only profiles are wanted.
	ByKind bool
	// ByAuthor is true if DriverChannel scans each author separately.
	ByAuthor bool
	// Outside is true if DriverChannel also scans the events outside channels.
	Outside bool
	// Stepped is true if the query scans recent time ranges first.
	Stepped bool
	// Tags is true if there are tag conditions other than the driver's.
	Tags bool
	// Channel is true if the filter has #h.
	Channel bool
	// Audience is true if candidates need an audience check.
	Audience bool
	// Paged is true if the query has a Page.
	Paged bool
	// TopLevel is true if replies are excluded.
	TopLevel bool

	out output
}

// String returns a name for tests and logs, such as "tag.many+tags+audience/rows".
func (s Shape) String() string {
	parts := []string{s.Driver.String()}
	for _, part := range []struct {
		applies bool
		suffix  string
	}{
		{s.MultiValue, ".many"},
		{s.ByKind, ".kinds"},
		{s.ByAuthor, ".authors"},
		{s.Outside, ".outside"},
		{s.Stepped, ".stepped"},
		{s.Tags, "+tags"},
		{s.Channel, "+channel"},
		{s.Audience, "+audience"},
		{s.Paged, ".paged"},
		{s.TopLevel, ".top"},
	} {
		if part.applies {
			parts = append(parts, part.suffix)
		}
	}
	return strings.Join(parts, "") + [...]string{"/rows", "/count", "/ids", "/authors", "/keys", "/hits"}[s.out]
}

// statement is SQL with $n placeholders and the parameter name for each.
type statement struct {
	sql    string
	params []string
}

// statements caches the statement of each Shape that has been used. All of them together would take 5 MB.
var statements sync.Map

// shapes yields every reachable shape. It enumerates field combinations as the bits of a number.
func shapes(yield func(Shape) bool) {
	for d := range numDrivers {
		for i := range 1024 * 6 {
			s := Shape{
				Driver: d, MultiValue: i&1 != 0, Tags: i&2 != 0, Channel: i&4 != 0, Audience: i&8 != 0,
				Stepped: i&16 != 0, Paged: i&32 != 0, TopLevel: i&64 != 0, ByKind: i&128 != 0, ByAuthor: i&256 != 0,
				Outside: i&512 != 0, out: output(i / 1024),
			}
			if !possible(s) {
				continue
			}
			if !yield(s) {
				return
			}
		}
	}
}

// possible reports whether a plan can have the shape s.
func possible(s Shape) bool {
	if s.Driver == DriverText || s.out == outHits {
		text := Shape{Driver: DriverText, Paged: true, out: outHits, Tags: s.Tags, Channel: s.Channel, Audience: s.Audience}
		text.ByKind = s.ByKind
		return s == text
	}
	if s.Stepped && (!s.Driver.canStep() || s.out != outRows) {
		return false
	}
	if s.ByKind && (s.ByAuthor || !slices.Contains([]Driver{DriverChannel, DriverAuthors, DriverTag}, s.Driver)) {
		return false
	}
	if (s.ByAuthor || s.Outside) && s.Driver != DriverChannel {
		return false
	}
	if s.TopLevel && (!s.Paged || s.Stepped || !s.Channel || s.Outside) {
		return false
	}
	if s.Paged && s.out != outRows {
		return false
	}
	if s.MultiValue && s.out == outAuthors {
		return false // Authors allows only one value per tag
	}
	switch s.Driver {
	case DriverChannel:
		return !s.MultiValue && s.Channel
	case DriverKinds:
		return !s.MultiValue && !s.Channel
	case DriverTime:
		return !s.MultiValue && !s.Channel && !s.Tags
	case DriverTag:
		return true
	case DriverLog:
		return !s.MultiValue && !s.Paged && s.out == outRows
	default:
		return !s.MultiValue
	}
}

func statementOf(s Shape) statement {
	st, ok := statements.Load(s)
	if !ok {
		st, _ = statements.LoadOrStore(s, newStatement("sql.go "+s.String(), render(s)))
	}
	return st.(statement)
}

// All returns every statement, keyed by shape name. It is used by tests.
func All() map[string]string {
	all := make(map[string]string)
	for s := range shapes {
		all[s.String()] = statementOf(s).sql
	}
	for s, st := range probes {
		all["probe."+s.String()] = st.sql
	}
	all["scope"] = scopeStatement.sql
	return all
}

// newStatement replaces each @name with a $n placeholder, numbered by first use. An @ without a
// name, as in the @@ operator, is left unchanged. label starts with the file that has the text.
func newStatement(label, text string) statement {
	var st statement
	var b strings.Builder
	parts := strings.Split(text, "@")
	b.WriteString(parts[0])
	for _, part := range parts[1:] {
		end := strings.IndexFunc(part, func(r rune) bool {
			return (r < 'a' || r > 'z') && (r < '0' || r > '9')
		})
		if end < 0 {
			end = len(part)
		}
		name := part[:end]
		if name == "" {
			b.WriteByte('@')
			b.WriteString(part)
			continue
		}
		n := slices.Index(st.params, name)
		if n < 0 {
			n = len(st.params)
			st.params = append(st.params, name)
		}
		b.WriteByte('$')
		b.WriteString(strconv.Itoa(n + 1))
		b.WriteString(part[end:])
	}
	st.sql = stmt.Named("services/search/internal/plan/"+label, b.String())
	return st
}

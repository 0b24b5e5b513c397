package plan

import (
	"math"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

const (
	// maxPairs is the maximum number of pairs, such as (kind, author), that a query looks up separately. Above it,
	// a scan for one side of the pair is cheaper.
	maxPairs = 4096
	// fewValues is the number of ranges up to which starting their scans costs less than choosing a driver.
	fewValues = 64
	// maxTagScans is the number of tag conditions that are considered as drivers.
	maxTagScans = 3
)

// request is a query whose driver is still open.
type request struct {
	shape Shape
	args  arguments
	tags  []condition
	kinds []nostr.Kind
	// channels is nil if the filter has no #h.
	channels []string
	// since and until are the filter's bounds, and now is the reader's time.
	since, until, now int64
	// rows is the number of results that fill the page.
	rows int64
	// scope holds the reader's channels. Plan.Walk reads them for a filter without #h.
	scope *Scope
	// overrunAt is set by Plan.NoteOverrun.
	overrunAt *int64
	// lastCost is the cost of the last range that a walk has run.
	lastCost int64
}

// scan is a way to produce a request's candidates.
type scan struct {
	driver Driver
	// tag is an index into request.tags, for DriverTag.
	tag int
	// byKind and byAuthor are Shape.ByKind and Shape.ByAuthor.
	byKind, byAuthor bool
	// scoped is true if DriverChannel scans request.scope, because the filter has no #h.
	scoped bool
}

func (q *request) authors() [][]byte { return q.args["authors"].([][]byte) }

// restrict limits the following plans to the events from since on. If mayOverrun is true, it also limits each
// value's scan.
func (q *request) restrict(since int64, mayOverrun bool) {
	q.args["since"] = since
	q.args.addRange("", since, q.until)
	q.args["budget"] = int64(math.MaxInt64)
	q.args["guestbudget"] = int64(math.MaxInt64)
	if mayOverrun {
		limit := q.args["limit"].(int64)
		q.args["budget"] = fixedEntries + entriesPerRow*limit
		q.args["guestbudget"] = guestEntries + limit
	}
}

// firstScan selects a scan as described in the package comment.
func (q *request) firstScan() scan {
	authors := len(q.authors())
	switch {
	case q.shape.out == outHits:
		return scan{driver: DriverText, byKind: slices.Equal(q.kinds, []nostr.Kind{nostr.KindMetadata})}
	case len(q.args["ids"].([][]byte)) > 0:
		return scan{driver: DriverIDs}
	case authors > 0 && allAddressed(q.kinds) && len(q.kinds)*authors <= maxPairs:
		return scan{driver: DriverAddress}
	case len(q.tags) > 0 && (isReference(q.tags[0].name) && len(q.tags[0].values) > 1 || q.tags[0].name == "d"):
		return scan{driver: DriverTag} // most values have too few events to be worth a scan for each kind
	case len(q.tags) > 0 && !q.tags[0].unselective:
		return q.withKinds(scan{driver: DriverTag})
	case q.channels != nil && q.canScanByAuthor(false) && len(q.channels)*authors <= fewValues:
		return scan{driver: DriverChannel, byAuthor: true}
	case q.channels != nil && q.shape.TopLevel:
		return scan{driver: DriverChannel}
	case q.channels != nil:
		return q.withKinds(scan{driver: DriverChannel})
	case authors > 0:
		return q.withKinds(scan{driver: DriverAuthors})
	case len(q.tags) > 0:
		return q.withKinds(scan{driver: DriverTag})
	case len(q.kinds) > 0:
		return scan{driver: DriverKinds}
	default:
		return scan{driver: DriverTime}
	}
}

// scans returns firstScan, which must have a budget, and then the other scans that could be cheaper.
func (q *request) scans() []scan {
	list := []scan{q.firstScan()}
	add := func(c scan, applies bool) {
		if applies && !slices.Contains(list, c) {
			list = append(list, c)
		}
	}
	for i := range min(len(q.tags), maxTagScans) {
		add(q.withKinds(scan{driver: DriverTag, tag: i}), true)
	}
	if len(q.authors()) > 0 {
		add(q.withKinds(scan{driver: DriverAuthors}), true)
	}
	if scoped := q.scope != nil; scoped || q.channels != nil {
		add(q.withKinds(scan{driver: DriverChannel, scoped: scoped}), true)
		add(scan{driver: DriverChannel, byAuthor: true, scoped: scoped}, q.canScanByAuthor(scoped))
	}
	add(scan{driver: DriverKinds}, len(q.kinds) > 0 && q.channels == nil)
	return list
}

// withKinds returns c with byKind set if an index can serve that. Those indexes omit chat messages.
func (q *request) withKinds(c scan) scan {
	c.byKind = len(q.kinds) > 0 && !slices.Contains(q.kinds, nostr.KindChat) &&
		len(q.kinds)*q.values(c) <= maxPairs
	return c
}

func (q *request) canScanByAuthor(scoped bool) bool {
	pairs := len(q.channelsOf(scoped)) * len(q.authors())
	return pairs > 0 && pairs <= maxPairs
}

func (q *request) channelsOf(scoped bool) []string {
	if scoped {
		return q.scope.Channels
	}
	return q.channels
}

// values returns the number of ranges that c scans.
func (q *request) values(c scan) int {
	s, a := q.drive(c)
	return a.driverValues(s)
}

// isExact reports whether the index of c applies the filter's conditions, so that nearly every candidate
// matches. It takes chat messages to be most of any range.
func (q *request) isExact(c scan) bool {
	tags := len(q.tags)
	if c.driver == DriverTag {
		tags--
	}
	hasKinds := c.byKind || c.driver == DriverKinds || len(q.kinds) == 0 || slices.Contains(q.kinds, nostr.KindChat)
	hasAuthors := c.byAuthor || c.driver == DriverAuthors || len(q.authors()) == 0
	return tags == 0 && hasKinds && hasAuthors && (c.driver == DriverChannel || q.channels == nil)
}

// plan returns the plan that produces its candidates with c.
func (q *request) plan(c scan) Plan {
	s, a := q.drive(c)
	if s.out == outRows && s.Driver.canStep() && !s.TopLevel &&
		int64(a.driverValues(s))*a["limit"].(int64) >= stepThreshold &&
		a["since"].(int64) < a.lastTime(q.now)-firstStep {
		s.Stepped = true
		a.addSteps(q.now)
	}
	p := a.bind(s)
	p.request = q
	return p
}

// drive returns the shape and the arguments for c. The arguments are valid until the next call.
func (q *request) drive(c scan) (Shape, arguments) {
	s := q.shape
	s.Driver = c.driver
	s.ByKind = c.byKind
	s.ByAuthor = c.byAuthor
	a := q.args
	a["channels"] = q.channelsOf(c.scoped)
	if c.scoped {
		s.Channel = true
		s.Outside = len(q.scope.Kinds) > 0
		a["outside"] = q.scope.Kinds
	}
	if c.driver == DriverAuthors || c.byAuthor {
		a["authorkeys"] = authorKeys(q.authors())
	}
	tags := q.tags
	if c.driver == DriverTag {
		s.MultiValue = len(tags[c.tag].values) > 1
		a["value"] = tags[c.tag].values[0]
		a["values"] = tags[c.tag].values
		tags = slices.Concat(tags[:c.tag], tags[c.tag+1:])
	}
	s.Tags = a.addTags(tags)
	return s, a
}

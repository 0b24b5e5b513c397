package plan

import (
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Costs are in buffers. A candidate from an index of events costs 1.
const (
	// tagCost is the cost of a candidate from event_tags, whose event takes another index lookup.
	tagCost = 4
	// valueCost is the cost of starting the scan of one value.
	valueCost = 4
	// trivialCost is the cost below which no other driver is worth a probe.
	trivialCost = 64
)

// budgets holds the cost up to which each round of probes counts. A probe reads only the index, at about
// 200 entries per buffer, unless the table's pages have not been vacuumed yet.
var budgets = []int64{256, 4096}

// worthProbing returns the scans among which Refine chooses. The list starts with firstScan.
func (q *request) worthProbing() []scan {
	first := q.firstScan()
	var tag string
	switch first.driver {
	case DriverTag:
		tag = q.tags[0].name
	case DriverChannel, DriverAuthors:
	default:
		return nil
	}
	if isReference(tag) || q.isExact(first) && q.values(first) <= fewValues {
		return nil
	}
	return slices.DeleteFunc(q.scans(), func(c scan) bool {
		// Apps send #p or #d with kinds all the time, and chat messages are most of a community's events.
		isLarger := c.driver == DriverKinds && (tag == "p" || tag == "d" || slices.Contains(q.kinds, nostr.KindChat))
		isVariant := c.driver == first.driver && c.tag == first.tag && c.byAuthor == first.byAuthor
		return c != first && (isLarger || isVariant)
	})
}

// isReference reports whether a tag names an event. Its matches are about one thread, so it is the best driver.
func isReference(name string) bool { return len(name) == 1 && strings.ContainsAny(name, "eEqaA") }

// Extent is the result of a probe: the number of index entries that it has read, and the range of ord that
// they cover.
type Extent struct{ Entries, Span int64 }

// Prober runs a statement that returns one row with the fields of an Extent.
type Prober func(sql string, args []any) (Extent, error)

// Refine replaces p with the plan whose driver has the cheapest scan. If all are long, it takes the one
// whose entries are sparsest. Every plan has the same result, so the probes need not share its snapshot.
//
// Most plans have no choice, and never call probe. The others call it at most twice for each driver.
func (p *Plan) Refine(probe Prober) error {
	if p.request == nil || p.refined || p.NeedsWalk() {
		return nil
	}
	scans := p.request.worthProbing()
	if len(scans) < 2 {
		return nil
	}
	best, _, err := p.request.cheapest(probe, scans, budgets, budgets[0])
	if err != nil {
		return err
	}
	*p = p.request.plan(best)
	p.refined = true
	return nil
}

// cheapest returns the cheapest of scans, and true if its cost is below the last of limits. It probes up to one
// limit after another, so that probing costs little if a scan is cheap. A probe of an index on an expression
// must also read the table, so a limit above exactUpTo counts the entries of a plain index instead.
func (q *request) cheapest(probe Prober, scans []scan, limits []int64, exactUpTo int64) (scan, bool, error) {
	best := scans[0]
	for _, limit := range limits {
		exact := limit <= exactUpTo
		found := false
		var widest int64
		for _, candidate := range scans {
			cost, span, err := q.measure(probe, candidate, limit, exact)
			switch {
			case err != nil:
				return best, false, err
			case cost <= trivialCost && cost < limit:
				return candidate, true, nil
			case cost < limit:
				best = candidate
				limit = cost // the others need only show that they cost more
				found = true
			case !found && span > widest:
				best = candidate
				widest = span
			}
		}
		if found {
			return best, true, nil
		}
	}
	return best, false, nil
}

// measure returns the cost of a whole scan, or at least limit if it is higher. span is then the range of ord
// that the limit covers.
func (q *request) measure(probe Prober, candidate scan, limit int64, exact bool) (cost, span int64, err error) {
	s, a := q.drive(candidate)
	each := int64(1)
	if s.Driver == DriverTag {
		each = tagCost
	}
	parts := []Shape{{Driver: s.Driver, ByKind: s.ByKind && exact, ByAuthor: s.ByAuthor && exact}}
	if s.Outside {
		parts = append(parts, Shape{Driver: DriverChannel, Outside: true})
	}
	cost = valueCost * int64(a.driverValues(s))
	for _, part := range parts {
		if cost >= limit {
			break
		}
		a["entries"] = (limit - cost + each - 1) / each
		extent, err := probe(probes[part].sql, a.list(probes[part]))
		if err != nil {
			return 0, 0, err
		}
		cost += each * extent.Entries
		span = extent.Span
	}
	return cost, span, nil
}

// probes holds the statement that counts each driver's index entries. A hidden channel has none.
var probes = newProbes(map[Shape]string{
	{Driver: DriverTag}:               probeOf("", tagKeys, "event_tags", `e.key = d.key`),
	{Driver: DriverTag, ByKind: true}: probeOf("", tagKeys+eachKind, "event_tags", tagAndKind),
	{Driver: DriverChannel}: probeOf(access.ReaderCTE,
		readableChannels+` CROSS JOIN unnest('{f,t}'::boolean[]) AS t (in_thread)`, "events",
		`e.community_id = @community AND e.channel_id = d.id AND e.in_thread = t.in_thread`),
	{Driver: DriverChannel, ByKind: true}: probeOf(access.ReaderCTE, readableChannels+eachKind, "events", channelAndKind),
	{Driver: DriverChannel, ByAuthor: true}: probeOf(access.ReaderCTE, readableChannels+` CROSS JOIN `+eachAuthor,
		"events", channelAndAuthor),
	{Driver: DriverChannel, Outside: true}: probeOf("", outsideSource.outer, "events", outsideAndKind),
	{Driver: DriverAuthors}:                probeOf("", eachAuthor, "events", ofAuthor),
	{Driver: DriverAuthors, ByKind: true}:  probeOf("", eachAuthor+eachKind, "events", authorAndKind),
	{Driver: DriverKinds}:                  probeOf("", sources[Shape{Driver: DriverKinds}].outer, "events", ofKind),
	{Driver: DriverTime}:                   probeOf("", `(SELECT) AS d`, "events", ofCommunity),
})

func newProbes(texts map[Shape]string) map[Shape]statement {
	all := map[Shape]statement{}
	for s, text := range texts {
		all[s] = newStatement("refine.go "+s.String(), text)
	}
	return all
}

// probeOf starts at the oldest entries, because the newest are the last to be vacuumed.
func probeOf(with, values, table, condition string) string {
	return with + `
SELECT count(*), coalesce(max(x.ord) - min(x.ord), 0) FROM (
    SELECT y.ord FROM ` + values + ` CROSS JOIN LATERAL (
        SELECT e.ord FROM ingest.` + table + ` e WHERE ` + condition + ` AND ` + eventInRange + `
        ORDER BY e.ord OFFSET 0
    ) AS y LIMIT @entries
) AS x`
}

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
	// maxTagScans is the number of tag conditions that are considered as drivers.
	maxTagScans = 3
)

// budgets holds the cost up to which each round of probes counts. A probe reads only the index, at about
// 200 entries per buffer, unless the table's pages have not been vacuumed yet.
var budgets = []int64{256, 4096}

// choice holds the drivers that can serve a request. The first is that of chooseDriver.
type choice struct {
	*request
	scans []scan
}

// scans returns first, and then the other drivers that could be cheaper.
func (q *request) scans(first scan) []scan {
	var tag string
	switch first.driver {
	case DriverTag:
		tag = q.tags[0].name
	case DriverChannel, DriverAuthors:
	default:
		return nil
	}
	if isReference(tag) {
		return nil
	}
	list := []scan{first}
	add := func(c scan, applies bool) {
		if applies && c != first {
			list = append(list, c)
		}
	}
	for i := range min(len(q.tags), maxTagScans) {
		add(scan{driver: DriverTag, tag: i}, true)
	}
	add(scan{driver: DriverAuthors}, len(q.args["authors"].([][]byte)) > 0)
	add(scan{driver: DriverChannel}, q.channels() != nil)
	// Apps send #p or #d with kinds all the time, and those tags do not grow with the community. Chat messages
	// are most of its events.
	add(scan{driver: DriverKinds}, len(q.kinds) > 0 && q.channels() == nil && tag != "p" && tag != "d" &&
		!slices.Contains(q.kinds, nostr.KindChat))
	return list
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
	if p.choice == nil {
		return nil
	}
	best, err := p.choice.cheapest(probe)
	if err != nil {
		return err
	}
	subscribed := p.subscribed
	*p = p.choice.plan(best)
	if subscribed != nil {
		p.CheckChannels(subscribed)
	}
	return nil
}

func (c *choice) cheapest(probe Prober) (scan, error) {
	best := c.scans[0]
	for round, budget := range budgets {
		found := false
		var widest int64
		for _, candidate := range c.scans {
			cost, span, err := c.measure(probe, candidate, budget, round == 0)
			switch {
			case err != nil:
				return best, err
			case cost <= trivialCost && cost < budget:
				return candidate, nil
			case cost < budget:
				best = candidate
				budget = cost // the others need only show that they cost more
				found = true
			case !found && span > widest:
				best = candidate
				widest = span
			}
		}
		if found {
			break
		}
	}
	return best, nil
}

// measure returns the cost of a whole scan, or at least budget if it is higher. span is then the range of ord
// that the budget covers.
func (c *choice) measure(probe Prober, candidate scan, budget int64, exact bool) (cost, span int64, err error) {
	s, a := c.drive(candidate)
	each := int64(1)
	if s.Driver == DriverTag {
		each = tagCost
	}
	cost = valueCost * int64(a.driverValues(s.Driver))
	if cost >= budget {
		return cost, 0, nil
	}
	a["entries"] = (budget - cost + each - 1) / each
	// An index on an expression cannot be read without its table, so a long probe counts the whole channel.
	st := probes[Shape{Driver: s.Driver, ByKind: s.ByKind && exact}]
	extent, err := probe(st.sql, a.list(st))
	return cost + each*extent.Entries, extent.Span, err
}

// probes holds the statement that counts each driver's index entries. A hidden channel has none.
var probes = map[Shape]statement{
	{Driver: DriverTag}: probeOf("", tagKeys, "event_tags", `e.key = d.key`),
	{Driver: DriverChannel}: probeOf(access.ReaderCTE,
		readableChannels+` CROSS JOIN unnest('{f,t}'::boolean[]) AS t (in_thread)`, "events",
		`e.community_id = @community AND e.channel_id = d.id AND e.in_thread = t.in_thread`),
	{Driver: DriverChannel, ByKind: true}: probeOf(access.ReaderCTE, byKindSource.outer, "events",
		`e.community_id = @community AND e.channel_id = d.id AND nullif(e.kind, 9) = wanted.kind`),
	{Driver: DriverAuthors}: probeOf("", `unnest(@authorkeys::bigint[]) AS d (key)`, "events",
		`e.community_id = @community AND e.author_key = d.key`),
	{Driver: DriverKinds}: probeOf("", sources[DriverKinds].outer, "events",
		`e.community_id = @community AND e.kind = d.kind`),
}

// probeOf starts at the oldest entries, because the newest are the last to be vacuumed.
func probeOf(with, values, table, condition string) statement {
	return numberParams(with + `
SELECT count(*), coalesce(max(x.ord) - min(x.ord), 0) FROM (
    SELECT y.ord FROM ` + values + ` CROSS JOIN LATERAL (
        SELECT e.ord FROM ingest.` + table + ` e WHERE ` + condition + ` AND ` + eventInRange + `
        ORDER BY e.ord OFFSET 0
    ) AS y LIMIT @entries
) AS x`)
}

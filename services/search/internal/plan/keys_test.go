package plan

import (
	"flag"
	"testing"

	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/stmttest"
)

var sweep = flag.Bool("sweep", false, "check plans at table sizes 10% apart, up to 50,000 rows")

// driverIndexes holds the indexes of which each driver reads a range.
var driverIndexes = [numDrivers][]string{
	DriverAddress: {"addresses_pkey"}, DriverTag: {"event_tags_key"}, DriverChannel: {"events_channel"},
	DriverAuthors: {"events_author"}, DriverKinds: {"events_kind"}, DriverTime: {"events_time"},
	DriverAction: {"event_tags_action"}, DriverLog: {"events_pkey", "entries_pkey"},
}

// The filters' statements are generated, not declared. Full-text search needs bitmap scans, and has
// golden plans in package store.
func TestShapes_KeepTheirKeys(t *testing.T) {
	if testing.Short() {
		t.Skip("fills every table")
	}
	t.Parallel()
	var list []*stmt.Declaration
	for s := range shapes {
		// Tags and Audience only add checks of a candidate.
		if s.Driver == DriverText || s.Tags || !s.Audience {
			continue
		}
		d := &stmt.Declaration{Source: s.String(), SQL: statementOf(s).sql, Uses: driverIndexes[s.Driver]}
		if s.ByKind {
			d.Uses = []string{"events_channel_kind"}
		}
		list = append(list, d)
	}
	sizes := []int{30, 1000}
	if *sweep {
		sizes = stmttest.Sweep()
	}
	for _, problem := range stmttest.CheckPlans(t, pgtest.URL(t), list, sizes...) {
		t.Error(problem)
	}
}

package store

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/search/internal/fixture"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
)

var scale = flag.Int("scale", 0, "number of events for TestPlans_AtScale; see make bench NAME=scale")

// No statement may scan sequentially on a large database. The test also reports each statement's
// median latency there, relative to 20,000 events.
func TestPlans_AtScale(t *testing.T) {
	if *scale == 0 {
		t.Skip("run make bench NAME=scale")
	}
	seed := func(n int) *Store {
		tb := &struct{ testing.TB }{t} // one database per TB
		fixture.New(t.Context(), pgtest.New(tb)).Seed(t, n)
		return New(pgtest.NewAs(tb, "apiary_search"), time.Minute, time.Minute, nil)
	}
	small := seed(20_000)
	large := seed(*scale)
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "P50\t20000 EVENTS\t%d EVENTS\tRATIO\n", *scale)
	var ratios []float64
	for _, c := range statements(t) {
		tree := large.explain(t, c.plan, true)
		require.NotContains(t, tree.scanTypes(), "Seq Scan", c.name)
		if isFullText(&c.plan) {
			continue // measured by make bench NAME=search
		}
		p50 := medianLatencies(t, c.plan, small, large)
		ratio := float64(p50[1]) / float64(p50[0])
		ratios = append(ratios, ratio)
		fmt.Fprintf(table, "%s\t%s\t%s\t%.1f\n", c.name, p50[0], p50[1], ratio)
	}
	slices.Sort(ratios)
	fmt.Fprintf(table, `RESULT {"events":%d,"ratio":{"median":%.2f,"max":%.2f}}`+"\n",
		*scale, ratios[len(ratios)/2], slices.Max(ratios))
	require.NoError(t, table.Flush())
}

// medianLatencies runs p on each store in turn, so that machine noise affects all of them.
func medianLatencies(t *testing.T, p plan.Plan, stores ...*Store) (medians []time.Duration) {
	t.Helper()
	const runs = 51
	samples := make([][]time.Duration, len(stores))
	for range runs {
		for i, s := range stores {
			start := time.Now()
			require.NoError(t, s.read(t.Context(), func(ctx context.Context, conn *pgx.Conn) error {
				_, err := conn.Exec(ctx, p.SQL, p.Args...)
				return err
			}))
			samples[i] = append(samples[i], time.Since(start).Round(10*time.Microsecond))
		}
	}
	for _, list := range samples {
		slices.Sort(list)
		medians = append(medians, list[runs/2])
	}
	return medians
}

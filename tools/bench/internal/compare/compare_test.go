package compare

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRound_FailsOnlyForApiary(t *testing.T) {
	errReset := errors.New("connection reset")
	start := func(context.Context) (*relay, error) { return &relay{stop: func() error { return nil }}, nil }
	newCandidate := func(name string) *candidate {
		return &candidate{name: name, start: start, peer: name == "peer", samples: map[string][]float64{}}
	}
	all := []*candidate{newCandidate("peer"), newCandidate("base"), newCandidate("new")}
	run := func(cpu map[string]float64) error { // a relay without a figure fails
		return round(t.Context(), "run", all, nil, func(c *candidate, _ context.Context, _ *relay, _ *dataset) error {
			if cpu[c.name] == 0 {
				return errReset
			}
			c.record(map[string]float64{ingestCPU: cpu[c.name]})
			return nil
		})
	}
	require.NoError(t, run(map[string]float64{"base": 400, "new": 90}))
	require.NoError(t, run(map[string]float64{"base": 300, "new": 100, "peer": 50}))
	require.NoError(t, run(map[string]float64{"base": 900, "new": 110}))

	var out strings.Builder
	require.NoError(t, report(&out, all, all[1], all[2]))
	require.Regexp(t, ingestCPU+` +50.0 +400 \(300-900\) +100 \(90-110\)\n`, out.String())
	require.Regexp(t, `\nfailed runs +2 +0 +0\nRESULT {"ingest_cpu":0.25}\n$`, out.String())

	require.ErrorIs(t, run(map[string]float64{"base": 400, "peer": 50}), errReset)
}

func TestReport_ListsStatementsAndGivesCountsAsTheyAre(t *testing.T) {
	base := &candidate{name: "base", samples: map[string][]float64{loneStatements: {34}, loneCPU: {4000}}}
	current := &candidate{
		name: "new", samples: map[string][]float64{loneStatements: {3.02}, loneCPU: {1000}},
		statements: map[string]counts{loneStatements: {"audit: SELECT 1": 1, "ingest: SELECT\n  2": 2, "rare": 0.02}},
	}
	var out strings.Builder
	require.NoError(t, report(&out, []*candidate{base, current}, base, current))
	require.Contains(t, out.String(), "   2.00  ingest: SELECT 2\n   1.00  audit: SELECT 1\n   0.02  all others\n")
	require.Contains(t, out.String(), `RESULT {"lone_cpu":0.25,"lone_statements":3}`)
}

func TestCheck_RejectsIncorrectResults(t *testing.T) {
	d, err := newDataset(2 * eventsPerSecond)
	require.NoError(t, err)
	frame := func(i int) []byte { return fmt.Appendf(nil, `["EVENT","s",%s]`, d.events[i].AppendJSON(nil)) }
	f := d.mixedFilter(2) // the first author, who has events 0 and 128
	require.NoError(t, d.check(&f, [][]byte{frame(authors), frame(0)}))
	for name, events := range map[string][]int{"missing": {authors}, "duplicate": {0, 0}, "other author": {1, 0}} {
		var frames [][]byte
		for _, event := range events {
			frames = append(frames, frame(event))
		}
		require.Error(t, d.check(&f, frames), name)
	}
	f.Limit = new(1)
	require.NoError(t, d.check(&f, [][]byte{frame(authors)}))
	require.Error(t, d.check(&f, [][]byte{frame(0)}), "not the newest")
}

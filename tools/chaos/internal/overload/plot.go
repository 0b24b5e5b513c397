package overload

import (
	"bytes"
	"fmt"
	"os"

	"github.com/apiary-relay/apiary/tools/internal/sim/fleet"
	"github.com/apiary-relay/apiary/tools/internal/sim/report"
)

// writePlot draws running totals from the loss of the gateway to the end of the storm.
func (s *suite) writePlot(details *report.Report) error {
	if s.Plot == "" || s.Only == Starved {
		return nil
	}
	storm := s.stormStep
	seconds := []int{0}
	series := map[string][]float64{}
	add := func(name string, n int64) {
		totals := series[name]
		if totals == nil {
			totals = []float64{0}
		}
		series[name] = append(totals, totals[len(totals)-1]+float64(n))
	}
	for _, sample := range details.Timeline {
		if sample.End <= storm.Start {
			continue
		}
		seconds = append(seconds, int(sample.End-storm.Start))
		recovery := sample.Ops[fleet.DisplacedPrefix+fleet.OpRecovery]
		add("back, no errors", recovery.Count-recovery.Errors)
		add("back, with errors", recovery.Errors)
		add("bystander errors", countBystanderRequests(sample.Ops).failed)
		if sample.End >= storm.End {
			break
		}
	}
	var svg bytes.Buffer
	title := fmt.Sprintf("Recovery of %d people, by seconds since the crash", s.result.Displaced)
	if err := report.WritePlot(&svg, title, seconds, series); err != nil {
		return err
	}
	return os.WriteFile(s.Plot, svg.Bytes(), 0o600)
}

package report

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// maxStartSpread is how far apart shards can start without a warning.
const maxStartSpread = 10 * time.Second

// Merge combines the reports of all shards of a run. It adds counts and histograms, and aligns
// timelines at each shard's start. The result fails if any shard failed or is missing. reports must
// not be empty.
func Merge(reports []*Report) (*Report, error) {
	first := reports[0]
	merged := &Report{
		Version: Version, RunID: first.RunID, Defaults: first.Defaults, Workload: first.Workload,
		ShardCount: first.ShardCount,
	}
	for _, r := range reports {
		if r.RunID != first.RunID || r.Workload != first.Workload || r.ShardCount != first.ShardCount {
			return nil, errors.New("merge reports: their run IDs, settings or shard counts differ")
		}
		for _, shard := range r.Shards {
			if slices.Contains(merged.Shards, shard) {
				return nil, fmt.Errorf("merge reports: shard %d appears twice", shard)
			}
			merged.Shards = append(merged.Shards, shard)
		}
		for i, step := range r.Steps {
			if i == len(merged.Steps) {
				merged.Steps = append(merged.Steps, Step{Users: step.Users, Start: step.Start, HoldStart: step.HoldStart})
			}
			merged.Steps[i].add(step)
		}
		merged.Shutdown.add(r.Shutdown)
		merged.Shutdown.Start = max(merged.Shutdown.Start, r.Shutdown.Start)
		for i, sample := range r.Timeline {
			if i == len(merged.Timeline) {
				merged.Timeline = append(merged.Timeline, Sample{End: sample.End, Ops: Ops{}, Usage: map[string]Usage{}})
			}
			merged.Timeline[i].Ops.add(sample.Ops)
			maps.Copy(merged.Timeline[i].Usage, sample.Usage) // shards observe the same servers
		}
		merged.Warnings = append(merged.Warnings, r.Warnings...)
	}
	byStart := func(a, b *Report) int { return a.Started.Compare(b.Started) }
	merged.Started = slices.MinFunc(reports, byStart).Started
	if spread := slices.MaxFunc(reports, byStart).Started.Sub(merged.Started); spread > maxStartSpread {
		merged.Warnings = append(merged.Warnings, fmt.Sprintf(
			"the shards started %s apart, so their steps did not fully overlap", spread.Round(time.Second)))
	}
	slices.Sort(merged.Shards)
	if n := len(merged.Shards); n < merged.ShardCount {
		merged.Shutdown.AbortReason = fmt.Sprintf("only %d of %d shards reported", n, merged.ShardCount)
	}
	return merged, nil
}

func (s *Step) add(other Step) {
	if s.Ops == nil {
		s.Ops = Ops{}
		s.Failures = map[string]int64{}
	}
	s.Ops.add(other.Ops)
	for message, n := range other.Failures {
		s.Failures[message] += n
	}
	s.Clients += other.Clients
	s.Lost += other.Lost
	s.Late += other.Late
	s.Duplicated += other.Duplicated
	s.Unverified += other.Unverified
	s.End = max(s.End, other.End)
	s.AbortReason = cmp.Or(s.AbortReason, other.AbortReason)
	s.Burst = other.Burst
	s.BurstPeople += other.BurstPeople
	s.BurstEnd = max(s.BurstEnd, other.BurstEnd)
	s.Measured = s.Measured || other.Measured
	s.Overload = cmp.Or(s.Overload, other.Overload)
}

func (o Ops) add(other Ops) {
	for name, op := range other {
		if sum, ok := o[name]; ok {
			op.Count += sum.Count
			op.Errors += sum.Errors
			op.Overloaded += sum.Overloaded
			op.Shed += sum.Shed
			op.Throttled += sum.Throttled
			op.Pending += sum.Pending
			op.SetLatencies(expand(op.Histogram, sum.Histogram))
		}
		o[name] = op
	}
}

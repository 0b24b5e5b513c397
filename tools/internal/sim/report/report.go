// Package report defines the results of a load test, and merges, compares and renders them.
package report

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Version identifies the JSON format. It changes when a field is removed or changes its meaning.
const Version = 3

// The names of the operations that a report treats specially.
const (
	// OpLag is the pseudo-operation that measures how late the generator starts work and reads answers.
	OpLag = "generator_lag"
	// OpOpen measures how long a human waits for a channel's latest messages.
	OpOpen = "open_channel"
	// MorningPrefix marks the operations of the apps that a morning starts.
	MorningPrefix = "morning_"
	// OpReady, after MorningPrefix, measures the time until such an app has loaded.
	OpReady = "ready"
)

// Report is the result of one or more shards of a run.
type Report struct {
	Version int    `json:"version"`
	RunID   string `json:"run_id"`
	// Defaults names the set of values for the keys that the scenario omits.
	Defaults string `json:"defaults"`
	// Workload is equal for runs with the same settings.
	Workload   string    `json:"workload"`
	Shards     []int     `json:"shards"`
	ShardCount int       `json:"shard_count"`
	Started    time.Time `json:"started"`
	Steps      []Step    `json:"steps"`
	// Shutdown covers the operations that completed after the last step.
	Shutdown Step     `json:"shutdown"`
	Timeline []Sample `json:"timeline"`
	Warnings []string `json:"warnings,omitempty"`
}

// Step covers the time from the start of a ramp to the end of its hold.
type Step struct {
	Users   float64 `json:"users"`
	Clients int     `json:"clients"`
	// Start, HoldStart and End are in seconds since the start of the run.
	Start     float64 `json:"start_secs"`
	HoldStart float64 `json:"hold_start_secs"`
	End       float64 `json:"end_secs"`
	Ops       Ops     `json:"ops"`
	Deliveries
	// Failures counts errors by operation and message.
	Failures    map[string]int64 `json:"failures"`
	AbortReason string           `json:"abort_reason,omitempty"`
	// Burst is the scenario's name of what happens at HoldStart, if anything.
	Burst string `json:"burst,omitempty"`
	// BurstPeople counts the apps of a morning that have loaded, or the people who have read an announcement.
	// BurstEnd is when the last of them finished, in seconds since the start of the run.
	BurstPeople int     `json:"burst_people,omitempty"`
	BurstEnd    float64 `json:"burst_end_secs,omitempty"`
	// Measured marks a step that counts in a search for the capacity.
	Measured bool `json:"measured,omitempty"`
	// Overload says why that search stopped at this step. Unlike AbortReason, it does not fail the run.
	Overload string `json:"overload,omitempty"`
}

// Deliveries counts the messages that did not reach a subscriber in time and exactly once.
type Deliveries struct {
	// Lost counts deliveries that never arrived. Late counts those that arrived after the delivery timeout.
	Lost       int64 `json:"lost"`
	Late       int64 `json:"late"`
	Duplicated int64 `json:"duplicated"`
	// Unverified counts deliveries that were outstanding when the subscriber disconnected.
	Unverified int64 `json:"unverified"`
}

// Sample covers the time since the previous sample.
type Sample struct {
	End   float64          `json:"end_secs"`
	Ops   Ops              `json:"ops"`
	Usage map[string]Usage `json:"usage,omitempty"`
}

// Usage is the resource usage of a process. Values that the process does not export are zero.
type Usage struct {
	Cores      float64 `json:"cpu_cores"`
	MemoryMiB  float64 `json:"memory_mib"`
	Goroutines float64 `json:"goroutines,omitempty"`
	// ConsumerLag is the sum over the log's consumers, in seconds.
	ConsumerLag float64 `json:"consumer_lag_s,omitempty"`
	// Deliveries is the number of live deliveries per second of a gateway or fanout replica.
	Deliveries float64 `json:"deliveries_per_sec,omitempty"`
	// TablesMiB holds the sizes of a database's tables, with their indexes, by qualified name.
	TablesMiB map[string]float64 `json:"tables_mib,omitempty"`
}

// Ops holds results by operation name.
type Ops map[string]Op

// Op summarizes one type of operation. Latencies cover successes and timeouts.
type Op struct {
	// Count includes Errors and Throttled, but not Pending.
	Count     int64     `json:"count"`
	Errors    int64     `json:"errors"`
	Throttled int64     `json:"throttled"`
	Pending   int64     `json:"pending,omitempty"`
	P50       float64   `json:"p50_ms"`
	P95       float64   `json:"p95_ms"`
	P99       float64   `json:"p99_ms"`
	P999      float64   `json:"p999_ms"`
	Max       float64   `json:"max_ms"`
	Histogram Histogram `json:"histogram,omitempty"`
	// Overloaded counts the Errors that a slow but correct relay can cause.
	Overloaded int64 `json:"overloaded,omitempty"`
	// Shed counts the Throttled ones that are an overloaded relay's refusals of typing or presence.
	Shed int64 `json:"shed,omitempty"`
}

// Histogram holds the nonempty bars of a histogram of microseconds. In JSON, it has HdrHistogram's
// compressed base64 format, which is too slow to produce during a run.
type Histogram []hdrhistogram.Bar

func compact(h *hdrhistogram.Histogram) (bars Histogram) {
	for _, bar := range h.Distribution() {
		if bar.Count > 0 {
			bars = append(bars, bar)
		}
	}
	return bars
}

// expand adds up histograms.
func expand(parts ...Histogram) *hdrhistogram.Histogram {
	h := NewHistogram()
	for _, bar := range slices.Concat(parts...) {
		_ = h.RecordValues(bar.From, bar.Count) // all histograms have the same range
	}
	return h
}

// MarshalText implements [encoding.TextMarshaler].
func (h Histogram) MarshalText() ([]byte, error) {
	return expand(h).Encode(hdrhistogram.V2CompressedEncodingCookieBase)
}

// UnmarshalText rejects a corrupt histogram.
func (h *Histogram) UnmarshalText(text []byte) error {
	decoded, err := hdrhistogram.Decode(text)
	if err != nil {
		return fmt.Errorf("decode histogram: %w", err)
	}
	*h = compact(decoded)
	return nil
}

// NewHistogram returns a histogram of microseconds, up to an hour, that is accurate to 1%.
func NewHistogram() *hdrhistogram.Histogram { return hdrhistogram.New(1, time.Hour.Microseconds(), 2) }

// SetLatencies stores h and its percentiles.
func (o *Op) SetLatencies(h *hdrhistogram.Histogram) {
	ms := func(percentile float64) float64 { return float64(h.ValueAtPercentile(percentile)) / 1000 }
	o.P50 = ms(50)
	o.P95 = ms(95)
	o.P99 = ms(99)
	o.P999 = ms(99.9)
	o.Max = ms(100)
	o.Histogram = compact(h)
}

// Names returns the operation names in order.
func (o Ops) Names() []string { return slices.Sorted(maps.Keys(o)) }

// Total combines all steps and the shutdown.
func (r *Report) Total() Step {
	var total Step
	for _, step := range r.Steps {
		total.add(step)
	}
	total.add(r.Shutdown)
	for name, op := range total.Ops {
		op.Pending = 0 // counted in a later step
		total.Ops[name] = op
	}
	return total
}

// Err returns the reasons that the run failed, or nil if it passed.
func (r *Report) Err() error {
	var errs []error
	for _, s := range r.sections() {
		if s.AbortReason != "" {
			errs = append(errs, fmt.Errorf("%s: %s", s.Title, s.AbortReason))
		}
	}
	return errors.Join(errs...)
}

// Capacity describes the last measured step that held, and why the next did not. It returns "" if the
// run did not search for the capacity.
func (r *Report) Capacity() string {
	if !slices.ContainsFunc(r.Steps, func(s Step) bool { return s.Measured || s.Overload != "" }) {
		return ""
	}
	// A loss is often detected only at the shutdown, so any step may have caused it.
	if r.Total().Lost > 0 {
		return "unknown, because deliveries were lost"
	}
	held := "no step held"
	for i, s := range r.Steps {
		if reason := cmp.Or(s.AbortReason, s.Overload); reason != "" {
			return fmt.Sprintf("%s; step %d (%d clients) did not hold: %s", held, i+1, s.Clients, reason)
		}
		if s.Measured {
			held = fmt.Sprintf("%d clients held in step %d", s.Clients, i+1)
		}
	}
	return held + "; add steps to find the limit"
}

// Read loads a JSON report.
func Read(path string) (*Report, error) {
	data, err := os.ReadFile(path) //nolint:gosec // the user chooses the file
	if err != nil {
		return nil, err
	}
	var r Report
	if err := json.Unmarshal(data, &r); err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	if r.Version != Version {
		return nil, fmt.Errorf("read %s: report version is %d, but this program reads version %d", path, r.Version, Version)
	}
	return &r, nil
}

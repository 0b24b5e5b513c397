package suite

import (
	"cmp"
	"fmt"
	"slices"
)

// Case tests one relay behavior.
type Case struct {
	// ID identifies the case within its NIP, such as "order/newest-first".
	ID string
	// NIP is the number of the NIP that specifies the behavior.
	NIP int
	// Title describes the expected behavior.
	Title string
	// Required marks mandatory behavior. If an optional case fails, it is reported as skipped.
	Required bool
	// Needs lists the NIPs that the relay must advertise for the case to run. NIP-01 is implied.
	Needs []int
	// Run executes the case.
	Run func(t *T)
}

// Name returns the case's unique name, such as "NIP-09/by-id".
func (c *Case) Name() string { return fmt.Sprintf("NIP-%02d/%s", c.NIP, c.ID) }

// Group returns a copy of cases with nip set as their NIP and added to their Needs.
func Group(nip int, cases ...Case) []Case {
	cases = slices.Clone(cases)
	for i := range cases {
		cases[i].NIP = nip
		if nip != 1 && !slices.Contains(cases[i].Needs, nip) {
			cases[i].Needs = append([]int{nip}, cases[i].Needs...)
		}
	}
	return cases
}

// Outcome is the status of a finished case.
type Outcome int

// Possible outcomes. Skipped means that the case does not apply to the relay, or that the relay
// does not implement the optional behavior.
const (
	Passed Outcome = iota
	Failed
	Skipped
)

// String returns the outcome as shown in the report.
func (o Outcome) String() string {
	switch o {
	case Passed:
		return "passed"
	case Failed:
		return "FAILED"
	default:
		return "skipped"
	}
}

// Result is the result of one case.
type Result struct {
	Case    Case
	Outcome Outcome
	// Expected and Got describe the failed assertion, if any.
	Expected, Got string
	// SkipReason is set if the outcome is Skipped.
	SkipReason string
}

// Report holds the results of a run, ordered by NIP.
type Report []Result

// Count returns the number of cases with the given outcome.
func (r Report) Count(o Outcome) int {
	n := 0
	for i := range r {
		if r[i].Outcome == o {
			n++
		}
	}
	return n
}

// sorted returns a copy of cases, stably sorted by NIP.
func sorted(cases []Case) []Case {
	cases = slices.Clone(cases)
	slices.SortStableFunc(cases, func(a, b Case) int { return cmp.Compare(a.NIP, b.NIP) })
	return cases
}

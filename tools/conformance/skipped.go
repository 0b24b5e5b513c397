package conformance

import (
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// skippedByApiary lists the cases that do not apply to Apiary with its default settings. Some apply
// once the community has an owner, as that of "apiary serve" does.
//
//go:embed skipped.txt
var skippedByApiary string

// CheckSkipped returns an error if a run against Apiary skipped a case that is not in skipped.txt. A case
// skips when the relay rejects an optional feature, such as creating a group, which would hide a regression.
func CheckSkipped(report Report) error {
	expected := strings.Fields(skippedByApiary)
	var errs []error
	for i := range report {
		name := report[i].Case.Name()
		if report[i].Outcome == Skipped && !slices.Contains(expected, name) {
			errs = append(errs, fmt.Errorf("%s was skipped, but is not in tools/conformance/skipped.txt", name))
		}
	}
	return errors.Join(errs...)
}

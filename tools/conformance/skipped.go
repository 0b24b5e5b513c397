package conformance

import (
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// skippedByApiary lists the cases that do not apply to Apiary with its default settings.
//
//go:embed skipped.txt
var skippedByApiary string

// CheckSkipped returns an error unless a run against Apiary skipped exactly the cases in skipped.txt. A case
// skips when the relay rejects an optional feature, such as creating a group, which would hide a regression.
func CheckSkipped(report Report) error {
	expected := strings.Fields(skippedByApiary)
	var errs []error
	for i := range report {
		name := report[i].Case.Name()
		if slices.Contains(expected, name) != (report[i].Outcome == Skipped) {
			errs = append(errs, fmt.Errorf("%s: %s, which contradicts tools/conformance/skipped.txt", name, report[i].Outcome))
		}
	}
	return errors.Join(errs...)
}

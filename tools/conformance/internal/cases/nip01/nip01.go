// Package nip01 contains the conformance cases for the base protocol (NIP-01). See package cases
// for the rules that all cases follow.
package nip01

import (
	"slices"

	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// Cases returns the NIP-01 cases in report order.
func Cases() []suite.Case {
	return slices.Concat(
		eventCases, malformedEventCases(), encodingCases(), timestampCases(), queryCases, orderCases,
		filterCases, subscriptionCases, replaceableCases(), raceCases(), frameCases(), differentialCases,
	)
}

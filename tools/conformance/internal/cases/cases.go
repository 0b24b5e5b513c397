// Package cases contains the conformance cases, organized by NIP. The NIP-01 cases are in package
// nip01.
//
// Each case creates its own keys and events, so cases can run concurrently and against a relay that
// is in use. Cases must not assume a particular relay. Behavior that varies between relays is
// either read from the NIP-11 document or marked optional.
package cases

import (
	"slices"

	"github.com/apiary-relay/apiary/tools/conformance/internal/cases/nip01"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// All returns every case.
func All() []suite.Case {
	return slices.Concat(
		suite.Group(1, nip01.Cases()...),
		suite.Group(4, nip04...),
		suite.Group(9, nip09...),
		nip11(),
		suite.Group(13, nip13...),
		suite.Group(29, nip29...),
		suite.Group(40, nip40...),
		suite.Group(42, nip42()...),
		suite.Group(43, nip43...),
		suite.Group(45, nip45...),
		suite.Group(50, nip50...),
		suite.Group(59, nip59...),
		suite.Group(62, nip62...),
		suite.Group(67, nip67...),
		suite.Group(70, nip70...),
		suite.Group(77, nip77...),
		suite.Group(86, nip86...),
	)
}

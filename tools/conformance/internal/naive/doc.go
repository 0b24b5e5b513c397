// Package naive is a minimal in-memory relay for testing the conformance suite. The suite must pass
// against it, and must detect each Fault that can be injected into it. It is not suitable for any
// other use.
//
// One mutex guards all state. It is held while writing frames, so that frames are sent in the order
// of the state changes.
package naive

// Package hub holds state that connections share: the set of open connections, the registry of
// fan-out handles, and the encoded frames of live events. It performs no I/O.
package hub

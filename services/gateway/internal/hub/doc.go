// Package hub holds state that connections share: the set of open connections, the registry of
// fanout handles, and the encoded frames of live events. It performs no I/O.
package hub

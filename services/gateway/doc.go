// Package gateway implements the client-facing service: Nostr over WebSocket and the HTTP API. It
// keeps state only in memory, calls ingest, fanout and search over gRPC, and uses the bus for
// revocations and to reach other gateways. It has no database access and leaves event validation to
// ingest.
//
// This package wires together the internal packages, which maintain these invariants:
//
//   - The community is resolved from the host before a request is processed (edge).
//   - A key needs access to the community, and losing it closes the socket (authz, revalidate).
//   - A NIP-98 token works once (clientapi, replay).
//   - Every EVENT gets exactly one OK, which is true only if ingest accepted it, or if it repeats
//     a status that ingest holds (protocol, submit).
//   - A subscription receives each event after its history snapshot exactly once, even if a fanout
//     replica fails. Otherwise it is closed as lagged (protocol, live).
//   - OK, EOSE, CLOSED, AUTH and NOTICE are never dropped on an open connection (conn).
//   - Every queue is bounded, and no lock is held while waiting for a client.
package gateway

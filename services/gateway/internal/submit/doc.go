// Package submit sends events to ingest over one Publish stream per replica, shared by all
// connections. Queued events are batched without a timer and taken round-robin by connection, so a
// flood from one client does not delay the others.
//
// Every submission completes exactly once: with ingest's verdict, with fault.Overloaded if no
// replica is reachable, or with fault.Timeout. When a stream fails, its in-flight events are
// retried once. Ingest deduplicates stored events by ID, and package live ephemeral ones.
//
// A community commits serially, so all gateways prefer the same replica for it, where its events
// share batches. While the set of streams is stable, one connection's events therefore arrive in
// order. Retried events are sent before newer ones.
//
// Each stream has a sender and a receiver goroutine, and one more goroutine enforces deadlines.
// Submitter.mu is acquired before stream.mu.
package submit

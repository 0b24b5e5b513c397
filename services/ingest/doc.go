// Package ingest is the only service that writes events. It verifies and authorizes them, commits
// them in batches together with a commit log entry, and publishes them to JetStream.
//
// # Pipeline
//
//	stream reader → verify.Pool → stream sequencer → commit.Queue → Postgres → outbox.Publisher
//	                (any order)   (per-client order)                   └→ verdict → stream writer
//
// Every stage is bounded. A full stage blocks the previous one, until gRPC flow control slows the
// caller. Delivering a verdict never blocks, because a stream reserves space for it before
// accepting the submission.
//
// # Invariants
//
//   - An event is accepted only after its commit, or for ephemeral kinds, after JetStream
//     acknowledges it.
//   - Every submission gets one verdict unless its stream fails. In-flight events are still
//     committed in that case, and a retry is reported as a duplicate.
//   - Each client's events take effect in the order sent.
//   - Without Postgres, all events get a retryable rejection. Without NATS, only ephemeral events
//     do, and stored events wait in the outbox.
package ingest

// Package ingest is the only service that writes events. It verifies and authorizes them, appends
// them to their community's log in batches, and announces them on NATS.
//
// # Layers
//
// The packages in internal/ form five layers. Each imports only those below it, which the linter checks.
//
//	admin       communities, settings, moderation, retention, key transfers and imports
//	automation  agents, bots, workflows, repositories and the writes of credentials
//	identity    credentials, OAuth, held keys, company sign-in and SCIM
//	chat        channels, members, groups, read positions, presence and huddles
//	write       verification, policy, commands, transactions and the commit
//
// A test that needs the whole store (package storetest) is in its layer's directory, so that the
// fixture is linked once per layer. A unit test is beside its code.
//
// # Pipeline
//
//	stream reader → verify.Pool → stream sequencer → commit.Queue → Postgres → commit.Publisher
//	                (any order)   (per-client order)                   └→ verdict → stream writer
//
// The queue gives each batch to events.Store.CommitCached, which stores plain messages with one call of
// the SQL function commitlog.append. What it skips, such as a command, goes to events.Store.Commit.
//
// Every stage is bounded. A full stage blocks the previous one, until gRPC flow control slows the
// caller. Delivering a verdict never blocks, because a stream reserves space for it before
// accepting the submission.
//
// # Invariants
//
//   - An event is accepted only after its commit, or for ephemeral kinds, after it was handed
//     to NATS.
//   - Every submission gets one verdict unless its stream fails. In-flight events are still
//     committed in that case, and a retry is reported as a duplicate.
//   - Each client's events take effect in the order sent.
//   - Without Postgres, all events get a retryable rejection. Without NATS, only ephemeral events
//     do, and fanout reads stored events from the log.
package ingest

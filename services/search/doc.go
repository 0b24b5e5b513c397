// Package search serves all reads: queries, counts, full-text search, graphs, threads, host
// lookups, access checks and moderation lists.
//
// It has read-only access to ingest's tables and owns the full-text index in the search schema. It
// keeps no state between requests, so any request can be retried on any replica.
//
// # Guarantees
//
//   - All filters in a query run in one Postgres snapshot. The end of the log in that snapshot is
//     returned with the events, and the gateway uses it to join history and live delivery without
//     gaps or duplicates.
//   - Access is checked in the same statement that reads the events. A hidden channel and a
//     nonexistent one produce identical responses.
//   - Host lookups and access checks have their own concurrency limits and reserved database
//     connections, so slow queries cannot block new sockets or live delivery.
//   - Requests over a concurrency limit fail immediately with Overloaded.
//   - While Postgres is unavailable, requests fail with Overloaded and the process stays ready.
//
// # Response limits
//
// A filter returns at most Config.MaxLimit events. The filters in a query also split
// Config.MaxResponseSize evenly. A filter stops after the event that exhausts its share, so even an
// oversized event is returned. NIP-01 allows returning fewer events than requested; clients fetch
// the rest with until.
package search
